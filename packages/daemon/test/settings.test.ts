import assert from "node:assert/strict";
import { hostname } from "node:os";
import { test } from "node:test";
import { refusal, settings } from "@quorate/testkit/fixtures/server/given";

const server = (args: string) => settings({ args }).server;
const texts = (args: string) => settings({ args }).notices.map(({ text }) => text);
const tlsFiles = "--cert-file c --key-file k";
const peerTls = "--peer-cert-file c --peer-key-file k --peer-trusted-ca-file ca";
const peerHttps =
  "--listen-peer-urls https://127.0.0.1:2380 --initial-advertise-peer-urls https://127.0.0.1:2380";
const https = "--listen-client-urls https://127.0.0.1:2379 --advertise-client-urls https://127.0.0.1:2379";

test("the default settings are etcd's, with Quorate's timing", () => {
  const { server: defaults, log, notices } = settings({});
  assert.deepEqual(notices, []);
  assert.deepEqual(log, { level: "info", format: "json", targets: [{ kind: "stderr" }] });
  assert.deepEqual(defaults, {
    name: "default",
    dataDir: "default.etcd",
    walDir: null,
    clusterToken: "etcd-cluster",
    initialCluster: [{ name: "default", peerUrls: ["http://localhost:2380"] }],
    clusterState: "new",
    listenPeerUrls: ["http://localhost:2380"],
    advertisePeerUrls: ["http://localhost:2380"],
    listenClientUrls: ["http://localhost:2379"],
    advertiseClientUrls: ["http://localhost:2379"],
    listenMetricsUrls: [],
    heartbeatMs: 50,
    electionMinMs: 150,
    electionMaxMs: 300,
    snapshotEntries: 10_000,
    catchUpEntries: 5_000,
    quotaBytes: 0,
    txnOpsMax: 128,
    requestBytesMax: 1_572_864,
    concurrentStreamsMax: 4_294_967_295,
    learnersMax: 1,
    keepaliveMinMs: 5_000,
    keepaliveIntervalMs: 7_200_000,
    keepaliveTimeoutMs: 20_000,
    gateway: true,
    dashboard: true,
    leaseCheckpointMs: 0,
    promptLeaseExpiry: false,
    corsOrigins: [],
    hostWhitelist: [],
    metrics: "basic",
    pprof: false,
    scrubIntervalMs: 21_600_000,
    slowRequestMs: 300,
    clientTls: null,
    peerTls: null,
    autoCompaction: { mode: "off", nearQuota: true },
    watchProgressIntervalMs: 600_000,
    strictReconfigCheck: true,
    insecure: false,
    anonymousClients: false,
    corruptCheckMs: 3_600_000,
    autoRepair: true,
    initialCorruptCheck: false,
    forceNewCluster: false,
    backups: null,
    leaseReads: false,
    restWhenIdle: false,
    auth: {
      token: { kind: "simple", ttlMs: 300_000 },
      bcryptCost: 10,
      userRequestsPerSecond: 0,
      connectionRequestsPerSecond: 0,
    },
  });
});

test("the flags of etcd's test harness configure a member of its cluster", () => {
  const { initialCluster, listenClientUrls, dataDir, clusterToken } = server(
    "--name t-1 --listen-client-urls http://localhost:20005 --advertise-client-urls http://localhost:20005 --listen-peer-urls http://localhost:20006 --initial-advertise-peer-urls http://localhost:20006 --initial-cluster-token new --data-dir /tmp/x --snapshot-count 10000 --initial-cluster t-0=http://localhost:20001,t-1=http://localhost:20006 --initial-cluster-state new",
  );
  assert.deepEqual(initialCluster, [
    { name: "t-0", peerUrls: ["http://localhost:20001"] },
    { name: "t-1", peerUrls: ["http://localhost:20006"] },
  ]);
  assert.deepEqual([listenClientUrls, dataDir, clusterToken], [["http://localhost:20005"], "/tmp/x", "new"]);
});

test("Quorate's timing applies unless etcd's timing flags are set", () => {
  const table: readonly (readonly [string, readonly number[]])[] = [
    ["", [50, 150, 300]],
    ["--timing-profile lan", [30, 100, 200]],
    ["--timing-profile wan", [80, 250, 500]],
    ["--heartbeat-interval 100 --election-timeout 1000", [100, 1000, 2000]],
    ["--heartbeat-interval 100", [100, 1000, 2000]],
    ["--election-timeout 500", [100, 500, 1000]],
    ["--heartbeat-interval 10 --election-timeout 50", [10, 50, 100]],
    ["--election-timeout 40000", [100, 40_000, 50_000]],
    ["--election-timeout-max 400", [50, 150, 400]],
    ["--election-timeout 1000 --election-timeout-max 1100", [100, 1000, 1100]],
  ];
  for (const [args, expected] of table) {
    const { heartbeatMs, electionMinMs, electionMaxMs } = server(args);
    assert.deepEqual([heartbeatMs, electionMinMs, electionMaxMs], expected, args);
  }
});

test("compaction retention accepts hours, durations or revisions", () => {
  const table: readonly (readonly [string, object])[] = [
    ["--auto-compaction-retention 0", { mode: "off" }],
    ["--auto-compaction-retention 1", { mode: "periodic", retentionMs: 3_600_000, nearQuota: true }],
    ["--auto-compaction-retention 5m", { mode: "periodic", retentionMs: 300_000, nearQuota: true }],
    ["--auto-compaction-retention 0s", { mode: "off" }],
    ["--auto-compaction-on-quota", { mode: "off", onQuota: true }],
    [
      "--auto-compaction-mode revision --auto-compaction-retention 1000",
      { mode: "revision", retention: 1000, nearQuota: true },
    ],
    ["--auto-compaction-mode revision", { mode: "off", nearQuota: true }],
    ["--auto-compaction-on-quota=false", { mode: "off" }],
  ];
  for (const [args, expected] of table) assert.deepEqual(server(args).autoCompaction, expected, args);
});

test("TLS: setting a CA requires client certificates, as in etcd", () => {
  assert.deepEqual(server(`${https} ${tlsFiles}`).clientTls, {
    certFile: "c",
    keyFile: "k",
    caFile: null,
    clientCertAuth: false,
    crlFile: null,
    allowedCn: [],
    allowedHostnames: [],
    minVersion: "TLSv1.2",
    maxVersion: "TLSv1.3",
    cipherSuites: [],
  });
  const trusting = server(`${https} ${tlsFiles} --trusted-ca-file ca --tls-min-version TLS1.3`).clientTls;
  assert.deepEqual(
    [trusting?.clientCertAuth, trusting?.caFile, trusting?.minVersion],
    [false, "ca", "TLSv1.3"],
  );
  const demanding = server(`${https} ${tlsFiles} --trusted-ca-file ca --client-cert-auth`).clientTls;
  assert.deepEqual([demanding?.clientCertAuth, demanding?.caFile], [true, "ca"]);
  const peers = server(`${peerHttps} ${peerTls} --peer-cert-allowed-cn x,y`).peerTls;
  assert.deepEqual([peers?.clientCertAuth, peers?.allowedCn], [true, ["x", "y"]]);
});

test("auto-TLS generates certificates only where none are configured", () => {
  const own = server(`${https} --auto-tls --self-signed-cert-validity 3`).clientTls;
  assert.deepEqual(
    [own?.certFile, own?.keyFile, own?.selfSigned, own?.clientCertAuth],
    [
      "default.etcd/certificates/client.crt",
      "default.etcd/certificates/client.key",
      { hosts: ["127.0.0.1", "localhost"], years: 3 },
      false,
    ],
  );
  const peers = server(`${peerHttps} --peer-auto-tls`).peerTls;
  assert.deepEqual([peers?.selfSigned?.years, peers?.caFile, peers?.clientCertAuth], [1, null, false]);
  const given = server(`${https} ${tlsFiles} --auto-tls`).clientTls;
  assert.deepEqual([given?.certFile, given?.selfSigned], ["c", undefined]);
  assert.deepEqual(texts("--auto-tls"), [
    "--auto-tls without effect: --listen-client-urls http://localhost:2379 does not use https://",
  ]);
  assert.equal(
    refusal({ args: `${https} --auto-tls --client-cert-auth --trusted-ca-file ca` }),
    "--client-cert-auth true with --auto-tls true: a self-signed certificate cannot be combined with certificate checks; issue this member a certificate from your CA and pass it with --cert-file",
  );
});

test("a revocation list without a CA is reported as having no effect", () => {
  assert.deepEqual(texts(`${https} ${tlsFiles} --client-crl-file r`), [
    "--client-crl-file r has no effect: no certificate is requested without --trusted-ca-file",
  ]);
  assert.deepEqual(texts(`${https} ${tlsFiles} --client-crl-file r --trusted-ca-file ca`), []);
});

test("peer TLS accepts a separate client certificate and a revocation list", () => {
  const files = "--peer-client-cert-file cc --peer-client-key-file ck --peer-crl-file r";
  const tls = server(`${peerHttps} ${peerTls} ${files}`).peerTls;
  assert.deepEqual([tls?.clientCertFile, tls?.clientKeyFile, tls?.crlFile], ["cc", "ck", "r"]);
  assert.equal(
    refusal({ args: `${peerHttps} ${peerTls} --peer-client-cert-file cc` }),
    "--peer-client-cert-file cc needs --peer-client-key-file too: a certificate requires its private key",
  );
});

test("flags without effect are reported in one line, whatever their source", () => {
  assert.deepEqual(
    settings({ args: "--max-wals 3 --logger=zap --pre-vote=false", env: { ETCD_MAX_SNAPSHOTS: "9" } })
      .notices,
    [
      {
        level: "info",
        text: "accepted for compatibility with etcd, but ignored: --max-wals, --logger, --pre-vote, ETCD_MAX_SNAPSHOTS",
      },
    ],
  );
  assert.deepEqual(texts("--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true"), [
    "accepted for compatibility with etcd, but ignored: feature gates CompactHashCheck",
  ]);
  assert.equal(server("--feature-gates=InitialCorruptCheck=true").initialCorruptCheck, true);
  assert.equal(server("--force-new-cluster").forceNewCluster, true);
  assert.deepEqual(server("--backup-dir /b --backup-interval 30m --backup-retention 10,48h").backups, {
    dir: "/b",
    intervalMs: 1_800_000,
    keptCount: 10,
    keptMs: 172_800_000,
  });
  assert.deepEqual(texts(tlsFiles), [
    "--cert-file, --key-file without effect: --listen-client-urls http://localhost:2379 does not use https://",
  ]);
  assert.deepEqual(
    texts("--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://0.0.0.0:2379"),
    [
      "--advertise-client-urls http://0.0.0.0:2379 is a wildcard address, which other machines cannot connect to; give an address of this machine",
    ],
  );
});

test("flags that are set to their no-op values are accepted silently", () => {
  const harmless =
    "--auto-tls=false --unsafe-no-fsync=false --force-new-cluster=0 --discovery= --discovery-fallback proxy --discovery-insecure-transport=false --enable-v2=false --proxy off --auth-token simple --enable-log-rotation=false";
  assert.deepEqual(texts(harmless), []);
});

test("an invalid value is rejected with the flag, the value and the remedy", () => {
  const table: readonly (readonly [string, string])[] = [
    ["--name=", '--name "": the name must not be empty or contain "=", a comma or a space'],
    ["--data-dir=", '--data-dir "": the value must name a directory'],
    ["--snapshot-count many", "--snapshot-count many: the value must be a whole number"],
    ["--snapshot-count 0", "--snapshot-count 0: the value must be a whole number, at least 1"],
    [
      "--heartbeat-interval 100ms",
      "--heartbeat-interval 100ms: the value must be a whole number of milliseconds, without a unit",
    ],
    [
      "--grpc-keepalive-timeout 20",
      "--grpc-keepalive-timeout 20: the value must be a duration with its unit, as in 300ms, 5s or 1h30m",
    ],
    ["--strict-reconfig-check=maybe", "--strict-reconfig-check maybe: the value must be true or false"],
    ["--initial-cluster-state maybe", "--initial-cluster-state maybe: the value must be new or existing"],
    [
      "--log-level loud",
      "--log-level loud: the value must be debug, info, warn, error, dpanic, panic or fatal",
    ],
    [
      "--log-outputs systemd/journal",
      "--log-outputs systemd/journal: use stderr, which systemd forwards to its journal",
    ],
    [
      "--log-outputs default,stdout",
      '--log-outputs default,stdout: "default" cannot be combined with other outputs; use stderr instead',
    ],
    [
      "--election-timeout 300",
      "--election-timeout 300 must be at least 5 times --heartbeat-interval 100: raise it to 500 or lower the heartbeat interval",
    ],
    [
      "--heartbeat-interval 300",
      "--election-timeout 1000 must be at least 5 times --heartbeat-interval 300: raise it to 1500 or lower the heartbeat interval",
    ],
    ["--election-timeout 60000", "--election-timeout 60000: the value must be at most 49950"],
    ["--heartbeat-interval 5", "--heartbeat-interval 5: the value must be at least 10, the length of a tick"],
    [
      "--timing-profile lan --election-timeout 1000",
      "--timing-profile lan and --election-timeout 1000 conflict; give either the profile or the intervals",
    ],
    [
      "--election-timeout-max 160",
      "--election-timeout-max 160 must be at least 50 above the minimum election timeout, 150: members that time out together split the vote",
    ],
    [
      "--auto-compaction-retention abc",
      "--auto-compaction-retention abc: the value must be a duration with its unit, as in 300ms, 5s or 1h30m",
    ],
    [
      "--auto-compaction-mode revision --auto-compaction-retention 5m",
      "--auto-compaction-retention 5m: the value must be a number of revisions, because --auto-compaction-mode is revision",
    ],
  ];
  for (const [args, expected] of table) assert.equal(refusal({ args }), expected, args);
});

test("invalid URLs are rejected", () => {
  const table: readonly (readonly [string, string])[] = [
    ["localhost:2379", '"localhost:2379" must be a URL with host and port, as in http://127.0.0.1:2379'],
    ["ftp://localhost:1", '"ftp://localhost:1" must begin with http:// or https://, not ftp://'],
    ["http://localhost", '"http://localhost" must be a URL with host and port, as in http://127.0.0.1:2379'],
    ["http://localhost:0", '"http://localhost:0" must have a port from 1 to 65535'],
    ["http://localhost:99999", '"http://localhost:99999" must have a port from 1 to 65535'],
    ["http://localhost:1/x", '"http://localhost:1/x" must end after the port; remove what follows'],
    ["unix:///tmp/s", '"unix:///tmp/s" is a Unix socket, which cannot be used here; write http://host:port'],
    ["http://a:1,http://a:01", "http://a:1 appears twice; remove one"],
  ];
  for (const [url, wrong] of table)
    assert.equal(
      refusal({ args: `--advertise-client-urls ${url}` }),
      `--advertise-client-urls ${url}: ${wrong}`,
      url,
    );
  assert.equal(
    refusal({ args: "--listen-peer-urls=" }),
    '--listen-peer-urls "": the value must name at least one URL',
  );
  assert.deepEqual(
    server("--listen-client-urls HTTP://[::1]:02379/,unix:///tmp/s --advertise-client-urls http://a:1")
      .listenClientUrls,
    ["http://[::1]:2379", "unix:///tmp/s"],
  );
});

test("HTTP can have separate URLs, with or without TLS", () => {
  const apart = server("--listen-client-http-urls http://127.0.0.1:2378,unix:///tmp/h,http://127.0.0.1:0");
  assert.deepEqual(apart.listenClientHttpUrls, [
    "http://127.0.0.1:2378",
    "unix:///tmp/h",
    "http://127.0.0.1:0",
  ]);
  assert.deepEqual(apart.listenClientUrls, ["http://localhost:2379"]);
  const secure = "--listen-client-http-urls https://127.0.0.1:2378";
  assert.equal(server(`${secure} ${tlsFiles}`).clientTls?.certFile, "c");
  assert.equal(
    refusal({ args: secure }),
    `${secure} requires TLS: give --cert-file and --key-file, or write http://`,
  );
  assert.match(
    refusal({ args: "--listen-client-http-urls 127.0.0.1:2378" }),
    /must be a URL with host and port/,
  );
});

test("the initial cluster must match the member's own settings", () => {
  const self =
    "--name a --listen-peer-urls http://127.0.0.1:1 --initial-advertise-peer-urls http://127.0.0.1:1";
  const table: readonly (readonly [string, string])[] = [
    [
      "--initial-cluster b=http://127.0.0.1:2",
      "--initial-cluster b=http://127.0.0.1:2 does not include this member, --name a; add a=http://127.0.0.1:1, or correct the name",
    ],
    [
      "--initial-cluster a=http://127.0.0.1:2",
      "--initial-cluster has a=http://127.0.0.1:2, but --initial-advertise-peer-urls http://127.0.0.1:1; make them the same",
    ],
    [
      "--initial-cluster http://127.0.0.1:1",
      '--initial-cluster http://127.0.0.1:1: "http://127.0.0.1:1" must be NAME=URL, as in a=http://10.0.0.1:2380',
    ],
    [
      "--initial-cluster a=127.0.0.1:1",
      "--initial-cluster a=127.0.0.1:1: the URL of a must be a URL with host and port, as in http://127.0.0.1:2379",
    ],
    [
      "--initial-cluster a=http://127.0.0.1:1,b=http://127.0.0.1:1",
      "--initial-cluster a=http://127.0.0.1:1,b=http://127.0.0.1:1: http://127.0.0.1:1 belongs to a and b; each member needs its own",
    ],
    [
      "--initial-cluster a=http://127.0.0.1:1,b=https://127.0.0.1:2",
      "--initial-cluster has b=https://127.0.0.1:2, but --listen-peer-urls http://127.0.0.1:1: all members must use https://, or none",
    ],
  ];
  for (const [args, expected] of table) assert.equal(refusal({ args: `${self} ${args}` }), expected, args);
  assert.equal(server(`${self} --initial-cluster a=http://localhost:1`).initialCluster.length, 1);
  const again = settings({ args: `${self} --initial-cluster b=http://127.0.0.1:2`, hasData: true });
  const own = { name: "a", peerUrls: ["http://127.0.0.1:1"] };
  assert.deepEqual(again.server.initialCluster, [own], "with data, initial flags say nothing any more");
});

test("listener URLs and certificate flags must be consistent", () => {
  const table: readonly (readonly [string, string])[] = [
    [
      "--listen-client-urls http://127.0.0.1:1",
      "--listen-client-urls http://127.0.0.1:1 also requires --advertise-client-urls, the URLs at which clients reach this member",
    ],
    [
      "--listen-peer-urls http://127.0.0.1:1,http://127.0.0.2:1",
      "--listen-peer-urls http://127.0.0.1:1,http://127.0.0.2:1: a member listens for its peers on only one address; give one, or http://0.0.0.0:2380 for all interfaces",
    ],
    [
      "--listen-peer-urls https://127.0.0.1:2380",
      "--initial-advertise-peer-urls http://localhost:2380 and --listen-peer-urls https://127.0.0.1:2380: both must be https://, or both http://",
    ],
    [
      https,
      "--listen-client-urls https://127.0.0.1:2379 requires TLS: give --cert-file and --key-file, or write http://",
    ],
    ["--cert-file c", "--cert-file c needs --key-file too: a certificate requires its private key"],
    ["--key-file k", "--key-file k needs --cert-file too: a certificate requires its private key"],
    [
      `${https} ${tlsFiles} --client-cert-auth`,
      "--client-cert-auth true needs --trusted-ca-file, the CAs that verify the certificates",
    ],
    [
      "--client-cert-auth --trusted-ca-file ca",
      "--client-cert-auth true with --listen-client-urls http://localhost:2379: certificate authentication requires TLS; use https://",
    ],
    [
      `${https} ${tlsFiles} --tls-min-version TLS1.3 --tls-max-version TLS1.2`,
      "--tls-min-version TLS1.3 is above --tls-max-version TLS1.2; no TLS version satisfies both",
    ],
    [
      `${peerHttps} --peer-cert-file c --peer-key-file k`,
      "--peer-trusted-ca-file is missing: with https:// peers it names the CAs that sign the members' certificates; without it any host could pose as a member",
    ],
    [
      `${peerHttps} ${peerTls} --tls-max-version TLS1.2`,
      "--tls-max-version TLS1.2: members use TLS 1.3 with each other; omit the flag or raise the version",
    ],
    [
      `${peerHttps} ${peerTls} --peer-cert-allowed-cn a --peer-cert-allowed-hostname b`,
      "--peer-cert-allowed-cn a and --peer-cert-allowed-hostname b are mutually exclusive, as in etcd; give one",
    ],
  ];
  for (const [args, expected] of table) assert.equal(refusal({ args }), expected, args);
});

test("flags set the addresses that health checks may probe", () => {
  assert.equal(server("").registry, undefined);
  assert.deepEqual(server("--registry-check-networks 10.0.0.0/8,fd00::/8").registry, {
    checkNetworks: ["10.0.0.0/8", "fd00::/8"],
  });
  assert.equal(
    refusal({ args: "--registry-check-networks 10.0.0/8" }),
    '--registry-check-networks 10.0.0/8: "10.0.0/8" is not a valid network; give an IP address, or a CIDR range such as 10.0.0.0/8',
  );
});

test("unsupported features are rejected with the reason", () => {
  const table: readonly (readonly [string, string])[] = [
    [
      "--discovery http://x/y",
      "--discovery http://x/y: use --join, --discovery-srv or --initial-cluster instead",
    ],
    [
      "--discovery-srv example.com --initial-cluster a=http://a:1",
      "--discovery-srv example.com finds the members by itself; remove --initial-cluster",
    ],
    [
      "--unsafe-no-fsync",
      "--unsafe-no-fsync true: Quorate always syncs a write to disk before acknowledging it; for tests, put --data-dir on a RAM disk",
    ],
  ];
  for (const [args, expected] of table) assert.equal(refusal({ args }), expected, args);
  assert.equal(
    refusal({ env: { ETCD_UNSAFE_NO_FSYNC: "1" } }),
    "ETCD_UNSAFE_NO_FSYNC=1: Quorate always syncs a write to disk before acknowledging it; for tests, put --data-dir on a RAM disk",
  );
});

test("--join lets every machine use the same flags", () => {
  const { join, bootstrapExpect, name, dataDir, advertisePeerUrls, advertiseClientUrls } = server(
    "--join a,b:1 --bootstrap-expect 3 --listen-peer-urls http://0.0.0.0:1 --listen-client-urls http://0.0.0.0:2",
  );
  assert.deepEqual([join, bootstrapExpect, name, dataDir], [["a", "b:1"], 3, hostname(), "default.etcd"]);
  assert.deepEqual([advertisePeerUrls, advertiseClientUrls], [["http://0.0.0.0:1"], ["http://0.0.0.0:2"]]);
  assert.equal(server("--join a --bootstrap-expect 1 --initial-cluster-state existing").bootstrapExpect, 0);
});

test("--bootstrap-until takes an ISO time with an offset, and needs --expect", () => {
  const until = "2027-01-09T12:00:00+01:00";
  const flags = `--join a --bootstrap-until ${until}`;
  assert.equal(server(`${flags} --expect 3`).bootstrapUntil, until);
  assert.equal(server(`${flags} --expect 3 --initial-cluster-state existing`).bootstrapUntil, undefined);
  assert.throws(
    () => server("--join a --expect 3 --bootstrap-until 2027-01-09T12:00:00"),
    /with Z or an offset/,
  );
  assert.throws(() => server(`${flags} --bootstrap-expect 3`), /needs --expect/);
  assert.throws(() => server(`--bootstrap-until ${until}`), /needs --join/);
});

test("--discovery-srv uses etcd's SRV records, and expects every listed member", () => {
  const { join, bootstrapExpect } = server("--discovery-srv example.com");
  assert.deepEqual([join, bootstrapExpect], [["_etcd-server._tcp.example.com"], "all"]);
  assert.deepEqual(
    server(`--discovery-srv example.com --discovery-srv-name x ${peerHttps} ${peerTls}`).join,
    ["_etcd-server-ssl-x._tcp.example.com"],
  );
});

test("--memory-budget takes bytes and units, and must hold the largest request", () => {
  const sizes = ["268435456", "256MiB", "256Mi", "0.25GiB", "256M", "256mb", "0"];
  assert.deepEqual(
    sizes.map((size) => server(`--memory-budget ${size}`).memoryBudgetBytes),
    [2 ** 28, 2 ** 28, 2 ** 28, 2 ** 28, 256e6, 256e6, undefined],
  );
  for (const size of ["lots", "50%", "1,5GiB", "256MiBs"])
    assert.match(refusal({ args: `--memory-budget ${size}` }), /a size, such as 256MiB/);
  assert.match(
    refusal({ args: "--memory-budget 256" }),
    /--memory-budget 256 is too small .* at least 48MiB/,
  );
  assert.match(refusal({ args: "--memory-budget 1GiB --max-request-bytes 104857600" }), /at least 3200MiB/);
});

test("feature gates: a gate of etcd 3.7 without an effect is accepted", () => {
  assert.deepEqual(settings({ args: "--feature-gates PriorityRequest=true" }).notices, [
    {
      level: "info",
      text: "accepted for compatibility with etcd, but ignored: feature gates PriorityRequest",
    },
  ]);
});

test("feature gates: an unknown gate gets a warning, and the known gates beside it keep their effect", () => {
  const args = "--feature-gates Frob=true,InitialCorruptCheck=true,leasecheckpoint=false";
  assert.deepEqual(settings({ args }).notices, [
    {
      level: "warn",
      text: "ignored unknown feature gates: Frob, leasecheckpoint; the gates with an effect are InitialCorruptCheck, LeaseCheckpoint, AllAlpha",
    },
  ]);
  assert.equal(server(args).initialCorruptCheck, true);
});

test("feature gates: text after a second equals sign is ignored, as in earlier releases", () => {
  assert.equal(server("--feature-gates InitialCorruptCheck=true=false").initialCorruptCheck, true);
});

test("feature gates: a malformed gate stops the start", () => {
  for (const gate of ["Frob", "Frob=", "Frob=maybe", "=true", "Fr/ob=true"]) {
    assert.equal(
      refusal({ args: `--feature-gates ${gate}` }),
      `--feature-gates ${gate}: "${gate}" must be NAME=true or NAME=false, as in InitialCorruptCheck=true`,
    );
  }
});

test("an empty --cors or --host-whitelist is the default, and only a typed * allows everything", () => {
  const lists = (value: string) => {
    const { corsOrigins, hostWhitelist } = server(`--cors=${value} --host-whitelist=${value}`);
    return [corsOrigins, hostWhitelist];
  };
  assert.deepEqual(lists(""), [[], []]);
  assert.deepEqual(lists("*"), [["*"], ["*"]]);
});

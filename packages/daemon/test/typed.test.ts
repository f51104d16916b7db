import assert from "node:assert/strict";
import { test } from "node:test";
import { assignments, refusal, settings } from "@quorate/testkit/fixtures/server/given";
import { decodeConfig } from "../src/config/config-text.ts";
import { isEffective } from "../src/config/flag.ts";
import { flagTable } from "../src/config/flag-table.ts";
import { DaemonError } from "../src/daemon-error.ts";

const fromFile = (yaml: string): readonly string[] => assignments({ args: "--config-file f", yaml });

test("numbers are read as Go reads them", () => {
  const table: readonly (readonly [string, number])[] = [
    ["5000", 5000],
    ["+5", 5],
    ["0x10", 16],
    ["010", 8],
    ["0o17", 15],
    ["0b101", 5],
    ["1_000", 1000],
  ];
  for (const [text, value] of table)
    assert.equal(settings({ args: `--snapshot-count ${text}` }).server.snapshotEntries, value, text);
  for (const text of ["", "1e3", "1.5", "08", "1__0", "_1", "5s", "0x", "99999999999999999999"])
    assert.match(refusal({ args: `--snapshot-count=${text}` }), /the value must be a whole number$/, text);
});

test("a value with literal quotes is rejected, in a flag or a variable", () => {
  const [url, quoted] = ["http://127.0.0.1:2379", '"http://127.0.0.1:2379"'];
  assert.equal(
    refusal({ env: { ETCD_ADVERTISE_CLIENT_URLS: quoted } }),
    `ETCD_ADVERTISE_CLIENT_URLS=${quoted}: the quotes are part of the value here; remove them: ETCD_ADVERTISE_CLIENT_URLS=${url}`,
  );
  assert.match(refusal({ env: { ETCD_NAME: '"a"' } }), /remove them: ETCD_NAME=a$/);
  assert.match(refusal({ args: "--name='a'" }), /remove them: --name a$/);
  assert.match(
    refusal({ env: { ETCD_DATA_DIR: "/data\r" } }),
    /^ETCD_DATA_DIR "\/data\\r": the value contains a line break/,
  );
  assert.deepEqual(fromFile("name: 'a'\ndata-dir: \"/d\""), ["name=a", "data-dir=/d"]);
});

test("an invalid choice is rejected, even if the flag has no effect", () => {
  assert.equal(
    refusal({ args: "--auto-compaction-mode hourly" }),
    "--auto-compaction-mode hourly: the value must be periodic or revision",
  );
  assert.match(refusal({ args: "--tls-max-version TLS9" }), /the value must be TLS1\.2 or TLS1\.3$/);
  for (const { name, kind, choices } of flagTable.filter(isEffective)) {
    if (kind !== "choice") continue;
    assert.match(
      refusal({ args: `--${name} sesame` }),
      new RegExp(`the value must be .*${choices.at(-1)}$`),
      name,
    );
  }
});

test("no flag value crashes the parser", () => {
  const odd = [
    "",
    "0",
    "-1",
    "99999999999999999999999",
    "1.5",
    "-5s",
    "10000h",
    "yes",
    "a,b",
    "ü",
    "://",
    "[",
    "a=b",
  ];
  for (const { name } of flagTable) {
    if (name === "config-file") continue;
    for (const text of odd) {
      try {
        settings({ args: `--${name}=${text}` });
      } catch (error) {
        assert.ok(error instanceof DaemonError, `--${name}=${text}: ${String(error)}`);
        assert.ok(error.message.includes(name), `--${name}=${text}: ${error.message}`);
      }
    }
  }
});

test("YAML is accepted in the forms that etcd accepts", () => {
  const table: readonly (readonly [string, readonly string[]])[] = [
    ["strict-reconfig-check: no", ["strict-reconfig-check=false"]],
    ["enable-pprof: On", ["enable-pprof=true"]],
    ["name: yes", ["name=yes"]],
    ["Name: a", ["name=a"]],
    ["snapshot-count: 1e3", ["snapshot-count=1000"]],
    ["snapshot-count: 0x10", ["snapshot-count=0x10"]],
    ["heartbeat-interval: 100.0", ["heartbeat-interval=100"]],
    ["name: &n a\ndata-dir: *n", ["name=a", "data-dir=a"]],
    ["<<: {name: a, wal-dir: w}\nname: b", ["name=b", "wal-dir=w"]],
    [
      "client-transport-security: &t\n  cert-file: c\npeer-transport-security: *t",
      ["cert-file=c", "peer-cert-file=c"],
    ],
    ["socket-options:\n  reuse-port: true", ["socket-reuse-port=true"]],
    ['{"name": "a", "cors": ["x", "y"]}', ["name=a", "cors=x,y"]],
    ["---\nname: a\n...\n", ["name=a"]],
  ];
  for (const [yaml, expected] of table) assert.deepEqual(fromFile(yaml), expected, yaml);
  assert.equal(
    refusal({ args: "--config-file f", yaml: "name: a\n---\nname: b" }),
    'f contains several YAML documents, separated by "---"; keep only one',
  );
});

test("a YAML alias without an anchor is an error; choices and section keys are case-insensitive", () => {
  for (const yaml of ["name: a\ncors: *none", "&all\nname: a\n<<: *all"])
    assert.match(refusal({ args: "--config-file f", yaml }), /^f is not valid YAML: .+$/);
  assert.deepEqual(fromFile("Client-Transport-Security:\n  CRL-File: c"), ["client-crl-file=c"]);
  const yaml = "initial-cluster-state: Existing";
  assert.equal(settings({ args: "--config-file f", yaml }).server.clusterState, "existing");
});

test("a configuration file is UTF-8, with or without a BOM, with any line endings, and not empty", () => {
  const text = "name: ü\ndata-dir: d\n";
  const mark = "\uFEFF";
  const swapped = Buffer.from(mark + text, "utf16le").swap16();
  for (const bytes of [
    Buffer.from(text),
    Buffer.from(mark + text),
    Buffer.from(text.replaceAll("\n", "\r\n")),
    Buffer.from(text.replaceAll("\n", "\r")),
  ])
    assert.deepEqual(fromFile(decodeConfig(bytes, "f")), ["name=ü", "data-dir=d"], bytes.toString("latin1"));
  for (const bytes of [
    Buffer.from(text, "latin1"),
    Buffer.from(text, "utf16le"),
    Buffer.from(mark + text, "utf16le"),
    swapped,
  ])
    assert.throws(() => decodeConfig(bytes, "f"), {
      message: /^--config-file f: it is not UTF-8 text; save it/,
    });
  for (const nothing of ["", " \n\n", "# name: a\n  # data-dir: b", mark])
    assert.throws(() => decodeConfig(Buffer.from(nothing), "f"), {
      message: /^--config-file f: the file has no settings/,
    });
});

test("an empty list of log outputs selects the default", () => {
  assert.deepEqual(settings({ args: "--log-outputs=" }).log.targets, [{ kind: "stderr" }]);
});

test("etcd's feature gates are accepted, and AllAlpha takes effect", () => {
  const checks = (gates: string): boolean =>
    settings({ args: `--feature-gates ${gates}` }).server.initialCorruptCheck;
  assert.equal(checks("FastLeaseKeepAlive=true,SetMemberLocalAddr=false"), false);
  assert.equal(checks("AllAlpha=true"), true);
  assert.equal(checks("InitialCorruptCheck=false,AllAlpha=true"), false);
});

test("a client URL with port 0 or a Unix socket can be listened on and advertised", () => {
  for (const place of ["http://127.0.0.1:0", "unix://localhost:m1", "unix:///run/quorate/a.sock"]) {
    const { server } = settings({ args: `--listen-client-urls ${place} --advertise-client-urls ${place}` });
    assert.deepEqual([server.listenClientUrls, server.advertiseClientUrls], [[place], [place]]);
  }
  for (const place of ["http://127.0.0.1:0", "unix:///run/quorate/a.sock"])
    assert.match(
      refusal({ args: `--advertise-client-urls ${place}` }),
      /must have a port|cannot be used here/,
    );
});

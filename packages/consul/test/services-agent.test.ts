/**
 * `agent/*`: registering, checks, heartbeats and maintenance, as Consul's clients do it.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ServiceCluster, ServiceMember } from "./services-kit.ts";

type Service = Readonly<Record<string, unknown>>;
type Check = {
  readonly Status: string;
  readonly Output: string;
  readonly CheckID: string;
  readonly Type: string;
};

const register = "PUT /v1/agent/service/register";

function one(): ServiceMember {
  return new ServiceCluster().member(1);
}

function checksOf(member: ServiceMember): Promise<Readonly<Record<string, Check>>> {
  return member.value("GET /v1/agent/checks");
}

async function statesOf(member: ServiceMember): Promise<string> {
  return Object.values(await checksOf(member))
    .map(({ CheckID, Status }) => `${CheckID} ${Status}`)
    .sort()
    .join(", ");
}

describe("a registration", () => {
  it("is read back unchanged, however its field names are spelled", async () => {
    const member = one();
    await member.value(register, {
      name: "web",
      id: "web-1",
      TAGS: ["a", "b"],
      address: "10.0.0.7",
      Port: 80,
      Meta: { version: "2" },
      tagged_addresses: { wan: { address: "198.18.0.1", Port: 8080 } },
      weights: { passing: 5 },
      enable_tag_override: true,
      socketpath: "/run/web",
      Locality: { Region: "eu", Zone: "eu-1" },
      Check: null,
      Checks: null,
      Proxy: null,
      Unknown: { x: 1 },
    });
    const services = await member.value<Readonly<Record<string, Service>>>("GET /v1/agent/services");
    const { CreateIndex, ModifyIndex, ...service } = services["web-1"] ?? {};
    assert.deepEqual(service, {
      ID: "web-1",
      Service: "web",
      Tags: ["a", "b"],
      Meta: { version: "2" },
      Port: 80,
      Address: "10.0.0.7",
      SocketPath: "/run/web",
      TaggedAddresses: {
        lan_ipv4: { Address: "10.0.0.7", Port: 80 },
        wan_ipv4: { Address: "10.0.0.7", Port: 80 },
        wan: { Address: "198.18.0.1", Port: 8080 },
      },
      Weights: { Passing: 5, Warning: 1 },
      EnableTagOverride: true,
      Locality: { Region: "eu", Zone: "eu-1" },
      Datacenter: "dc1",
    });
    assert.ok(Number(CreateIndex) > 0 && Number(ModifyIndex) > 0);
  });

  it("defaults its ID to the name, and its address to the node's", async () => {
    const member = one();
    await member.value(register, { Name: "web", Port: 80 });
    const services = await member.value<Readonly<Record<string, Service>>>("GET /v1/agent/services");
    assert.deepEqual([services["web"]?.["ID"], services["web"]?.["Address"]], ["web", ""]);
    // Others, who know no nodes, see where it is.
    const [instance] = member.node.directory.instances("default", "web");
    assert.equal(instance?.address, "10.0.1.1");
  });

  it("names its checks as clients expect", async () => {
    const member = one();
    await member.value(register, { Name: "web", ID: "w1", Check: { TTL: "15s" } });
    await member.value(register, {
      Name: "db",
      Check: {},
      Checks: [{ TTL: 15e9 }, { CheckID: "own", TTL: "1m30s" }, { TTL: "3s", status: "passing" }],
    });
    assert.equal(
      await statesOf(member),
      "own critical, service:db:1 critical, service:db:3 passing, service:w1 critical",
    );
    const checks = await member.value<Readonly<Record<string, Service>>>("GET /v1/agent/checks");
    const { CreateIndex: _create, ModifyIndex: _modify, ...check } = checks["service:w1"] ?? {};
    assert.deepEqual(check, {
      Node: "n1",
      CheckID: "service:w1",
      Name: "Service 'web' check",
      Status: "critical",
      Notes: "",
      Output: "",
      ServiceID: "w1",
      ServiceName: "web",
      ServiceTags: [],
      Type: "ttl",
      Interval: "",
      Timeout: "",
      ExposedPort: 0,
      Definition: {},
    });
  });

  it("may have checks of every kind", async () => {
    const member = one();
    await member.value(register, {
      Name: "web",
      Address: "10.0.0.7",
      Port: 80,
      Checks: [
        {
          HTTP: "https://10.0.0.7/health",
          Header: { Host: ["a"], X: "b" },
          Interval: "500ms",
          DeregisterCriticalServiceAfter: "10s",
        },
        { TCP: "10.0.0.7:80", Interval: "10s", Timeout: "2s", FailuresBeforeCritical: 3 },
        { GRPC: "10.0.0.7:80/web", GRPCUseTLS: true, TLSServerName: "web.local", Interval: "10s" },
        { H2PING: "[fd00::7]:80", Interval: "10s", H2PingUseTLS: false },
        { AliasService: "db" },
      ],
    });
    const [instance] = member.node.directory.instances("default", "web");
    const tls = (serverName: string) => ({ serverName, skipVerify: false });
    assert.deepEqual(
      instance?.checks.map(({ probe }) => probe),
      [
        {
          ...{
            kind: "http",
            url: "https://10.0.0.7/health",
            method: "GET",
            headers: { Host: ["a"], X: ["b"] },
          },
          ...{ body: "", followsRedirects: true, tls: tls("10.0.0.7") },
        },
        { kind: "tcp", target: "10.0.0.7:80", tls: null },
        { kind: "grpc", target: "10.0.0.7:80", service: "web", tls: tls("web.local") },
        { kind: "h2ping", target: "[fd00::7]:80", tls: null },
        { kind: "alias", instance: "db" },
      ],
    );
    const times = instance.checks.map((check) => [
      check.intervalMs,
      check.timeoutMs,
      check.removeAfterMs,
      check.failuresBeforeWarning,
    ]);
    // Consul's least times, and its thresholds: no warning of its own before the critical state.
    assert.deepEqual(times.slice(0, 2), [
      [1000, 10_000, 60_000, 0],
      [10_000, 2000, null, 3],
    ]);
    const checks =
      await member.value<Readonly<Record<string, { readonly Definition: object; readonly Type: string }>>>(
        "GET /v1/agent/checks",
      );
    assert.equal(checks["service:web:3"]?.Type, "grpc");
    assert.deepEqual(checks["service:web:2"]?.Definition, {
      ...{ TCP: "10.0.0.7:80", TCPUseTLS: false },
      ...{ Interval: "10s", Timeout: "2s", DeregisterCriticalServiceAfter: "0s" },
    });
  });

  it("keeps the secrets of a check from its readers", async () => {
    const member = one();
    const url = "http://me:hush@hush@10.0.0.7/health?a=@";
    const Check = { HTTP: url, Header: { Authorization: ["Bearer hush"] }, Body: "hush", Interval: "10s" };
    await member.value(register, { Name: "web", Address: "10.0.0.7", Port: 80, Check });
    for (const route of ["agent/checks", "health/service/web", "health/checks/web", "health/state/any"]) {
      const shown = JSON.stringify(await member.value(`GET /v1/${route}`));
      assert.ok(shown.includes('"HTTP":"http://xxxxx@10.0.0.7/health?a=@"'), shown);
      assert.doesNotMatch(shown, /hush/);
    }
    const [instance] = member.node.directory.instances("default", "web");
    assert.partialDeepStrictEqual(instance?.checks[0]?.probe, { url, body: "hush" });
  });

  const meta = (count: number): object =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`k${at}`, ""]));
  const refused: readonly (readonly [object, RegExp])[] = [
    [{}, /^400 Missing service name$/],
    [{ Name: "a", Address: "0.0.0.0" }, /^400 Invalid service address$/],
    [{ Name: "a", Address: "::" }, /^400 Invalid service address$/],
    [{ Name: "a", Port: "80" }, /^400 .*Port must be a whole number/],
    [{ Name: "a", Port: 70_000 }, /^400 Invalid port/],
    [{ Name: "a", Meta: meta(65) }, /^400 Invalid Service Meta: .*more than 64 key\/value pairs/],
    [{ Name: "a", Meta: { "a b": "" } }, /^400 Invalid Service Meta: .*invalid characters/],
    [{ Name: "a", Meta: { "": "" } }, /^400 Invalid Service Meta: .*blank/],
    [{ Name: "a", Meta: { ["k".repeat(129)]: "" } }, /^400 Invalid Service Meta: .*limit: 128/],
    [{ Name: "a", Meta: { k: "v".repeat(513) } }, /^400 Invalid Service Meta: .*limit: 512/],
    [
      { Name: "a", Weights: { Passing: 0, Warning: 1 } },
      /^400 Invalid Weights: Passing must be greater than 0/,
    ],
    [{ Name: "a", Kind: "connect-proxy", Proxy: {} }, /^400 .*not supported/],
    [{ Name: "a", Namespace: "team" }, /^400 Invalid Namespace/],
    [{ Name: "a", PeerName: "east" }, /^400 Invalid PeerName/],
    [{ Name: "a", Connect: { SidecarService: {} } }, /^400 Connect.SidecarService is not supported/],
    [
      { Name: "a", Check: { AliasService: "b", AliasNode: "n2" } },
      /^400 Invalid check: AliasNode is not supported/,
    ],
    [{ Name: "a\nb" }, /^400 Invalid registration: service has control characters/],
    [
      { Name: "a", Tags: Array.from({ length: 4097 }, String) },
      /^400 Invalid registration: tags has 4097 items/,
    ],
    [{ Name: "a", Check: { TTL: "soon" } }, /^400 .*invalid duration "soon"/],
    [{ Name: "a", Check: { TTL: "10s", Status: "fluffy" } }, /^400 Bad check status/],
    [{ Name: "a", Check: { Status: "passing" } }, /^400 Invalid check: TTL must be > 0 for TTL checks/],
    [{ Name: "a", Check: { TTL: "1s", Interval: "1s" } }, /^400 Invalid check: Interval and TTL cannot both/],
    [
      { Name: "a", Check: { TTL: "1s", TCP: "a:1" } },
      /^400 Invalid check: it must be of one kind, and has TTL and TCP/,
    ],
    [{ Name: "a", Check: { HTTP: "http://a/" } }, /^400 Invalid check: Interval must be > 0/],
    [{ Name: "a", Check: { HTTP: "a/health", Interval: "1s" } }, /^400 Invalid check: HTTP must be a URL/],
    [{ Name: "a", Check: { TCP: "a", Interval: "1s" } }, /^400 Invalid check: TCP must be an address/],
    [{ Name: "a", Check: { Args: ["rm"], Interval: "1s" } }, /^400 .*scripts are disabled/],
    [{ Name: "a", Check: { ScriptArgs: ["rm"], Interval: "1s" } }, /^400 .*scripts are disabled/],
    [
      { Name: "a", Check: { DockerContainerID: "c", Shell: "sh", Interval: "1s" } },
      /^400 .*scripts are disabled/,
    ],
    [{ Name: "a", Check: { UDP: "a:1", Interval: "1s" } }, /^400 .*UDP checks are not supported/],
    [
      {
        Name: "a",
        Check: { TCP: "a:1", Interval: "1s", FailuresBeforeWarning: 3, FailuresBeforeCritical: 2 },
      },
      /^400 Invalid check: FailuresBeforeWarning can't/,
    ],
    [
      {
        Name: "a",
        Checks: [
          { CheckID: "x", TTL: "1s" },
          { CheckID: "x", TTL: "1s" },
        ],
      },
      /^400 Invalid registration: two checks have the id x/,
    ],
  ];
  for (const [body, text] of refused)
    it(`is rejected: ${JSON.stringify(body).slice(0, 70)}`, async () => {
      assert.match(await one().refusal(register, body), text);
    });

  it("keeps the state of re-registered checks, and removes the others only on request", async () => {
    const member = one();
    const body = { Name: "web", Port: 80, Check: { TTL: "15s" } };
    await member.value(register, body);
    await member.value("PUT /v1/agent/check/pass/service:web?note=fine");
    await member.value("PUT /v1/agent/check/register", { Name: "more", ServiceID: "web", TTL: "15s" });
    await member.value(register, { ...body, Port: 81 });
    assert.equal(await statesOf(member), "more critical, service:web passing");
    assert.equal((await checksOf(member))["service:web"]?.Output, "fine");
    await member.value(`${register}?replace-existing-checks=true`, body);
    assert.equal(await statesOf(member), "service:web passing");
    await member.value(`${register}?replace-existing-checks`, { Name: "web", Port: 81 });
    assert.equal(await statesOf(member), "");
    assert.match(
      await member.refusal(`${register}?replace-existing-checks=maybe`, body),
      /^400 Invalid value/,
    );
  });

  it("that changes nothing wakes no blocking query, at any member", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const body = {
      Name: "web",
      ID: "w1",
      Address: "10.0.0.7",
      Port: 80,
      Meta: { a: "b" },
      Check: { TTL: "15s" },
    };
    await cluster.member(1).value(register, body);
    await cluster.registry.clock.advance(100);
    const { index } = await cluster.member(1).send("GET /v1/health/service/web");
    const waiting = cluster.member(1).kit.begin(`GET /v1/health/service/web?index=${index}&wait=16s`);
    for (let round = 0; round < 3; round++) {
      await cluster.member(1).value(register, body);
      await cluster.member(1).value("PUT /v1/agent/check/fail/service:w1");
      await cluster.registry.clock.advance(3000);
    }
    const beganAtMs = cluster.registry.clock.now();
    assert.equal((await cluster.registry.clock.run(waiting)).index, index);
    assert.ok(cluster.registry.clock.now() - beganAtMs >= 6900);
  });
});

describe("a service name that is invalid in DNS", () => {
  it("is accepted with one warning", async () => {
    const member = one();
    for (const Name of ["web", "Web", "Web", "my_app", "my_app", "ok.team", "x".repeat(64)])
      await member.value(register, { Name, Port: 80 });
    assert.deepEqual(
      member.warnings.map((text) =>
        text.replace(/^the service "(\w{1,6}).*: it (\w+ \w+ \w+ \w+).*/, "$1 $2"),
      ),
      ["Web has the same DNS", "my_app is not a valid", "xxxxxx is not a valid"],
    );
  });
});

describe("an ID that equals the service's name", () => {
  const from = (host: string) => ({ peer: `${host}:1234` });

  it("is a separate instance on each host, and each client addresses its own", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const [a, b] = [cluster.member(1), cluster.member(2)];
    await a.value(
      register,
      { Name: "web", Address: "10.0.0.1", Port: 80, Check: { TTL: "15s" } },
      from("10.0.0.1"),
    );
    await b.value(
      register,
      { Name: "web", Address: "10.0.0.2", Port: 80, Check: { TTL: "15s" } },
      from("10.0.0.2"),
    );
    await b.value(
      register,
      { Name: "web", Address: "10.0.0.3", Port: 80, Check: { TTL: "15s" } },
      from("10.0.0.3"),
    );
    await cluster.registry.clock.advance(100);
    assert.equal(await a.ids("GET /v1/health/service/web"), "web web@10.0.0.2:80 web@10.0.0.3:80");
    await b.value("PUT /v1/agent/check/pass/service:web", undefined, from("10.0.0.2"));
    await a.value("PUT /v1/agent/check/pass/service:web", undefined, from("10.0.0.1"));
    await cluster.registry.clock.advance(100);
    const seen = await a.value<readonly { readonly Service: { readonly Address: string } }[]>(
      "GET /v1/health/service/web?passing",
    );
    assert.deepEqual(seen.map(({ Service }) => Service.Address).sort(), ["10.0.0.1", "10.0.0.2"]);
    // At another member it is found, too, by who registered it.
    await a.value("PUT /v1/agent/service/deregister/web", undefined, from("10.0.0.3"));
  });

  it("stays one instance when its client switches members or changes the port", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const body = { Name: "web", Address: "10.0.0.1", Port: 80 };
    await cluster.member(1).value(register, body, from("10.0.0.1"));
    await cluster.registry.clock.advance(100);
    await cluster.member(2).value(register, body, from("10.0.0.1"));
    await cluster.registry.clock.advance(100);
    await cluster.member(2).value(register, { ...body, Port: 81 }, from("10.0.0.1"));
    await cluster.registry.clock.advance(100);
    const [instance, other] = cluster.member(1).node.directory.instances("default", "web");
    assert.deepEqual([instance?.port, other], [81, undefined]);
  });

  it("is rejected if it is ambiguous", async () => {
    const member = one();
    for (const host of ["10.0.0.1", "10.0.0.2"])
      await member.value(register, { Name: "web", Address: host, Port: 80 }, from(host));
    assert.equal(
      await member.refusal("PUT /v1/agent/service/deregister/web", undefined, from("10.0.0.9")),
      '400 Service ID "web" may mean any of web@10.0.0.1:80, web@10.0.0.2:80: name one of these',
    );
    await member.value("PUT /v1/agent/service/deregister/web@10.0.0.1:80", undefined, from("10.0.0.9"));
    assert.equal(await member.ids("GET /v1/health/service/web"), "web");
  });
});

describe("a heartbeat", () => {
  it("sets the check's status through every route that clients use", async () => {
    const member = one();
    await member.value(register, { Name: "web", Check: { TTL: "15s" } });
    const state = async (line: string, body?: object): Promise<string> => {
      await member.value(`PUT /v1/agent/check/${line}`, body);
      const check = (await checksOf(member))["service:web"];
      return `${check?.Status} ${check?.Output}`;
    };
    assert.equal(await state("warn/service:web?note=slow"), "warning slow");
    assert.equal(await state("pass/service:web?note=well"), "passing well");
    assert.equal(await state("fail/service:web?note=dead"), "critical dead");
    assert.equal(await state("update/service:web", { Status: "passing", Output: "up" }), "passing up");
    assert.equal(
      await state("update/service%3Aweb", { status: "warning", output: "x".repeat(5000) }),
      `warning ${"x".repeat(4096)}`,
    );
    assert.match(
      await member.refusal("PUT /v1/agent/check/update/service:web", { Status: "pass" }),
      /^400 Invalid check status/,
    );
  });

  it("that stops makes the check critical; one that continues keeps its status across a member restart", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    await member.value(register, { Name: "web", ID: "w1", Check: { TTL: "15s" } });
    await member.value("PUT /v1/agent/check/pass/service:w1");
    await cluster.registry.clock.advance(10_000);
    assert.equal(await statesOf(member), "service:w1 passing");
    await cluster.registry.clock.advance(12_000);
    assert.match((await checksOf(member))["service:w1"]?.Output ?? "", /^TTL expired/);
    await member.value("PUT /v1/agent/check/pass/service:w1");
    cluster.registry.member(1).kill();
    cluster.registry.member(1).restart();
    const again = new ServiceMember(cluster, 1);
    assert.equal(await statesOf(again), "service:w1 passing");
    await cluster.registry.clock.advance(10_000);
    assert.equal(await statesOf(again), "service:w1 passing");
  });

  it("for an unknown check fails with the messages that make clients re-register", async () => {
    const member = one();
    const text = await member.refusal("PUT /v1/agent/check/pass/service:gone");
    assert.match(text, /^404 Unknown check ID "service:gone"/);
    assert.match(text, /does not have associated TTL/);
    await member.value(register, { Name: "web", Check: { TCP: "10.0.0.1:80", Interval: "10s" } });
    assert.match(
      await member.refusal("PUT /v1/agent/check/pass/service:web"),
      /^500 CheckID "service:web" does not have associated TTL/,
    );
  });

  it("reaches the instance from any member", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    await cluster.member(1).value(register, { Name: "web", ID: "w1", Check: { TTL: "15s" } });
    await cluster.registry.clock.advance(100);
    await cluster.member(2).value("PUT /v1/agent/check/pass/service:w1");
    assert.equal(cluster.member(1).node.instance("default", "w1")?.checks[0]?.status, "passing");
    // It stays with the member that has it.
    assert.deepEqual(await cluster.member(2).value("GET /v1/agent/services"), {});
    await cluster.member(2).value("PUT /v1/agent/service/deregister/w1");
    await cluster.registry.clock.advance(100);
    assert.deepEqual(await cluster.member(1).value("GET /v1/agent/services"), {});
    assert.match(
      await cluster.member(1).refusal("PUT /v1/agent/check/pass/service:w1"),
      /^404 Unknown check ID/,
    );
  });
});

describe("separately registered checks", () => {
  it("wake no blocking query when they and their service are re-registered", async () => {
    const member = one();
    const round = async (): Promise<string> => {
      await member.value(register, { Name: "web", Check: { TTL: "1h" } });
      for (const Name of ["a", "b"])
        await member.value("PUT /v1/agent/check/register", { Name, ServiceID: "web", TTL: "1h" });
      return (await member.send("GET /v1/health/service/web")).text;
    };
    assert.equal(await round(), await round());
  });

  it("belong to the node, and make all its services unhealthy when they fail", async () => {
    const member = one();
    await member.value(register, { Name: "web" });
    await member.value("PUT /v1/agent/check/register", { Name: "disk", TTL: "15s", Notes: "space" });
    assert.equal(await statesOf(member), "disk critical");
    assert.equal(await member.ids("GET /v1/health/service/web?passing"), "");
    await member.value("PUT /v1/agent/check/pass/disk");
    assert.equal(await member.ids("GET /v1/health/service/web?passing"), "web");
    await member.value("PUT /v1/agent/check/deregister/disk");
    assert.equal(await statesOf(member), "");
    assert.match(await member.refusal("PUT /v1/agent/check/deregister/disk"), /^404 Unknown check ID "disk"/);
  });

  it("are rejected without a name, or for an unknown service", async () => {
    const member = one();
    assert.equal(
      await member.refusal("PUT /v1/agent/check/register", { TTL: "1s" }),
      "400 Missing check name",
    );
    assert.equal(
      await member.refusal("PUT /v1/agent/check/register", { Name: "a", TTL: "1s", ServiceID: "x" }),
      '404 ServiceID "x" does not exist',
    );
  });

  it("can probe a service only if added from the address that registered it", async () => {
    const member = one();
    await member.value(register, { Name: "web", ID: "w1" }, { peer: "10.0.0.1:5" });
    const check = { Name: "look", ServiceID: "w1", TCP: "10.0.0.1:22", Interval: "10s" };
    const path = "PUT /v1/agent/check/register";
    assert.match(
      await member.refusal(path, check, { peer: "10.0.0.2:5" }),
      /^400 Invalid check: only 10.0.0.1/,
    );
    await member.value(path, check, { peer: "10.0.0.1:6" });
    assert.equal(member.node.instance("default", "w1")?.attributes["registeredFrom"], "10.0.0.1");
  });
});

describe("maintenance", () => {
  it("of a service is a critical check with the reason", async () => {
    const member = one();
    await member.value(register, { Name: "web" });
    await member.value("PUT /v1/agent/service/maintenance/web?enable=true&reason=broken");
    const check = (await checksOf(member))["_service_maintenance:web"];
    assert.deepEqual([check?.Status, check?.Output, check?.Type], ["critical", "broken", "maintenance"]);
    assert.equal(await member.ids("GET /v1/health/service/web?passing"), "");
    await member.value("PUT /v1/agent/service/maintenance/web?enable=false");
    assert.equal(await statesOf(member), "");
    const path = "PUT /v1/agent/service/maintenance";
    assert.equal(await member.refusal(`${path}/web`), "400 Missing value for enable");
    assert.match(await member.refusal(`${path}/web?enable=x`), /^400 Invalid value for enable/);
    assert.match(await member.refusal(`${path}/db?enable=true`), /^404 Unknown service ID "db"/);
    assert.equal(await member.refusal(`${path}/?enable=true`), "400 Missing service ID");
  });

  it("of a node applies to all its services, including new ones, at every member", async () => {
    const member = one();
    await member.value(register, { Name: "web" });
    await member.value(register, { Name: "db" });
    await member.value("PUT /v1/agent/service/maintenance/db?enable=true&reason=own");
    await member.value("PUT /v1/agent/maintenance?enable=true&reason=kernel");
    await member.value(register, { Name: "late" });
    const reasons = (): readonly (string | null | undefined)[] =>
      ["web", "db", "late"].map((name) => member.node.directory.instances("default", name)[0]?.maintenance);
    // The end of a service's own maintenance does not end that of its node.
    await member.value("PUT /v1/agent/service/maintenance/web?enable=false");
    assert.deepEqual(reasons(), ["node maintenance: kernel", "own", "node maintenance: kernel"]);
    assert.match(await statesOf(member), /^_node_maintenance critical, /);
    await member.value("PUT /v1/agent/maintenance?enable=false");
    assert.deepEqual(reasons(), [null, "own", null]);
    assert.equal(await statesOf(member), "_service_maintenance:db critical");
  });
});

describe("health of an agent's services", () => {
  it("is returned as the HTTP status code", async () => {
    const member = one();
    await member.value(register, { Name: "web", ID: "w1", Check: { TTL: "15s" } });
    await member.value(register, { Name: "web", ID: "w2" });
    const ask = async (path: string, accept = ""): Promise<string> => {
      const { status, text } = await member.send(`GET /v1/agent/health/service/${path}`, undefined, {
        headers: { accept },
      });
      return `${status} ${text.slice(0, 40)}`;
    };
    assert.equal(await ask("id/w1?format=text"), "503 critical");
    assert.match(await ask("id/w1"), /^503 \{"AggregatedStatus":"critical","Service/);
    await member.value("PUT /v1/agent/check/warn/service:w1");
    assert.equal(await ask("name/web", "text/plain"), "429 warning");
    assert.match(await ask("name/web"), /^429 \[\{"AggregatedStatus"/);
    await member.value("PUT /v1/agent/check/pass/service:w1");
    assert.equal(await ask("id/w1?format=text"), "200 passing");
    await member.value("PUT /v1/agent/service/maintenance/w2?enable=true");
    assert.equal(await ask("name/web?format=text"), "503 maintenance");
    assert.match(await ask("id/nope"), /^404 /);
    assert.match(await ask("name/nope"), /^404 /);
  });
});

describe("one service of an agent", () => {
  it("supports blocking queries by content hash", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await member.value(register, { Name: "web", Port: 80 });
    const first = await member.send("GET /v1/agent/service/web");
    const hash = first.headers["X-Consul-ContentHash"];
    assert.equal((JSON.parse(first.text) as Service)["ContentHash"], hash);
    const waiting = member.kit.begin(`GET /v1/agent/service/web?hash=${hash}&wait=1m`);
    await clock.advance(5000);
    await member.value(register, { Name: "web", Port: 81 });
    const second = await clock.run(waiting);
    assert.ok(clock.now() < 10_000);
    assert.notEqual(second.headers["X-Consul-ContentHash"], hash);
    // With another hash than the present one there is nothing to wait for.
    await member.send(`GET /v1/agent/service/web?hash=${hash}&wait=1m`);
    assert.ok(clock.now() < 10_000);
    assert.match(await member.refusal("GET /v1/agent/service/db"), /^404 Unknown service ID "db"/);
  });
});

describe("instances registered through other APIs", () => {
  it("are listed and deregistered by their registry IDs", async () => {
    const member = one();
    member.node.register({
      ...{
        namespace: "default",
        service: "web",
        id: "grpc-1",
        address: "10.0.0.5",
        port: 9,
        tags: [],
        meta: {},
      },
      ...{
        taggedAddresses: {},
        weights: { passing: 1, warning: 1 },
        zone: "",
        node: "",
        checks: [],
        attributes: {},
      },
    });
    assert.equal(await member.ids("GET /v1/health/service/web?passing"), "grpc-1");
    await member.value("PUT /v1/agent/service/deregister/grpc-1");
    assert.equal(member.node.instance("default", "grpc-1"), null);
  });
});

/**
 * Misspelled, unknown and null fields in request bodies.
 */

import assert from "node:assert/strict";
import { before, test } from "node:test";
import { ConsulServer } from "@quorate/consul";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

const register = "agent/service/register";
const node = { Node: "h1", Address: "127.0.0.1" };
const ignored: unknown[] = [];
let url = "";

before(async () => {
  const consul = await ConsulServer.listen({
    urls: ["http://127.0.0.1:0"],
    log: {
      write(level, _message, line) {
        if (level === "warn" && line?.["event"] === "request-fields-ignored") ignored.push(line["fields"]);
      },
    },
  });
  closeLater(() => consul.stop());
  await consul.open(await startTestServer(await singleSettings()));
  url = `${consul.urls[0]}/v1`;
});

async function put(path: string, body: unknown): Promise<string> {
  const response = await fetch(`${url}/${path}`, { method: "PUT", body: JSON.stringify(body) });
  return `${response.status} ${await response.text()}`;
}

const get = async (path: string): Promise<unknown> => (await fetch(`${url}/${path}`)).json();

test("a field that resembles an absent one is rejected with a suggestion, and nothing changes", async () => {
  await put("catalog/register", { ...node, Service: { Service: "db" } });
  const state = () => Promise.all(["catalog/services", "health/state/any", "session/list"].map(get));
  const unchanged = await state();
  const cases: readonly (readonly [string, unknown, string])[] = [
    [register, { Name: "web", Prot: 80 }, "Port"],
    [register, { Name: "web", service_port: 80 }, "Port"],
    [register, { Name: "web", HealthCheck: { TTL: "5s" } }, "Check"],
    [register, { Name: "web", healthchecks: [{ TTL: "5s" }] }, "Checks"],
    [register, { Name: "web", Tag: ["a"] }, "Tags"],
    [register, { Name: "web", Metadata: { a: "b" } }, "Meta"],
    [register, { Name: "web", Addr: "127.0.0.1", Address: null }, "Address"],
    [register, { Name: "web", Weights: { Pasing: 3 } }, "Passing"],
    [register, { Name: "web", TaggedAddresses: { lan: { Adress: "127.0.0.1" } } }, "Address"],
    [
      register,
      { Name: "web", Checks: [{ TTL: "5s", DeregisterCriticalAfter: "1m" }] },
      "DeregisterCriticalServiceAfter",
    ],
    ["agent/check/register", { Name: "disk", TTL: "5s", SeviceID: "db" }, "ServiceID"],
    ["agent/check/update/disk", { Status: "passing", Ouput: "ok" }, "Output"],
    ["catalog/register", { ...node, Service: { Service: "web", Prot: 80 } }, "Port"],
    ["catalog/deregister", { Node: "h1", SeviceID: "other" }, "ServiceID"],
    ["session/create", { TLL: "10s" }, "TTL"],
    ["txn", [{ KV: { Verb: "set", Key: "a", Vaule: "YQ==" } }], "Value"],
  ];
  for (const [path, body, meant] of cases)
    assert.match(await put(path, body), new RegExp(`^400 .*unknown field ".+"; did you mean "${meant}"`));
  assert.deepEqual(await state(), unchanged);
});

test("other unknown fields are accepted, and logged by name at a limited rate", async () => {
  ignored.length = 0;
  for (const fields of [
    { Transport: "tcp" },
    { Port: 80, AdminPort: 81 },
    { Check: { TTL: "1h", Owner: "me" } },
  ])
    assert.match(await put(register, { Name: "extra", ...fields }), /^200/);
  assert.deepEqual(ignored, ["Transport", "AdminPort", "Check.Owner"]);
  for (let left = 30; left > 0; left--) await put(register, { Name: "extra", Transport: "tcp" });
  assert.ok(ignored.length < 15);
});

test("a client's own field is accepted although its name is close to an absent one", async () => {
  const own = (names: string) => names.split(" ").map((name) => ({ [name]: "x" }));
  const ofService =
    "instanceId serviceId ipAddress mac_address address6 addresses IP pid uid idc securePort portName sort beta healthCheck checksum metadataUrl";
  for (const fields of own(ofService)) {
    assert.match(await put(register, { Name: "close", ...fields }), /^200/);
    assert.match(await put("catalog/register", { ...node, Service: { Service: "near", ...fields } }), /^200/);
  }
  for (const fields of own("displayName statusPage internal serviceIP httpVersion"))
    assert.match(await put(register, { Name: "close", Check: { TTL: "1h", ...fields } }), /^200/);
  for (const fields of own("hostName mode note nodeVersion"))
    assert.match(await put("session/create", fields), /^200/);
  assert.match(await put("txn", [{ KV: { Verb: "set", Key: "a", Version: 1, oldValue: "x" } }]), /^200/);
  assert.partialDeepStrictEqual(await get("agent/service/close"), { ID: "close", Port: 0 });
});

test("a similar field is accepted if its value does not suit, or it is in lower case and not essential", async () => {
  for (const fields of [
    { metadata: { a: "b" } },
    { tag: "a" },
    { HealthCheck: { enabled: false } },
    { Weight: 1 },
  ])
    assert.match(await put(register, { Name: "similar", ...fields }), /^200/);
  for (const fields of [{ HTTPS: true }, { Service: "similar" }, { note: "a" }, { TLSServerCert: "a" }])
    assert.match(await put(register, { Name: "similar", Check: { TTL: "1h", ...fields } }), /^200/);
  const body = { ...node, Node: "h2", Service: { Service: "gone" }, Checks: [{ Name: "up" }] };
  for (const path of ["catalog/register", "catalog/deregister"]) assert.match(await put(path, body), /^200/);
  assert.deepEqual(await get("catalog/service/gone"), []);
  assert.match(await put("catalog/deregister", { Node: "h1", service: "db" }), /^400/);
});

test("a definition that was read from the agent can be registered again without a warning", async () => {
  await put(register, { Name: "again", Port: 80, Address: "127.0.0.1", enable_tag_override: true });
  ignored.length = 0;
  assert.match(
    await put(register, { ...((await get("agent/service/again")) as object), Name: "again" }),
    /^200/,
  );
  assert.deepEqual(ignored, []);
});

test("a null among tags or metadata is an empty string", async () => {
  const nulls = { Tags: ["a", null], Meta: { zone: null } };
  await put(register, { Name: "own", ...nulls });
  await put("catalog/register", {
    ...node,
    NodeMeta: { rack: null },
    Service: { Service: "external", ...nulls },
  });
  const stored = { ServiceTags: ["a", ""], ServiceMeta: { zone: "" } };
  assert.partialDeepStrictEqual(await get("catalog/service/own"), [stored]);
  assert.partialDeepStrictEqual(await get("catalog/service/external"), [
    { ...stored, NodeMeta: { rack: "" } },
  ]);
});

test("a request for another namespace or node is rejected, and changes nothing in this one", async () => {
  await put("catalog/register", { ...node, Service: { Service: "db" } });
  const state = () => Promise.all(["catalog/services", "health/state/any", "session/list"].map(get));
  const unchanged = await state();
  const Namespace = "team";
  for (const [path, body] of [
    ["catalog/deregister", { Node: "h1", ServiceID: "db", Namespace }],
    ["catalog/register", { ...node, Service: { Service: "other" }, Partition: "team" }],
    ["session/create", { Namespace }],
    ["txn", [{ KV: { Verb: "set", Key: "scoped", Namespace } }]],
  ] as const)
    assert.match(await put(path, body), /^400 Invalid (Namespace|Partition): only default/);
  assert.match(await put("catalog/register", { ...node, Check: { Name: "c", Node: "h2" } }), /^400 .*h2.*h1/);
  assert.deepEqual(await state(), unchanged);
  assert.equal((await fetch(`${url}/kv/scoped`)).status, 404);
});

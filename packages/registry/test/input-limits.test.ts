/**
 * Many and long tags, in their packed form, and addresses with control characters.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { bare, lookedAt, RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";
import {
  encodeEndpoint,
  type Instance,
  instanceKey,
  packRecord,
  type Registration,
  readEndpoint,
  readRecord,
  readRegistration,
} from "../src/index.ts";

const manyTags = Array.from(
  { length: 1000 },
  (_, at) => `traefik.http.routers.r${at}.rule=Host("shop${at}.example")`,
);

function instanceOf(registration: Registration): Instance {
  const registered = new RegistryCluster(1).node(1).register(readRegistration(registration));
  assert.ok(registered.ok);
  return registered.instance;
}

/** The limits of the packed form. */
function assertPacked({ tags, attributes }: Instance): void {
  assert.ok(tags.length <= 64 && tags.every(({ length }) => length <= 512));
  const values = Object.values(attributes);
  assert.ok(values.length <= 32 && values.every((value) => value.length <= 4096 && value.isWellFormed()));
}

test("large tags round-trip through the journal, peer messages and store keys, in packed form", () => {
  for (const tags of [manyTags, ["x".repeat(95_000)], [`a${"🙂".repeat(40_000)}`], ['"'.repeat(47_000)]]) {
    const instance = instanceOf({ ...bare("a"), tags, attributes: { registeredFrom: "10.0.0.1" } });
    const stored = JSON.parse(JSON.stringify(packRecord(instance))) as Instance;
    assertPacked(stored);
    assert.deepEqual(readRecord(stored), instance);
    const value = encodeEndpoint(instance);
    assertPacked((JSON.parse(value) as { Metadata: { quorate: Instance } }).Metadata.quorate);
    const version = { createRevision: 1, version: 1 };
    assert.deepEqual(readEndpoint("default", instanceKey(instance), value, version)?.tags, tags);
  }
});

test("tags that would not fit are rejected", () => {
  assert.throws(() => readRegistration({ ...bare("a"), tags: [...manyTags, ...manyTags] }), /at most 96000/);
  const attributes = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`a${at}`, ""]));
  const registered = new RegistryCluster(1).node(1).register({ ...bare("a"), tags: manyTags, attributes });
  assert.ok(!registered.ok && registered.code === "invalid");
});

test("many large records reach every member in messages of bounded size, also by anti-entropy", async () => {
  const cluster = new RegistryCluster(3);
  const request = cluster.request.bind(cluster);
  let bytesMax = 0;
  cluster.request = async (from, to, bytes, timeoutMs) => {
    const answer = await request(from, to, bytes, timeoutMs);
    for (const message of [bytes, answer]) {
      bytesMax = Math.max(bytesMax, message.length);
      const { records = [] } = JSON.parse(Buffer.from(message).toString()) as { records?: Instance[] };
      for (const record of records) assertPacked(record);
    }
    return answer;
  };
  await cluster.clock.advance(1000);
  cluster.member(3).kill();
  const tags = ["x".repeat(90_000)];
  for (let at = 0; at < 30; at++) cluster.node(1).register({ ...bare(`w${at}`), tags });
  await cluster.clock.advance(2000);
  cluster.member(3).restart();
  await cluster.clock.advance(1000);
  for (const id of [2, 3]) {
    const instances = cluster.node(id).directory.instances("default", "web");
    assert.equal(instances.filter((instance) => instance.tags[0] === tags[0]).length, 30);
  }
  assert.ok(bytesMax < 1024 * 1024, `a message had ${bytesMax} bytes`);
});

test("an address with a control character is rejected at the input, and still loads from a stored record", () => {
  const [check] = lookedAt("a").checks;
  assert.ok(check !== undefined);
  for (const address of ["10.0.0.1\nserver evil", "a\0", "a\u001b[2J", "a\u0085", "a\u2028"]) {
    for (const change of [
      { address },
      { node: address },
      { taggedAddresses: { wan: { address, port: 80 } } },
      { taggedAddresses: { [address]: { address: "10.0.0.1", port: 80 } } },
      { attributes: { socketPath: address } },
      { checks: [{ ...check, probe: { kind: "tcp", target: `${address}:80`, tls: null } }] },
    ])
      assert.throws(() => readRegistration({ ...bare("a"), ...change }), /has control characters/);
    const stored = { ...instanceOf(bare("a")), address };
    assert.deepEqual(readRecord(stored), stored);
  }
});

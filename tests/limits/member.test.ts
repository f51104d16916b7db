/** The member's limits on single requests, each at the limit and one beyond, with a heap of 512 MiB. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { op } from "@quorate/client";
import { kvService, RegisterRequest, Registration, RegistryCheck, registryService } from "@quorate/etcd-api";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { bytesOf } from "@quorate/testkit/text";
import { fill, listAtConsul, once, startCapped } from "./member-kit.ts";

const options = { timeout: 170_000 };
const times = <Value>(count: number, make: (at: number) => Value): Value[] =>
  Array.from({ length: count }, (_, at) => make(at));

test("a member with a heap of 512 MiB", options, async (context) => {
  const member = await startCapped(context);
  const { client } = member;
  /** The length of the largest value that was acknowledged. */
  let largest = 0;

  await context.test("takes a request of 1.5 MiB with its encoding, and no larger one", async () => {
    const put = (length: number) => client.put("large", new Uint8Array(length), once);
    largest = 1536 * 1024 - 64;
    await put(largest);
    const { acknowledged, errors } = await fill(64, 1, (at) => put(largest + 1 + at));
    largest += acknowledged;
    assert.match(errors.join(), /request is too large/);
    await assert.rejects(put(2048 * 1024), /larger than max/);
  });

  await context.test("takes a transaction of 128 operations, and none of 129", async () => {
    const commit = (prefix: string, count: number) =>
      client
        .txn()
        .do(...times(count, (at) => op.put(`${prefix}${at}`, "")))
        .commit(once);
    await commit("txn/a", 128);
    await assert.rejects(commit("txn/b", 129), /too many operations in txn request/);
  });

  await context.test("lists 10,000 keys per prefix and 30,000 in all in a Consul transaction", async () => {
    const set = async (keys: readonly string[]): Promise<void> => {
      const body = JSON.stringify(keys.map((Key) => ({ KV: { Verb: "set", Key } })));
      const response = await fetch(`${member.consulUrl}/v1/txn`, { method: "PUT", body });
      assert.equal(response.status, 200, await response.text());
    };
    for (let part = 0; part < 80; part++) await set(times(125, (at) => `ab/${part}/${at}`));
    await set(["ac"]);
    assert.equal(await listAtConsul(member, ["ab", "ab", "ab"]), 30_000);
    await assert.rejects(listAtConsul(member, ["a"]), /413 Transaction lists more than 10000 keys/);
    await assert.rejects(listAtConsul(member, ["ab", "ab", "ab", "ac"]), /413 .* more than 30000 keys/);
  });

  const register = (id: string, fields: Partial<Registration>) => {
    const registration = Registration.create({ service: "web", id, address: "127.0.0.1", ...fields });
    return client.rpc(registryService.methods.register, RegisterRequest.create({ registration }), once);
  };
  const registered: string[] = [];
  const assertLimit = async (limit: number, make: (size: number) => Partial<Registration>, text: RegExp) => {
    await register(`a${registered.length}`, make(limit));
    await assert.rejects(register(`b${registered.length}`, make(limit + 1)), text);
    registered.push(`a${registered.length}`);
  };
  const pairs = (count: number, length: number) =>
    times(count, (at) => ({ key: `k${at}`, value: "v".repeat(length) }));
  const checks = (count: number) =>
    times(count, (at) => RegistryCheck.create({ id: `c${at}`, kind: "none" }));

  await context.test("takes a registration of 131,072 characters, and no longer one", async () => {
    const make = (length: number) => ({
      tags: ["t".repeat(length)],
      meta: pairs(64, 512),
      checks: checks(16),
    });
    const excessOf = async (length: number): Promise<number> => {
      const error = await register("a0", make(length)).then(() => "", String);
      return Number(/has (\d+) characters; at most 131072/.exec(error)?.[1]) - 131_072;
    };
    // It is measured as it was sent, and again with the attributes that the member adds.
    const sent = 95_990 - (await excessOf(95_990));
    await assertLimit(sent - (await excessOf(sent)), make, /has 131073 characters/);
  });

  await context.test("takes 4,096 tags with 96,000 characters, and no more", async () => {
    await assertLimit(4096, (count) => ({ tags: times(count, String) }), /at most 4096/);
    await assertLimit(96_000, (length) => ({ tags: ["t".repeat(length - '[""]'.length)] }), /at most 96000/);
  });

  await context.test("takes 64 pairs of metadata with values of 512 characters, and no more", async () => {
    await assertLimit(64, (count) => ({ meta: pairs(count, 512) }), /at most 64/);
    await assertLimit(512, (length) => ({ meta: pairs(64, length) }), /512/);
  });

  await context.test("takes 16 health checks, and no more", async () => {
    await assertLimit(16, (count) => ({ checks: checks(count) }), /at most 16/);
  });

  await context.test("keeps exactly what it has acknowledged through a crash", async () => {
    const { client: after } = await member.restart();
    assert.equal((await after.get("large", once))?.value.length, largest);
    assert.equal(await after.count({ prefix: "txn/" }, once), 128);
    const { listInstances } = registryService.methods;
    const { instances } = await after.rpc(
      listInstances,
      listInstances.request.create({ service: "web" }),
      once,
    );
    assert.deepEqual(
      instances.map(({ registration }) => registration?.id),
      registered,
    );
  });
});

test("requests beyond a connection's rate are rejected without effect", options, async (context) => {
  const member = await startCapped(context, "serve", ["--connection-rate-limit", "20"]);
  const greedy = new TestClient(member.url);
  context.after(() => greedy.close());
  const endings = await Promise.all(
    times(500, (at) => greedy.call(kvService.methods.put, { key: bytesOf(`k${at}`) })),
  );
  const codes = endings.map(({ code }) => code);
  assert.deepEqual([new Set(codes.slice(0, 20)), new Set(codes)], [new Set([0]), new Set([0, 8])]);
  assert.equal(await member.client.count({ prefix: "k" }, once), codes.filter((code) => code === 0).length);
});

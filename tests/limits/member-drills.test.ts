/** The member's large limits at their real sizes, with a heap of 512 MiB. */

import assert from "node:assert/strict";
import { connect as connectTcp, type Socket } from "node:net";
import { describe, type TestContext, test } from "node:test";
import { connect, op } from "@quorate/client";
import {
  decode,
  kvService,
  leaseService,
  RegisterRequest,
  Registration,
  registryService,
  WatchCreateRequest,
  watchService,
} from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { bytesOf } from "@quorate/testkit/text";
import { onlyInDrills } from "../support/drill.ts";
import { type CappedMember, doors, fill, listAtConsul, once, startCapped } from "./member-kit.ts";

const drill = { timeout: 900_000, skip: onlyInDrills("the packages' tests reach smaller limits") };
const { watch } = watchService.methods;
const noMemory = /--memory-budget|near the memory limit/;

const register = ({ client }: CappedMember, at: number, tags: readonly string[] = []) => {
  const fields = { service: `s${at % 100}`, id: `i${at}`, address: "127.0.0.1", port: 80, tags };
  const request = RegisterRequest.create({ registration: Registration.create(fields) });
  return client.rpc(registryService.methods.register, request, once);
};

async function countInstances({ client }: CappedMember): Promise<number> {
  const { services } = await client.rpc(registryService.methods.listServices, { namespace: "" }, once);
  return services.filter(({ name }) => /^s\d/.test(name)).reduce((sum, { instances }) => sum + instances, 0);
}

/** Asserts that the calls ended only because the member had no memory for them. */
function assertRejected({ process }: CappedMember, errors: readonly string[]): void {
  assert.ok(errors.length > 0, "no call was rejected");
  for (const error of errors) assert.match(error, noMemory, `${error}\n${process.output.slice(-2000)}`);
}

function rawClient(context: TestContext, { url }: CappedMember): TestClient {
  const client = new TestClient(url, { maxSessionMemory: 1000 });
  context.after(() => client.close());
  return client;
}

/** Creates watches on a new stream. Resolves to the stream, and to the reasons of those that were canceled. */
async function openWatches(client: TestClient, count: number) {
  const stream = client.open(watch.path);
  for (let at = 0; at < count; at++) {
    const value = WatchCreateRequest.create({ key: bytesOf(`w/${at}`) });
    stream.send(watch, { requestUnion: { case: "createRequest", value } });
    if (at % 1000 === 999) await stream.has(at + 1);
  }
  await stream.has(count);
  const responses = stream.messages.splice(0).map((bytes) => decode(watch.response, bytes));
  return { stream, reasons: responses.filter((one) => one.canceled).map((one) => one.cancelReason) };
}

for (const door of doors)
  describe(door, () => {
    test(
      "instances are rejected beyond 200,000 or the heap, and all survive a crash",
      drill,
      async (context) => {
        const member = await startCapped(context, door);
        const { acknowledged, errors } = await fill(200_001, 500, (at) => register(member, at));
        context.diagnostic(`${acknowledged} instances`);
        if (door === "join") {
          assert.match(errors.join(), /200000 instances already/);
          assert.equal(acknowledged, 200_000);
        } else {
          // This member also serves Consul's API, and fills its heap first.
          assertRejected(member, errors);
          assert.ok(acknowledged > 120_000);
        }
        assert.equal(await countInstances(await member.restart()), acknowledged);
      },
    );

    test(
      "large instances are rejected when the heap is full, and all survive a crash",
      drill,
      async (context) => {
        const member = await startCapped(context, door);
        const tagsOf = (at: number): string[] => [String(at).padEnd(90_000, "x")];
        await fill(10_000, 100, (at) => register(member, at));
        // New IDs fill the heap, and then the known ones try to grow.
        const added = await fill(10_000, 16, (at) => register(member, 10_000 + at, tagsOf(at)));
        assertRejected(member, added.errors);
        const grown = await fill(10_000, 16, (at) => register(member, at, tagsOf(10_000 + at)));
        assertRejected(member, grown.errors);
        context.diagnostic(`${added.acknowledged} added, ${grown.acknowledged} grown`);
        assert.equal(await countInstances(await member.restart()), 10_000 + added.acknowledged);
      },
    );

    test(
      "a stream holds 100,000 watches, and further streams are served until the heap is full",
      drill,
      async (context) => {
        const member = await startCapped(context, door);
        const client = rawClient(context, member);
        const first = await openWatches(client, 100_001);
        assert.deepEqual(first.reasons, ["etcdserver: too many watches on the stream"]);
        let [count, reasons] = [100_000, [] as string[]];
        for (; reasons.length === 0; count += 20_000 - reasons.length)
          ({ reasons } = await openWatches(client, 20_000));
        context.diagnostic(`${count} watches`);
        assertRejected(member, [...new Set(reasons)]);
        await member.client.put("w/99999", "", once);
        await first.stream.has(1);
        assert.equal(decode(watch.response, first.stream.messages[0] as Uint8Array).events.length, 1);
      },
    );

    test("leases are rejected when the heap is full, and all survive a crash", drill, async (context) => {
      const member = await startCapped(context, door);
      const { leaseGrant, leaseTimeToLive } = leaseService.methods;
      const granted: bigint[] = [];
      const { errors } = await fill(5_000_000, 1000, async (at) =>
        granted.push((await member.client.rpc(leaseGrant, { id: BigInt(at + 1), ttl: 3600 }, once)).id),
      );
      context.diagnostic(`${granted.length} leases`);
      assertRejected(member, errors);
      await member.client.put("still", "served", once);
      const { client } = await member.restart();
      for (const id of granted.filter((_, at) => at % 1000 === 0 || at > granted.length - 1000))
        assert.ok((await client.rpc(leaseTimeToLive, { id, keys: false }, once)).ttl > 0);
    });
  });

test("a connection runs 10,000 calls, and one more waits for the end of another", drill, async (context) => {
  const member = await startCapped(context);
  const client = rawClient(context, member);
  const { put } = kvService.methods;
  assert.equal((await client.call(put, { key: bytesOf("first") })).code, 0);
  const streams: Awaited<ReturnType<typeof openWatches>>[] = [];
  const { acknowledged } = await fill(10_000, 100, async () => streams.push(await openWatches(client, 1)));
  assert.deepEqual([acknowledged, streams.flatMap(({ reasons }) => reasons)], [10_000, []]);
  const waiting = client.call(put, { key: bytesOf("late") });
  await member.client.put("w/0", "", once);
  await Promise.all(streams.map(({ stream }) => stream.has(1)));
  assert.equal(await member.client.get("late", once), null);
  streams[0]?.stream.stream.destroy();
  assert.equal((await waiting).code, 0);
});

test(
  "an address accepts 10,000 connections, and one more only after another has closed",
  drill,
  async (context) => {
    const member = await startCapped(context);
    await member.client.put("first", "opens a connection", once);
    const sockets: Socket[] = [];
    context.after(() => {
      for (const socket of sockets) socket.destroy();
    });
    const open = (): Promise<unknown> =>
      new Promise((resolve, reject) => {
        const socket = connectTcp(Number(new URL(member.url).port), "127.0.0.1");
        sockets.push(socket);
        socket
          .on("error", reject)
          .once("close", () => reject(new Error("closed")))
          .once("data", resolve);
        socket.write("GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
      });
    assert.equal((await fill(10_000, 100, open)).acknowledged, 9999);
    await member.process.line(/connection-limit|10000 /);
    await member.client.put("last", "is served", once);
    sockets[0]?.destroy();
    await until(async () => (await fill(1, 1, open)).acknowledged === 1);
  },
);

test("a Consul transaction lists 128 MiB, and no more", drill, async (context) => {
  const member = await startCapped(context);
  const put = async (key: string, length: number): Promise<void> => {
    const body = new Uint8Array(length - key.length);
    assert.equal((await fetch(`${member.consulUrl}/v1/kv/${key}`, { method: "PUT", body })).status, 200);
  };
  for (const key of ["a/1", "a/2", "a/3", "a/4"]) await put(key, 512 * 1024);
  await put("b", 1);
  const prefixes = Array.from({ length: 64 }, () => "a/");
  assert.equal(await listAtConsul(member, prefixes), 256);
  await assert.rejects(listAtConsul(member, [...prefixes, "b"]), /413 .* 134217728 bytes in all/);
});

test(
  "with a budget of 256 MiB, a response of 210 MiB is served, and one of 225 MiB is not",
  drill,
  async (context) => {
    const member = await startCapped(context, "serve", ["--memory-budget", "256MiB"]);
    const { client } = member;
    const put = (at: number) => client.put(`doc/${at}`, new Uint8Array(1024 * 1024), once);
    const list = () =>
      client
        .txn()
        .do(op.range({ prefix: "doc/" }))
        .commit(once);
    assert.deepEqual((await fill(210, 4, put)).errors, []);
    await list();
    assert.deepEqual((await fill(15, 4, (at) => put(210 + at))).errors, []);
    await assert.rejects(list(), /response would be too large/);
    assert.equal((await client.getAll("doc/", once)).length, 225);

    const stream = rawClient(context, member).open(watch.path);
    const value = WatchCreateRequest.create({
      key: bytesOf("doc/"),
      rangeEnd: bytesOf("doc0"),
      prevKv: true,
    });
    stream.send(watch, { requestUnion: { case: "createRequest", value } });
    await stream.has(1);
    assert.equal((await client.delete({ prefix: "doc/" }, once)).deleted, 225);
    await stream.has(2);
    assert.match(decode(watch.response, stream.messages[1] as Uint8Array).cancelReason, /--memory-budget/);
  },
);

test(
  "a burst of requests of twice the heap is served or rejected, and what was served survives a crash",
  drill,
  async (context) => {
    const member = await startCapped(context, "serve", ["--memory-budget", "256MiB"]);
    const value = new Uint8Array(1024 * 1024);
    const clients = Array.from({ length: 32 }, () => rawClient(context, member));
    const put = (client: TestClient) =>
      Array.from({ length: 32 }, () => client.call(kvService.methods.put, { key: bytesOf("k"), value }));
    const codes = (await Promise.all(clients.flatMap(put))).map(({ code }) => code);
    assert.deepEqual(new Set([...codes, 8]), new Set([0, 8]));
    const { client } = await member.restart();
    assert.equal((await client.get("k", once))?.version, codes.filter((code) => code === 0).length);
  },
);

test("lists of many times the heap wait for each other, and all complete", drill, async (context) => {
  const member = await startCapped(context, "serve", ["--memory-budget", "256MiB"]);
  await fill(50, 4, (at) => member.client.put(`doc/${at}`, new Uint8Array(1024 * 1024), once));
  const { range } = kvService.methods;
  const request = range.request.create({ key: bytesOf("doc/"), rangeEnd: bytesOf("doc0") });
  const listed = await fill(32, 32, async () => {
    await using client = await connect({ endpoints: [member.url] });
    assert.equal((await client.rpc(range, request, once)).kvs.length, 50);
  });
  assert.deepEqual(listed, { acknowledged: 32, errors: [] });
});

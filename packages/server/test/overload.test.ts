import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { sliceUnits } from "@quorate/budget";
import {
  type KeyValue,
  kvService,
  leaseService,
  PutRequest,
  RangeRequest,
  type RangeResponse,
  type RequestOp,
  SortOrder,
  SortTarget,
  TxnRequest,
  WatchCreateRequest,
  type WatchResponse,
  watchService,
} from "@quorate/etcd-api";
import { nextIteration } from "@quorate/member";
import type { ServerSettings } from "@quorate/server";
import { MeteredConnection } from "@quorate/testkit/fixtures/server/metered-connection";
import { failureOf, ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { testSettings } from "@quorate/testkit/fixtures/server/server-settings";
import { bytesOf } from "@quorate/testkit/text";

const { range, rangeStream, put, txn, deleteRange } = kvService.methods;
const { leaseGrant, leaseKeepAlive, leaseRevoke } = leaseService.methods;

/** Shares of 1.75 MiB for responses and 512 KiB for requests, in a pool of 3.5 MiB. */
const small = { memoryBudgetBytes: 4 * 1024 * 1024, requestBytesMax: 32 * 1024 };
const docs = { key: bytesOf("doc/"), rangeEnd: bytesOf("doc0") };

const putOp = (key: string, value = new Uint8Array(1)): RequestOp => ({
  request: { case: "requestPut", value: PutRequest.create({ key: bytesOf(key), value }) },
});
const rangeOp = (fields: Partial<RangeRequest>): RequestOp => ({
  request: { case: "requestRange", value: RangeRequest.create(fields) },
});
const times = <Value>(count: number, make: (at: number) => Value): Value[] =>
  Array.from({ length: count }, (_, at) => make(at));
const statistics = (server: TestServer) => server.environment.budget.statistics();

/** Gives a simulated member a process of this size, in which calls take three times their charge. */
function limitProcess(server: TestServer, bytes: number): void {
  const { pool } = server.environment.budget;
  pool.measureFill = (moreBytes) =>
    (3 * (pool.requestBytes + pool.watches.usedBytes) + pool.responseBytes + moreBytes) / bytes;
}

/** A cluster with `count` documents of 20 kB. */
async function start(count: number, names = ["a"], settings: Partial<ServerSettings> = {}) {
  const kit = await ServerKit.started({ names, settings: { ...small, ...settings } });
  const server = kit.leader;
  for (let at = 0; at < count; at++)
    await server.call(put, { key: bytesOf(`doc/${at}`), value: new Uint8Array(20_000).fill(at) });
  return { kit, server, light: new MeteredConnection(server, "light:1") };
}

/** Advances the time until `holds`, and asserts at every step that each use is within its share, unless it `borrows` from the pool. */
async function within(
  kit: ServerKit,
  holds: () => boolean,
  limitMs?: number,
  borrows?: "requests" | "responses",
): Promise<void> {
  await kit.until(() => {
    for (const server of kit.servers.values()) {
      const { shares } = server.environment.budget;
      const { requestBytes, responseBytes } = statistics(server);
      assert.ok(responseBytes <= (borrows === "responses" ? shares.poolBytes : shares.responseBytes));
      assert.ok(
        requestBytes <=
          (borrows === "requests" ? shares.poolBytes : shares.requestBytes) + shares.essentialBytes,
      );
    }
    return holds();
  }, limitMs);
}

async function assertAllReturned(kit: ServerKit, ...connections: MeteredConnection[]): Promise<void> {
  for (const connection of connections) connection.close();
  await kit.time.advance(100);
  for (const server of kit.servers.values()) {
    const { requestBytes, responseBytes, waiting } = statistics(server);
    assert.deepEqual([requestBytes, responseBytes, waiting.bulk], [0, 0, 0]);
    assert.equal(server.storeMember.store.figures().openReads, 0);
  }
}

test("the list of a lease's keys counts against the budget", async () => {
  const { kit, server, light } = await start(0);
  const { leaseTimeToLive } = leaseService.methods;
  await server.call(leaseGrant, { ttl: 600, id: 1n });
  for (let at = 0; at < 200; at++) await server.put(String(at).padEnd(20_000), "", 1n);
  limitProcess(server, 2 * 1024 * 1024);
  await assert.rejects(
    kit.time.run(light.begin(leaseTimeToLive, { id: 1n, keys: true }).response()),
    /too little free memory/,
  );
  await assertAllReturned(kit, light);
});

test("a revision that the process has no memory for ends its watch while it is read, and not the stream", async () => {
  const { kit, server, light } = await start(150);
  const { header } = await server.call(deleteRange, docs);
  limitProcess(server, 2 * 1024 * 1024);
  const value = WatchCreateRequest.create({ ...docs, prevKv: true, startRevision: header?.revision ?? 0 });
  const stream = light.begin(watchService.methods.watch, { requestUnion: { case: "createRequest", value } });
  await kit.until(() => stream.received.length > 1 || stream.status !== null);
  assert.match(stream.received[1]?.cancelReason ?? "", /exceed the member's free memory/);
  assert.equal(stream.status, null);
});

describe("a list that is sent in pieces", () => {
  const valueOf = (at: number): Buffer => Buffer.alloc(2000 + ((at * 997) % 8000), `${at},`);
  async function startWithObjects() {
    const { kit, server, light } = await start(0, ["a"], { memoryBudgetBytes: 256 * 1024 * 1024 });
    for (let at = 0; at < 800; at++)
      await server.call(put, { key: bytesOf(`doc/${1000 + at}`), value: valueOf(at) });
    const assertList = ({ kvs, count }: RangeResponse, first: number, rows: number): void => {
      assert.deepEqual([kvs.length, count], [rows, 800 - first]);
      for (const [at, { value }] of kvs.entries()) assert.ok(valueOf(first + at).equals(value), `row ${at}`);
    };
    return { kit, server, light, assertList };
  }

  test("stays intact and charged while its client does not read and other lists reuse memory", async () => {
    const { kit, server, light, assertList } = await startWithObjects();
    const slow = new MeteredConnection(server, "slow:1", false);
    const call = slow.begin(range, docs);
    await kit.time.advance(100);
    assert.ok(
      call.bufferedBytes > 0 && call.bufferedBytes < 300_000,
      `${call.bufferedBytes} bytes were encoded`,
    );
    assert.ok(statistics(server).responseBytes > 800 * 5900);
    const { revision } = server.storeMember.store;
    await server.put("later");
    const pages = [50, 500, 50, 600].flatMap((limit, at) =>
      [0, revision].map((past) => {
        const first = 7 * at + (past % 5);
        const page = { ...docs, key: bytesOf(`doc/${1000 + first}`), limit, revision: past };
        return { first, limit, call: light.begin(range, page) };
      }),
    );
    for (const page of pages) assertList(await kit.time.run(page.call.response()), page.first, page.limit);
    slow.resume();
    assertList(await kit.time.run(call.response()), 0, 800);
    await assertAllReturned(kit);
  });

  test("returns its memory when the client cancels in the middle", async () => {
    const { kit, server, light, assertList } = await startWithObjects();
    const slow = new MeteredConnection(server, "slow:1", false);
    const call = slow.begin(range, docs);
    await kit.time.advance(100);
    call.read();
    await assertAllReturned(kit, slow);
    assertList(await kit.time.run(light.begin(range, docs).response()), 0, 800);
  });
});

describe("large reads", () => {
  const orders = {
    "in key order": {},
    "in descending order": { sortOrder: SortOrder.DESCEND, serializable: true },
    "sorted by revision": { sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.MOD },
    "with a limit": { limit: 20 },
    "at a past revision": { revision: 21 },
  };
  for (const [name, fields] of Object.entries(orders))
    test(`${name}, ten times the budget, all complete for clients that read`, async () => {
      const { kit, server } = await start(20);
      await server.put("later");
      const expected = (await server.call(range, { ...docs, ...fields })).kvs;
      const clients = times(5, (at) => new MeteredConnection(server, `greedy:${at}`));
      const calls = clients.flatMap((client) => times(10, () => client.begin(range, { ...docs, ...fields })));
      await within(kit, () => calls.every(({ status }) => status !== null));
      const plain = ({ key, value }: KeyValue) => [Buffer.from(key).toString(), value.length, value[0]];
      for (const call of calls) assert.deepEqual((await call.response()).kvs.map(plain), expected.map(plain));
      await assertAllReturned(kit);
    });

  test("that each need nearly all the memory complete one after the other, without a pause", async () => {
    const { kit, server } = await start(170);
    const clients = times(6, (at) => new MeteredConnection(server, `greedy:${at}`));
    const calls = clients.flatMap((client) => [
      client.begin(range, docs),
      client.begin(txn, { success: [putOp("seen"), rangeOp(docs)] }),
    ]);
    await within(kit, () => calls.every(({ status }) => status !== null), 500, "responses");
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set(["0 "]));
    await assertAllReturned(kit);
  });

  test("wait while their client does not read, lose nothing, and leave room for another client", async () => {
    const { kit, server, light } = await start(20);
    const greedy = new MeteredConnection(server, "greedy:1", false);
    const calls = times(50, () => greedy.begin(range, docs));
    await kit.time.advance(3000);
    assert.ok(calls.filter(({ bufferedBytes }) => bufferedBytes > 0).length <= 2);
    assert.equal((await kit.time.run(light.begin(range, docs).response(), 50)).kvs.length, 20);
    assert.equal(server.environment.budget.heaviestClients(1)[0]?.peer, "greedy:1");
    greedy.resume();
    await within(kit, () => calls.every(({ status }) => status === "0 "));
    await assertAllReturned(kit);
  });

  test("of many clients that do not read are dropped when another client needs the memory", async () => {
    const { kit, server, light } = await start(20);
    const clients = times(6, (at) => new MeteredConnection(server, `greedy:${at}`, false));
    for (const client of clients) client.begin(range, docs);
    await kit.time.advance(100);
    const one = light.begin(range, { key: bytesOf("none") });
    const all = light.begin(range, docs);
    await within(kit, () => one.status !== null, 10);
    await within(kit, () => all.status !== null, 15_000);
    assert.equal((await all.response()).kvs.length, 20);
    assert.ok(clients.some(({ calls }) => calls[0]?.status === "reset"));
    await assertAllReturned(kit, ...clients);
  });

  test("that can never fit are rejected with the limit and the remedy, and RangeStream serves them", async () => {
    const { kit, light } = await start(180);
    const calls = [
      light.begin(range, docs),
      light.begin(range, { ...docs, sortOrder: SortOrder.DESCEND }),
      light.begin(txn, { success: [rangeOp(docs)] }),
    ];
    await within(kit, () => calls.every(({ status }) => status !== null), undefined, "responses");
    for (const { status } of calls)
      assert.match(
        status ?? "",
        /^8 .*would be too large: --memory-budget allows 3.6 MB .* limit, use RangeStream/,
      );
    const stream = light.begin(rangeStream, docs);
    await within(kit, () => stream.status === "0 ");
    assert.equal(stream.received.flatMap(({ rangeResponse }) => rangeResponse?.kvs ?? []).length, 180);
    await assertAllReturned(kit);
  });

  test("load no values that they do not return", async () => {
    const { kit, light } = await start(180);
    const newest = { ...docs, sortOrder: SortOrder.DESCEND, sortTarget: SortTarget.MOD };
    // Each would exceed the budget if it kept the values that it passes.
    const reads = [
      { ...newest, keysOnly: true },
      { ...newest, limit: 1 },
      { ...docs, minModRevision: 1, keysOnly: true },
    ];
    const sizes = [];
    for (const fields of reads) {
      const { kvs } = await kit.time.run(light.begin(range, fields).response());
      sizes.push([kvs.length, kvs[0]?.value.length]);
    }
    assert.deepEqual(sizes, [
      [180, 0],
      [1, 20_000],
      [180, 0],
    ]);
  });

  test("return their memory when their calls are cancelled at any moment", async () => {
    const { kit, server } = await start(20);
    for (let steps = 0; steps < 40; steps += 3) {
      const greedy = new MeteredConnection(server, "greedy:1", false);
      for (const fields of Object.values(orders)) greedy.begin(range, { ...docs, ...fields });
      greedy.begin(txn, { success: [putOp("seen"), rangeOp(docs)] });
      let left = steps;
      await within(kit, () => left-- === 0);
      await assertAllReturned(kit, greedy);
    }
  });
});

describe("writes that return rows", () => {
  test("wait for memory before they are proposed, and only their own member reads the rows", async () => {
    const { kit, server } = await start(20, ["a", "b", "c"]);
    const asked = kit.followers[0] as TestServer;
    const greedy = new MeteredConnection(asked, "greedy:1", false);
    const before = server.core.revision;
    const outcomes: number[] = [];
    const { store } = server.storeMember;
    const applyPart = store.applyPart.bind(store);
    store.applyPart = (entry) => {
      const outcome = applyPart(entry);
      const listed = outcome?.ok === true && outcome.response.kind === "txn" && outcome.response.responses[1];
      if (listed && listed.kind === "range") outcomes.push(listed.kvs.length);
      return outcome;
    };
    const calls = times(30, (at) => greedy.begin(txn, { success: [putOp(`seen/${at}`), rangeOp(docs)] }));
    await kit.time.advance(3000);
    assert.ok(server.core.revision - before <= 2);
    greedy.resume();
    await within(kit, () => calls.every(({ status }) => status !== null));
    for (const call of calls) {
      const listed = (await call.response()).responses[1]?.response;
      assert.equal(listed?.case === "responseRange" && listed.value.kvs.length, 20);
    }
    await kit.time.advance(100);
    assert.deepEqual(
      outcomes,
      times(30, () => 0),
    );
    assert.equal(new Set([...kit.servers.values()].map((one) => one.storeMember.store.applyDigest)).size, 1);
    await assertAllReturned(kit);
  });

  test("are rejected without effect if the rows can never fit", async () => {
    const { kit, server, light } = await start(180);
    const before = server.core.revision;
    const calls = [
      light.begin(txn, { success: [putOp("seen"), rangeOp(docs)] }),
      light.begin(deleteRange, { ...docs, prevKv: true }),
    ];
    await within(kit, () => calls.every(({ status }) => status !== null));
    for (const { status } of calls) assert.match(status ?? "", /^8 .*would be too large/);
    assert.equal(server.core.revision, before);
  });

  /** Proposes a transaction that reads a key `count` times, right behind a put that makes the key large. */
  async function outgrow(count: number, processBytes = Number.POSITIVE_INFINITY) {
    const { kit, server, light } = await start(0, ["a", "b", "c"]);
    limitProcess(server, processBytes);
    light.begin(put, { key: bytesOf("grows"), value: new Uint8Array(30_000) });
    const reads = TxnRequest.create({ success: times(count / 10, () => rangeOp({ key: bytesOf("grows") })) });
    const nested = times(10, (): RequestOp => ({ request: { case: "requestTxn", value: reads } }));
    const call = light.begin(txn, { success: [putOp("seen"), ...nested] });
    await kit.until(() => call.status !== null);
    assert.deepEqual(await server.keys("seen"), ["seen"]);
    await assertAllReturned(kit);
    return call.status ?? "";
  }

  test("succeed if the rows outgrow the pool during apply", async () => {
    for (const count of [150, 300]) assert.equal(await outgrow(count), "0 ");
  });

  test("get a status that invites no retry if the rows outgrow the process during apply", async () => {
    assert.match(await outgrow(300, 6_000_000), /^15 .*writes were applied/);
  });

  test("succeed within the reserve if the process fills up after they were admitted", async () => {
    const { kit, server } = await start(5, ["a"], { memoryBudgetBytes: 256 * 1024 * 1024 });
    const { budget } = server.environment;
    const account = budget.open("light:2");
    const outcome = server.storeMember.execute({ kind: "delete-range", ...docs, prevKv: true }, { account });
    budget.pool.measureFill = () => 2;
    budget.pool.noteGrowth(budget.shares.totalBytes);
    assert.equal((await kit.time.run(outcome)).ok, true);
  });

  test("are rejected without effect if their own puts make the rows too large", async () => {
    const { kit, server, light } = await start(0);
    const success = [putOp("g", new Uint8Array(30_000)), ...times(127, () => rangeOp({ key: bytesOf("g") }))];
    assert.match(
      await failureOf(kit.time.run(light.begin(txn, { success }).response())),
      /^8 .*would be too large/,
    );
    assert.deepEqual(await server.keys("g"), []);
  });

  test("are not charged for rows that a filter, an option or a condition leaves out", async () => {
    const { kit, light } = await start(180);
    for (const fields of [
      { minModRevision: 180 },
      { maxCreateRevision: 3 },
      { keysOnly: true },
      { countOnly: true },
    ]) {
      const request = { success: [putOp("seen"), rangeOp({ ...docs, ...fields })], failure: [rangeOp(docs)] };
      assert.equal((await kit.time.run(light.begin(txn, request).response())).succeeded, true);
    }
  });

  test("report their outcome to a handler whose call has ended", async () => {
    const { kit, server } = await start(0, ["a", "b", "c"]);
    await server.put("doc/1");
    const account = server.environment.budget.open("gone:1");
    const outcome = server.storeMember.execute({ kind: "delete-range", ...docs, prevKv: true }, { account });
    account.close();
    assert.equal((await kit.time.run(outcome)).ok, true);
  });
});

describe("a flood of writes", () => {
  const hundredPuts = (at: number) => ({ success: times(100, (put) => putOp(`${at}/${put}`)) });

  test("does not make another client's only put wait for a second round of replication", async () => {
    const { kit, server, light } = await start(0, ["a", "b", "c"]);
    const greedy = new MeteredConnection(server, "greedy:1");
    const calls = times(40, (at) => greedy.begin(txn, hundredPuts(at)));
    const passing = light.begin(put, { key: bytesOf("light") });
    await within(kit, () => calls[0]?.status === "0 ");
    const firstRoundMs = kit.time.now();
    await within(kit, () => passing.status === "0 ");
    assert.equal(kit.time.now(), firstRoundMs);
    assert.notEqual(calls.at(-1)?.status, "0 ");
    await assertAllReturned(kit, greedy);
  });

  test("is passed by another client's put, and by its own client's revocation", async () => {
    const { kit, server, light } = await start(0, ["a", "b", "c"], { memoryBudgetBytes: 8 * 1024 * 1024 });
    await server.call(leaseGrant, { id: 7n, ttl: 60 });
    const greedy = new MeteredConnection(server, "greedy:1");
    const calls = times(80, (at) => greedy.begin(txn, hundredPuts(at)));
    const passing = [light.begin(put, { key: bytesOf("light") }), greedy.begin(leaseRevoke, { id: 7n })];
    await within(kit, () => passing.every(({ status }) => status === "0 "));
    assert.ok(calls.filter(({ status }) => status === "0 ").length <= 25);
    await within(kit, () => calls.every(({ status }) => status === "0 "));
    await assertAllReturned(kit);
  });

  test("beyond the budget is rejected without effect, and leaves room for others and for essential calls", async () => {
    const { kit, server, light } = await start(0);
    await server.call(leaseGrant, { id: 7n, ttl: 60 });
    const greedy = new MeteredConnection(server, "greedy:1");
    const calls = times(1500, (at) =>
      greedy.begin(put, { key: bytesOf(`k/${at}`), value: new Uint8Array(1000) }),
    );
    const passing = [light.begin(put, { key: bytesOf("light") }), greedy.begin(leaseRevoke, { id: 7n })];
    await within(
      kit,
      () => [...calls, ...passing].every(({ status }) => status !== null),
      undefined,
      "requests",
    );
    assert.deepEqual(
      passing.map(({ status }) => status),
      ["0 ", "0 "],
    );
    assert.match(
      calls.at(-1)?.status ?? "",
      /^8 etcdserver: too many requests: .* --memory-budget .* send fewer/,
    );
    const written = calls.flatMap(({ status }, at) => (status === "0 " ? [`k/${at}`] : []));
    assert.deepEqual(await server.keys("k/"), written.sort());
    assert.equal(statistics(server).rejections.normal, calls.length - written.length);
  });

  test("is not applied where its calls were cancelled while they waited", async () => {
    const { kit, server } = await start(0, ["a", "b", "c"]);
    const greedy = new MeteredConnection(server, "greedy:1");
    const before = server.core.revision;
    const calls = times(80, (at) => greedy.begin(txn, hundredPuts(at)));
    await within(kit, () => calls[0]?.status === "0 ");
    await assertAllReturned(kit, greedy);
    assert.ok(server.core.revision - before <= 35, `${server.core.revision - before} were applied`);
  });
});

test("a flood of small reads runs in bounded slices, and another client's read passes it", async () => {
  const { kit, server, light } = await start(20, ["a"], { memoryBudgetBytes: 256 * 1024 * 1024 });
  const greedy = new MeteredConnection(server, "greedy:1");
  const calls = times(3000, () => greedy.begin(range, { key: bytesOf("doc/1"), serializable: true }));
  const passing = light.begin(range, { key: bytesOf("doc/1"), serializable: true });
  await within(kit, () => passing.status === "0 ");
  assert.ok(calls.filter(({ status }) => status === "0 ").length < 500);
  await within(kit, () => calls.every(({ status }) => status === "0 "));
  assert.ok(statistics(server).peakSliceUnits <= sliceUnits + 100);
});

test("watches of a client that does not read pause within the budget, and miss no event afterwards", async () => {
  const { kit, server } = await start(5);
  const greedy = new MeteredConnection(server, "greedy:1", false);
  const value = WatchCreateRequest.create({ ...docs, startRevision: 1 });
  const streams = times(40, () =>
    greedy.begin(watchService.methods.watch, { requestUnion: { case: "createRequest", value } }),
  );
  const endMs = kit.time.now() + 3000;
  await within(kit, () => kit.time.now() > endMs);
  greedy.resume();
  await within(kit, () =>
    streams.every(({ received }) => received.flatMap(({ events }) => events).length === 5),
  );
  await assertAllReturned(kit, greedy);
});

test("a rate limit that a client has used up still admits its lease renewals", async () => {
  const auth = { ...testSettings.auth, connectionRequestsPerSecond: 5 };
  const { kit, server, light } = await start(0, ["a"], { auth });
  await server.call(leaseGrant, { id: 7n, ttl: 60 });
  const reads = times(10, () => light.begin(range, { key: bytesOf("k") }));
  const renewals = light.begin(leaseKeepAlive, { id: 7n });
  await kit.until(() => renewals.received.length === 1);
  assert.equal(reads.at(-1)?.status, "8 etcdserver: too many requests");
  assert.equal(renewals.received[0]?.ttl, 60);
});

test("grants beyond the leases that the budget holds are rejected, those of a greedy client first", async () => {
  const { kit, server, light } = await start(0, ["a"], {
    memoryBudgetBytes: 512 * 1024,
    requestBytesMax: 1024,
  });
  const greedy = new MeteredConnection(server, "greedy:1");
  const grant = (client: MeteredConnection, id: number) =>
    kit.time.run(client.begin(leaseGrant, { id: BigInt(id), ttl: 600 }).response());
  for (let id = 1; id <= 1003; id++) await grant(greedy, id);
  assert.match(await failureOf(grant(greedy, 2000)), /^8 .*1003 leases, and --memory-budget leaves no more/);
  // The lease of a lock is short.
  await kit.time.run(greedy.begin(leaseGrant, { id: 1004n, ttl: 15 }).response());
  for (let id = 1005; id <= 1146; id++) await grant(new MeteredConnection(server, `light:${id}`), id);
  const late = new MeteredConnection(server, "late:1");
  assert.match(await failureOf(grant(late, 2000)), /^8 .*1146 leases/);
  await kit.time.run(light.begin(leaseRevoke, { id: 1n }).response());
  assert.equal((await grant(late, 2000)).id, 2000n);
});

test("a client's watches beyond its part of the budget are canceled, and another client can still watch", async () => {
  const { kit, server, light } = await start(0);
  const create = { requestUnion: { case: "createRequest", value: WatchCreateRequest.create(docs) } } as const;
  const greedy = new MeteredConnection(server, "greedy:1");
  const stream = greedy.begin(watchService.methods.watch, create);
  for (let at = 1; at < 3300; at++) stream.send(create);
  await kit.until(() => stream.received.length === 3300);
  assert.match(stream.received.at(-1)?.cancelReason ?? "", /watches that --memory-budget allows/);
  const other = light.begin(watchService.methods.watch, create);
  stream
    .send({ requestUnion: { case: "cancelRequest", value: { watchId: 0n } } })
    .send({ requestUnion: { case: "cancelRequest", value: { watchId: 1n } } })
    .send(create);
  await kit.until(() => other.received.length === 1 && stream.received.length === 3303);
  assert.deepEqual([other.received[0]?.canceled, stream.received.at(-1)?.canceled], [false, false]);
  await assertAllReturned(kit, greedy, light);
  assert.ok(server.environment.budget.heaviestClients(5).every(({ memoryBytes }) => memoryBytes === 0));
});

describe("a watch that does not fit", () => {
  const create = (startRevision: number) =>
    ({
      requestUnion: { case: "createRequest", value: WatchCreateRequest.create({ ...docs, startRevision }) },
    }) as const;

  /** `watch` opens a stream of etcd's Go client at a full member, and returns its status or "canceled". */
  async function full(names = ["a", "b"]) {
    const { kit, server, light } = await start(0, names);
    const { watches } = server.environment.budget.pool;
    watches.charge(watches.bytesMax);
    light.headers = ["client-api-version", "3.5"];
    const watch = async (startRevision: number) => {
      const stream = light.begin(watchService.methods.watch, create(startRevision));
      await kit.until(() => stream.received[0]?.canceled === true || stream.status !== null);
      return stream.status ?? "canceled";
    };
    return { kit, light, watch };
  }

  test("ends the stream that etcd's Go client resumes with UNAVAILABLE, a few times in a row", async () => {
    const { kit, watch } = await full();
    for (let attempt = 0; attempt < 4; attempt++) assert.match(await watch(1), /^14 .*--memory-budget/);
    assert.equal(await watch(1), "canceled");
    await kit.time.advance(301_000);
    assert.match(await watch(1), /^14 /);
  });

  test("is canceled if it is new, if its client may not resume, or if there is no other member", async () => {
    const { light, watch } = await full();
    assert.equal(await watch(0), "canceled");
    light.headers = [];
    assert.equal(await watch(1), "canceled");
    assert.equal(await (await full(["a"])).watch(1), "canceled");
  });
});

test("a light client can watch after many connections have each taken all the watches they can", async () => {
  const { kit, server, light } = await start(0);
  const create = { requestUnion: { case: "createRequest", value: WatchCreateRequest.create(docs) } } as const;
  for (let at = 0; at < 7; at++) {
    const stream = new MeteredConnection(server, `greedy:${at}`).begin(watchService.methods.watch, create);
    for (let sent = 1; sent < 600; sent++) stream.send(create);
    await kit.until(() => stream.received.length === 600);
  }
  const other = light.begin(watchService.methods.watch, create);
  await kit.until(() => other.received.length === 1);
  assert.equal(other.received[0]?.cancelReason, "");
});

describe("5,000 watches on 10 streams", () => {
  async function open(startRevision: number) {
    const { kit, server, light } = await start(1, ["a"], { memoryBudgetBytes: 256 * 1024 * 1024 });
    const value = WatchCreateRequest.create({ key: bytesOf("quiet"), startRevision });
    const create = { requestUnion: { case: "createRequest", value } } as const;
    const { watches } = server.storeMember.store;
    const before = watches.size;
    for (const stream of times(10, () => light.begin(watchService.methods.watch, create)))
      times(499, () => stream.send(create));
    const iterationsUntil = async (count: number): Promise<number> => {
      let iterations = 0;
      for (; watches.size !== before + count && iterations < 1000; iterations++)
        await nextIteration(server.core.clock);
      assert.equal(watches.size, before + count);
      return iterations;
    };
    return { light, iterationsUntil: (count: number) => kit.time.run(iterationsUntil(count)) };
  }

  test("are cancelled over several event-loop iterations when their connection closes", async () => {
    const { light, iterationsUntil } = await open(0);
    await iterationsUntil(5000);
    light.close();
    assert.ok((await iterationsUntil(0)) >= 4);
  });

  test("are resumed at fewer than 100 per event-loop iteration", async () => {
    const { iterationsUntil } = await open(1);
    assert.ok((await iterationsUntil(5000)) > 50);
  });
});

describe("a large revision", () => {
  const watchOf = (fields: Partial<WatchCreateRequest>) =>
    ({ requestUnion: { case: "createRequest", value: WatchCreateRequest.create(fields) } }) as const;

  test("reaches one watcher after the other if the budget cannot hold it for all, however late they start", async () => {
    const { kit, server } = await start(100);
    const fields = { ...docs, prevKv: true, startRevision: server.core.revision + 1 };
    await server.call(deleteRange, docs);
    const streams: { received: readonly WatchResponse[] }[] = [];
    const clients = times(6, (at) => new MeteredConnection(server, `reader:${at}`, false));
    for (const client of clients) {
      streams.push(client.begin(watchService.methods.watch, watchOf(fields)));
      await kit.time.advance(20);
    }
    for (const client of clients) client.resume();
    await within(
      kit,
      () => streams.every(({ received }) => received.at(-1)?.events.length === 100),
      500,
      "responses",
    );
    assert.equal(statistics(server).droppedResponses, 0);
    await assertAllReturned(kit, ...clients);
  });

  test("that can never fit cancels only the watches that need all of it, with the limit and the remedy", async () => {
    const { kit, server, light } = await start(180);
    const stream = light
      .begin(watchService.methods.watch, watchOf({ ...docs, prevKv: true }))
      .send(watchOf(docs))
      .send(watchOf({ key: bytesOf("doc/59"), prevKv: true }));
    await kit.until(() => stream.received.length === 3);
    await server.call(deleteRange, docs);
    await within(kit, () => stream.received.length === 6);
    const last = (id: bigint) => stream.received.findLast(({ watchId }) => watchId === id);
    assert.match(
      last(0n)?.cancelReason ?? "",
      /revision 182 exceed the 2.4 MB that --memory-budget .* prev_kv/,
    );
    assert.deepEqual([last(1n)?.events.length, last(2n)?.events.length], [180, 1]);
    await assertAllReturned(kit, light);
  });
});

test("connections that wait for their own unread responses keep no slot from another client", async () => {
  const { kit, server, light } = await start(5);
  const clients = times(10, (at) => new MeteredConnection(server, `greedy:${at}`, false));
  for (let round = 0; round < 2; round++) {
    for (const client of clients) client.begin(range, docs);
    await kit.time.advance(50);
  }
  assert.equal(statistics(server).waiting.bulk, 10);
  assert.equal((await kit.time.run(light.begin(range, docs).response(), 50)).kvs.length, 5);
  await assertAllReturned(kit, ...clients);
});

test("an unread response of more than the share delays neither another client's list nor its own client's small events", async () => {
  const { kit, server, light } = await start(120);
  const slow = new MeteredConnection(server, "slow:1", false);
  const list = slow.begin(range, docs);
  await kit.time.advance(100);
  const value = WatchCreateRequest.create({ key: bytesOf("lock") });
  const stream = new MeteredConnection(server, slow.peer).begin(watchService.methods.watch, {
    requestUnion: { case: "createRequest", value },
  });
  assert.equal(
    (await kit.time.run(light.begin(range, { ...docs, limit: 10 }).response(), 50)).kvs.length,
    10,
  );
  for (let at = 0; at < 2; at++) await server.put("lock");
  await kit.until(() => stream.received.flatMap(({ events }) => events).length === 2, 50);
  slow.resume();
  assert.equal((await kit.time.run(list.response())).kvs.length, 120);
});

test("on a connection that has filled the pool, an open stream takes small messages, and a new one gets UNAVAILABLE", async () => {
  const { kit, server, light } = await start(0);
  const create = { requestUnion: { case: "createRequest", value: WatchCreateRequest.create(docs) } } as const;
  const open = light.begin(watchService.methods.watch, create);
  await kit.until(() => open.received.length === 1);
  const account = server.environment.budget.open(light.peer);
  while (account.take(1000));
  open.send(create);
  await kit.until(() => open.received.length === 2);
  assert.match(light.begin(watchService.methods.watch, create).status ?? "", /^14 .*--memory-budget/);
});

describe("a process with less memory than the budget assumes", () => {
  const create = { requestUnion: { case: "createRequest", value: WatchCreateRequest.create(docs) } } as const;

  test("stops new streams first, serves their client's puts and another's watch, and recovers", async () => {
    const { kit, server, light } = await start(0, ["a"], { memoryBudgetBytes: 32 << 20 });
    limitProcess(server, 12_000_000);
    const greedy = new MeteredConnection(server, "greedy:1");
    let status: string | null = null;
    while (status === null) {
      const stream = greedy.begin(watchService.methods.watch, create);
      await kit.until(() => stream.status !== null || stream.received.length === 1);
      status = stream.status;
    }
    assert.match(status, /^14 .*near the memory limit/);
    await kit.time.run(greedy.begin(put, { key: bytesOf("k") }).response());
    const other = light.begin(watchService.methods.watch, create);
    await kit.until(() => other.received[0]?.canceled === false);
    await assertAllReturned(kit, greedy, light);
    const again = times(20, () =>
      new MeteredConnection(server, greedy.peer).begin(watchService.methods.watch, create),
    );
    await kit.until(() => again.every(({ received }) => received[0]?.canceled === false));
  });

  test("rejects the excess of a burst without effect", async () => {
    const { kit, server, light } = await start(0);
    limitProcess(server, 6_000_000);
    const value = new Uint8Array(20_000);
    const calls = times(120, (at) =>
      new MeteredConnection(server, `one:${at}`).begin(put, { key: bytesOf(`k/${at}`), value }),
    );
    assert.match(calls.at(-1)?.status ?? "", /^8 .*near the memory limit/);
    await kit.time.run(light.begin(put, { key: bytesOf("light") }).response());
    await kit.until(() => calls.every(({ status }) => status !== null));
    const written = calls.flatMap(({ status }, at) => (status === "0 " ? [`k/${at}`] : []));
    assert.deepEqual(await server.keys("k/"), written.sort());
  });

  test("rejects rows that it cannot hold before a write has an effect, and serves smaller lists in turn", async () => {
    const { kit, server, light } = await start(120);
    limitProcess(server, 1_500_000);
    const calls = [light.begin(range, docs), light.begin(deleteRange, { ...docs, prevKv: true })];
    await kit.until(() => calls.every(({ status }) => status !== null));
    for (const { status } of calls) assert.match(status ?? "", /^8 .*too little free memory/);
    const lists = times(6, (at) =>
      new MeteredConnection(server, `one:${at}`).begin(range, { ...docs, limit: 50 }),
    );
    for (const list of lists) assert.equal((await kit.time.run(list.response())).count, 120);
  });
});

test("slow readers of large lists that fill the share are not dropped, and delay no read of one large key", async () => {
  const { kit, server, light } = await start(0, ["a"], {
    memoryBudgetBytes: 64 << 20,
    requestBytesMax: 1 << 20,
  });
  for (let at = 0; at < 110; at++)
    await server.call(put, { key: bytesOf(`doc/${at}`), value: new Uint8Array(100_000) });
  const clients = times(4, (at) => new MeteredConnection(server, `slow:${at}`, false));
  const lists = clients.map((client) => client.begin(range, docs));
  for (let round = 0; round < 12; round++) {
    await kit.time.advance(2500);
    await kit.time.run(light.begin(range, { key: bytesOf("doc/1") }).response(), 50);
    for (const list of lists) list.read();
  }
  for (const client of clients) client.resume();
  for (const list of lists) assert.equal((await kit.time.run(list.response())).kvs.length, 110);
});

test("large puts that wait for their turn count once, so a burst of three quarters of the pool is served", async () => {
  const { kit, server } = await start(0, ["a"], { requestBytesMax: 128 * 1024 });
  const request = { key: bytesOf("k"), value: new Uint8Array(100_000) };
  const calls = times(27, (at) => new MeteredConnection(server, `one:${at}`).begin(put, request));
  await kit.until(() => calls.every(({ status }) => status !== null));
  assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set(["0 "]));
});

for (const sortOrder of [SortOrder.NONE, SortOrder.DESCEND])
  test(`lists that fit the process only one at a time are all served, in order ${sortOrder}`, async () => {
    const { kit, server } = await start(100, ["a"], { memoryBudgetBytes: 32 * 1024 * 1024 });
    const { pool } = server.environment.budget;
    pool.measureFill = (moreBytes) => (3 * pool.responseBytes + moreBytes) / 7_000_000;
    const lists = times(6, (at) =>
      new MeteredConnection(server, `reader:${at}`).begin(range, { ...docs, sortOrder }).response(),
    );
    for (const { kvs } of await kit.time.run(Promise.all(lists))) assert.equal(kvs.length, 100);
  });

/** The client's methods reject arguments that they would misread, and warn of options that they ignore. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { compare, connect, op } from "@quorate/client";
import { startCluster } from "../support/command-cluster-fixture.ts";

/** A value that the types forbid. */
const wrong = (value: unknown): never => value as never;

test("an argument that would be misread is rejected by name, and nothing changes", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const { revision } = await client.put("m", "kept");
  const cases: [() => unknown, RegExp][] = [
    [() => client.range({ prefix: "" }, wrong({ order: "desc" })), /order of range must be one of/],
    [() => client.getAll("", wrong({ limit: "10" })), /limit of range must be an integer, not "10"/],
    [() => client.get("m", wrong({ serializable: "false" })), /serializable of get must be true or false/],
    [() => client.get("m", wrong({ timeoutMs: "5000" })), /timeoutMs of get must be a number/],
    [() => client.get("m", wrong(5)), /options of get must be an object/],
    [() => client.delete(wrong({ from: "a", end: "b" })), /unknown property "end" and no end/],
    [() => client.put("m", "", wrong({ lease: "7" })), /lease of put, or its id, must be a bigint/],
    [() => client.iterate({ prefix: "" }, { pageSize: Number.NaN }).next(), /pageSize of iterate/],
    [() => client.compact(wrong(undefined)), /revision of a compaction must be an integer/],
    [() => client.watch(wrong({ key: "m", without: "put" })), /without of watch must be one of/],
    [() => client.lease(wrong({})), /ttlSeconds of lease must be an integer, not undefined/],
    [() => client.revokeLease(wrong({ id: 1n })), /ID of a lease must be a bigint/],
    [() => client.txn().if(wrong([compare.missing("m")])), /if takes only complete results of compare/],
    [() => client.txn().if(wrong(compare.value("m"))), /if takes only complete results of compare/],
    [() => client.txn().do(wrong(client.get("m"))), /do takes only complete results of op/],
    [() => client.txn().commit(wrong({ signal: new AbortController() })), /must be an AbortSignal/],
    [() => op.range({ prefix: "" }, wrong({ sortBy: "create" })), /sortBy of op.range/],
    [() => client.auth.grantPermission("role", wrong("rw"), "m"), /permission must be one of/],
    [() => client.cluster.add(wrong("http://127.0.0.1:1")), /peer URLs must be an array/],
    [() => client.lock("m", wrong({ ttlSeconds: "15" })), /ttlSeconds of a lock/],
  ];
  for (const [call, message] of cases)
    await assert.rejects(async () => call(), { name: "ClientError", code: "invalid", message });
  assert.equal((await client.range({ key: "m" })).revision, revision);
});

test("an unknown option causes one warning, and the call continues", async (context) => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const warnings: string[] = [];
  const listener = ({ message }: Error): void => void warnings.push(message.replace(/\. .*/, ""));
  process.on("warning", listener);
  context.after(() => process.off("warning", listener));
  await client.put("key", "value");
  for (let round = 0; round < 2; round++) {
    assert.equal((await client.get("key", wrong({ rev: 1 })))?.text(), "value");
    await client.range(wrong({ prefix: "k", limit: 1 }));
    await client.delete("other", wrong({ prefix: true }));
    client.watch(wrong({ prefix: "k", fromRevision: 1 })).close();
    await client.lease(wrong({ ttlSeconds: 5, onLost: () => undefined }));
    await client.auth.users(wrong({ timeout: 1 }));
    await client.counter("count").next(wrong({ batch: 5 }));
  }
  await nextTurn();
  assert.deepEqual(warnings, [
    'get ignores the unknown option "rev"',
    'the selection of range ignores the unknown option "limit"',
    'delete ignores the unknown option "prefix"',
    'watch ignores the unknown option "fromRevision"',
    'lease ignores the unknown option "onLost"',
    'UserList ignores the unknown option "timeout"',
    'a counter\'s next ignores the unknown option "batch"',
  ]);
});

test("an argument outside the types that has the intended effect causes a warning", async (context) => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const warnings: string[] = [];
  const listener = ({ message }: Error): void => void warnings.push(message);
  process.on("warning", listener);
  context.after(() => process.off("warning", listener));
  const lease = await client.lease({ ttlSeconds: 600 });
  const watch = client.watch(wrong({ prefix: "", without: "delete", onCompacted: "throw" }));
  await client.put("b", wrong([1, 255]), wrong(false));
  await client.put("c", wrong(new Int8Array([-1])), { timeoutMs: Number.NaN });
  await client
    .txn()
    .do(op.put("a", wrong(null), wrong({ lease, ttlSeconds: 600 })))
    .commit();
  const found = await client.getAll(
    "",
    wrong({ order: "ASC", sortBy: "Key", keysOnly: "", serializable: "1" }),
  );
  assert.deepEqual(
    found.map((each) => [each.value.join(), each.lease]),
    [
      ["", lease.id],
      ["1,255", 0n],
      ["255", 0n],
    ],
  );
  await client
    .txn()
    .do(...["a", "b"].map((key, index) => op.delete(key, wrong(index))))
    .commit();
  assert.equal((await client.delete(wrong({ from: "a", inclusive: true }))).deleted, 1);
  await client.put("d", "");
  const revisions: number[] = [];
  for await (const { keyValue } of watch.events()) if (revisions.push(keyValue.version) === 4) break;
  assert.deepEqual(revisions, [1, 1, 1, 1]);
  assert.ok(
    warnings.includes('the option order of range should be "ascending", not "ASC"'),
    warnings.join("\n"),
  );
  await client.put("d", "", { lease, ttlSeconds: 1 });
  await client.put("d", "", { keepLease: true, ttlSeconds: 1 });
  await client.put("e", "", { ttlSeconds: 0 });
  assert.deepEqual(
    (await client.getAll()).map((each) => each.lease),
    [lease.id, 0n],
  );
  const read = await Promise.all(["d", "e"].map<Promise<unknown>>(wrong(client.get.bind(client))));
  assert.deepEqual(read, await client.getAll());
  for (const value of [["a"], [256], [0.5], new ArrayBuffer(1), 1])
    await assert.rejects(client.put("a", wrong(value)), { code: "invalid" });
  await assert.rejects(client.put("a", "", wrong(60)), { code: "invalid" });
});

test("revoke, revokeLease and leader accept null for their options", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  await (await client.lease({ ttlSeconds: 600 })).revoke(wrong(null));
  await client.revokeLease((await client.lease({ ttlSeconds: 600 })).id, wrong(null));
  assert.deepEqual([await client.leaseIds(), await client.leader("none", wrong(null))], [[], null]);
});

test("lock works as an array's callback, with waitMs: false, and with any TTL beside a lease", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  await Promise.all(["a", "b"].map<Promise<unknown>>(wrong(client.lock.bind(client))));
  await assert.rejects(client.lock("b", wrong({ waitMs: false })), { code: "lock-timeout" });
  const lease = await client.lease({ ttlSeconds: 600 });
  const { key } = await client.lock("c", wrong({ lease, ttlSeconds: "30" }));
  assert.equal((await client.get(key))?.lease, lease.id);
});

test("bytes are copied at the call, also where they are sent later", async () => {
  const cluster = await startCluster(["a"]);
  await using client = await connect({ endpoints: cluster.members[0].server.urls });
  const buffer = Buffer.alloc(1);
  const of = (text: string): Buffer => buffer.fill(text);
  const watch = client.watch({ key: of("a"), startRevision: 1 });
  const keys = client.iterate({ prefix: of("b") });
  const isMissing = compare.createRevision(of("a"));
  const txn = client.txn().do(op.put(of("a"), buffer), op.put(of("b"), buffer));
  const expiring = client.put(of("c"), buffer, { ttlSeconds: 60 });
  const leadership = client.campaign(of("d"), buffer);
  const leaders = client.observe(buffer);
  of("z");
  await Promise.all([txn.commit(), expiring, leadership]);
  for (const key of "abc") assert.equal((await client.get(key))?.text(), key);
  assert.equal((await client.txn().if(isMissing.equals(0)).commit()).succeeded, false);
  assert.equal((await keys.next()).value?.text(), "b");
  assert.equal((await leaders.next()).value?.text(), "d");
  await client.put("z", "z");
  for await (const { events } of watch) {
    assert.equal(events[0]?.keyValue.text(), "a");
    break;
  }
});

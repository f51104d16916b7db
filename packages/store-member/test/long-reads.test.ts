/** Long reads at their bounds: they queue or are rejected, hold a bounded number of views, and give every view back. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberError } from "@quorate/member";
import { putRequest, rangeRequest, SortOrder, SortTarget, systemPrincipal, txnRequest } from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";
import { longReadLimits, slotWaitMs, snapshotStallMs } from "../src/long-reads.ts";

const options = { timeout: 60_000 };
const everything = { key: bytesOf("k"), rangeEnd: bytesOf("l") };
const oldest = rangeRequest({
  ...everything,
  sortTarget: SortTarget.create,
  sortOrder: SortOrder.ascend,
  limit: 1,
});

/** One member with enough keys, all on one lease, that reading them takes several steps. */
async function filled(
  rangePageRows = 4000,
): Promise<{ all: StoreCluster; storeMember: StoreMember; lease: bigint }> {
  const all = await StoreCluster.started({ names: ["a"], keepsEvents: false, store: { rangePageRows } });
  const storeMember = await all.leader();
  const lease = await all.grant(storeMember, 3600);
  for (let from = 0; from < 2200; from += 100) {
    const success = Array.from({ length: 100 }, (_, at) =>
      putRequest({ key: bytesOf(`k${from + at}`), lease }),
    );
    await all.run(storeMember.execute(txnRequest({ success })));
  }
  return { all, storeMember, lease };
}

async function readAll(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of chunks) assert.ok(chunk.length > 0);
}

/** Lets time pass until all calls have ended. Returns how each ended, and the most views that were open at once. */
async function outcomesOf(all: StoreCluster, storeMember: StoreMember, calls: readonly Promise<unknown>[]) {
  let outcomes: readonly string[] | null = null;
  const codeOf = (error: unknown): string => (error instanceof MemberError ? error.code : String(error));
  void Promise.all(calls.map((call) => call.then(() => "ok", codeOf))).then((ended) => (outcomes = ended));
  let viewsMax = 0;
  await all.cluster.clock.until(() => {
    viewsMax = Math.max(viewsMax, storeMember.store.figures().openReads);
    return outcomes !== null;
  }, slotWaitMs + 1000);
  return { outcomes: new Set<string>(outcomes ?? ["pending"]), viewsMax };
}

test("every kind of long read queues at the concurrency limit, and is then served", options, async () => {
  const { all, storeMember, lease } = await filled();
  const past = { ...oldest, revision: storeMember.store.revision - 1 };
  const kinds = [
    ["range", () => storeMember.range(oldest, "linearizable")],
    ["range", () => storeMember.readTxn(txnRequest({ success: [past] }), "serializable")],
    [
      "range",
      () => storeMember.rangePage({ ...past, limit: 0 }, { after: null, bytesMax: 1e6 }, "serializable"),
    ],
    ["range", () => storeMember.leaseTime(lease, true)],
    ["system-range", () => storeMember.range(oldest, "serializable", { principal: systemPrincipal })],
    ["hash", () => storeMember.hashKv(0)],
    ["hash", () => storeMember.sha256(0)],
    ["download", () => readAll(storeMember.snapshot())],
    ["maintenance", () => readAll(storeMember.snapshot(undefined, "maintenance"))],
  ] as const;
  for (const [kind, call] of kinds) {
    const { slots } = longReadLimits[kind];
    const calls = Array.from({ length: slots + 3 }, () => call());
    assert.deepEqual(
      await outcomesOf(all, storeMember, calls),
      { outcomes: new Set(["ok"]), viewsMax: slots },
      kind,
    );
    assert.equal(storeMember.store.figures().openReads, 0);
  }
  const slots = Object.values(longReadLimits).reduce((sum, limits) => sum + limits.slots, 0);
  assert.ok(slots <= 126 / 2, "LMDB has 126 readers");
});

test("large ranges are gathered a few at a time, and small ones do not wait for them", options, async () => {
  const { all, storeMember } = await filled(1000);
  const { slots } = longReadLimits["paged-range"];
  const pages = (): number => storeMember.store.figures().ranges;
  const before = pages();
  const order: number[] = [];
  const read = async (rangeEnd: string): Promise<void> => {
    const result = await storeMember.range(
      rangeRequest({ ...everything, rangeEnd: bytesOf(rangeEnd) }),
      "serializable",
    );
    assert.ok(result.ok);
    order.push(result.response.kvs.length);
    // Three pages each: when the first one ends, only those in the slots have begun.
    if (order.length === 2) assert.ok(pages() - before <= 1 + 3 * slots, `${pages() - before} pages`);
  };
  await all.run(Promise.all([...Array.from({ length: 3 * slots }, () => read("l")), read("k1")]));
  assert.deepEqual(order, [1, ...Array.from({ length: 3 * slots }, () => 2200)]);
});

test("a read that is aborted, at any moment, leaves no view open", options, async () => {
  const { all, storeMember } = await filled();
  for (const consistency of ["linearizable", "serializable"] as const) {
    const controller = new AbortController();
    const { signal } = controller;
    const calls = Array.from({ length: 20 }, () => storeMember.range(oldest, consistency, { signal }));
    const ending = outcomesOf(all, storeMember, calls);
    controller.abort();
    assert.deepEqual((await ending).outcomes, new Set(["aborted"]));
    await all.cluster.advance(100);
    assert.equal(storeMember.store.figures().openReads, 0);
  }
});

test(
  "stalled downloads block only other downloads, and lose their views after a minute",
  options,
  async () => {
    const { all, storeMember } = await filled();
    const { slots, waiting } = longReadLimits.download;
    const stalled = Array.from({ length: slots }, () => storeMember.snapshot());
    await all.run(Promise.all(stalled.map((download) => download.next())));

    // Those beyond the queue are rejected at once, those in it when their time is over.
    const late = Array.from({ length: waiting }, () => storeMember.snapshot().next());
    await assert.rejects(storeMember.snapshot().next(), { code: "too-many-requests", definite: true });
    assert.deepEqual(await outcomesOf(all, storeMember, late), {
      outcomes: new Set(["too-many-requests"]),
      viewsMax: slots,
    });
    const others = [
      readAll(storeMember.snapshot(undefined, "maintenance")),
      storeMember.checkCorruption(),
      storeMember.range(oldest, "linearizable"),
    ];
    assert.deepEqual((await outcomesOf(all, storeMember, others)).outcomes, new Set(["ok"]));

    // One that goes on reading keeps its view.
    const [slow, ...gone] = stalled;
    assert.ok(slow);
    await all.run(slow.next());
    await all.cluster.advance(snapshotStallMs - slotWaitMs + 1000);
    assert.equal(storeMember.store.figures().openReads, 1);
    for (const download of gone)
      assert.match(
        (await all.cluster.rejection(download.next())).message,
        /not read for 60 s and is incomplete/,
      );
    await all.run(readAll(storeMember.snapshot()));

    await all.run(storeMember.stop());
    assert.equal(storeMember.store.figures().openReads, 0);
    assert.match((await all.cluster.rejection(slow.next())).message, /incomplete/);
  },
);

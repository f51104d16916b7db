/** Commands whose changes do not fit in memory, on LMDB with real scratch files. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { openScratchFile } from "@quorate/storage";
import { type Command, deleteRangeRequest, MemoryBackend, putRequest, Store } from "@quorate/store";
import { LmdbBackend } from "@quorate/store/lmdb";
import { scratch } from "@quorate/testkit";
import { diskOf } from "@quorate/testkit/fixtures/store/file-disk";
import { bytesOf } from "@quorate/testkit/text";

const options = { timeout: 60_000 };
const lease = 7n;
const revoke: Command = { kind: "lease-revoke", id: lease };
const deleteAll = deleteRangeRequest({ key: bytesOf("0"), rangeEnd: bytesOf("a") });
/** Their deletion exceeds the cache of a scratch file. A few keys are longer than a block, or than a chunk. */
const keys = Array.from({ length: 1200 }, (_, at) =>
  bytesOf(`${at}/`.padEnd([70_000, 9000][at % 400] ?? 1500)),
);
const withOneLease: readonly Command[] = [
  { kind: "lease-grant", id: lease, ttlSeconds: 60 },
  ...keys.map((key) => putRequest({ key, lease })),
];

function commit(store: Store): Promise<Error | null> {
  return new Promise((flushEnded) => {
    store.entrust({ beforeFlush: () => undefined, flushEnded });
    store.flush();
  });
}

function look(store: Store): unknown {
  return [store.applyDigest, store.hashKv(0), store.figures().keys, store.leases.leaseKeys(lease).length];
}

/** Applies a command in steps, on a volume that has `freeBytes` and rejects writes beyond `bytesMax` of scratch files. */
async function applied(
  context: TestContext,
  command: Command,
  { freeBytes = 2 ** 40, bytesMax = 2 ** 40, earlier = withOneLease } = {},
) {
  const history = earlier.map((one, at) => ({ index: at + 1, term: 1, command: one }));
  const folder = scratch(context);
  const volume = { bytes: 0, readBytes: 0, files: 0, isDamaged: false };
  const backend = new LmdbBackend({
    ...{ path: join(folder, "data"), isDraft: true },
    disk: { ...diskOf(), freeBytes: () => freeBytes - volume.bytes },
    openScratch: (path) => {
      const file = openScratchFile(path);
      volume.files++;
      return {
        append: (bytes) => {
          if (volume.bytes > bytesMax) throw new Error("ENOSPC");
          volume.bytes += bytes.length;
          file.append(bytes);
        },
        read: (bytes, position) => {
          volume.readBytes += bytes.length;
          file.read(bytes, volume.isDamaged ? position + 1 : position);
        },
        close: () => {
          volume.files--;
          file.close();
        },
      };
    },
  });
  context.after(() => backend.close());
  const store = new Store({ backend, tuning: { draftBytes: 1, deltaBytes: 1 } });
  const model = new Store({ backend: new MemoryBackend() });
  for (const one of [store, model]) one.apply(history);
  await commit(store);
  const before = look(model);
  const entry = { index: history.length + 1, term: 1, command };
  while (store.applyPart(entry) === null) assert.equal(store.figures().keys, model.figures().keys);
  model.applyEntry(entry);
  return { folder, volume, store, model, before, reopened: () => look(new Store({ backend })) };
}

for (const command of [revoke, deleteAll]) {
  test(
    `a large ${command.kind} waits in a scratch file until its commit and its readers end`,
    options,
    async (context) => {
      const { folder, volume, store, model, before, reopened } = await applied(context, command);
      assert.ok(volume.bytes > 4_500_000, `${volume.bytes} bytes`);
      assert.deepEqual(readdirSync(folder).sort(), ["data", "data-lock"]);
      assert.deepEqual([look(store), reopened()], [look(model), before]);
      const hash = store.startKvHash(0);
      assert.ok(hash.ok);
      assert.equal(await commit(store), null);
      assert.deepEqual(reopened(), look(model));
      while (!hash.response.step(100)) assert.equal(volume.files, 1);
      assert.deepEqual({ ok: true, response: hash.response.result() }, model.hashKv(0));
      hash.response.close();
      store.advance(store.appliedIndex + 1, 1);
      await commit(store);
      assert.equal(volume.files, 0);
    },
  );
}

for (const [name, limits] of [
  ["a write to its scratch file fails", { bytesMax: 500_000 }],
  ["its commit needs the room on the volume", { freeBytes: 78_000_000 }],
] as const) {
  test(`a large deletion returns to memory if ${name}`, options, async (context) => {
    const { volume, store, model, reopened } = await applied(context, revoke, limits);
    assert.deepEqual([volume.bytes > 0, volume.files], [true, 0]);
    assert.equal(await commit(store), null);
    assert.deepEqual(reopened(), look(model));
  });
}

test(
  "a damaged scratch file fails the commit, and leaves the stored state whole",
  options,
  async (context) => {
    const { volume, store, model, before, reopened } = await applied(context, revoke);
    const committed = commit(store);
    volume.isDamaged = true;
    assert.match(String(await committed), /cannot read the scratch file .* checksum/);
    // Whether the journal was complete depends on which chunks were cached.
    assert.ok([before, look(model)].some((state) => isDeepStrictEqual(state, reopened())));
  },
);

for (const prevKv of [false, true])
  test(
    `a large deletion of keys with many leases stays in its scratch file, with prevKv ${prevKv}`,
    options,
    async (context) => {
      const ids = Array.from({ length: 600 }, (_, at) =>
        BigInt.asIntN(64, BigInt(at + 1) * 0x9e3779b97f4a7c15n),
      );
      const [shared = 0n] = ids;
      const kept = ["/", "a"].map((key) => ({ lease: shared, key: bytesOf(key) }));
      const earlier = [
        ...ids.map((id) => ({ kind: "lease-grant", id, ttlSeconds: 60 }) as const),
        ...kept.map((one) => putRequest(one)),
        // The first lease has more keys than one step takes.
        ...Array.from({ length: 3000 }, (_, at) =>
          putRequest({ key: bytesOf(`${at}/`.padEnd(1000)), lease: ids[at % 800] ?? shared }),
        ),
      ];
      const { volume, store, model, reopened } = await applied(
        context,
        { ...deleteAll, prevKv },
        { earlier },
      );
      assert.equal(await commit(store), null);
      // After 16 passes, the whole file is kept in memory.
      assert.ok(volume.readBytes < 8 * volume.bytes, `${volume.readBytes / volume.bytes} passes`);
      assert.deepEqual(store.leases.attachedKeys(null, 10), kept);
      assert.deepEqual(reopened(), look(model));
    },
  );

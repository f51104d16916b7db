/** Recovery of batches whose checksums are valid, and whose entries may not fit the log. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Entry } from "@quorate/raft";
import { logSeedOf } from "../src/identity.ts";
import { MemoryDisk } from "../src/index.ts";
import { viewOf } from "../src/layout.ts";
import { encodeBatch } from "../src/log/batch-format.ts";
import { segmentHeaderBytes, segmentSeed } from "../src/log/segment-header.ts";
import { createStore, directory, entry, identity, logOf, openStore, withStore } from "./fixture.ts";

/** A log of one batch, written without the checks of `append`. */
async function diskWith(entries: readonly Entry[]): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await createStore(disk);
  disk.kill();
  const frame = {
    sequence: 1,
    segmentId: 1,
    segmentSeed: segmentSeed(logSeedOf(identity), 1),
    offset: segmentHeaderBytes,
    hardState: { term: 2, vote: 0, commit: 0 },
  };
  const bytes = new Uint8Array(512);
  encodeBatch(bytes, viewOf(bytes), frame, [{ reset: null, entries }]);
  disk.tamper(`${directory}/log-0000000000000001`, { write: bytes, position: frame.offset });
  return disk;
}

test("a log whose terms decrease is corrupt", async () => {
  await withStore(await diskWith([entry(1, 2), entry(2, 2)]), (store) =>
    assert.equal(logOf(store).length, 2),
  );
  await assert.rejects(openStore(await diskWith([entry(1, 2), entry(2, 1)])), {
    code: "corrupt",
    message: /entry 2 has term 1, and the one before it term 2/,
  });
});

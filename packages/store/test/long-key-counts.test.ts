/** Counts of keys that are too long for LMDB, and so share an entry of its first table. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { changesOf } from "../src/backend/backend.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";

test("a pinned view counts long keys that a later commit has deleted", async (context) => {
  const backend = new LmdbBackend({ path: join(scratch(context), "state") });
  const keys = [1, 2].map((last) => new Uint8Array(2500).fill(1).fill(last, -1));
  backend.commitNow(changesOf(keys.map((key) => ({ key, value: Uint8Array.of(1) }))));
  const view = backend.pin();
  backend.commitNow(changesOf(keys.map((key) => ({ key, value: null }))));
  const counts = [view, backend].map((one) => one.count(new Uint8Array(0), null));
  view.close();
  await backend.close();
  assert.deepEqual(counts, [2, 0]);
});

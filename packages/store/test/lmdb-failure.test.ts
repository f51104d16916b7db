import assert from "node:assert/strict";
import { test } from "node:test";
import { explainLmdbFailure } from "../src/backend/lmdb-file.ts";

const path = "/data/state/data.mdb";

function failure(code: string | number, message: string): Error {
  return Object.assign(new Error(message), { code });
}

function explain(error: unknown, freeBytes: (() => number) | null): string {
  return explainLmdbFailure(error, { path, freeBytes }, "free some");
}

test("a full disk is reported with the path and the remedy, even if LMDB returns an I/O error", () => {
  const full = `the disk is full: no room is left on the volume of ${path}; free some`;
  assert.equal(explain(failure(28, "No space left on device: Attempting to write"), null), full);
  assert.equal(explain(failure("ENOSPC", "ENOSPC: no space"), null), full);
  assert.equal(explain(new Error("No space left on device"), null), full);
  // A write that was cut short.
  assert.equal(
    explain(failure(5, "Input/output error"), () => 4096),
    full,
  );
});

test("a failing or unresponsive disk is not reported as full", () => {
  const gone = (): number => {
    throw new Error("no such volume");
  };
  for (const freeBytes of [null, gone, () => 10 ** 10]) {
    assert.equal(explain(failure(5, "Input/output error"), freeBytes), `${path}: Input/output error`);
  }
  assert.match(explain(failure(-30792, "MDB_MAP_FULL"), null), /address space.*ulimit/);
  assert.equal(explain("what", null), `${path}: what`);
});

/** Which directory entries survive a power failure. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Platter } from "../src/world/platter.ts";

function watched(): Platter {
  const platter = new Platter();
  platter.isWatched = true;
  return platter;
}

const isThere = (platter: Platter): boolean => platter.isWhole(100, (path) => path === "snapshot");

test("a file name is durable once a sync that began after its creation completes", () => {
  const platter = watched();
  const early = platter.sync();
  platter.renamed("draft", "snapshot", 1);
  platter.namesSynced(early);
  assert.equal(isThere(platter), false);
  platter.namesSynced(platter.sync());
  assert.equal(isThere(platter), true);
});

test("if two files take the same name during a sync, one survives under that name", () => {
  const platter = watched();
  platter.renamed("incoming", "snapshot", 1);
  const began = platter.sync();
  platter.renamed("draft", "snapshot", 2);
  assert.equal(isThere(platter), false);
  platter.namesSynced(began);
  assert.equal(isThere(platter), true);
});

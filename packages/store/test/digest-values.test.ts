/** Members of different releases compare hashes and restore each other's snapshots, so these values must never change. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { Driver } from "./driver.ts";
import { snapshotBytes } from "./harness.ts";

const sizes = [0, 1, 100, 300, 1281, 4100, 7000, 20_000];

/** Puts, deletions, leases, long keys and values of every storage class, partly compacted. */
function history(): Driver {
  const driver = new Driver();
  driver.grant(-5n);
  for (let at = 0; at < 3000; at++) {
    const key = `key\0/${(at * at) % 1499}`.padEnd(at % 101 === 0 ? 300 : 0, "k");
    if (at % 7 === 0) driver.delete(key, at % 91 === 0 ? `${key}5` : "");
    else driver.put(key, `${at}`.repeat(20_000).slice(0, sizes[at % sizes.length]), at % 5 === 0 ? -5n : 0n);
    if (at % 1000 === 900) driver.put("long", `${at}`.repeat(400_000));
  }
  driver.compact(1000);
  driver.store.setSidecar("members", b("a, b, c"));
  return driver;
}

test("hashes and the portable snapshot of a fixed history have their released values", () => {
  const driver = history();
  const { store } = driver;
  const digests = () => {
    const sha256 = createHash("sha256").update(snapshotBytes(store));
    const hashes = [1000, 2000, 0].flatMap((revision) => {
      const [hash, sha] = [store.hashKv(revision), store.sha256At(revision)];
      assert.ok(hash.ok && sha.ok);
      sha256.update(sha.response);
      return [hash.response.hash, hash.response.historyHash];
    });
    return [...hashes, sha256.digest("hex")];
  };
  const released = [
    1973512754,
    698466230,
    1761426046,
    1424427593,
    974608349,
    2185033299,
    "8c0f7c248b0b5651e2ec045d13397e47529c492e5054ca0a443f32da4281721f",
  ];
  assert.deepEqual(digests(), released);
  driver.compactFully();
  assert.deepEqual(digests(), released);
});

test("past hashes stay the same when a key that was deleted at the compacted revision is created again", () => {
  const driver = new Driver();
  driver.put("k", "old");
  driver.delete("k");
  driver.put("other");
  driver.compact(3);
  const before = driver.store.hashKv(4);
  assert.ok(before.ok);
  driver.put("k", "new");
  assert.deepEqual(driver.store.hashKv(4), before);
});

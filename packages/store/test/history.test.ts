/** The measures of the history, against a list of the revisions that were issued. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { putRequest } from "../src/commands/request.ts";
import { Driver } from "./driver.ts";

const high = 2 ** 51;

/** Five runs of 400 revisions, with a skip before each. Every seventh revision has ten changes. */
function restarted(value: string): { driver: Driver; issued: number[] } {
  const driver = new Driver();
  const issued: number[] = [];
  for (let run = 0; run < 5; run++) {
    driver.apply({ kind: "compaction", revision: high + run * 10_000, raises: true, keepsHistory: "all" });
    for (let at = 0; at < 400; at++) {
      const keys = Array.from({ length: at % 7 === 0 ? 10 : 1 }, (_, key) => b(`${key}`));
      driver.txn({ success: keys.map((key) => putRequest({ key, value: b(value) })) });
      issued.push(driver.store.revision);
    }
  }
  return { driver, issued };
}

test("history: counts only the revisions that were issued, down to the compacted one", () => {
  const { driver, issued } = restarted("value");
  for (const compacted of [0, 700]) {
    if (compacted > 0) driver.compact(issued[compacted - 1] ?? 0);
    driver.compactFully();
    const kept = issued.slice(compacted);
    for (let count = 0; count <= issued.length; count++)
      assert.equal(
        driver.store.measureHistory((history) => history.revisionBefore(count)),
        kept.at(-1 - count) ?? 0,
      );
  }
});

test("history: a skipped revision stands for the last one before it", () => {
  const { driver } = restarted("");
  const issuedUpTo = (at: number) =>
    driver.store.measureHistory((history) => history.issuedUpTo(high + at)) - high;
  assert.deepEqual(
    [399, 400, 401, 9999, 10_000, 10_001].map(issuedUpTo),
    [399, 400, 400, 400, 10_000, 10_001],
  );
});

for (const valueBytes of [300, 5000])
  test(`history: is measured in bytes, with values of ${valueBytes} bytes`, () => {
    const { driver, issued } = restarted("x".repeat(valueBytes));
    const { store } = driver;
    const wanted = 1000 * valueBytes;
    const revision = store.measureHistory((history) => history.revisionBeforeBytes(wanted));
    // Seven revisions have 16 versions.
    const versions = ((issued.length - 1 - issued.indexOf(revision)) * 16) / 7;
    assert.ok(versions > 880 && versions < 1020, `${versions} versions`);
    driver.compact(revision);
    const bytes = store.measureHistory((history) => history.bytes);
    assert.ok(bytes >= wanted && bytes < 1.02 * wanted, `${bytes} bytes`);
    assert.equal(
      store.measureHistory((history) => history.revisionBeforeBytes(2 * wanted)),
      0,
    );
  });

for (const valueBytes of [300, 5000])
  test(`history: deleted values of ${valueBytes} bytes are obsolete until they are compacted`, () => {
    const driver = new Driver();
    const obsoleteShare = (): number =>
      driver.store.measureHistory((history) => history.obsoleteBytes) / (400 * valueBytes);
    for (const prefix of ["a", "b"])
      for (let at = 0; at < 400; at++) driver.put(`${prefix}${at}`, "x".repeat(valueBytes));
    assert.equal(obsoleteShare(), 0);
    driver.compact(driver.store.revision);
    driver.delete("a", "b");
    assert.ok(Math.abs(obsoleteShare() - 1) < 0.15, `${obsoleteShare()}`);
    driver.compact(driver.store.revision);
    assert.equal(obsoleteShare(), 0);
    driver.compactFully();
    assert.equal(obsoleteShare(), 0);
  });

import assert from "node:assert/strict";
import { test } from "node:test";
import { followLinks, LinkCache } from "../src/keys/link-cache.ts";
import { levelOf, type VersionHead } from "../src/keys/version-record.ts";

test("cached links skip as far back as those of the stored version", () => {
  const cache = new LinkCache(64);
  for (let sequence = 1000; sequence < 1200; sequence++) {
    const head: VersionHead = {
      ...{ sequence, modRevision: sequence, createRevision: 1, version: sequence, lease: 0n, valueBytes: 0 },
      previous: sequence - 1,
      previousRevision: sequence - 1,
      anchor: 900,
      higherSkips: [700, 500, 300].slice(0, levelOf(sequence)),
    };
    cache.add(head);
    for (const floor of [1, 500, 501, 700, 701, 900, 901])
      assert.equal(cache.follow(sequence, floor), followLinks(head, floor), `from ${sequence} to ${floor}`);
  }
});

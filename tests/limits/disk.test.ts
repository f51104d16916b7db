/** The disk use of a replica. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runCapped } from "./kit.ts";

const mebibyte = 1024 * 1024;
const isDrill = process.env["QUORATE_LONG_TESTS"] !== undefined;
const page = readFileSync(new URL("../../docs/limits.md", import.meta.url), "utf8");
const [, factor, baseMiB] =
  /\*\*(\d+) × data \+ (\d+) MiB\*\*/.exec(page) ?? assert.fail("the page has no formula");

for (const [keys, valueBytes, writes, isLong] of [
  [1, 100_000, 3500, false],
  [1, 1000, 300_000, true],
  [10, 1_000_000, 800, true],
  [1000, 100_000, 9000, true],
] as const)
  test(`join: ${writes} writes to ${keys} keys of ${valueBytes} bytes stay within the manual's disk size, and a watch misses none`, {
    skip: isLong && !isDrill && "it is long: npm run test:drills",
  }, async (context) => {
    const { peakBytes, events, lastRevision, stored } = await runCapped(
      async ({ quorate, dataDir, given }) => {
        const { readdirSync, statSync } = await import("node:fs");
        const cluster = await quorate.join({ dataDir, log: { write() {} } });
        const usedBytes = (): number =>
          readdirSync(dataDir, { recursive: true, encoding: "utf8" }).reduce(
            (sum, file) => sum + (statSync(`${dataDir}/${file}`, { throwIfNoEntry: false })?.size ?? 0),
            0,
          );
        const seen = { peakBytes: 0, events: 0, lastRevision: 0 };
        const { revision } = await cluster.put("start", "");
        const watching = (async () => {
          for await (const _ of cluster.watch({ prefix: "key/", startRevision: revision + 1 }).events())
            if (++seen.events === given.writes) return;
        })();
        const value = Buffer.alloc(given.valueBytes, "x");
        const width = Math.min(100, 2_000_000 / given.valueBytes);
        for (let done = 0; done < given.writes; done += width) {
          const puts = Array.from({ length: width }, (_, at) =>
            cluster.put(`key/${(done + at) % given.keys}`, value, { timeoutMs: 60_000 }),
          );
          seen.lastRevision = Math.max(...(await Promise.all(puts)).map((put) => put.revision));
          seen.peakBytes = Math.max(seen.peakBytes, usedBytes());
        }
        await watching;
        const stored = await cluster.get(`key/${(given.writes - 1) % given.keys}`);
        return { ...seen, stored: stored?.modRevision ?? 0 };
      },
      { given: { keys, valueBytes, writes } },
    );
    const sizeBytes = Number(factor) * keys * valueBytes + Number(baseMiB) * mebibyte;
    context.diagnostic(`peak: ${Math.round(peakBytes / mebibyte)} MiB`);
    assert.ok(writes * valueBytes > sizeBytes, "the writes must exceed the size");
    assert.ok(peakBytes <= sizeBytes, `${peakBytes} bytes`);
    assert.deepEqual([events, stored], [writes, lastRevision]);
  });

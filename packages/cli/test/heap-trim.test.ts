import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

const { header } = process.report.getReport() as {
  readonly header: { readonly glibcVersionRuntime?: string };
};

/** Keeps one in 64 of its buffers, so that the heap cannot shrink from its end, and exits when half of its memory is gone. */
const program = `
import { readFileSync } from "node:fs";
import { trimHeapAfterCollections } from ${JSON.stringify(new URL("../src/serve/heap-trim.ts", import.meta.url))};
const anonymousKib = () => Number(/RssAnon:\\s+(\\d+)/.exec(readFileSync("/proc/self/status", "utf8"))[1]);
globalThis.buffers = Array.from({ length: 4096 }, () => new Uint8Array(50_000).fill(1));
const peakKib = anonymousKib();
trimHeapAfterCollections();
buffers = buffers.filter((_, at) => at % 64 === 63);
setImmediate(gc);
setInterval(() => anonymousKib() < peakKib / 2 && process.exit(0), 50);
`;

test("heap trim: the memory of collected buffers between live ones goes back to the system", {
  skip: header.glibcVersionRuntime === undefined && "needs glibc",
}, () => {
  const args = ["--expose-gc", "--input-type=module", "--eval", program];
  const { status, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", timeout: 30_000 });
  assert.equal(status, 0, stderr);
});

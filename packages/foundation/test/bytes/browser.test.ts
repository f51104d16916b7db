/** The package needs only strings and typed arrays, so it runs in any browser. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { createContext, runInContext } from "node:vm";
import { crc32 as native } from "node:zlib";
import { build } from "esbuild";

const program = `
  import { ByteReader, ByteWriter, crc32 } from "../../src/bytes/index.ts";
  const bytes = new ByteWriter().varint(300).text("ü").raw(new Uint8Array(100_000).fill(7)).copy();
  const reader = new ByteReader((message) => new RangeError(message), bytes);
  globalThis.outcome = JSON.stringify([reader.varint(), reader.exactText(), reader.rest().length, crc32(bytes)]);
`;

test("without Node's globals records round-trip, and checksums are the same", async () => {
  const { outputFiles } = await build({
    stdin: { contents: program, resolveDir: import.meta.dirname, loader: "ts" },
    bundle: true,
    platform: "browser",
    format: "iife",
    write: false,
    logLevel: "silent",
  });
  const context = createContext({ TextEncoder, TextDecoder });
  runInContext(outputFiles[0]?.text ?? "", context);
  const bytes = new Uint8Array(100_005).fill(7);
  bytes.set([0xac, 2, 2, 0xc3, 0xbc]);
  assert.deepEqual(JSON.parse(String(context["outcome"])), [300, "ü", 100_000, native(bytes)]);
});

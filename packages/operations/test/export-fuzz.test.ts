/**
 * Fuzz test of the files that `importKeys` reads. The SHA-256 in the last line is repaired after most mutations.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import { OperationError } from "../src/operation-error.ts";
import { parseLine } from "../src/transfer/export-format.ts";
import { openFileSource } from "../src/transfer/import-source.ts";
import { scratch } from "./fixture.ts";

const lines = [
  { format: "quorate-export", version: 2, revision: 9, clusterId: "48276a8f", prefix: "", keys: 2 },
  { lease: "2040a1fd", ttl: 600 },
  { key: "Zm9v", value: "YmFy", createRevision: 2, modRevision: 7, version: 3, lease: "2040a1fd" },
  { key: "Zm9w", sealed: "YmFy", createRevision: 9, modRevision: 9, version: 1 },
];

fuzz("export", { cases: 150, rejections: [OperationError] }, (t) => {
  const path = join(scratch(t), "export.jsonl");
  return async (mutator) => {
    const texts = (mutator.oneIn(3) ? mutator.list(lines) : lines).map((line) =>
      mutator.oneIn(4) ? mutator.json(line) : JSON.stringify(line),
    );
    // The file's reader would turn any error of a line into a rejection.
    for (const text of texts) parseLine(text);
    const body = texts.map((text) => `${text}\n`).join("");
    const end = { end: true, keys: 2, sha256: createHash("sha256").update(body).digest("hex") };
    writeFileSync(path, mutator.sometimes(3, Buffer.from(`${body}${JSON.stringify(end)}\n`)));
    const source = await openFileSource(path, new Uint8Array(0), t.signal);
    let keys = 0;
    for await (const page of source.pages()) keys += page.length;
    assert.equal(keys, source.keys);
    await source.close();
  };
});

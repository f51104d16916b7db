/** When the pages of a database are checked before LMDB maps it. */

import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { makeNodeStoreHost } from "../src/node.ts";

test("the pages are checked after two unclean exits in a row, and not after one or after a clean exit", async (context) => {
  const root = scratch(context);
  const { openBackend } = makeNodeStoreHost();
  const [folder, left] = [join(root, "state"), join(root, "left")];
  const path = join(folder, "data.mdb");
  mkdirSync(folder);
  /** Leaves the files as a killed process would. */
  const openAndDie = async (): Promise<void> => {
    const backend = await openBackend({ path });
    cpSync(folder, left, { recursive: true });
    await backend.close();
    cpSync(left, folder, { recursive: true });
  };
  const first = await openBackend({ path });
  first.commitNow({ forEach: (change) => change(Uint8Array.of(1), Buffer.alloc(3000, "value")) });
  await first.close();
  for (let exits = 0; exits < 4; exits++) await openAndDie();
  await (await openBackend({ path })).close();
  assert.ok(!existsSync(`${path}-unclosed`));

  const file = readFileSync(path);
  const header = file.indexOf("valuevalue") - 24;
  writeFileSync(path, file.fill(0, header, header + 24));
  await openAndDie();
  await openAndDie();
  for (let starts = 0; starts < 2; starts++)
    await assert.rejects(openBackend({ path }), { code: "corrupt", message: /page \d+ .* invalid header/ });
  await (await openBackend({ path, isDamaged: true })).close();
  writeFileSync(path, file.fill(0xff, 8192));
  await assert.rejects(openBackend({ path, isDamaged: true }), { code: "corrupt" });
});

test("a truncated file and a damaged meta page are found at the first start", async (context) => {
  const folder = scratch(context);
  const { openBackend } = makeNodeStoreHost();
  const path = join(folder, "data.mdb");
  const backend = await openBackend({ path });
  backend.commitNow({ forEach: (change) => change(Uint8Array.of(1), Buffer.alloc(100_000, "value")) });
  await backend.close();
  const file = readFileSync(path);
  for (const damaged of [file.subarray(0, file.length / 2), Buffer.from(file).fill(0xab, 4096, 8192)]) {
    writeFileSync(path, damaged);
    await assert.rejects(openBackend({ path }), { code: "corrupt" });
  }
});

test("a page that LMDB rejects on a read is reported as damage", async (context) => {
  const folder = scratch(context);
  const { openBackend } = makeNodeStoreHost();
  const path = join(folder, "data.mdb");
  const keyOf = (number: number): Uint8Array => Uint8Array.of(1, number);
  const backend = await openBackend({ path });
  backend.commitNow({
    forEach(change) {
      for (let number = 0; number < 100; number++)
        change(keyOf(number), Buffer.alloc(500, `value ${number};`));
    },
  });
  await backend.close();
  const file = readFileSync(path);
  const page = Math.floor(file.indexOf("value 50;") / 4096) * 4096;
  writeFileSync(path, file.fill(0, page, page + 4096));
  const damaged = await openBackend({ path });
  context.after(() => damaged.close());
  assert.throws(() => damaged.get(keyOf(50)), {
    code: "corrupt",
    message: /a page of the database is invalid/,
  });
});

test("a start removes the copies of interrupted defragmentations", async (context) => {
  const path = join(scratch(context), "data.mdb");
  const { openBackend } = makeNodeStoreHost();
  await (await openBackend({ path })).close();
  const copies = [`${path}-dense-1`, `${path}-dense-2`];
  for (const copy of copies) cpSync(path, copy);
  await (await openBackend({ path })).close();
  assert.deepEqual([path, ...copies].filter(existsSync), [path]);
});

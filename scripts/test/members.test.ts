import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { checkMembers, recordMembers } from "../package/members.ts";

test("the API check reports removed methods, options and values, and allows private and added ones", (context) => {
  const root = mkdtempSync(join(tmpdir(), "members-"));
  context.after(() => rmSync(root, { recursive: true }));
  writeFileSync(join(root, "tsconfig.json"), '{ "compilerOptions": { "lib": ["es2024"], "types": [] } }');
  const write = (body: string): void =>
    writeFileSync(join(root, "queue.ts"), `export declare class Queue { ${body} }`);
  const subpaths = [{ specifier: "quorate", names: [{ name: "Queue", source: "queue.ts" }] }];
  write(`private size; static open(): void; stop(): void; state: "on" | "off";
    take(options?: { waitMs: number; weight: number }): Promise<{ id: number }[]>;`);
  const record = recordMembers(root, subpaths, "");
  write(
    `private stop(): void; added: 1; state: "on"; take(options?: { weight: number }): Promise<{ key: number }[]>;`,
  );
  assert.deepEqual(
    checkMembers(root, subpaths, record).map((line) => line.split(". ")[0]),
    [
      "quorate:Queue has lost the released open, stop",
      'quorate:Queue.state has lost the released "off"',
      "quorate:Queue.take.() has lost the released id",
      "quorate:Queue.take.(0) has lost the released waitMs",
    ],
  );
});

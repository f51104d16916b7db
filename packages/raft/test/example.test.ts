/** The example that the README points to. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

test("the example ends with the same state on all four members", async () => {
  const example = join(import.meta.dirname, "../examples/three-members.ts");
  const { stdout } = await promisify(execFile)(process.execPath, [example]);
  const states = stdout.split("the end:\n")[1]?.match(/color=.*/g);
  assert.deepEqual(states, Array(4).fill("color=blue shape=round count=10"));
});

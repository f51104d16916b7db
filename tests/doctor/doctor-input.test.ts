/**
 * What `doctor --logs` does with its input before it examines it.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runCommand } from "../support/run-client-command.ts";

const alarm = '{"level":"warn","ts":"2020-12-20T10:00:00.000Z","msg":"alarm raised","alarm":"NOSPACE"}';
const doctor = (stdin: string, ...flags: string[]) =>
  runCommand(["doctor", "--logs", "-", ...flags], { stdin });

test("a line is found after a run of zeros, after a huge line, and between carriage returns", async () => {
  for (const before of ["\0".repeat(3e6), `${"x".repeat(3e6)}\n`, "hello\r"]) {
    const { code, stderr } = await doctor(before + alarm);
    assert.deepEqual([code, stderr], [2, ""]);
  }
});

test("--since and --until select lines", async () => {
  assert.equal((await doctor(alarm, "--since", "2020-12-20T10:30+01:00", "--until", "2020-12-20")).code, 2);
  assert.match((await doctor(alarm, "--since", "2h")).stderr, /no line in - is within --since and --until/);
  assert.match((await doctor(alarm, "--until", "soon")).stderr, /--until soon is not a time/);
  assert.match((await doctor(alarm, "--since", "1h", "--until", "2h")).stderr, /is later than/);
});

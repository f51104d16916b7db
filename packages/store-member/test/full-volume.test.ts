import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const skip =
  spawnSync("unshare", ["-rm", "mount", "-t", "tmpfs", "tmpfs", tmpdir()]).status !== 0 &&
  "no right to mount a volume";
const titles = {
  repeat: "a commit without room changes nothing, prints nothing, gives its room back and can be repeated",
  reuse: "a commit uses free pages on a volume without a free byte",
  member:
    "a member whose commit waits takes deletions, rejects defragmentation, stops in order and starts again",
  parts: "a large deletion outlasts restarts without room, and is committed when there is some",
  smallKeys: "many small keys can be deleted, in parts if all at once would not fit, and writes resume",
  setAside: "the account counts set-aside data",
  mark: "a verdict is recorded without a free byte",
  lock: "a new database on a full volume is an error, and does not kill the process",
};

for (const [name, title] of Object.entries(titles))
  test(`full volume: ${title}`, { skip, timeout: 60_000 }, (context) => {
    const folder = mkdtempSync(join(tmpdir(), "quorate-test-"));
    context.after(() => rmSync(folder, { recursive: true }));
    const program = fileURLToPath(new URL("./full-volume-program.ts", import.meta.url));
    const { status, stderr } = spawnSync("unshare", ["-rm", process.execPath, program, name, folder], {
      encoding: "utf8",
      timeout: 50_000,
    });
    assert.deepEqual({ status, stderr }, { status: 0, stderr: "" });
  });

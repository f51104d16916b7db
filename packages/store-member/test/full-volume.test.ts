import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { scratch } from "@quorate/testkit";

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
  takenFromFew: "writes resume after another program has taken the last bytes beside a nearly empty log",
  takenFromMany: "writes resume after another program has taken the last bytes beside several segments",
  takenTwice: "writes resume after another program has also taken what the member gave back",
  unpack:
    "a start that must unpack a snapshot reports that it waits, can be aborted, and continues with room",
  lease: "a lease whose keys cannot be deleted at once is neither revoked nor expired until there is room",
  shortFirstKeys: "a deletion that does not fit is rejected although its first keys are short",
  setAside: "the account counts set-aside data",
  mark: "a verdict is recorded without a free byte",
  lock: "a new database on a full volume is an error, and does not kill the process",
};

function run(
  context: TestContext,
  name: string,
  env = process.env,
): { status: number | null; stderr: string } {
  const program = fileURLToPath(new URL("./full-volume-program.ts", import.meta.url));
  const { status, stderr } = spawnSync(
    "unshare",
    ["-rm", process.execPath, program, name, scratch(context)],
    {
      encoding: "utf8",
      timeout: 50_000,
      env,
    },
  );
  return { status, stderr };
}

for (const [name, title] of Object.entries(titles))
  test(`full volume: ${title}`, { skip, timeout: 60_000 }, (context) => {
    assert.deepEqual(run(context, name), { status: 0, stderr: "" });
  });

test("disk quota: a member rejects writes although the volume shows room, and resumes with all acknowledged keys", {
  skip: skip || (spawnSync("cc", ["--version"]).status !== 0 && "no C compiler"),
  timeout: 60_000,
}, (context) => {
  const library = join(scratch(context), "quota.so");
  execFileSync("cc", ["-shared", "-fPIC", "-o", library, join(import.meta.dirname, "disk-quota.c"), "-ldl"]);
  // LMDB prints the first write that fails.
  const { status, stderr } = run(context, "quota", { ...process.env, LD_PRELOAD: library });
  assert.equal(status, 0, stderr);
});

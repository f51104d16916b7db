/**
 * A full disk makes a member wait, and a failed sync makes it log one line and exit with code 70. The others continue, and the
 * member has all its data once its disk is healthy.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { breakSyncVariable } from "./broken-sync.ts";
import { RealCluster, type RealMember } from "./counter-cluster.ts";

const segmentBytes = 1024 * 1024;

/** Mounts a small file system of its own for one member; false where that is not allowed. */
function mountSmall(cluster: RealCluster, directory: string): boolean {
  mkdirSync(directory, { recursive: true });
  const { status } = spawnSync("mount", ["-t", "tmpfs", "-o", "size=4m", "tmpfs", directory]);
  if (status !== 0) return false;
  cluster.test.after(() => void spawnSync("umount", ["-l", directory]));
  return true;
}

/** Asserts exit code 70, after the log's report of the failure and one last line that names the member and the error. */
async function assertEnded(member: RealMember, trouble: RegExp): Promise<void> {
  assert.deepEqual(await member.ended(), { code: 70, signal: null }, member.tail());
  const lines = member.lines.filter((line) => line.startsWith("quorate:"));
  assert.equal(lines.filter((line) => line.includes(" event=member-failing")).length, 1, member.tail());
  const said = lines.filter((line) => !line.includes(" event="));
  assert.equal(said.length, 1, member.tail());
  assert.match(said[0] ?? "", new RegExp(`member ${member.name} failed`));
  assert.match(said[0] ?? "", trouble);
}

test("on a full disk a member waits while the others continue, and catches up once there is space", async (t) => {
  const cluster = await RealCluster.make(t, ["a", "b"], ["--segment-bytes", String(segmentBytes)]);
  const small = join(cluster.directory, "small");
  if (!mountSmall(cluster, small)) {
    t.skip("no right to mount a small file system here");
    return;
  }
  const member = await cluster.add("c", ["a", "b"], { dataDir: join(small, "c") });
  for (const one of ["a", "b"]) await cluster.add(one, ["a", "b", "c"]);
  cluster.start();
  await cluster.leader();
  await cluster.add1("default");
  const ballast = join(small, "ballast");
  fill(ballast, small);
  // Large names fill the log until it needs a segment that there is no space for.
  const others = [cluster.member("a"), cluster.member("b")];
  for (let written = 0; written < 400; written++) await cluster.add1(`${"x".repeat(4000)}${written}`, others);
  await cluster.add1("default", others);
  const appliedAt = async (one: RealMember): Promise<number> =>
    Number((await one.ask("GET", "/digest")).body["applied"]);
  // The volume has had room for less than half of those entries.
  assert.ok((await appliedAt(member)) < (await appliedAt(cluster.member("a"))) - 200);

  rmSync(ballast);
  assert.equal((await cluster.agreement()).get("default"), 2);
  assert.doesNotMatch(member.lines.join("\n"), /member c failed/);
});

/** Fills the remaining space. */
function fill(file: string, directory: string): void {
  const before = readdirSync(directory);
  assert.ok(before.length > 0);
  const chunk = Buffer.alloc(64 * 1024);
  try {
    for (;;) writeFileSync(file, chunk, { flag: "a" });
  } catch (error) {
    assert.equal((error as NodeJS.ErrnoException).code, "ENOSPC");
  }
  assert.ok(statSync(file).size > 0);
}

test("on a failed fsync a member logs one line and exits with 70, and recovers on a healthy disk", async (t) => {
  const cluster = await RealCluster.make(t, ["a", "b", "c"]);
  const trigger = join(cluster.directory, "break");
  const preload = join(import.meta.dirname, "broken-sync.ts");
  process.env[breakSyncVariable] = trigger;
  t.after(() => void delete process.env[breakSyncVariable]);
  const member = await cluster.add("c", ["a", "b", "c"], { nodeArgs: ["--import", preload] });
  cluster.start();
  await cluster.leader();
  await cluster.add1("default");
  await cluster.agreement();
  writeFileSync(trigger, "");
  const others = [cluster.member("a"), cluster.member("b")];
  await cluster.add1("default", others);
  await assertEnded(member, /log-0+1.*EIO/);
  await cluster.add1("default", others);

  rmSync(trigger);
  member.start();
  await cluster.leader();
  assert.equal((await cluster.agreement()).get("default"), 3);
});

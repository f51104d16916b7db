/** Servers of 0.7.0 cannot share a cluster with this checkout, and are upgraded all at once. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { assertKept, write } from "../support/acknowledged-writes.ts";
import { commits, extractCommit, releasedProgram } from "../support/previous-release.ts";
import { makeServers, snapshotCount } from "../support/replaceable-servers.ts";
import { runCommand } from "../support/run-client-command.ts";

const bootstraps = [
  ["a static member list", false],
  ["--join", true],
] as const;

/** All members stop under writes, one of them by a crash. They then start with this checkout on the same disks. */
async function upgradeStopped(context: TestContext, previous: string, isSelfForming: boolean): Promise<void> {
  const members = await makeServers(context, isSelfForming, []);
  const [{ client, url } = assert.fail()] = members;
  await Promise.all(members.map((member) => member.start(previous)));
  const cli = async (...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runCommand([...args, "--endpoints", url]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  const lease = (await cli("lease", "grant", "86400")).split(" ")[1] ?? "";
  await cli("put", "leased", "yes", "--lease", lease);
  const { revision } = await client.put("colour", "red");
  await client.put("colour", "blue");
  const stopped = new AbortController();
  const signal = AbortSignal.any([stopped.signal, context.signal]);
  const writing = members.map((member) => write(member.client, member.name, member.acknowledged, signal));
  const writes = members.map(({ acknowledged }) => acknowledged);
  await until(() => writes.every(({ size }) => size >= snapshotCount));
  const listMembers = async (): Promise<string[]> =>
    (await cli("member", "list")).trim().split("\n").toSorted();
  const listed = await listMembers();
  assert.equal(listed.length, members.length);

  await Promise.all(members.map((member) => member.stop(member.name === "b" ? "SIGKILL" : "SIGTERM")));
  stopped.abort();
  await Promise.all(members.map((member) => member.start(program)));
  await Promise.all(writing);

  assert.deepEqual(await listMembers(), listed);
  assert.equal(await cli("get", "colour", "--rev", `${revision}`, "--print-value-only"), "red\n");
  assert.match(await cli("lease", "timetolive", lease, "--keys"), /leased/);
  for (const member of members) {
    const key = `key/after/${member.name}`;
    member.acknowledged.set(key, (await member.client.put(key, key)).revision);
  }
  for (const member of members) await assertKept(member.client, member.name, writes);
}

test("a cluster of 0.7.0 upgrades with all members stopped, keeps its data, and accepts writes", {
  timeout: 600_000,
}, async (context) => {
  const previous = releasedProgram(commits["0.7.0"]);
  for (const [bootstrap, isSelfForming] of bootstraps)
    await context.test(`with ${bootstrap}`, { timeout: 300_000 }, (inner) =>
      upgradeStopped(inner, previous, isSelfForming),
    );
});

test("a member of 0.7.0 and a new one reject each other, and the new one's log names the upgrade through 0.8.0", {
  timeout: 300_000,
}, async (context) => {
  const previous = releasedProgram(commits["0.7.0"]);
  const [old = assert.fail(), upgraded = assert.fail()] = await makeServers(context, false, []);
  // Two of the three members would be a majority.
  const [oldProcess, newProcess] = [old.launch(previous), upgraded.launch(program)];
  const rejection = '"cause":"noCommonVersion"';
  await oldProcess.line(rejection);
  // The first line of the log has the member's own version, so only the message of a rejection counts.
  await newProcess.line(new RegExp(`${rejection}.*"msg":".*0\\.8\\.0`));
  for (const { client } of [old, upgraded])
    await assert.rejects(client.put("key", "", { timeoutMs: 2000 }), { name: "ClientError" });
});

test("a clone that lacks a release's commit gets an error that names the remedy", (context) => {
  assert.throws(() => extractCommit("0000000", scratch(context)), /release 0000000 .*git fetch --unshallow/s);
});

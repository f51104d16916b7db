/** Real processes of a past release are replaced: those of 0.7.0 one at a time under writes, and older ones all at once. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createClient } from "@quorate/client";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { program, quorate } from "@quorate/testkit/fixtures/processes";
import { assertKept, write } from "../support/acknowledged-writes.ts";
import { commits, releasedProgram } from "../support/previous-release.ts";
import { runCommand } from "../support/run-client-command.ts";

const names = ["a", "b", "c"];
/** Each step waits for this many writes through each member, so that logs are compacted during the upgrade. */
const snapshotCount = 20;
const recovery = ["--archive-auto-recover", "--archive-outage-limit", "8s"];
const plain = "--archive-encrypt=false";

async function makeMembers(context: TestContext, isSelfForming: boolean, flags: readonly string[]) {
  const dir = scratch(context);
  const peers = (await freePorts(names.length)).map((port) => `127.0.0.1:${port}`);
  const urls = (await freePorts(names.length)).map((port) => `http://127.0.0.1:${port}`);
  writeFileSync(join(dir, "secret"), "a secret that all of these nodes share\n");
  const bootstrap = isSelfForming
    ? ["--join", peers.join(), "--bootstrap-expect", "3", "--peer-secret-file", join(dir, "secret")]
    : ["--initial-cluster", names.map((name, at) => `${name}=http://${peers[at]}`).join()];
  return names.map((name, at) => {
    const [url, peer] = [urls[at] ?? "", `http://${peers[at]}`];
    const args = [
      ...["serve", "--name", name, "--data-dir", join(dir, name), ...bootstrap, ...flags],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
      ...["--snapshot-count", `${snapshotCount}`, "--snapshot-catchup-entries", "10"],
    ];
    const client = createClient({ endpoints: [url], requestTimeoutMs: 5000 });
    context.after(() => client.close());
    let running: Subprocess | null = null;
    const launch = (launcher: string, more: readonly string[] = []): Subprocess =>
      (running = quorate(context, [...args, ...more], {}, "", launcher));
    return {
      ...{ name, url, client, acknowledged: new Map<string, number>() },
      wipe: () => rmSync(join(dir, name), { recursive: true, force: true }),
      launch,
      async start(launcher: string, more: readonly string[] = []): Promise<void> {
        await launch(launcher, more).line(/"event":"ready"/);
      },
      async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
        running?.signal(signal);
        assert.deepEqual(
          await running?.ended,
          signal === "SIGTERM" ? { code: 0, signal: null } : { code: null, signal },
        );
      },
    };
  });
}

/** With an archive, the members then return to the past release, and each release recovers from the loss of all disks. */
async function upgrade(
  context: TestContext,
  previous: string,
  isSelfForming: boolean,
  hasArchive = false,
): Promise<void> {
  const flags = hasArchive ? ["--archive", scratch(context), ...recovery, plain] : [];
  const members = await makeMembers(context, isSelfForming, flags);
  type Member = (typeof members)[number];
  const endpoints = ["--endpoints", members.map(({ url }) => url).join()];
  await Promise.all(members.map((member) => member.start(previous)));
  const stopped = new AbortController();
  const signal = AbortSignal.any([stopped.signal, context.signal]);
  const writing = members.map(({ client, name, acknowledged }) => write(client, name, acknowledged, signal));
  const untilWritten = (through: readonly Member[]): Promise<unknown> =>
    Promise.all(
      through.map(({ name, acknowledged }) => {
        const wanted = acknowledged.size + snapshotCount;
        return until(
          () => acknowledged.size >= wanted,
          () => `writes through ${name}`,
        );
      }),
    );
  const restart = async (member: Member, stop: "SIGTERM" | "SIGKILL", launcher = program): Promise<void> => {
    await member.stop(stop);
    await untilWritten(members.filter((other) => other !== member));
    await member.start(launcher);
    await untilWritten(members);
  };
  const listMembers = async (): Promise<string[]> =>
    (await runCommand(["member", "list", ...endpoints])).stdout.trim().split("\n").toSorted();
  await untilWritten(members);
  const listed = await listMembers();
  assert.equal(listed.length, names.length);

  for (const member of members) {
    await restart(member, member.name === "b" ? "SIGKILL" : "SIGTERM");
    // The upgraded member also leads the mixed cluster, and recovers from a crash in it.
    const id =
      listed.find((line) => line.includes(member.url))?.split(",")[0] ?? assert.fail(listed.join("\n"));
    await until(async () => (await runCommand(["move-leader", id, ...endpoints])).code === 0);
    await untilWritten(members);
    await restart(member, "SIGKILL");
  }
  if (hasArchive)
    for (const member of members)
      await restart(member, member.name === "b" ? "SIGKILL" : "SIGTERM", previous);
  stopped.abort();
  await Promise.all(writing);

  assert.deepEqual(await listMembers(), listed);
  const writes = members.map(({ acknowledged }) => acknowledged);
  const check = ({ name, client }: Member): Promise<void> => assertKept(client, name, writes);
  for (const member of members) await check(member);
  const [first = assert.fail()] = members;
  for (const launcher of hasArchive ? [program, previous] : []) {
    const issued = await first.client.maintenance.waitForArchive(0, { timeoutMs: 30_000 });
    await Promise.all(members.map((member) => member.stop("SIGKILL")));
    for (const member of members) member.wipe();
    await first.start(launcher);
    await until(() =>
      first.client.get("token").then(
        () => true,
        () => false,
      ),
    );
    await check(first);
    assert.ok((await first.client.put("token", "")).revision > issued + 1);
  }
  context.diagnostic(
    `${writes.reduce((sum, { size }) => sum + size, 0)} acknowledged writes are on every member`,
  );
}

const bootstraps = [
  ["a static member list", false],
  ["--join", true],
] as const;

test("a rolling upgrade from 0.7.0 keeps every member and every acknowledged write", {
  timeout: 600_000,
}, async (context) => {
  const previous = releasedProgram();
  for (const [bootstrap, isSelfForming] of bootstraps)
    await context.test(`with ${bootstrap}`, { timeout: 300_000 }, (inner) =>
      upgrade(inner, previous, isSelfForming),
    );
});

test(
  "a rolling upgrade from 0.7.0 and back, with an archive, loses nothing",
  { timeout: 600_000 },
  (context) => upgrade(context, releasedProgram(), true, true),
);

test("a plain archive of 0.7.0 gets a secret during a rolling upgrade", {
  timeout: 300_000,
}, async (context) => {
  const [url, secretFile] = [scratch(context), join(scratch(context), "secret")];
  writeFileSync(secretFile, "the secret of the archive\r\n");
  const strict = ["--archive-secret-file", secretFile];
  const both = [...strict, plain];
  const members = await makeMembers(context, true, ["--archive", url, ...recovery]);
  const endpoints = ["--endpoints", members.map((member) => member.url).join()];
  const previous = releasedProgram();
  await Promise.all(members.map((member) => member.start(previous, [plain])));
  const listed = (await runCommand(["member", "list", ...endpoints])).stdout.split("\n");
  let keys = 0;
  for (const changed of members) {
    assert.match((await runCommand(["archive", "status", url])).stdout, /the unencrypted archive/);
    await changed.stop("SIGTERM");
    await changed.start(program, both);
    for (const member of members) {
      const id = listed.find((line) => line.includes(member.url))?.split(",")[0] ?? assert.fail();
      await until(async () => (await runCommand(["move-leader", id, ...endpoints])).code === 0);
      const { revision } = await member.client.put(`key-${keys++}`, "v");
      await member.client.maintenance.waitForArchive(revision, { timeoutMs: 30_000 });
    }
    assert.match((await runCommand(["archive", "verify", url, ...both])).stdout, new RegExp(` ${keys} keys`));
  }
  await until(async () =>
    /the encrypted archive/.test((await runCommand(["archive", "status", url, ...strict])).stdout),
  );

  await Promise.all(members.map((member) => member.stop("SIGKILL")));
  const [first = assert.fail()] = members;
  first.wipe();
  await first.start(program, strict);
  await until(async () => (await first.client.get(`key-${keys - 1}`).catch(() => null))?.text() === "v");
});

/** All members stop under writes, one of them by a crash. They then start with this checkout on the same disks. */
async function upgradeStopped(context: TestContext, previous: string, isSelfForming: boolean): Promise<void> {
  const members = await makeMembers(context, isSelfForming, []);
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
  assert.equal(listed.length, names.length);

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

test("a cluster of 0.3.0 upgrades with all members stopped, keeps its data, and accepts writes", {
  timeout: 600_000,
}, async (context) => {
  const previous = releasedProgram(commits["0.3.0"]);
  for (const [bootstrap, isSelfForming] of bootstraps)
    await context.test(`with ${bootstrap}`, { timeout: 300_000 }, (inner) =>
      upgradeStopped(inner, previous, isSelfForming),
    );
});

test("a member of 0.6.0 and a new one reject each other, and the new one's log names the upgrade through 0.7.0", {
  timeout: 300_000,
}, async (context) => {
  const previous = releasedProgram(commits["0.6.0"]);
  const [old = assert.fail(), upgraded = assert.fail()] = await makeMembers(context, false, []);
  // Two of the three members would be a majority.
  const [oldProcess, newProcess] = [old.launch(previous), upgraded.launch(program)];
  const rejection = '"cause":"noCommonVersion"';
  await oldProcess.line(rejection);
  // The first line of the log has the member's own version, so only the message of a rejection counts.
  await newProcess.line(new RegExp(`${rejection}.*"msg":".*0\\.7\\.0`));
  for (const { client } of [old, upgraded])
    await assert.rejects(client.put("key", "", { timeoutMs: 2000 }), { name: "ClientError" });
});

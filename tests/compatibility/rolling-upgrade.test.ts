/** Real processes of a past release are replaced one at a time, while a client of each member writes. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { type Client, ClientError, createClient } from "@quorate/client";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { program, quorate } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { release as lastRelease, lastReleases, previousRelease } from "../support/previous-release.ts";
import { runCommand } from "../support/run-client-command.ts";

const names = ["a", "b", "c"];
/** Each step waits for this many writes through each member, so that logs are compacted during the upgrade. */
const snapshotCount = 50;

/** Writes new keys until the signal is aborted, and records the revision of each acknowledged write. */
async function write(
  client: Client,
  prefix: string,
  acknowledged: Map<string, number>,
  signal: AbortSignal,
): Promise<void> {
  for (let number = 0; !signal.aborted; number++) {
    const key = `${prefix}/${number}`;
    try {
      acknowledged.set(key, (await client.put(key, key)).revision);
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
    }
    await delay(5);
  }
}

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
    return {
      ...{ name, url, client, acknowledged: new Map<string, number>() },
      wipe: () => rmSync(join(dir, name), { recursive: true, force: true }),
      async start(launcher: string): Promise<void> {
        running = quorate(context, args, {}, "", launcher);
        await running.line(/"event":"ready"/);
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
  const flags = hasArchive
    ? ["--archive", scratch(context), "--archive-auto-recover", "--archive-outage-limit", "8s"]
    : [];
  const members = await makeMembers(context, isSelfForming, flags);
  type Member = (typeof members)[number];
  const endpoints = ["--endpoints", members.map(({ url }) => url).join()];
  await Promise.all(members.map((member) => member.start(previous)));
  const stopped = new AbortController();
  const signal = AbortSignal.any([stopped.signal, context.signal]);
  const writing = members.map(({ client, name, acknowledged }) =>
    write(client, `key/${name}`, acknowledged, signal),
  );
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
  const expected = members.flatMap(({ acknowledged }) => [...acknowledged]);
  const check = async ({ name, client }: Member): Promise<void> => {
    const stored = new Set(
      (await client.getAll("key/")).map((one) => `${one.keyText()}=${one.text()}@${one.modRevision}`),
    );
    const lost = expected.filter(([key, revision]) => !stored.has(`${key}=${key}@${revision}`));
    assert.deepEqual(lost, [], `${name} has lost writes`);
  };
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
  context.diagnostic(`${expected.length} acknowledged writes are on every member`);
}

for (const release of lastReleases) {
  const skip = release !== lastRelease && onlyInDrills("the upgrade from the last release always runs");
  const launcherOf = (context: TestContext): string =>
    join(previousRelease(context, release), "packages/cli/bin/quorate.js");

  test(`a rolling upgrade from ${release} keeps every member and every acknowledged write`, {
    skip,
    timeout: 600_000,
  }, async (context) => {
    const previous = launcherOf(context);
    const options = { timeout: 300_000 };
    await context.test("with a static member list", options, (inner) => upgrade(inner, previous, false));
    await context.test("with --join", options, (inner) => upgrade(inner, previous, true));
  });

  // 0.3.0 has no archive.
  if (release !== "557648e")
    test(
      `a rolling upgrade from ${release} and back, with an archive, loses nothing`,
      { skip, timeout: 600_000 },
      (context) => upgrade(context, launcherOf(context), true, true),
    );
}

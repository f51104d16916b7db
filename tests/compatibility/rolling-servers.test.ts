/** Servers go from 0.8.0 to this checkout and back, one process at a time, under writes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { scratch, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { assertKept, write } from "../support/acknowledged-writes.ts";
import { releasedProgram } from "../support/previous-release.ts";
import { makeServers, recovery, snapshotCount } from "../support/replaceable-servers.ts";
import { runCommand } from "../support/run-client-command.ts";

test("servers: an upgrade from 0.8.0 and its rollback keep every member, every acknowledged write and the archive", {
  timeout: 600_000,
}, async (context) => {
  const previous = releasedProgram();
  const archive = ["--archive", scratch(context), ...recovery, "--archive-encrypt=false"];
  const members = await makeServers(context, true, archive);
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
  assert.equal(listed.length, members.length);

  for (const member of members) {
    await restart(member, member.name === "b" ? "SIGKILL" : "SIGTERM");
    // The upgraded member also leads the mixed cluster, and recovers from a crash in it.
    const id =
      listed.find((line) => line.includes(member.url))?.split(",")[0] ?? assert.fail(listed.join("\n"));
    await until(async () => (await runCommand(["move-leader", id, ...endpoints])).code === 0);
    await untilWritten(members);
    await restart(member, "SIGKILL");
  }
  for (const member of members) await restart(member, member.name === "b" ? "SIGKILL" : "SIGTERM", previous);
  stopped.abort();
  await Promise.all(writing);

  assert.deepEqual(await listMembers(), listed);
  const writes = members.map(({ acknowledged }) => acknowledged);
  const check = ({ name, client }: Member): Promise<void> => assertKept(client, name, writes);
  for (const member of members) await check(member);

  // Each release recovers from the loss of all disks, with the archive that the other one wrote last.
  const [first = assert.fail()] = members;
  for (const launcher of [program, previous]) {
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
});

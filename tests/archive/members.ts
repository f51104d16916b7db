/** Members of `quorate serve` with an archive, and the `archive` commands as processes. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { scratch } from "@quorate/testkit";
import {
  type ProcessMachine,
  type ProcessTestbed,
  run,
  startTestbed,
} from "@quorate/testkit/fixtures/processes";
import { s3Environment } from "../support/seaweedfs.ts";

export const archiveSecret = "6f2c9d41b8e07a53c1d4f9a2e6b08c7d";

/** Writes a file that is removed after the test, and returns its path. */
export function secretFile(
  context: TestContext,
  contents: string | Uint8Array = `${archiveSecret}\n`,
): string {
  const path = join(scratch(context), "secret");
  writeFileSync(path, contents, { mode: 0o600 });
  return path;
}

/** Prepares the machines of an encrypted archive's cluster, with a static member list or with `--join`, and starts none. */
export async function prepareMembers(
  context: TestContext,
  options: {
    readonly url: string;
    readonly count: number;
    readonly forming: "static" | "join";
    readonly args?: readonly string[];
    readonly environment?: Readonly<Record<string, string>>;
  },
): Promise<ProcessTestbed> {
  const { url, count, forming, args = [], environment = s3Environment } = options;
  const cluster = await startTestbed("quorate", { members: 0, args, environment });
  context.after(() => cluster.stop());
  for (let number = 1; number <= count; number++) await cluster.addMachine(`m${number}`);
  const secret = secretFile(context);
  for (const { flags } of cluster.machines) {
    flags
      .set("archive", url)
      .set("archive-secret-file", secret)
      .set("initial-cluster", cluster.initialCluster);
    if (forming === "static") continue;
    flags.delete("initial-cluster");
    flags.set("join", cluster.machines.map(({ peerUrl }) => new URL(peerUrl).host).join());
    flags
      .set("bootstrap-expect", `${count}`)
      .set("peer-secret-file", secret)
      .set("autopilot-stable-time", "1s");
  }
  return cluster;
}

/** Kills members at the same moment, and deletes their data. */
export async function wipe(machines: readonly ProcessMachine[]): Promise<void> {
  await Promise.all(machines.map((machine) => machine.stop("kill")));
  for (const { dataDir } of machines) rmSync(dataDir, { recursive: true, force: true });
}

/** Runs `quorate archive` with the server's credentials, and expects it to succeed. Returns its standard output. */
export async function archiveCommand(context: TestContext, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await run(context, ["archive", ...args], s3Environment);
  assert.equal(code, 0, stderr.join("\n"));
  return stdout.join("\n");
}

/** The arguments that name a member's archive and its secret. */
export function archiveOf({ flags }: ProcessMachine): readonly string[] {
  return [flags.get("archive") ?? "", "--archive-secret-file", flags.get("archive-secret-file") ?? ""];
}

/** The arguments that restore the archive as this member. */
export function restoreAs(machine: ProcessMachine): readonly string[] {
  const { dataDir, name, peerUrl } = machine;
  return [
    ...["restore", ...archiveOf(machine), "--data-dir", dataDir, "--yes"],
    ...["--name", name, "--initial-advertise-peer-urls", peerUrl],
  ];
}

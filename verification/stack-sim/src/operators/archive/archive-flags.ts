/**
 * The archive of a run, as the flags of its machines describe it.
 */

import type { ArchiveAccess } from "@quorate/archive";
import type { Round, RunContext } from "../../run/round.ts";

const secret = "the secret of the archive";
export const weekMs = 7 * 86_400_000;

/** Gives all machines the same archive, which is encrypted at times. */
export async function setArchiveFlags(
  { testbed, streams }: Pick<RunContext, "testbed" | "streams">,
  retentionsMs: readonly number[],
): Promise<void> {
  const random = streams.stream("archive flags");
  const [lagMs, retentionMs] = [random.pick([400, 1000, 1000]), random.pick(retentionsMs)];
  const isEncrypted = random.chance(300_000);
  for (const machine of testbed.machines) {
    const { flags, directory } = machine;
    flags.set("archive", "s3://memory/first");
    flags.set("archive-lag", `${lagMs}ms`).set("archive-retention", `${retentionMs}ms`);
    await machine.writeFile(`${directory}/archive-secret`, `${secret}\n`);
    if (isEncrypted) flags.set("archive-secret-file", `${directory}/archive-secret`);
    else flags.set("archive-encrypt", "false");
  }
}

/** Gives a plain archive a secret, which each machine has from its next start on. Returns false if it has one already. */
export function addArchiveSecret(round: Round): boolean {
  if (flagOf(round, "archive-secret-file") !== "") return false;
  round.note("the archive gets a secret");
  for (const { flags, directory } of round.testbed.machines)
    flags.set("archive-secret-file", `${directory}/archive-secret`);
  return true;
}

export function archiveOf(round: Round): ArchiveAccess {
  const url = flagOf(round, "archive");
  if (flagOf(round, "archive-secret-file") === "") return { url };
  return { url, secret, encrypt: flagOf(round, "archive-encrypt") !== "false" };
}

export function archiveMs(round: Round, flag: "lag" | "retention" | "outage-limit"): number {
  return Number.parseInt(flagOf(round, `archive-${flag}`), 10);
}

function flagOf({ testbed }: Round, flag: string): string {
  return testbed.machines[0]?.flags.get(flag) ?? "";
}

/** Set in the memory of a run whose operators cannot finish without the bucket. */
export const bucketIsNeeded = "the bucket is needed";

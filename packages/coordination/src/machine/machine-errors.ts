/**
 * The errors of a shared machine's commands and versions.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { changesBytesMax, type MachineOutcome, resultBytesMax, reviveError } from "@quorate/machine";
import type { MachineContext } from "./machine-context.ts";
import { describeLag, type ReplicaRecord, stateBytesMax } from "./machine-layout.ts";

const mebibytes = (bytes: number): string => `${bytes / 2 ** 20} MiB`;

const shrinkRemedy =
  'run commands that remove data; waiting timers and effects count too, and "quorate machine drop-task" removes them';

export const activateRemedy =
  'run "quorate machine activate" or call activate() once all replicas have the new code';

/** What keeps this code's version from becoming active at a request; null if nothing is known to. */
export function findLagging({ code }: MachineContext, replicas: readonly ReplicaRecord[]): string | null {
  const reasons = replicas.flatMap((one) => {
    const lag = describeLag(one, code.migratesTo);
    return lag === null ? [] : `replica ${one.replica} ${lag}`;
  });
  return reasons.length === 0 ? null : reasons.join("; ");
}

/** The error for something that needs this code's version, such as "the command pay". */
export function inactiveError(
  context: MachineContext,
  what: string | null,
  replicas: readonly ReplicaRecord[],
): ClientError {
  const { code, subject } = context;
  const version = `version ${code.newest.version} of ${subject}`;
  const reason =
    findLagging(context, replicas) ?? replicas.find((one) => one.migrationFailure !== null)?.migrationFailure;
  const problem =
    what === null ? `${version} is not active` : `${what} needs ${version}, which is not active`;
  return new ClientError("version-inactive", reason ? `${problem}: ${reason}` : problem, {
    remedy: activateRemedy,
  });
}

/** Migration: the error for a command of a machine in format 1. */
export function unconvertedError({ subject }: MachineContext): ClientError {
  return new ClientError(
    "failed-precondition",
    `${subject} has the format of Quorate 0.7.0, and can only be read until it is converted`,
    { remedy: 'check its state, and then run "quorate machine activate" or call activate()' },
  );
}

/** The error for a command that has changed nothing. */
export function outcomeError(
  context: MachineContext,
  { name, id }: { readonly name: string; readonly id: string | undefined },
  outcome: Exclude<MachineOutcome, { kind: "returned" }>,
  replicas: readonly ReplicaRecord[],
): ClientError {
  if (outcome.kind === "unknown") return inactiveError(context, `the command ${name}`, replicas);
  if (outcome.kind === "threw") {
    const cause = "cause" in outcome ? outcome.cause : reviveError(outcome.message, outcome.error);
    return new ClientError("command-failed", `the command ${name} failed: ${outcome.message}`, { cause });
  }
  const tooLarge = (problem: string, remedy: string): ClientError =>
    new ClientError("too-large", problem, { remedy });
  const state = `the state of ${context.subject}`;
  switch (outcome.reason) {
    case "full":
      return tooLarge(
        `${state} exceeds ${mebibytes(stateBytesMax)}, and ${name} would grow it`,
        shrinkRemedy,
      );
    case "no-memory":
      return tooLarge(
        `${state} exceeds the client's memory budget, and ${name} would grow it`,
        `${shrinkRemedy}; or raise Node's --max-old-space-size`,
      );
    case "large-result":
      return tooLarge(
        `the result of ${name} exceeds ${mebibytes(resultBytesMax)}, so the command has changed nothing`,
        "return less, and get the rest with read(); a Map's set() returns the whole Map",
      );
    case "large-changes":
      return tooLarge(
        `the changes of ${name} exceed ${mebibytes(changesBytesMax)}`,
        "split it into several commands",
      );
    case "many-changes":
      return tooLarge(
        `${name} changes too many objects at once for this heap, so it has changed nothing`,
        "split it into several commands, or raise Node's --max-old-space-size",
      );
    case "ids-full":
      return new ClientError(
        "busy",
        `${context.subject} has no room for more IDs until earlier ones expire`,
        {
          remedy:
            'shorten idRetentionMs or return smaller results; "quorate machine free-ids" frees the oldest IDs now, whose repeats then run again',
          isTransient: true,
        },
      );
    case "id-reused":
    case "needs-time":
      return new ClientError(
        "invalid",
        `the id "${id}" belongs to another command or input, which has already run`,
        {
          remedy: "repeat a command unchanged, and give a different command its own id",
        },
      );
  }
}

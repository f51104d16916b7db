/**
 * The entry point `@quorate/machine-member/node`: starts, rescues and restores the members of users' machines on Node.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { MachineRunner } from "@quorate/machine";
import { isMachine, type Machine } from "@quorate/machine/define";
import { type DiskMachine, isDiskMachine } from "@quorate/machine/define-disk";
import { diskIdentityOf } from "@quorate/machine/identity";
import { checkedMachine, type Member, type RescueReport } from "@quorate/member";
import {
  checkMachineOf,
  checkPeerCredentials,
  checkPlaces,
  checkRescue,
  exitWith,
  type Host,
  makeNodeHost,
  type NodeSettings,
  nodeSettingNames,
  type RescueSettings,
  recordChosenPort,
  recordMachine,
  rescueStateMachine,
  type StartSettings,
  startFromDirectory,
  startStateMachine,
} from "@quorate/member/node";
import { DataDirectory } from "@quorate/storage";
import type { DiskMember } from "./disk/disk-member.ts";
import { startDiskMember } from "./disk/disk-start.ts";
import { rescueDiskMember, restoreDiskMember } from "./disk/new-cluster.ts";
import { MachineMember } from "./typed/machine-member.ts";

/** Settings of {@link startMember} for a machine from `defineMachine`. */
export type StartMachineSettings<State, Commands> = Omit<StartSettings<unknown>, "stateMachine"> & {
  readonly machine: Machine<State, Commands>;
};

/** Settings of {@link startMember} for a machine from `defineDiskMachine`. */
export type StartDiskSettings<State, Input, Result> = Omit<
  StartSettings<unknown>,
  "stateMachine" | "origin"
> & {
  readonly machine: DiskMachine<State, Input, Result>;
};

/**
 * Starts a member of a new or running cluster, or restarts one from its data. Resolves when the member participates;
 * the members of a new cluster wait for each other.
 *
 * It replicates either `machine`, from `defineMachine` or `defineDiskMachine`, or a `stateMachine` that handles bytes and snapshots itself.
 * The data directory records the member's ID, so `id` is needed only at the first start.
 * @throws MemberError, StorageError, TransportError; nothing is left running
 */
export function startMember<State, Commands>(
  settings: StartMachineSettings<State, Commands>,
): Promise<MachineMember<State, Commands>>;
export function startMember<State, Input, Result>(
  settings: StartDiskSettings<State, Input, Result>,
): Promise<DiskMember<State, Input, Result>>;
export function startMember<Result>(settings: StartSettings<Result>): Promise<Member<Result>>;
export async function startMember(
  settings:
    | StartSettings<unknown>
    | StartMachineSettings<unknown, unknown>
    | StartDiskSettings<unknown, unknown, unknown>,
): Promise<unknown> {
  return startMemberOn(makeNodeHost(), settings);
}

/** {@link startMember} on the given host. @internal */
export async function startMemberOn(
  host: Host,
  settings:
    | StartSettings<unknown>
    | StartMachineSettings<unknown, unknown>
    | StartDiskSettings<unknown, unknown, unknown>,
): Promise<unknown> {
  checkPlaces(settings);
  if ("machine" in settings === "stateMachine" in settings)
    throw definiteError("invalid", "give either machine, from defineMachine(), or stateMachine");
  if ("stateMachine" in settings) {
    if (isMachine(settings.stateMachine) || isDiskMachine(settings.stateMachine))
      throw definiteError("invalid", "pass the result of defineMachine() as machine, not as stateMachine");
    return startStateMachine(host, { ...settings, stateMachine: checkedMachine(settings.stateMachine) });
  }
  const { machine, ...rest } = settings;
  if (isDiskMachine(machine)) return startOnDisk(host, machine, rest);
  const runner = new MachineRunner(machine);
  return new MachineMember(
    await startStateMachine(host, { ...rest, stateMachine: runner }),
    runner,
    host.clock,
    host.wallNow,
  );
}

async function startOnDisk(
  host: Host,
  machine: DiskMachine<unknown, unknown, unknown>,
  settings: NodeSettings,
): Promise<DiskMember<unknown, unknown, unknown>> {
  warnOfUnknownOptions<NodeSettings>("startMember", settings, nodeSettingNames);
  checkPeerCredentials(settings);
  const directory = new DataDirectory(host.disk, settings);
  const machineIdentity = diskIdentityOf(machine.disk.name);
  await checkMachineOf(directory, machineIdentity);
  const started = await startDiskMember(host, machine.disk, { ...settings, machineIdentity }, (one, plan) =>
    startFromDirectory(host, one, plan),
  );
  await recordMachine(directory, machineIdentity, started);
  if (settings.exitOnFailure ?? true) exitWith({ name: settings.name, failed: started.failed });
  await recordChosenPort(started.member, started);
  return started;
}

/** Settings of {@link rescueMember} for a machine from `defineDiskMachine`. */
export type RescueDiskSettings = Omit<RescueSettings<unknown>, "stateMachine"> & {
  readonly machine: DiskMachine<unknown, never, unknown>;
};

/** Settings of {@link restoreMember}. */
export type RestoreMemberSettings = Pick<
  RescueDiskSettings,
  "machine" | "name" | "address" | "newToken" | "newDataDir"
> & {
  /** The path of a file from `backup`. */
  readonly backup: string;
};

/**
 * Creates a one-member cluster from the backup of a machine from `defineDiskMachine`. Then call `startMember` with the new token and
 * directory, and add the other members with empty directories. After an error, nothing is left in `newDataDir`.
 * @throws MemberError `invalid` for a damaged backup; `wrong-cluster` for that of a machine with another name; `refused` for the backup's
 * own token, or a directory in use; the machine's errors
 */
export async function restoreMember(settings: RestoreMemberSettings): Promise<void> {
  checkPlaces(settings);
  if (!isDiskMachine(settings.machine))
    throw definiteError("invalid", "restoreMember needs machine, from defineDiskMachine()");
  await restoreDiskMember(makeNodeHost(), settings.machine.disk, settings);
}

/**
 * Disaster recovery: creates a one-member cluster from a survivor of a cluster that has permanently lost its quorum;
 * see `rescue.ts` for the rules. Then call `startMember` with the new token and directory, and `addMember` for the
 * others, which start with the new token and empty directories.
 * @throws MemberError `refused`, `invalid`, `wrong-cluster`; StorageError
 */
export async function rescueMember<Result>(
  settings: RescueSettings<Result> | RescueDiskSettings,
): Promise<RescueReport> {
  if (!("machine" in settings)) return rescueStateMachine(settings);
  checkRescue(settings);
  if (!isDiskMachine(settings.machine))
    throw definiteError(
      "invalid",
      "machine must be from defineDiskMachine(); for one from defineMachine(), pass createStateMachine(machine) as stateMachine",
    );
  return rescueDiskMember(makeNodeHost(), settings.machine.disk, settings);
}

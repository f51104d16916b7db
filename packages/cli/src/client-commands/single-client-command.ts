/**
 * Builds a program with only the requested client command, and the others of its module.
 */

import type { Command } from "commander";
import { makeProgram } from "../program.ts";
import { prepareProgram } from "./command-definition.ts";
import { type CommandIo, processIo, withEscapedStderr } from "./command-io.ts";
import { connectionFlags } from "./connection-flags.ts";
import type { Flag } from "./flags.ts";

type AddCommands = (program: Command, io: CommandIo) => void;

const loadKv = async (): Promise<AddCommands> => (await import("./keys/kv-commands.ts")).addKvCommands;
const loadMaintenance = async (): Promise<AddCommands> =>
  (await import("./members/maintenance-commands.ts")).addMaintenanceCommands;

/** The client commands, grouped by module. */
const clientCommands: ReadonlyMap<string, () => Promise<AddCommands>> = new Map([
  ["put", loadKv],
  ["get", loadKv],
  ["del", loadKv],
  ["txn", async () => (await import("./keys/txn-command.ts")).addTxnCommand],
  ["watch", async () => (await import("./keys/watch-command.ts")).addWatchCommand],
  ["lease", async () => (await import("./leases/lease-commands.ts")).addLeaseCommands],
  ["lock", async () => (await import("./leases/lock-command.ts")).addLockCommand],
  ["elect", async () => (await import("./leases/elect-command.ts")).addElectCommand],
  ["schedule", async () => (await import("./application/schedule-commands.ts")).addScheduleCommands],
  ["holders", async () => (await import("./application/holders-command.ts")).addHoldersCommand],
  ["shards", async () => (await import("./application/shards-command.ts")).addShardsCommand],
  ["map", async () => (await import("./application/map-commands.ts")).addMapCommands],
  ["counter", async () => (await import("./application/counter-commands.ts")).addCounterCommands],
  ["machine", async () => (await import("./application/machine-commands.ts")).addMachineCommands],
  ["dashboard", async () => (await import("./application/dashboard-command.ts")).addDashboardCommand],
  ["init", async () => (await import("./members/init-command.ts")).addInitCommand],
  ["member", async () => (await import("./members/member-commands.ts")).addMemberCommands],
  ["endpoint", async () => (await import("./members/endpoint-commands.ts")).addEndpointCommands],
  ["rescue", async () => (await import("./members/rescue-survivors.ts")).addRescueSurvivorsCommand],
  ["step-down", async () => (await import("./members/operator-commands.ts")).addStepDownCommand],
  ["autopilot", async () => (await import("./members/autopilot-commands.ts")).addAutopilotCommands],
  ["compaction", loadMaintenance],
  ["defrag", loadMaintenance],
  ["alarm", loadMaintenance],
  ["move-leader", loadMaintenance],
  ["snapshot", async () => (await import("./snapshots/snapshot-commands.ts")).addSnapshotCommands],
  ["archive", async () => (await import("./archive/archive-commands.ts")).addArchiveCommands],
  ["user", async () => (await import("./users/user-commands.ts")).addUserCommands],
  ["role", async () => (await import("./users/role-commands.ts")).addRoleCommands],
  ["auth", async () => (await import("./users/auth-commands.ts")).addAuthCommands],
  ["encryption", async () => (await import("./encryption/encryption-commands.ts")).addEncryptionCommands],
  ["export", async () => (await import("./transfer/export-command.ts")).addExportCommand],
  ["import", async () => (await import("./transfer/import-command.ts")).addImportCommand],
  ["registry", async () => (await import("./registry/registry-commands.ts")).addRegistryCommands],
  ["doctor", async () => (await import("./doctor/doctor-command.ts")).addDoctorCommand],
  ["check", async () => (await import("./members/check-commands.ts")).addCheckCommands],
  ["why-slow", async () => (await import("./members/why-slow-command.ts")).addWhySlowCommand],
  ["verify", async () => (await import("./recovery/verify-command.ts")).addVerifyCommand],
  ["recover-check", async () => (await import("./recovery/recover-check-command.ts")).addRecoverCheckCommand],
  ["profile", async () => (await import("./members/profile-command.ts")).addProfileCommand],
]);

/** See `makeSingleCommand`. Null if these arguments do not clearly name a client command. */
export async function makeSingleClientCommand(args: readonly string[]): Promise<Command | null> {
  const loadClient = clientCommands.get(commandOf(args) ?? "");
  if (loadClient === undefined) return null;
  const program = makeProgram();
  prepareProgram(program);
  (await loadClient())(program, withEscapedStderr(processIo()));
  return program;
}

/** The first argument after the connection flags; null if any other flag precedes it. */
function commandOf(args: readonly string[]): string | null {
  const flags: Readonly<Record<string, Flag>> = connectionFlags;
  for (let at = 0; at < args.length; at++) {
    const arg = args[at] ?? "";
    if (!arg.startsWith("-")) return arg;
    const [, name = "", value] = /^--([^=]+)(=.*)?$/s.exec(arg) ?? [];
    const flag = Object.hasOwn(flags, name) ? flags[name] : undefined;
    if (flag === undefined) return null;
    if (value === undefined && flag.kind !== "switch") at++;
  }
  return null;
}

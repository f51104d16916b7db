/**
 * Registers the etcdctl-style client commands.
 */

import type { Command } from "commander";
import { addCounterCommands } from "./application/counter-commands.ts";
import { addDashboardCommand } from "./application/dashboard-command.ts";
import { addHoldersCommand } from "./application/holders-command.ts";
import { addMachineCommands } from "./application/machine-commands.ts";
import { addMapCommands } from "./application/map-commands.ts";
import { addScheduleCommands } from "./application/schedule-commands.ts";
import { addShardsCommand } from "./application/shards-command.ts";
import { addArchiveCommands } from "./archive/archive-commands.ts";
import { prepareProgram } from "./command-definition.ts";
import { type CommandIo, processIo, withEscapedStderr } from "./command-io.ts";
import { addDoctorCommand } from "./doctor/doctor-command.ts";
import { addEncryptionCommands } from "./encryption/encryption-commands.ts";
import { addKvCommands } from "./keys/kv-commands.ts";
import { addTxnCommand } from "./keys/txn-command.ts";
import { addWatchCommand } from "./keys/watch-command.ts";
import { addElectCommand } from "./leases/elect-command.ts";
import { addLeaseCommands } from "./leases/lease-commands.ts";
import { addLockCommand } from "./leases/lock-command.ts";
import { addAutopilotCommands } from "./members/autopilot-commands.ts";
import { addCheckCommands } from "./members/check-commands.ts";
import { addEndpointCommands } from "./members/endpoint-commands.ts";
import { addInitCommand } from "./members/init-command.ts";
import { addMaintenanceCommands } from "./members/maintenance-commands.ts";
import { addMemberCommands } from "./members/member-commands.ts";
import { addStepDownCommand } from "./members/operator-commands.ts";
import { addProfileCommand } from "./members/profile-command.ts";
import { addRescueSurvivorsCommand } from "./members/rescue-survivors.ts";
import { addWhySlowCommand } from "./members/why-slow-command.ts";
import { addRecoverCheckCommand } from "./recovery/recover-check-command.ts";
import { addVerifyCommand } from "./recovery/verify-command.ts";
import { addRegistryCommands } from "./registry/registry-commands.ts";
import { addSnapshotCommands } from "./snapshots/snapshot-commands.ts";
import { addExportCommand } from "./transfer/export-command.ts";
import { addImportCommand } from "./transfer/import-command.ts";
import { addAuthCommands } from "./users/auth-commands.ts";
import { addRoleCommands } from "./users/role-commands.ts";
import { addUserCommands } from "./users/user-commands.ts";

/**
 * Adds the commands to the program, with the connection's flags before them.
 *
 * It turns on the program's positional options, so that flags after a command's name belong to that command alone.
 */
export function registerClientCommands(program: Command, streams: CommandIo = processIo()): void {
  const io = withEscapedStderr(streams);
  prepareProgram(program);
  program.commandsGroup("Applications that call join():");
  addScheduleCommands(program, io);
  addHoldersCommand(program, io);
  addShardsCommand(program, io);
  addMapCommands(program, io);
  addCounterCommands(program, io);
  addMachineCommands(program, io);
  addDashboardCommand(program, io);
  program.commandsGroup("Keys, leases and locks:");
  addKvCommands(program, io);
  addTxnCommand(program, io);
  addWatchCommand(program, io);
  addLeaseCommands(program, io);
  addLockCommand(program, io);
  addElectCommand(program, io);
  program.commandsGroup("Service registry:");
  addRegistryCommands(program, io);
  program.commandsGroup("Cluster management:");
  addInitCommand(program, io);
  addMemberCommands(program, io);
  addEndpointCommands(program, io);
  addStepDownCommand(program, io);
  addAutopilotCommands(program, io);
  addMaintenanceCommands(program, io);
  program.commandsGroup("Backup and recovery:");
  addSnapshotCommands(program, io);
  addArchiveCommands(program, io);
  addExportCommand(program, io);
  addImportCommand(program, io);
  addRescueSurvivorsCommand(program, io);
  addRecoverCheckCommand(program, io);
  program.commandsGroup("Security:");
  addUserCommands(program, io);
  addRoleCommands(program, io);
  addAuthCommands(program, io);
  addEncryptionCommands(program, io);
  program.commandsGroup("Diagnosis:");
  addDoctorCommand(program, io);
  addWhySlowCommand(program, io);
  addVerifyCommand(program, io);
  addCheckCommands(program, io);
  addProfileCommand(program, io);
  program.commandsGroup("");
}

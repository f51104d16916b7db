/**
 * Registers `quorate lab` and `quorate lab soak`.
 */

import { parseDurationMs } from "@quorate/foundation";
import { type Command, InvalidArgumentError, Option } from "commander";
import { collect, memberCount, wholeNumber } from "../sim/register-sim.ts";
import type { LabOptions } from "./run-lab.ts";
import type { SoakCommandOptions } from "./run-soak.ts";

const help = `
For each scenario, the lab starts members on this machine, runs clients while it
injects faults, and then removes all faults. Afterwards every member must respond, no
acknowledged write may be lost, all members must hold the same data (SHA-256), the
history must be linearizable, and the scenario's thresholds must be met. Disk faults
require strace.

Without --scenario, eight scenarios run on three members. quorate sim --list shows all.

Examples:
  $ quorate lab --report ./report
  $ quorate lab --target etcd                run against the installed etcd
  $ quorate lab --scenario ./mine.yaml --flag=--election-timeout=1000
  $ quorate lab --endpoints a:2379,b:2379,c:2379 --scenario handover

Exit codes (the worst of all runs):
  0 all passed          1 the lab could not run
  2 a member crashed (or the command is wrong)
  3 no progress         4 a check failed
  6 inconclusive, or a scenario's expectation or threshold failed
  130 interrupted before any failure`;

const soakHelp = `
One cluster lasts for the whole test. In each round, the workloads and operators of the
whole-stack simulation run while members are killed, paused and partitioned. Then the
faults end, and every invariant is checked. The first violation ends the test, and the
trace, logs and data are kept. Partitions require Linux.

Examples:
  $ quorate lab soak --duration 1h
  $ quorate lab soak --duration 5m --workload keys --members 5

Exit codes:
  0 passed              1 the lab could not run
  2 a workload threw an error (or the command is wrong)
  4 an invariant was violated
  130 interrupted before any failure`;

const durationMsMax = 30 * 24 * 3_600_000;

/** Adds `quorate lab` to the program. Its members run `mainFile`, the script of the `quorate` command. */
export function addLab(program: Command, mainFile: string): void {
  const local = ["target", "program", "flag", "network", "members"];
  const lab = program
    .commandsGroup("Simulation:")
    .command("lab")
    .enablePositionalOptions()
    .summary("run fault scenarios on real Quorate or etcd processes")
    .description(
      `Runs the simulator's scenarios on real members with real faults, and checks the responses that clients
received.`,
    )
    .option("--scenario <name>", "a scenario name or file; may be repeated", collect)
    .option("--report <dir>", "write report.html, report.json and junit.xml")
    .option("--out <dir>", "directory for data and logs, kept if a run fails (default: a temporary one)")
    .optionsGroup("Members that the lab starts:")
    .addOption(
      new Option("--target <kind>", "the kind of members to run")
        .choices(["quorate", "etcd"])
        .default("quorate"),
    )
    .option("--program <file>", "the members' executable (default: this program, or the etcd on the PATH)")
    .option("--flag <flag>", "an extra flag for every member; may be repeated", collect)
    .option("--members <n>", "number of members (default: from the scenario)", memberCount)
    .addOption(
      new Option("--network <kind>", "the network between the members; namespaces require root")
        .choices(["proxy", "namespaces"])
        .default("proxy"),
    )
    .optionsGroup("An existing cluster:")
    .addOption(
      new Option("--endpoints <list>", "one endpoint per member; writes keys under quorate-lab/").conflicts(
        local,
      ),
    )
    .option("--cacert <file>", "verify server certificates with this CA bundle")
    .option("--cert <file>", "client certificate")
    .option("--key <file>", "private key of the client certificate")
    .option("--user <name>", "user to authenticate as, with the password in QUORATE_PASSWORD")
    .addHelpText("after", help)
    .action(async (options: LabOptions) => {
      const { runLab } = await import("./run-lab.ts");
      process.exitCode = await runLab({ ...options, mainFile });
    });
  registerSoak(lab, mainFile);
}

function registerSoak(lab: Command, mainFile: string): void {
  const timeOption = (flags: string, description: string, fallback: string): Option =>
    new Option(flags, description).argParser(durationMs).default(durationMs(fallback), fallback);
  lab
    .command("soak")
    .summary("run all workloads and operators on real processes for a given time")
    .description(
      "Runs every workload and operator on a cluster of real processes, among faults, and checks the results.",
    )
    .addOption(timeOption("--duration <time>", "start no round after this time", "10m"))
    .addOption(timeOption("--round <time>", "length of the faults and workloads of a round", "30s"))
    .option(
      "--seed <n>",
      "the seed that chooses the features, flags, faults and calls (default: random)",
      wholeNumber,
    )
    .option("--members <n>", "number of members at the start", memberCount, 3)
    .option("--workload <name>", "run only this workload or operator; may be repeated", collect)
    .option("--no-tls", "use plain connections between members and for clients")
    .option("--program <file>", "the members' executable (default: this program)")
    .option("--out <dir>", "directory for data and logs, kept after a failure (default: a temporary one)")
    .addHelpText("after", soakHelp)
    .action(async (options: SoakCommandOptions, command: Command) => {
      const misplaced = lab.options.find((one) => lab.getOptionValueSource(one.attributeName()) === "cli");
      if (misplaced !== undefined)
        command.error(`error: write the options after "soak", not ${misplaced.long} before it`);
      const { runSoakCommand } = await import("./run-soak.ts");
      process.exitCode = await runSoakCommand({ ...options, mainFile });
    });
}

function durationMs(text: string): number {
  const ms = parseDurationMs(text);
  if (ms === null || ms < 100 || ms > durationMsMax)
    throw new InvalidArgumentError("It must be a duration from 100ms to 720h, such as 90s or 1h.");
  return ms;
}

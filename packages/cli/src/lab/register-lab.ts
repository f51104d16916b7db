/**
 * `quorate lab` in the program.
 */

import { type Command, Option } from "commander";
import { collect, memberCount } from "../sim/register-sim.ts";
import type { LabOptions } from "./run-lab.ts";

const help = `
For each scenario the lab starts members on this machine, lets clients call while the
faults come and go, and heals everything. Then every member must answer, no acknowledged
write may be lost, all must hold the same (SHA-256), the history must be linearizable,
and the scenario's thresholds must hold. Faults of disks take strace.

Without --scenario it runs eight on three members. quorate sim --list shows all.

Examples:
  $ quorate lab --report ./report
  $ quorate lab --target etcd                the same on the etcd that is installed
  $ quorate lab --scenario ./mine.yaml --flag=--election-timeout=1000
  $ quorate lab --endpoints a:2379,b:2379,c:2379 --scenario handover

Exit codes (the worst of all runs):
  0 all passed          1 the lab cannot do it
  2 a member crashed (or the command is wrong)
  3 no progress         4 a check does not hold
  6 not decided, or above a threshold
  130 Ctrl-C, and nothing had failed`;

export function registerLab(program: Command): void {
  const local = ["target", "program", "flag", "network", "members"];
  program
    .commandsGroup("Simulation:")
    .command("lab")
    .summary("run scenarios on real processes, of Quorate or of etcd")
    .description(
      "Runs the simulator's scenarios on real members, with real faults, and checks what clients were told.",
    )
    .option("--scenario <name>", "a scenario by name, or a file; may be repeated", collect)
    .option("--report <dir>", "write report.html, report.json and junit.xml")
    .option("--out <dir>", "where data and logs are, and stay if a run fails (default: a temporary one)")
    .optionsGroup("Members that the lab starts:")
    .addOption(new Option("--target <kind>", "what they are").choices(["quorate", "etcd"]).default("quorate"))
    .option("--program <file>", "their program (default: this one, or the etcd on the PATH)")
    .option("--flag <flag>", "one more flag for each; may be repeated", collect)
    .option("--members <n>", "how many (default: as the scenario says)", memberCount)
    .addOption(
      new Option("--network <kind>", "what is between them; namespaces take root")
        .choices(["proxy", "namespaces"])
        .default("proxy"),
    )
    .optionsGroup("A cluster that runs already:")
    .addOption(
      new Option("--endpoints <list>", "one for each member; writes under quorate-lab/").conflicts(local),
    )
    .option("--cacert <file>", "verify servers' certificates by this CA bundle")
    .option("--cert <file>", "certificate of this client")
    .option("--key <file>", "key of this client's certificate")
    .option("--user <name>", "user to sign in as, with the password in QUORATE_PASSWORD")
    .addHelpText("after", help)
    .action(async (options: LabOptions) => {
      const { runLab } = await import("./run-lab.ts");
      process.exitCode = await runLab(options);
    });
}

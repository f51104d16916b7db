/**
 * The rules about the state machines that an application runs with `cluster.machine`.
 */

import type { Cluster, Draft } from "./cluster.ts";

const metric = "quorate_machine_problem";
const findingsMax = 8;
const replicasNamed = 3;

/** `machine` is "the machine NAME", and `replicas` "the replica NAME" or a list. */
type Advice = (
  machine: string,
  replicas: string,
) => Pick<Draft, "rule" | "severity" | "title" | "cause" | "remedy">;

const determinism = [
  "give all replicas the same code for each command",
  "in a command, take the time from nowMs and random numbers from the input",
];
const shrink = [
  "propose commands that remove data; the state is measured again at the next checkpoint",
  "keep large values outside the machine, or split it into several machines",
];

/** By the metric's label `problem`, worst first. */
const advice: Readonly<Record<string, Advice>> = {
  disputed: (machine) => ({
    rule: "diverged-machine",
    severity: "critical",
    title: `the replicas of ${machine} have different states`,
    cause:
      "the same commands gave different results, and no state has a majority; every replica rejects calls, and the log is kept",
    remedy: [
      ...determinism,
      "restart the replicas with that code; each runs the log again, so results may change",
    ],
  }),
  "stopped-diverged": (machine, replicas) => ({
    rule: "diverged-machine",
    severity: "critical",
    title: `${machine} has diverged on ${replicas}`,
    cause: "its state there differed from the majority's at a checkpoint, so calls of the machine fail there",
    remedy: [...determinism, `restart ${replicas}, to load the majority's state`],
  }),
  "stopped-missing-command": (machine, replicas) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `${machine} has stopped on ${replicas}, for lack of a command`,
    cause: "the log has a command that the code there lacks, and a replica never skips a command",
    remedy: [`deploy the code that has the command to ${replicas}`],
  }),
  "stopped-wrong-version": (machine, replicas) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `${machine} has stopped on ${replicas}, for lack of the active version`,
    cause: "the code there does not have the version of the stored state",
    remedy: [`deploy code that has the active version to ${replicas}`],
  }),
  "stopped-other": (machine, replicas) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `${machine} has stopped on ${replicas}`,
    cause: "the machine's keys could not be read there, or its state could not be encoded",
    remedy: [`correct the cause that the list shows, and restart ${replicas}`],
  }),
  unreadable: (machine) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `the keys of ${machine} cannot be read`,
    cause: "a later release of Quorate has written them, or another program has changed them",
    remedy: [
      "upgrade the members to the replicas' release",
      "if another program has changed the keys: restore a backup",
    ],
  }),
  full: (machine) => ({
    rule: "large-machine",
    severity: "critical",
    title: `the state of ${machine} exceeds its limit`,
    cause: "commands that would grow the state are rejected; reads and other commands still work",
    remedy: shrink,
  }),
  "near-limit": (machine) => ({
    rule: "large-machine",
    severity: "warning",
    title: `the state of ${machine} is near its limit`,
    cause: "beyond the limit, commands that would grow the state are rejected",
    remedy: shrink,
  }),
  "migration-fails": (machine, replicas) => ({
    rule: "inactive-machine-version",
    severity: "warning",
    title: `the migration of ${machine} fails on ${replicas}`,
    cause: "migrate fails on the present state, so the former version stays active",
    remedy: ["deploy code with a corrected migrate, or roll the deploy back"],
  }),
  "holds-version-back": (machine, replicas) => ({
    rule: "inactive-machine-version",
    severity: "warning",
    title: `the new version of ${machine} waits for ${replicas}`,
    cause:
      "a version becomes active once all running replicas have it; this is expected during a rolling deploy",
    remedy: [`deploy the new code to ${replicas}, or stop the old code there`],
  }),
  "lacks-command": (machine, replicas) => ({
    rule: "missing-machine-command",
    severity: "warning",
    title: `a command of ${machine} is missing on ${replicas}`,
    cause:
      "a command is rejected until all running replicas have it; this is expected during a rolling deploy",
    remedy: [`deploy the code that has the command to ${replicas}, or stop the old code there`],
  }),
};

/** Every member reports all machines from its own store, so the one with the newest data is used. */
export function machineProblems({ responding }: Cluster): readonly Draft[] {
  const [member] = responding
    .filter(({ metrics, status }) => metrics !== null && status?.leader !== "")
    .toSorted((one, other) => (other.status?.index ?? 0) - (one.status?.index ?? 0));
  if (member === undefined) return [];
  const samples = member.metrics?.get(metric) ?? [];
  const drafts = Object.entries(advice).flatMap(([problem, adviceFor]) => {
    const found = samples.filter(({ labels }) => labels["problem"] === problem);
    return Array.from(
      Map.groupBy(found, ({ labels }) => labels["machine"]),
      ([name, all]): Draft => {
        const replicas = all.map(({ labels }) => labels["replica"] ?? "");
        const { remedy, ...rest } = adviceFor(`the machine ${name}`, replicasText(replicas));
        return {
          ...rest,
          confidence: "high",
          members: [member],
          atFault: replicas.map((replica) => replica || "the application"),
          remedy: ["quorate machine list   # each replica's version and error", ...remedy],
          evidence: replicas.map((replica) => [
            member,
            metric,
            `reports ${problem} for ${name}${replica && ` on ${replica}`}`,
          ]),
        };
      },
    );
  });
  return drafts.slice(0, findingsMax);
}

function replicasText(names: readonly string[]): string {
  const more = names.length > replicasNamed ? ` and ${names.length - replicasNamed} more` : "";
  return `the replica${names.length > 1 ? "s" : ""} ${names.slice(0, replicasNamed).join(", ")}${more}`;
}

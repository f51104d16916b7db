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

const shrink = [
  "propose commands that remove data; the state is measured again at the next checkpoint",
  "timers and effects count too; to give one up: quorate machine drop-task NAME TASK",
  "keep large values outside the machine, or split it into several machines",
];

const makeRoom = [
  "shorten idRetentionMs, or return smaller results; if the limit is below 64 MiB, raise Node's --max-old-space-size",
  "to free the oldest IDs now, whose repeats then run again: quorate machine free-ids NAME",
];

/** By the metric's label `problem`, worst first. Any other kind is ignored. */
const advice: Readonly<Record<string, Advice>> = {
  "stopped-missing-command": (machine, replicas) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `${machine} has stopped on ${replicas}, for lack of a command`,
    cause:
      "in the format of Quorate 0.7.0 a replica runs the logged commands again, and the code there lacks one",
    remedy: [`deploy the code that has the command to ${replicas}`],
  }),
  "stopped-wrong-version": (machine, replicas) => ({
    rule: "stopped-machine",
    severity: "critical",
    title: `${machine} has stopped on ${replicas}, for lack of the active version`,
    cause: "the code there lacks the version of the stored state, so calls of this machine fail there",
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
  "not-converted": (machine) => ({
    rule: "unconverted-machine",
    severity: "critical",
    title: `${machine} still has the format of Quorate 0.7.0`,
    cause: "a machine in that format can only be read, so its commands are rejected",
    remedy: [
      "edit no command until the machine is converted, because the conversion runs the logged ones again",
      "check the state that the application reads, and then: quorate machine activate NAME",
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
  "ids-full": (machine) => ({
    rule: "large-machine",
    severity: "critical",
    title: `the command IDs of ${machine} have reached their limit`,
    cause: "commands with a new id are rejected with busy until earlier IDs expire",
    remedy: makeRoom,
  }),
  "ids-near-limit": (machine) => ({
    rule: "large-machine",
    severity: "warning",
    title: `the command IDs of ${machine} are near their limit`,
    cause: "at the limit, commands with a new id are rejected with busy",
    remedy: makeRoom,
  }),
  "tasks-fail": (machine) => ({
    rule: "stuck-machine-tasks",
    severity: "warning",
    title: `timers or effects of ${machine} fail`,
    cause: "a timer's command or an effect's handler throws; it is tried again, at least once an hour",
    remedy: [
      "correct the cause that the list shows",
      "then, to run the failed tasks now: quorate machine retry-task NAME --all COMMAND_OR_EFFECT",
      "to give a task up: quorate machine drop-task NAME TASK",
    ],
  }),
  "tasks-overdue": (machine) => ({
    rule: "stuck-machine-tasks",
    severity: "warning",
    title: `timers or effects of ${machine} are overdue`,
    cause: "no running replica has their command or handler, or they arrive faster than they are handled",
    remedy: [
      "deploy code that has the command or handler, or add replicas",
      "to give a task up: quorate machine drop-task NAME TASK",
    ],
  }),
  "migration-fails": (machine, replicas) => ({
    rule: "inactive-machine-version",
    severity: "warning",
    title: `the migration of ${machine} fails on ${replicas}`,
    cause: "migrate fails on the present state, so the former version stays active",
    remedy: ["deploy code with a corrected migrate and activate it again, or roll the deploy back"],
  }),
  "holds-version-back": (machine, replicas) => ({
    rule: "inactive-machine-version",
    severity: "warning",
    title: `the new version of ${machine} waits for ${replicas}`,
    cause:
      "a migration can be activated only when all running replicas have it; this is expected during a rolling deploy",
    remedy: [
      `deploy the new code to ${replicas}, or stop the old code there`,
      "then: quorate machine activate NAME",
    ],
  }),
  "awaits-activation": (machine) => ({
    rule: "inactive-machine-version",
    severity: "warning",
    title: `the new version of ${machine} waits for its activation`,
    cause:
      "a migration runs only on request; until then the former version's commands run, and a rollback works",
    remedy: ["once the deploy is complete: quorate machine activate NAME"],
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
        // Any client chooses the name, so only a harmless one goes into a command.
        const word = /^\w[\w.-]*$/.test(name ?? "") ? (name ?? "") : "NAME";
        const steps = remedy.map((step) =>
          step.replace(/(?<=activate |free-ids |retry-task |drop-task )NAME/, word),
        );
        return {
          ...rest,
          confidence: "high",
          members: [member],
          atFault: replicas.map((replica) => replica || "the application"),
          remedy: ["quorate machine list   # each replica's version and error", ...steps],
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

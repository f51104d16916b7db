/**
 * Measures how often the doctor identifies an injected fault, and how often it raises a false alarm:
 * `npm run bench -- doctor [--healthy N] [--only SCENARIO] [--markdown]`.
 *
 * The inputs are the simulator's scenarios and healthy runs. The doctor receives only the members' logs.
 */

import { parseArgs } from "node:util";
import { type Diagnosis, diagnose, type Finding, LogReader } from "@quorate/doctor";
import { Role } from "@quorate/raft";
import {
  type Fault,
  findScenarios,
  type MakeChecker,
  makeExperiment,
  type Plan,
  runPlan,
  scenarioNames,
} from "@quorate/sim";
import { logMembers } from "../../verification/commands/src/sim/member-logs.ts";

/** The doctor's rules that correctly identify each fault; null if the fault leaves no trace in any member's log. */
const expectedRules: Readonly<Partial<Record<Fault["kind"], readonly string[] | null>>> = {
  "network-delay": ["election-storm"],
  "network-partition": ["cut-off", "one-way-link", "restless-member"],
  "x-link-cut": ["cut-off", "one-way-link", "restless-member"],
  "pod-kill": ["killed", "restarted-together"],
  "x-restart-storm": ["killed", "restarted-together"],
  "x-event-loop-pause": ["held-up"],
  "x-io-stall": ["slow-disk"],
  "x-bit-rot": ["damaged-data"],
  "x-fsync-lie": ["lost-entries", "damaged-data"],
  "time-offset": ["clock"],
  "x-clock-drift": ["clock"],
  // Membership changes are intentional, and service instances are not members.
  "x-membership": null,
  "x-custom": null,
};

/** A fault, the members that it affected, and the links that it broke, as pairs of names. */
type Injected = {
  readonly fault: Fault;
  readonly members: Set<string>;
  readonly ways: (readonly [string, string])[];
};

/** One run: the injected faults, and the doctor's diagnosis. */
type Trial = { readonly injected: readonly Injected[]; readonly diagnosis: Diagnosis };

const experiment = makeExperiment();

async function tryOut(plan: Plan): Promise<Trial> {
  const reader = new LogReader();
  const files = new Map<string, (line: string) => void>();
  const names = new Map<number, string>();
  const listen = logMembers((member, line) => {
    const take = files.getOrInsertComputed(member, () => reader.file(`${member}.log`));
    take(line.trimEnd());
  });
  const injected = new Map<string, Injected>();
  const beganMs = new Map<string, number>();
  const watch: MakeChecker = () => watchFaults(plan, names, injected);
  await runPlan(plan, {
    ...experiment.run,
    checkers: [watch],
    listen: () => (process) => {
      const { id, name, nowMs } = process;
      names.set(id, name);
      if (!beganMs.has(name)) beganMs.set(name, nowMs());
      // In the second half of a run, members are left behind on purpose to check that the others make progress.
      const isOver = (): boolean => nowMs() - (beganMs.get(name) ?? 0) >= plan.safetyMs;
      if (isOver()) return { event: () => undefined, ended: () => undefined };
      const listener = listen(process);
      return {
        event: (told) => (isOver() ? undefined : listener.event(told)),
        ended: (message) => (isOver() ? undefined : listener.ended(message)),
      };
    },
  });
  return { injected: [...injected.values()], diagnosis: diagnose(reader.finish()) };
}

/**
 * Records which faults began and which members they affected. A selector's choice is inferred from the events at the
 * same instant.
 */
function watchFaults(
  { faults }: Plan,
  names: ReadonlyMap<number, string>,
  injected: Map<string, Injected>,
): ReturnType<MakeChecker> {
  let current: Injected | null = null;
  return {
    id: "truth",
    title: "what was done",
    kinds: ["fault", "ways", "life"],
    see(observation, ghost) {
      const nameOf = (id: number): string => names.get(id) ?? String(id);
      const note = (id: number): void => void current?.members.add(nameOf(id));
      if (observation.kind === "fault") {
        const fault = faults.find(({ id }) => id === observation.id);
        if (!observation.on || fault === undefined) {
          current = null;
          return null;
        }
        current = { fault, members: new Set(), ways: [] };
        injected.set(fault.id, current);
        if (fault.selector.mode === "x-names")
          for (const name of fault.selector.value) current.members.add(name);
        if (fault.selector.mode === "all") for (const name of names.values()) current.members.add(name);
        if (fault.selector.mode === "x-role") {
          const leaders = [...names.keys()]
            .map((id) => ghost.inspect(id))
            .filter((view) => view?.role === Role.leader);
          const latest = leaders.toSorted((one, other) => (other?.term ?? 0) - (one?.term ?? 0))[0];
          if (latest !== undefined && latest !== null) note(latest.id);
        }
      } else if (observation.kind === "ways" && observation.on) {
        for (const [from, to] of observation.ways) current?.ways.push([nameOf(from), nameOf(to)]);
      } else if (observation.kind === "life" && ["killed", "crashed", "paused"].includes(observation.what)) {
        note(observation.node);
      }
      return null;
    },
  };
}

/**
 * Whether the findings identify the fault and blame the right members: only affected ones, or for a partition, members
 * that cover every broken link.
 */
function isNamed({ fault, members, ways }: Injected, findings: readonly Finding[]): boolean {
  const right = findings.filter(({ rule }) => expectedRules[fault.kind]?.includes(rule));
  if (ways.length === 0)
    return right.some(
      ({ members: accused }) => accused.length > 0 && accused.every((name) => members.has(name)),
    );
  const accused = new Set(right.flatMap((finding) => finding.members));
  return accused.size > 0 && ways.every(([from, to]) => accused.has(from) || accused.has(to));
}

const { values } = parseArgs({
  options: {
    healthy: { type: "string", default: "200" },
    only: { type: "string" },
    markdown: { type: "boolean", default: false },
  },
});

/** Counts of one scenario. */
type Row = {
  readonly name: string;
  runs: number;
  injected: number;
  named: number;
  readonly findings: Map<string, number>;
};

function addTo(row: Row, { injected, diagnosis }: Trial): void {
  row.runs++;
  for (const each of injected) {
    const isHarmless = each.fault.kind === "x-link-cut" && each.ways.length === 0;
    if ((expectedRules[each.fault.kind] ?? null) === null || isHarmless) continue;
    row.injected++;
    if (isNamed(each, diagnosis.findings)) row.named++;
  }
  for (const rule of new Set(
    diagnosis.findings.map((finding) => `${finding.rule}${finding.severity === "critical" ? "!" : ""}`),
  ))
    row.findings.set(rule, (row.findings.get(rule) ?? 0) + 1);
}

function print({ name, runs, injected, named, findings }: Row): void {
  const found = [...findings]
    .sort(([, one], [, other]) => other - one)
    .map(([rule, count]) => (runs === 1 ? rule : `${rule} ${count}`));
  const cells = [name, String(runs), `${named}/${injected}`, found.join(", ")];
  process.stdout.write(
    values.markdown
      ? `| ${cells.join(" | ")} |\n`
      : `${name.padEnd(28)}${String(runs).padStart(4)}${(cells[2] ?? "").padStart(9)}  ${cells[3]}\n`,
  );
}

const rows: Row[] = [];
for (const name of scenarioNames().filter((each) => values.only === undefined || each === values.only)) {
  const row: Row = { name, runs: 0, injected: 0, named: 0, findings: new Map() };
  for (const { plan } of findScenarios(name) ?? []) addTo(row, await tryOut(plan));
  print(row);
  rows.push(row);
}
const healthy: Row = { name: "healthy", runs: 0, injected: 0, named: 0, findings: new Map() };
for (let seed = 1; seed <= Number(values.healthy); seed++)
  addTo(healthy, await tryOut(experiment.plan(seed, { hasFaults: false })));
print(healthy);
const sum = (count: (row: Row) => number): number => rows.reduce((total, row) => total + count(row), 0);
const injected = sum((row) => row.injected);
const named = sum((row) => row.named);
process.stdout.write(
  `\n${named} of ${injected} faults named (${((100 * named) / Math.max(1, injected)).toFixed(1)} %)\n`,
);

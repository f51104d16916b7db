/**
 * Turns judged episodes into a line each, and into a table of the worst pauses beside their targets.
 */

import type { Episode } from "./judge.ts";
import { firstStart } from "./ledger.ts";
import { operationKinds, parseEpisode } from "./plan.ts";

/** The longest pause of the lock or the singleton that each row should cost. The other rows have no target. */
const targetsMs: Readonly<Record<string, number>> = {
  deploy: 2000,
  "bad-deploy": 5000,
  scale: 2000,
  drain: 2000,
  oom: 4000,
  exception: 5000,
  "node-loss": 11_000,
  pause: 11_000,
  partition: 11_000,
  "dns-outage": 2000,
};

/** `inconclusive`: nothing failed, but too little was measured. */
export type Outcome = "passed" | "failed" | "inconclusive";

const overlapping = "two overlapping";
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const pauseMs = ({ pausesMs }: Episode): number => Math.max(pausesMs.lock, pausesMs.singleton);
const isUnsafe = ({ violations }: Episode): boolean => violations.some(({ excuse }) => excuse === null);
const hasPermittedLoss = ({ violations }: Episode): boolean =>
  violations.some(({ excuse }) => excuse !== null);
const needsPerson = ({ interventions }: Episode): boolean => interventions.length > 0;

/** Variants share their operation's row, unless they crash another number of replicas than its target is for. */
function rowOf({ name }: Episode): string {
  if (name === firstStart) return name;
  const [operation, second] = parseEpisode(name);
  if (operation === undefined || second !== undefined) return overlapping;
  const { kind, variant } = operation;
  const isCrash = kind === "oom" || kind === "oom-with-disk" || kind === "exception";
  const isUsual = variant === null || variant === (kind === "exception" ? "all" : "one");
  return isCrash && !isUsual ? `${kind}:${variant}` : kind;
}

/** The target of a bad deploy assumes that the platform restarts a crashed replica at once. */
function missesTarget(episode: Episode): boolean {
  const row = rowOf(episode);
  const measuredMs = row === "bad-deploy" ? episode.pauseWithoutBackOffMs : pauseMs(episode);
  return !episode.isDisturbed && measuredMs > (targetsMs[row] ?? Number.POSITIVE_INFINITY);
}

/** One line, and one more for each finding. */
export function describeEpisode(episode: Episode): string {
  const { recipe, name, durationMs, pausesMs, pauseWithoutBackOffMs, violations } = episode;
  const backOffMs = pauseMs(episode) - pauseWithoutBackOffMs;
  return [
    `${recipe} ${name} took ${seconds(durationMs)}: no lock ${seconds(pausesMs.lock)}, ` +
      `no singleton ${seconds(pausesMs.singleton)}, no write ${seconds(pausesMs.write)}, ` +
      `${episode.missedSlots} slots missed, ${episode.failedCalls} calls failed`,
    ...(backOffMs > 0 ? [`${seconds(backOffMs)} of the pause fell into the platform's back-off`] : []),
    ...(episode.isDisturbed ? ["disturbed by a busy machine"] : []),
    ...violations
      .toSorted((one, other) => Number(one.excuse !== null) - Number(other.excuse !== null))
      .slice(0, 6)
      .map(
        ({ kind, text, excuse }) =>
          `${excuse === null ? "VIOLATION" : `permitted (${excuse})`}, ${kind}: ${text}`,
      ),
    ...episode.interventions.map((action) => `a person ${action}`),
    ...episode.notes,
  ].join("\n    ");
}

function describeRow(row: string, episodes: readonly Episode[]): string {
  const calm = episodes.filter(({ isDisturbed }) => !isDisturbed);
  const worstMs = (measure: (episode: Episode) => number): number => Math.max(...calm.map(measure));
  const worst = (measure: (episode: Episode) => number): string =>
    calm.length === 0 ? "–" : seconds(worstMs(measure));
  const total = (measure: (episode: Episode) => number | boolean): number =>
    episodes.reduce((sum, episode) => sum + Number(measure(episode)), 0);
  const targetMs = targetsMs[row];
  const verdict = (): string => {
    if (calm.length === 0) return "not measured";
    if (calm.some(missesTarget)) return "MISSED";
    return worstMs(pauseMs) > (targetMs ?? 0) ? "met without the back-off" : "met";
  };
  const cells = [
    row,
    calm.length === episodes.length
      ? calm.length
      : `${calm.length} and ${episodes.length - calm.length} disturbed`,
    worst(pauseMs),
    targetMs === undefined ? "–" : `${targetMs / 1000} s, ${verdict()}`,
    worst(({ pausesMs }) => pausesMs.lock),
    worst(({ pausesMs }) => pausesMs.singleton),
    worst(({ pausesMs }) => pausesMs.write),
    worst(({ longestWriteMs }) => longestWriteMs),
    total(({ failedCalls }) => failedCalls),
    total(({ missedSlots }) => missedSlots),
    ...[hasPermittedLoss, isUnsafe, needsPerson].map(total),
  ];
  return `| ${cells.join(" | ")} |`;
}

const headings = [
  ...[
    "operation",
    "episodes",
    "worst pause",
    "target",
    "no lock",
    "no singleton",
    "no write",
    "longest write",
  ],
  ...["failed calls", "missed slots", "permitted", "violations", "needed a person"],
];

/** A Markdown table with the worst times of each kind of operation. */
export function describeTable(episodes: readonly Episode[]): string {
  const rows = Map.groupBy(episodes, rowOf);
  rows.delete(firstStart);
  const order: string[] = [...operationKinds, overlapping];
  const rank = (row: string): number => order.indexOf(row.replace(/:.*/, ""));
  return [
    `| ${headings.join(" | ")} |`,
    `${"|---".repeat(headings.length)}|`,
    ...[...rows]
      .sort(([one], [other]) => rank(one) - rank(other) || one.localeCompare(other))
      .map(([row, own]) => describeRow(row, own)),
  ].join("\n");
}

/** The outcome of a run, and a line that explains it. `isComplete` is false if the run ended before its plan. */
export function summarize(all: readonly Episode[], isComplete: boolean): { outcome: Outcome; text: string } {
  const episodes = all.filter(({ name }) => name !== firstStart);
  const [unsafe, helped, missed] = [all.filter(isUnsafe), all.filter(needsPerson), all.filter(missesTarget)];
  const disturbed = episodes.filter(({ isDisturbed }) => isDisturbed);
  let outcome: Outcome = "passed";
  if (unsafe.length + helped.length + missed.length > 0) outcome = "failed";
  else if (!isComplete || episodes.length === 0 || 2 * disturbed.length > episodes.length)
    outcome = "inconclusive";
  return {
    outcome,
    text:
      `${outcome}: of ${episodes.length} episodes, ${unsafe.length} had a violation, ${helped.length} needed a person, ` +
      `${missed.length} missed a target and ${disturbed.length} were disturbed${isComplete ? "" : "; the run ended early"}`,
  };
}

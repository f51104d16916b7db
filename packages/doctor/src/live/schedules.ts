/**
 * The rule about the scheduled jobs of `join()` replicas.
 */

import { shellWord } from "@quorate/foundation";
import type { Cluster, Draft } from "./cluster.ts";

const metric = "quorate_schedule_failing";
const namesMax = 5;
/** Stands for the schedules beyond the metric's limit of labels. */
const unnamed = "(others)";

function argumentOf(name: string): string {
  return name === unnamed ? "NAME" : shellWord(name);
}

/** Schedules whose latest run, or at least half of whose recent ones, did not succeed. */
export function failingSchedules({ responding }: Cluster): readonly Draft[] {
  const found = responding.flatMap((member) =>
    (member.metrics?.get(metric) ?? []).flatMap(({ labels, value }) =>
      value > 0 ? [{ member, name: labels["schedule"] || unnamed }] : [],
    ),
  );
  const schedules = [...Map.groupBy(found, ({ name }) => name)].slice(0, namesMax);
  return schedules.map(([name, reports]) => ({
    rule: "failing-schedule",
    severity: "warning",
    confidence: "high",
    title: `the schedule ${name} is failing`,
    members: reports.map(({ member }) => member),
    cause:
      "its latest run, or at least half of its last ten, has failed, was lost or was missed; a run hangs and holds up the next; or no running replica has the job",
    remedy: [
      `quorate schedule list ${argumentOf(name)}   # the runs and their errors`,
      `quorate schedule pause ${argumentOf(name)}   # stops its slots while you fix the cause`,
      `only if the job was removed on purpose: quorate schedule remove ${argumentOf(name)}`,
    ],
    evidence: reports.map(({ member }) => [member, metric, `${name} is failing`] as const),
  }));
}

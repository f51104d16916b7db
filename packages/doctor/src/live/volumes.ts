/**
 * The rule about volumes that are full or nearly full.
 */

import { describeVolume, lowVolumeBytes } from "@quorate/foundation";
import { volumeRemedy } from "../problems/volumes.ts";
import { type Cluster, type Draft, type Member, subjectOf } from "./cluster.ts";
import { usageOf } from "./data.ts";
import { sampleOf, sumOf } from "./metrics.ts";
import type { VolumeLimit } from "./reading.ts";

/** The volumes of a member, as it reports them or else as its metrics show. Both list the fullest first. */
function volumesOf({ limits, metrics }: Member): readonly VolumeLimit[] {
  if (limits !== undefined) return limits.filter((limit) => limit.kind === "disk");
  return (metrics?.get("quorate_volume_size_bytes") ?? []).map(({ labels, value: max }, at) => {
    const { path = "" } = labels;
    const uses = (metrics?.get("quorate_volume_used_bytes") ?? [])
      .filter((sample) => sample.labels["path"] === path)
      .map((sample) => [sample.labels["use"] ?? "", sample.value] as const);
    const used = max - (sampleOf(metrics, "quorate_volume_free_bytes", { path }) ?? max);
    const isFull = at === 0 && sumOf(metrics, "quorate_volume_full") === 1;
    return { kind: "disk", used, max, path, uses: Object.fromEntries(uses), isFull };
  });
}

/** Whether a member rejects writes because its volume is full. */
export function hasFullVolume(member: Member): boolean {
  return volumesOf(member).some(({ isFull }) => isFull);
}

function isLow(limit: VolumeLimit): boolean {
  return usageOf(limit).level === "critical" || limit.max - limit.used < lowVolumeBytes(limit.max);
}

function usageText({ used, max, path, uses }: VolumeLimit): string {
  return describeVolume({ path, totalBytes: max, freeBytes: max - used, uses });
}

/** One finding for the members with a full volume, and one for those with a nearly full one. */
export function fullVolumes({ responding }: Cluster): readonly Draft[] {
  return [true, false].flatMap((isFull): readonly Draft[] => {
    const found = responding
      .filter((member) => hasFullVolume(member) === isFull)
      .flatMap((member) => {
        const limit = volumesOf(member).find((one) => (isFull ? one.isFull : isLow(one)));
        return limit === undefined ? [] : [{ member, limit, usage: usageText(limit) }];
      });
    const members = found.map(({ member }) => member);
    const causes = found.map(({ member, usage }) => `on the volume of ${member.name}: ${usage}`);
    return [
      {
        rule: isFull ? "disk-full" : "low-resources",
        severity: isFull ? "critical" : "warning",
        confidence: "high",
        title: isFull
          ? `${subjectOf(members, "has a full volume, and rejects", "have full volumes, and reject")} writes that need room`
          : `${subjectOf(members, "is", "are")} running out of disk space`,
        members,
        cause: causes.join("; "),
        remedy: volumeRemedy(found.map(({ usage }) => usage)),
        evidence: found.map(({ member, limit }) => [
          member,
          "disk",
          `${limit.used} of ${limit.max} bytes used`,
        ]),
      },
    ];
  });
}

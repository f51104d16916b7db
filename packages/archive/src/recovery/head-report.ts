/**
 * What the head shows about its owner, to nodes with and without data.
 */

import { shellWord } from "@quorate/foundation";
import type { ArchiveReport } from "@quorate/member";
import type { ArchiveContext } from "../context.ts";
import { hasLabel } from "../deployment.ts";
import type { Head } from "../format/head.ts";

/** How long one read of the head counts as evidence. */
export const reportValidMs = 10_000;

/** An owner that has released the head has ended, however recently it was heard. */
export function ownerOf({ cluster, isReleased, leaseMs, tip }: Head): NonNullable<ArchiveReport["owner"]> {
  return {
    incarnation: Number(cluster.split("-")[1]),
    leaseMs: isReleased ? 0 : leaseMs,
    isClaimUnfinished: tip.cluster !== cluster,
  };
}

/** Why this node could not have joined the head's owner; null if it could, or if the head does not say. */
export function otherDeployment(
  { deployment, objects, settings }: ArchiveContext,
  head: Head,
): string | null {
  if (!head.deployment || hasLabel(deployment, head.deployment)) return null;
  const url = shellWord(/^s3:/i.test(settings.url) ? settings.url : objects.bucket.name);
  const plain = settings.allowsPlain ? " --archive-encrypt=false" : "";
  const secret = settings.secrets.length > 0 ? ` --archive-secret-file archive-secret${plain}` : "";
  const before = secret === "" ? "" : ", put the archive's secret in the file archive-secret,";
  return `${objects.bucket.name} belongs to a deployment with another cluster secret or token, or with another CA and other peers, so this node does not take it over. Give each deployment its own archive. To change the cluster secret, keep the old one as a second line. If you have changed these settings, stop the nodes that have the old ones${before} and run "quorate archive restore ${url}${secret} --despite-answers --yes"`;
}

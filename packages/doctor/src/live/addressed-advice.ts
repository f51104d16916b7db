/**
 * Adds `--endpoints` to the commands that findings advise. Without it they go to the default address, where the member may be down, and
 * where a replica of `join()` never listens.
 */

import { shellWord } from "@quorate/foundation";
import type { Finding } from "../finding.ts";
import type { Cluster, Member } from "./cluster.ts";

/** A command that connects to a member, up to its comment or the end of its clause. */
const connectingCommand =
  /\b(?:quorate|etcdctl) (?:alarm|compaction|defrag|doctor --cluster|encryption status|endpoint|get|machine activate|machine list|member|registry|schedule|snapshot save|step-down|user)\b(?:'[^']*'|[^';])*?(?= {3}#|;|$)/g;

/** The flag that reaches a member from a shell. A replica of `join()` has no client URL, and is reached by its name. */
export function endpointsFlag({ id, name, endpoint, members }: Member): string {
  const isReplica = members?.find((entry) => entry.id === id)?.clientUrls.length === 0;
  return `--endpoints ${shellWord(isReplica ? `replica://${name}` : endpoint)}`;
}

/** The finding, with its remedy addressed. */
export function addressFinding(cluster: Cluster, finding: Finding): Finding {
  return { ...finding, remedy: addressAdvice(cluster, finding.remedy, finding.members) };
}

/** The steps, with every command addressed to a member that responds: if possible one that is not at fault, whose data may be wrong, and that serves reads. */
export function addressAdvice(
  { responding }: Cluster,
  steps: readonly string[],
  atFault: readonly string[] = [],
): readonly string[] {
  const rank = ({ readMs, name }: Member): number =>
    (atFault.includes(name) ? 2 : 0) + Number(readMs === null);
  const [member] = responding.toSorted((one, other) => rank(one) - rank(other));
  if (member === undefined) return steps;
  return steps.map((step) =>
    step.replaceAll(connectingCommand, (command) =>
      command.includes("--endpoints") ? command : `${command} ${endpointsFlag(member)}`,
    ),
  );
}

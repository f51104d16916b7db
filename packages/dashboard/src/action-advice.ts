/**
 * The member actions that the page does not offer, because they cannot work or the autopilot would undo them, and what to do instead.
 */

import { isUp, leaderOf, nameOf } from "./assessment.ts";
import type { ClusterView } from "./view.ts";

/** An action on the membership or the leadership. */
export type MemberAction = "add" | "replace" | "remove" | "promote" | "transfer" | "isolate" | "reinstate";

const startAnother =
  "Start another replica or server with the same settings, a name of its own and no data. It joins by itself.";

/** What to do instead of an action; empty if the action is offered. `id` is the member, or for a transfer its successor if known. */
export function adviceAgainst(cluster: ClusterView, action: MemberAction, id = ""): string {
  const { autopilot, members } = cluster;
  const member = members.find((one) => one.id === id);
  const name = nameOf(cluster, id);
  const voters = new Set(cluster.voters.flat());
  if (action === "remove" && voters.size === 1 && voters.has(id))
    return `${name} is the only voter: without it there is no cluster.`;
  if (autopilot === undefined)
    return cluster.isReplica === true && members.length === 1 && (action === "add" || action === "replace")
      ? "This replica runs without peers, so no member can join it. For a cluster, pass peers to join()."
      : "";
  const isManaged = member?.leaderPriority !== undefined;
  const kept = `The autopilot keeps ${autopilot.voters} ${autopilot.voters === 1 ? "voter" : "voters"}`;
  const moreVoters = `${kept}. For more, run quorate autopilot voters ${autopilot.voters + 1}`;
  switch (action) {
    case "add":
      return `${startAnother} ${moreVoters}`;
    case "replace":
      return isManaged ? `${startAnother} Then stop ${name}, and remove it if it stays listed.` : "";
    case "remove":
      return isManaged && isUp(cluster, member)
        ? `${name} is running, and would join again by itself. Stop it, and remove it if it stays listed.`
        : "";
    case "promote":
      return !autopilot.isPaused && voters.size >= autopilot.voters ? moreVoters : "";
    case "transfer":
      return autopilot.isPaused ? "" : adviceAgainstTransfer(cluster, id);
    default:
      return "";
  }
}

/** The autopilot moves the leadership to the voter with the highest priority. */
function adviceAgainstTransfer(cluster: ClusterView, to: string): string {
  const leader = leaderOf(cluster);
  const voters = cluster.members
    .filter(({ role }) => role === "voter")
    .map(({ id, leaderPriority = 0 }) => ({ id, leaderPriority }))
    .sort((one, other) => other.leaderPriority - one.leaderPriority);
  const [top] = voters;
  const next = voters.find(({ id }) => (to === "" ? id !== leader?.id : id === to));
  return top !== undefined && next !== undefined && next.leaderPriority < top.leaderPriority
    ? `The autopilot would move the leadership to ${nameOf(cluster, top.id)}, which has a higher priority. Run quorate autopilot pause first.`
    : "";
}

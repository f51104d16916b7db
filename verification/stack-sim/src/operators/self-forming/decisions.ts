/**
 * Checks the autopilot's decisions against docs/clustering.md. Times, zones and priorities come from the machines' flags.
 */

import type { ConfigVersion } from "@quorate/member";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";

/** One of the `--autopilot-*-time` flags, which are in milliseconds and equal on all machines. */
export function configuredMs({ testbed }: Round, name: "stable" | "dead-voter" | "dead-standby"): number {
  return Number.parseInt(testbed.machines[0]?.flags.get(`autopilot-${name}-time`) ?? "", 10);
}

/** Checks one configuration change, whatever the faults were. */
export function checkChange(
  round: Round,
  before: ConfigVersion,
  after: ConfigVersion,
  { wanted, isPaused }: { readonly wanted: number; readonly isPaused: boolean },
): void {
  const { version, by } = after;
  const [former, voters] = [before.config.voters, after.config.voters];
  const isRemoval = before.config.learners.some((id) => !after.members.some((member) => member.id === id));
  if (!by.startsWith("autopilot: ") || (former.join() === voters.join() && !isRemoval)) return;
  const fail = (invariant: string, text: string): void =>
    round.fail(invariant, `configuration ${version} ${text} (${by})`);
  if (isPaused) fail("XS6", "was decided while the autopilot was paused");
  // The only voter needs a second one to hand over to.
  if (voters.length > Math.max(wanted, former.length, by.includes("is stopping") ? 2 : 0))
    fail("XS3", `has ${voters.length} voters, and ${wanted} are wanted`);
  const failedSeconds = /(?:responded|restarting) for (\d+) s/.exec(by)?.[1];
  const limitMs = configuredMs(round, isRemoval ? "dead-standby" : "dead-voter");
  if (failedSeconds !== undefined && Number(failedSeconds) < Math.round(limitMs / 1000))
    fail("XS7", `did not wait for ${limitMs} ms`);
  if (
    failedSeconds !== undefined ||
    former.length !== voters.length ||
    /is stopping|without its data/.test(by)
  )
    return;
  if (!isBetter(votersOf(round, after), votersOf(round, before)))
    fail("XS8", "moves a healthy member's vote without improving the placement");
}

/** The machines by role, according to the leader; null without one. */
export function currentRoles(round: Round): Roles | null {
  const infrastructure = infrastructureOf(round.testbed);
  for (const leader of round.enabledMachines) {
    const member = infrastructure.memberOf(leader);
    const latest = member?.history().at(-1);
    if (latest === undefined || member?.status().role !== "leader") continue;
    const voters = votersOf(round, latest);
    return { leader, voters, standbys: machinesOf(round, latest, latest.config.learners) };
  }
  return null;
}

export type Roles = {
  readonly leader: ServerMachine;
  readonly voters: readonly ServerMachine[];
  readonly standbys: readonly ServerMachine[];
};

/** Waits until neither a transfer of leadership nor a swap of a follower with a standby would improve the placement. */
export function untilBalanced(round: Round): Promise<void> {
  return untilHealed(round, "XS8", async () => {
    const roles = currentRoles(round);
    if (roles === null) return "there is no leader";
    const { leader, voters, standbys } = roles;
    if (topPriority(voters) > topPriority([leader]))
      return `a voter has a higher priority than the leader ${leader.name}`;
    for (const follower of voters.filter((voter) => voter !== leader)) {
      const better = standbys.find((standby) =>
        isBetter(voters.with(voters.indexOf(follower), standby), voters),
      );
      if (better !== undefined) return `${better.name} is better placed than the voter ${follower.name}`;
    }
    return null;
  });
}

function votersOf(round: Round, version: ConfigVersion): readonly ServerMachine[] {
  return machinesOf(round, version, version.config.voters);
}

function machinesOf(
  { testbed }: Round,
  { members }: ConfigVersion,
  ids: readonly number[],
): readonly ServerMachine[] {
  return members
    .filter(({ id }) => ids.includes(id))
    .flatMap(({ name, placement }) =>
      testbed.machines.filter((one) => one.name === (placement?.formerName ?? name)),
    );
}

/** Spreading over zones takes precedence over priorities. */
function isBetter(voters: readonly ServerMachine[], others: readonly ServerMachine[]): boolean {
  return (crowding(others) - crowding(voters) || topPriority(voters) - topPriority(others)) > 0;
}

/** The number of pairs of voters that share a zone. */
function crowding(voters: readonly ServerMachine[]): number {
  const zones = voters.map(({ flags }) => flags.get("zone"));
  return zones.flatMap((zone, at) => zones.slice(0, at).filter((other) => other === zone)).length;
}

function topPriority(voters: readonly ServerMachine[]): number {
  return Math.max(...voters.map(({ flags }) => Number(flags.get("leader-priority") ?? 0)));
}

/**
 * How a person asks for a new cluster, and the check that none is founded otherwise.
 */

import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../run/round.ts";

export const foundingInvariants = {
  XU1: "no cluster that keeps data is founded unless a person has asked for it",
};

/** Gives all machines `--expect`, which needs an order, or `--bootstrap-expect`, which does not. */
export function setExpect({ testbed, random }: Round, voters: number): void {
  const flag = random.chance(500_000) ? "expect" : "bootstrap-expect";
  for (const { flags } of testbed.machines) flags.set(flag, String(voters));
}

export function expectOf({ flags }: ServerMachine): number {
  return Number(flags.get("expect") ?? flags.get("bootstrap-expect"));
}

/** Runs `quorate init` at one of these machines if they need it, and again if that fails or its server dies. */
export async function orderFounding(
  round: Round,
  machines: readonly ServerMachine[],
  without: readonly string[] = [],
): Promise<void> {
  if (without.length === 0 && !round.hasFlag("expect")) return;
  await expectNoFounding(round, machines, round.random.pick([0, 1000, 5000]));
  for (; ; await round.sleep(200)) {
    const machine = round.random.pick(machines);
    const outcome = await infrastructureOf(round.testbed).init(machine, without);
    round.note(`quorate init at ${machine.name}: ${outcome ?? "no response"}`);
    if (outcome === "founded" || outcome === "exists") return round.mark("founded by an order");
  }
}

/** Watches servers that have started empty, and that no cluster can admit. One with data has then founded a cluster. */
export async function expectNoFounding(
  round: Round,
  machines: readonly ServerMachine[],
  forMs: number,
): Promise<void> {
  const infrastructure = infrastructureOf(round.testbed);
  for (const endMs = round.nowMs + forMs; round.nowMs < endMs; await round.sleep(100)) {
    const founder = machines.find((machine) => infrastructure.hasData(machine));
    if (founder !== undefined)
      round.fail("XU1", `${founder.name} has founded a cluster that nobody asked for`);
  }
}

/**
 * Checks the configuration histories of all members.
 */

import type { ConfigVersion } from "@quorate/member";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { expectOf } from "../founding.ts";
import { checkChange } from "./decisions.ts";

/** The IDs of the members that an operator has removed, which may leave fewer voters than wanted. */
export function removedByOperator(round: Round): Set<number> {
  return round.remember("removed by an operator", () => new Set<number>());
}

export class HistoryCheck {
  private readonly round: Round;
  /** Every configuration that any member has had, by version. */
  private readonly versions = new Map<number, { readonly text: string; readonly seenAt: string }>();
  /** The latest member of each machine, and how much of its history has been checked. */
  private readonly checked = new Map<ServerMachine, { readonly id: number; readonly length: number }>();

  constructor(round: Round) {
    this.round = round;
  }

  poll(): void {
    const { testbed, wipedMachines } = this.round;
    for (const machine of testbed.machines) {
      const member = infrastructureOf(testbed).memberOf(machine);
      if (member === null) continue;
      const history = member.history();
      const last = this.checked.get(machine);
      if (last?.id === member.id && last.length === history.length) continue;
      // A standby that was removed for its silence sets its data aside.
      if (last !== undefined && last.id !== member.id) wipedMachines.add(machine);
      this.checked.set(machine, { id: member.id, length: history.length });
      // A successor rewrites the history, and begins with fewer voters than wanted.
      if (this.round.isRolledBack || this.round.number > 1) continue;
      this.compare(machine, history);
      this.checkVoters(machine, history);
    }
  }

  private compare({ name }: ServerMachine, history: readonly ConfigVersion[]): void {
    for (const { version, index, config, by } of history) {
      const text = `voters ${config.voters.join()} and learners ${config.learners.join()} at index ${index} (${by})`;
      const first = this.versions.getOrInsertComputed(version, () => ({ text, seenAt: name }));
      if (first.text !== text)
        this.round.fail(
          "XS1",
          `configuration ${version} has ${first.text} at ${first.seenAt}, and ${text} at ${name}`,
        );
    }
  }

  private checkVoters(machine: ServerMachine, history: readonly ConfigVersion[]): void {
    let wanted = expectOf(machine);
    let before = wanted;
    let isPaused = false;
    for (const [at, after] of history.entries()) {
      const { version, config, by } = after;
      checkChange(this.round, history[at - 1] ?? after, after, { wanted, isPaused });
      if (/(?:paused|resumed) by/.test(by)) isPaused = by.includes("paused by");
      wanted = Number(/set to (\d) voters/.exec(by)?.[1] ?? wanted);
      const voters = config.voters.length;
      const isOrdered = history[at - 1]?.config.voters.some(
        (id) => removedByOperator(this.round).has(id) && !after.members.some((one) => one.id === id),
      );
      if (voters < Math.min(wanted, before - (isOrdered === true ? 1 : 0)))
        this.round.fail("XS3", `configuration ${version} has ${voters} of ${wanted} wanted voters (${by})`);
      before = voters;
    }
  }
}

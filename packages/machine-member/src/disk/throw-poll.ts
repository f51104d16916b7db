/**
 * Decides about a command of a disk machine that has thrown. It may be rejected only if no member has run it, and none will.
 *
 * 1. A member at which a command throws *withholds* it: it notes durably that it will not run it without a verdict, and waits.
 * 2. A leader that waits polls the members. If one has passed the command, it logs that, and those that have thrown fail. A report of a
 *    checksum proves the same. If all withhold the command, it logs the rejection.
 * 3. A member that cannot get to the command withholds it on request: the snapshot that it needs waits for the verdict. So does a member
 *    without a vote. One of those that does not respond is passed over, unless it has proposed this command or a later one. So is a
 *    voter that has returned without its data under a new ID, which needs a snapshot too.
 */

import { pause } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import type { Member, MemberClock } from "@quorate/member";
import type { NodeId } from "@quorate/raft";
import type { CommandRuns, Position, Wait } from "./command-runs.ts";
import { encodeControl } from "./disk-entry.ts";
import type { VerdictEntry } from "./verdicts.ts";

/** `ClockCheck` has the number 5. The index of the command and the leader's first index follow. */
const requestKind = 6;
const positions: readonly Position[] = ["before", "waits-before", "withholds", "passed"];
const responseMs = 1000;
const pauseMsMax = 250;
/** A member usually waits at an earlier command only because that one's verdict is on its way. */
const patienceMs = 16;

export class ThrowPoll {
  private readonly member: Member<unknown>;
  private readonly runs: CommandRuns;
  private readonly clock: MemberClock;

  constructor(member: Member<unknown>, runs: CommandRuns, clock: MemberClock) {
    this.member = member;
    this.runs = runs;
    this.clock = clock;
    runs.reportWaits((wait) => void this.decide(wait));
  }

  async respond(request: Uint8Array): Promise<Uint8Array> {
    const { member } = this;
    const reader = new ByteReader(request.subarray(1));
    const [index, firstIndex] = [reader.varint(), reader.varint()];
    const isExcused = !this.voters.includes(member.id) || member.commitIndex + 1 < firstIndex;
    return Uint8Array.of(positions.indexOf(await this.runs.positionTo(index, isExcused)));
  }

  private get voters(): readonly NodeId[] {
    const { voters = [], votersOutgoing = [] } = this.member.history().at(-1)?.config ?? {};
    return [...voters, ...votersOutgoing];
  }

  private async decide(wait: Wait): Promise<void> {
    const { member, runs } = this;
    for (
      let pauseMs = 1;
      runs.wait === wait && member.isRunning;
      pauseMs = Math.min(2 * pauseMs, pauseMsMax)
    ) {
      const verdict =
        member.isLeader && !runs.hasVerdict(wait.index) ? await this.poll(wait, pauseMs >= patienceMs) : null;
      if (verdict !== null)
        await member.proposeOwn(encodeControl(verdict), responseMs).catch(() => undefined);
      await pause(this.clock, pauseMs);
    }
  }

  private async poll({ index, thrown }: Wait, isOverdue: boolean): Promise<VerdictEntry | null> {
    const { member, runs } = this;
    const request = new ByteWriter()
      .varint(requestKind)
      .varint(index)
      .varint(member.inspect().firstIndex)
      .copy();
    const lost = new Set(
      member.members().flatMap(({ id, placement }) => (placement?.formerName === undefined ? [] : [id])),
    );
    const isNeeded = (id: NodeId): boolean =>
      !lost.has(id) &&
      (this.voters.includes(id) || (runs.hasProposedFrom(id, index) && !member.hasDeparted(id)));
    const peers = member.status().peers.filter(({ id, health }) => isNeeded(id) || health === "alive");
    const found = new Map(
      await Promise.all(
        peers.map(async ({ id }) => {
          const response = await member.request(id, request, responseMs).catch(() => null);
          return [id, positions[response?.[0] ?? -1]] as const;
        }),
      ),
    );
    const seen = new Set(found.values());
    if (seen.has("passed")) return { kind: "passed", index };
    if (seen.has("waits-before") && isOverdue) return { kind: "passed", index: index - 1 };
    // An entry that is not applied yet may be the command of a member that would be passed over.
    const knowsProposers = member.appliedIndex >= member.inspect().lastIndex;
    const isPassedOver = (id: NodeId): boolean => knowsProposers && !isNeeded(id);
    // The voters may have changed meanwhile.
    const isUnanimous = member
      .members()
      .every(({ id }) => (found.get(id) === undefined ? isPassedOver(id) : found.get(id) === "withholds"));
    return isUnanimous ? { kind: "rejected", index, ...thrown } : null;
  }
}

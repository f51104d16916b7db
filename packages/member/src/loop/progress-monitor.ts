/**
 * The definition of a healthy member: it is reachable, responds to the leader's Raft messages, and has stored what the leader had
 * in its log a moment ago. A link alone proves little, because a member keeps it under repair, with a stalled disk, and between crashes.
 *
 * Only the leader sees progress. While any member makes none, the leader reports that to the others in the body of a probe.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { type Message, MessageType, type NodeId, Role } from "@quorate/raft";
import { requestKind } from "../peer-requests.ts";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";

const reportEveryMs = 500;
const reportVersion = 1;

/** Evaluates the members' progress on the leader, and follows the leader's reports elsewhere. */
export class ProgressMonitor {
  private readonly loop: LoopContext;
  private readonly conditions: Conditions;
  /** When each peer last took part in replication. */
  private readonly activeAtMs = new Map<NodeId, number>();
  /** The end of the log at the start of this period, and of the one before, which every member must have stored by now. */
  private period = { startMs: 0, lastIndex: 0, dueIndex: 0 };
  private followedAtMs: number;
  private report: { readonly atMs: number; readonly stalled: readonly NodeId[] } = { atMs: 0, stalled: [] };

  constructor(loop: LoopContext, conditions: Conditions) {
    this.loop = loop;
    this.conditions = conditions;
    this.followedAtMs = loop.clock.now();
  }

  /** The healthy ones of these members. Without a working leader, nobody makes progress. */
  healthy(members: readonly NodeId[]): readonly NodeId[] {
    const { loop, conditions } = this;
    if (!this.hasLeader) return [];
    const stalled = this.stalled();
    // A new leader has responses from its followers before the failure detector has classified them.
    const isReachable = (id: NodeId): boolean =>
      id === loop.id || conditions.health(id) === "alive" || this.isActive(id, conditions.electionMs.low);
    return members.filter((id) => isReachable(id) && !stalled.includes(id));
  }

  isHealthy(id: NodeId): boolean {
    return this.healthy([id]).length > 0;
  }

  /** Whether this member is the leader or hears from one. A learner never campaigns, so it remembers a lost leader. */
  get hasLeader(): boolean {
    const { node, isRunning } = this.loop;
    return isRunning && (node.role === Role.leader || this.isActive(node.lead, this.periodMs));
  }

  /** The members that have not responded to the leader, or have lacked an entry, for a whole period. */
  stalled(): readonly NodeId[] {
    const { id: self, node, clock } = this.loop;
    const { periodMs, report } = this;
    const reported = clock.now() - report.atMs < 3 * periodMs ? report.stalled : [];
    if (node.role !== Role.leader) return reported;
    const isNewLeader = clock.now() - this.followedAtMs < periodMs;
    const dueIndex = Math.min(this.period.dueIndex, node.lastIndex);
    const isStalled = (id: NodeId, match: number): boolean => {
      if (match === 0) return !isNewLeader || reported.includes(id);
      return match < dueIndex || (id !== self && !this.isActive(id, periodMs));
    };
    return [...node.status().progress].flatMap(([id, { match }]) => (isStalled(id, match) ? [id] : []));
  }

  /** Notes a peer's message. A request for votes does not count, because its sender hears no leader. */
  noteMessage({ type, from }: Message, nowMs: number): void {
    if (type !== MessageType.MsgPreVote && type !== MessageType.MsgVote) this.activeAtMs.set(from, nowMs);
  }

  /** Takes the body of a probe. @throws FormatError */
  noteReport(peer: NodeId, bytes: Uint8Array): void {
    const { node, clock, replica } = this.loop;
    if (peer !== node.lead || bytes[0] !== reportVersion) return;
    const reader = new ByteReader(bytes.subarray(1));
    const countMax = replica.roster.list().length;
    const stalled: NodeId[] = [];
    while (reader.remaining > 0 && stalled.length < countMax) stalled.push(reader.varint());
    this.report = { atMs: clock.now(), stalled };
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    const { node, replica } = this.loop;
    if (nowMs - this.period.startMs >= this.periodMs) {
      this.period = { startMs: nowMs, lastIndex: node.lastIndex, dueIndex: this.period.lastIndex };
      for (const id of this.activeAtMs.keys()) if (replica.roster.isRemoved(id)) this.activeAtMs.delete(id);
    }
    if (node.role !== Role.leader) this.followedAtMs = nowMs;
    else if (nowMs - this.report.atMs >= reportEveryMs) this.sendReport(nowMs);
  }

  private sendReport(nowMs: number): void {
    const { transport } = this.loop;
    const stalled = this.stalled();
    const isNeeded = stalled.length > 0 || this.report.stalled.length > 0;
    this.report = { atMs: nowMs, stalled };
    if (!isNeeded) return;
    const writer = new ByteWriter().varint(reportVersion);
    for (const id of stalled) writer.varint(id);
    const options = { timeoutMs: this.periodMs };
    // A lost report is repeated, and an outdated one expires.
    for (const peer of transport.peers().filter((id) => this.isActive(id, this.periodMs)))
      transport.request(peer, requestKind.probe, writer.view(), options).catch(() => undefined);
  }

  /** The election timeout adapts to slow links and disks. */
  private get periodMs(): number {
    return Math.max(1000, this.conditions.electionMs.high);
  }

  private isActive(peer: NodeId, withinMs: number): boolean {
    return this.loop.clock.now() - (this.activeAtMs.get(peer) ?? Number.NEGATIVE_INFINITY) <= withinMs;
  }
}

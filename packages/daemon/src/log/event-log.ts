/**
 * Writes a member's events to its log, with the context that single events lack: term, index, names and reasons.
 */

import { connectionErrorOf } from "@quorate/foundation";
import type { CodedLine } from "@quorate/foundation/log-events";
import { LeaderLoss, type LostLeader, type MemberInfo, type SourcedEvent } from "@quorate/member";
import { type ConfState, MessageType, Role } from "@quorate/raft";
import { hostOf, LineLimit, withFields } from "@quorate/server/log-limits";
import type { Alarm } from "@quorate/store";
import { eventLine, type LoggedEvent } from "./event-lines.ts";
import type { Log, LogFields, LogPosition } from "./log.ts";
import { OngoingProblems } from "./ongoing-problems.ts";

type LineWriter = Pick<Log, "isEnabled" | "write" | "lineCount"> & Partial<Log>;

type Named = Pick<MemberInfo, "id" | "name" | "placement">;

/** Links to removed members last only for a moment. */
const removedIdsMax = 64;

/** Events that change a member's status. */
const statusKinds: ReadonlySet<string> = new Set([
  "bootstrap-waiting",
  "join-waiting",
  "leader-changed",
  "quorum-lost",
  "quorum-regained",
  "disk-stalled",
  "disk-recovered",
  "room-exhausted",
  "room-restored",
  "repair-started",
  "repair-waiting",
]);

/** Writes the events of one member to its log. Events before {@link open} are dropped; none is emitted that early. */
export class EventLog {
  position: LogPosition = { term: 0, index: 0 };
  private firstLeader = Promise.withResolvers<void>();
  /** Whether the member is blocked waiting for its peers. */
  isWaiting = false;
  /** Receives the member's status as text whenever it changes. */
  onStatus: (text: string) => void = () => undefined;
  /** The error that stopped the member, if one did. */
  failureCause: unknown;
  private log: LineWriter | null = null;
  private hasLeader = false;
  private readonly ongoing: OngoingProblems;
  private alarms: (() => readonly Alarm[]) | null = null;
  private isReminding = true;
  /** The last connection error of each member that has not connected since. */
  private readonly linkErrors = new Map<number, string>();
  private readonly removedIds = new Set<number>();
  private ownId = 0;
  /** The members of the current configuration, and the changes that are not logged yet. */
  private configured: ReadonlySet<number> = new Set();
  private learners: readonly number[] = [];
  private changes: { readonly id: number; readonly formerName: string | null }[] = [];
  private isCampaigning = false;
  private role: Role = Role.follower;
  private readonly loss = new LeaderLoss();
  private lost: LostLeader | null = null;
  /** Candidacies since a leader was known. */
  private candidacies = 0;
  private readonly limit: LineLimit;
  private members: () => readonly Named[];
  private unnamed: string | null = null;

  /** `members`: those whose names are known from the start. `now`: monotonic milliseconds; default: the process's. */
  constructor(members: readonly Named[], now = () => performance.now()) {
    this.members = () => members;
    this.limit = new LineLimit(now);
    this.ongoing = new OngoingProblems(now);
  }

  /** Resolves when the server knows a leader for the first time. */
  get leaderKnown(): Promise<void> {
    return this.firstLeader.promise;
  }

  /** The server has stopped, and another one follows in this process. */
  forgetServer(): void {
    this.firstLeader = Promise.withResolvers();
    this.hasLeader = false;
    this.alarms = null;
    this.failureCause = undefined;
    this.ongoing.clear();
  }

  open(log: LineWriter): void {
    this.log = log;
  }

  /** Sets the source of the members' names, and what to call a member without one, in place of its ID. */
  name(members: () => readonly Named[], unnamed: string | null = null): void {
    this.members = members;
    this.unnamed = unnamed;
  }

  /** Sets the source of the active alarms: a restart or a snapshot changes them without an event. */
  watchAlarms(alarms: () => readonly Alarm[]): void {
    this.alarms = alarms;
  }

  take(logged: LoggedEvent): void {
    const sourced = logged as SourcedEvent;
    this.follow(sourced);
    if (routineKinds.has(sourced.event.kind) && this.log?.isEnabled("debug") !== true) return;
    this.lost = this.loss.take(sourced) ?? this.lost;
    const isOldRole = this.isOldRole(sourced);
    if (sourced.source === "member" && statusKinds.has(sourced.event.kind)) {
      const status = eventLine(logged, this.nameOf, true);
      if (status !== null) this.onStatus(status[1]);
    }
    const { log } = this;
    if (log === null || isOldRole || this.missesRemovedMember(sourced)) return;
    const wantsDebug = log.isEnabled("debug");
    if (this.isRepeated(sourced) && !wantsDebug) return;
    const line = eventLine(logged, this.nameOf, wantsDebug);
    if (line === null || line[0] === "debug") this.noteLink(sourced);
    // A compaction that is replayed at startup does not show that the cluster works.
    if (line === null || (line[0] === "compacted" && !this.hasLeader)) return;
    const reasons = this.reasons(sourced);
    const leftOut = line[0] === "debug" ? 0 : this.leftOut(sourced, line);
    if (leftOut !== null) log.write(...withFields(line, leftOut === 0 ? reasons : { ...reasons, leftOut }));
    if (leftOut !== null && line[0] !== "debug") this.ongoing.note(logged, log.lineCount());
    // The member list has the new names only now.
    if (sourced.source === "member" && sourced.event.kind === "membership") this.logChanges(log);
  }

  /** Repeats the lines of problems that last, so that the end of the log shows them. Call it about once a second. */
  remind(): void {
    const { log } = this;
    if (log === null || !this.isReminding) return;
    for (const missed of this.alarms === null ? [] : this.ongoing.alarmChanges(this.alarms()))
      this.take(missed);
    for (const { logged, ongoingMs } of this.ongoing.takeDue(log.lineCount())) {
      const line = eventLine(logged, this.nameOf, false);
      if (line !== null)
        log.write(...withFields(line, { ...this.reasons(logged as SourcedEvent), ongoingMs }));
    }
  }

  /** Stops repeating ongoing problems during the shutdown. */
  stopReminding(): void {
    this.isReminding = false;
  }

  /** A member that was removed exits, while the others still keep their links to it for a moment. So does a standby that has said so. */
  private missesRemovedMember({ event }: SourcedEvent): boolean {
    const isMissing =
      event.kind === "peer-failed" || event.kind === "dial-failed" || event.kind === "messages-dropped";
    return isMissing && (this.removedIds.has(event.peer) || this.hasDeparted(event.peer));
  }

  private hasDeparted(id: number): boolean {
    return (
      this.learners.includes(id) &&
      this.members().find((each) => each.id === id)?.placement?.departure !== undefined
    );
  }

  /** A connection that succeeds, or fails in a way that is not logged, ends the failure that was logged before. */
  private noteLink({ event }: SourcedEvent): void {
    if (event.kind === "dial-failed" || (event.kind === "connected" && event.direction === "out"))
      this.ongoing.forgetLink(event.peer);
  }

  private noteConfiguration({ voters, votersOutgoing, learners, learnersNext }: ConfState): void {
    const before = this.configured;
    const after = new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]);
    this.configured = after;
    this.learners = learners;
    for (const id of learners) if (this.hasDeparted(id)) this.ongoing.forgetPeer(id);
    for (const id of this.removedIds) if (this.removedIds.size > removedIdsMax) this.removedIds.delete(id);
    // A member that restarts or joins replays earlier changes, which are not news.
    const isNews = this.hasLeader && before.has(this.ownId);
    this.changes = [];
    for (const id of [...before, ...after]) {
      if (before.has(id) && after.has(id)) continue;
      if (isNews) this.changes.push({ id, formerName: before.has(id) ? this.nameOf(id) : null });
      if (after.has(id)) this.removedIds.delete(id);
      else this.removedIds.add(id);
      this.ongoing.forgetPeer(id);
      this.linkErrors.delete(id);
    }
  }

  private logChanges(log: LineWriter): void {
    for (const { id, formerName } of this.changes.splice(0)) {
      const fields = { peer: formerName ?? this.nameOf(id), peerId: id.toString(16) };
      if (formerName === null) log.write("member-added", `added member ${fields.peer}`, fields);
      else log.write("member-removed", `removed member ${fields.peer}`, fields);
    }
  }

  /** The reason comes from earlier events, not from this one. */
  private reasons({ source, event }: SourcedEvent): LogFields {
    if (source === "raft" && event.kind === "role-changed") {
      return event.role === Role.leader ? {} : this.causeFields(this.loss.cause);
    }
    if (source === "raft" && event.kind === "campaign-started" && this.loss.leader !== 0)
      return { leader: this.nameOf(this.loss.leader), ...this.causeFields(this.loss.cause) };
    if (source === "member" && event.kind === "peer-failed") {
      const error = this.linkErrors.get(event.peer);
      return error === undefined ? {} : { error, errorClass: connectionErrorOf(error) };
    }
    if (source !== "member" || event.kind !== "leader-changed" || event.lead === 0) return {};
    const { lost, candidacies } = this;
    this.lost = null;
    this.candidacies = 0;
    return {
      ...(candidacies > 1 ? { candidacies } : {}),
      ...(lost === null ? {} : { before: this.nameOf(lost.lead), ...this.causeFields(lost) }),
    };
  }

  private causeFields({ reason, by }: Pick<LostLeader, "reason" | "by">): LogFields {
    return { reason: reason.replaceAll("-", " "), ...(by === 0 ? {} : { by: this.nameOf(by) }) };
  }

  /** The core emits a follower's role again with every new term. */
  private isOldRole({ source, event }: SourcedEvent): boolean {
    if (source !== "raft" || event.kind !== "role-changed") return false;
    // The campaign of a pre-candidate is already logged, and others see it as a follower. A candidate campaigns again in each term.
    if (event.role === Role.preCandidate) return true;
    const isOld = event.role === this.role && event.role !== Role.candidate;
    this.role = event.role;
    if (event.role === Role.candidate) this.candidacies++;
    return isOld;
  }

  /** Limits the lines that a client or a peer can cause without end. Null: the line is omitted. */
  private leftOut({ source, event }: SourcedEvent, [code, message]: CodedLine): number | null {
    if (code === "disk-slow" || code === "disk-space-low" || code === "compacted")
      return this.limit.take(code);
    if (source === "raft") {
      const name = endlessName(event);
      return name === null ? 0 : this.limit.take(`${message} ${name}`);
    }
    if (source !== "transport") return 0;
    switch (event.kind) {
      case "dial-failed":
      case "peer-refused":
      case "refused-by-peer":
      case "stranger-dropped":
        return this.limit.take(`${hostOf(event.address)} ${message} ${event.text}`);
      default:
        return 0;
    }
  }

  /** Without a quorum a member campaigns several times a second, so only the first attempt is logged. */
  private isRepeated({ source, event }: SourcedEvent): boolean {
    if (source === "member" && event.kind === "leader-changed" && event.lead !== 0)
      this.isCampaigning = false;
    if (source !== "raft" || event.kind !== "campaign-started") return false;
    const isRepeated = this.isCampaigning;
    this.isCampaigning = true;
    return isRepeated;
  }

  private follow({ source, event }: SourcedEvent): void {
    if (source === "member" && event.kind === "leader-changed") {
      this.position = { ...this.position, term: event.term };
      this.isWaiting = event.lead === 0;
      this.hasLeader = event.lead !== 0;
      if (event.lead !== 0) this.firstLeader.resolve();
    }
    if (source === "member" && ["bootstrap-waiting", "join-waiting", "repair-waiting"].includes(event.kind))
      this.isWaiting = true;
    if (source === "member" && event.kind === "failed") this.failureCause ??= event.cause;
    if (source === "transport" && event.kind === "dial-failed") this.linkErrors.set(event.peer, event.text);
    if (source === "transport" && event.kind === "connected" && event.direction === "out")
      this.linkErrors.delete(event.peer);
    if (source !== "raft") return;
    const { term } = event;
    this.ownId = event.id;
    if (event.kind === "config-switched") this.noteConfiguration(event.config);
    if (event.kind === "commit-advanced") this.position = { term, index: event.commit };
    else if (event.kind === "started") this.position = { term, index: event.commit };
    else if (term > this.position.term) this.position = { ...this.position, term };
  }

  private readonly nameOf = (id: number): string => {
    const member = this.members().find((each) => each.id === id);
    const formerName = member?.placement?.formerName;
    return (
      member?.name ||
      (formerName === undefined ? (this.unnamed ?? id.toString(16)) : `the former ${formerName}`)
    );
  };
}

/** The events of every write and read. They have only debug lines. */
const routineKinds = new Set(["entries-appended", "commit-advanced", "batch-durable", "read-released"]);

/**
 * Without a quorum, elections repeat several times a second. Returns the key by which their lines are deduplicated:
 * votes and candidacies differ by term, and pre-votes are all alike. Null if the event cannot repeat indefinitely.
 */
function endlessName(event: Extract<SourcedEvent, { source: "raft" }>["event"]): string | null {
  switch (event.kind) {
    case "vote-ignored":
    case "vote-refused":
    case "vote-granted":
      return event.type === MessageType.MsgVote ? String(event.candidateTerm) : "";
    case "role-changed":
      return event.role === Role.leader ? null : String(event.term);
    default:
      return null;
  }
}

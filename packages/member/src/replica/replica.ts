/**
 * The replica: everything that is replicated, and how committed entries change it.
 *
 * It holds the user's state machine, the session table and the roster. It knows nothing of consensus, time or I/O: the
 * same entries give the same replica on every member.
 */

import { errorMessage } from "@quorate/foundation";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import type {
  Command,
  DurableState,
  PacedWriter,
  SnapshotPurpose,
  SnapshotReader,
  SnapshotWriter,
  StateMachine,
} from "@quorate/foundation/state-machine";
import { type ConfState, type Entry, EntryType, emptyConfState, type NodeId } from "@quorate/raft";
import { errorOfResult } from "./checked-machine.ts";
import { decodeEnvelope, type Envelope, type Origin } from "./envelope.ts";
import { concatenate, encodeHead, type Head, ReplicaWriter, readerOf, sidecarNames } from "./replica-head.ts";
import { Roster } from "./roster.ts";
import { SessionResults, unstoredResult } from "./session-results.ts";
import { SessionTable } from "./session-table.ts";

/** The outcome of an applied entry, for its waiting caller. */
export type Applied = {
  readonly index: number;
  readonly term: number;
  /** Null for entries that no caller waits for. */
  readonly origin: Origin | null;
  readonly result: unknown;
  /** Set instead of a result when the entry was rejected, which happens identically on every member. */
  readonly error: MemberError | null;
};

/** The state machine's state is no longer reliable, so the member must stop. */
export class StateMachineError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "StateMachineError";
  }
}

/** Everything that a machine's own disk has, or is about to have. */
export type DurablePlace = {
  readonly index: number;
  readonly term: number;
  readonly config: ConfState;
  /** Encoded roster. */
  readonly roster: Uint8Array;
};

type CommandEnvelope = Extract<Envelope, { kind: "command" | "session-command" }>;
type SessionCommandEnvelope = Extract<Envelope, { kind: "session-command" }>;

/** A line of the results while its command waits for the machine. */
type Line = Applied & { result: unknown; error: MemberError | null };

/** The replicated state of one member: the machine, the sessions and the roster. */
export class Replica<Result> {
  readonly roster = new Roster();
  readonly sessions: SessionTable;
  /** The machine's own disk, or null: then the state is kept in snapshots. */
  readonly durable: DurableState | null;
  /** Called when a commit of the machine ended. */
  onFlushEnded: (error: Error | null) => void = () => undefined;
  /** Finds the {@link Command.recipient} of a proposal. */
  recipientOf: (origin: Origin) => unknown = () => null;
  private readonly machine: StateMachine<Result>;
  private readonly sessionResults: SessionResults<Result>;
  private readonly sessionsMax: number;
  /** Place of the entry applied last. */
  private readonly appliedAt = { index: 0, term: 0 };

  /** Commands that the machine gets next; the lines of their results are the last ones. */
  private commands: Command[] = [];
  private isApplying = false;
  /** Whether sessions and roster may have changed since they were last passed to the machine's disk. */
  private hasNewSessions = true;
  private hasNewRoster = true;
  private rosterBytes = new Uint8Array(0);
  /** The positions of the commits in progress, oldest first. */
  private flushingPlaces: DurablePlace[] = [];
  private flushedPlace: DurablePlace | null = null;
  /** The end of the log at the start, if the machine checks its outcomes against the log. */
  private replayEnd = 0;

  constructor(machine: StateMachine<Result>, sessionsMax: number) {
    this.machine = machine;
    this.durable = machine.durable ?? null;
    this.sessionResults = new SessionResults(machine.results);
    this.sessionsMax = sessionsMax;
    this.sessions = new SessionTable(sessionsMax);
    this.durable?.entrust({
      beforeFlush: () => this.beforeFlush(),
      flushEnded: (error) => this.flushEnded(error),
    });
  }

  /** Highest applied index. */
  get applied(): number {
    return this.appliedAt.index;
  }

  /** Term of the entry applied last. */
  get appliedTerm(): number {
    return this.appliedAt.term;
  }

  /** Called when the member `id` starts with a log that ends at `lastIndex`. */
  beginReplay(id: NodeId, lastIndex: number): void {
    if (this.machine.compareAs === undefined) return;
    this.machine.compareAs(id);
    this.replayEnd = lastIndex;
  }

  /**
   * Whether the state may be stored, in a log that ends at `lastIndex`. A replay with other code must first get to the logged checksums,
   * or the former code could not repeat it.
   */
  mayBeStored(lastIndex: number): boolean {
    return this.applied >= Math.min(this.replayEnd, lastIndex) && this.durable?.hasDropped !== true;
  }

  /** Sets where a bootstrapped replica begins. */
  beginAt(index: number, term: number): void {
    this.advanceTo(index, term);
    this.hasNewSessions = true;
    this.hasNewRoster = true;
  }

  private advanceTo(index: number, term: number): void {
    this.appliedAt.index = index;
    this.appliedAt.term = term;
  }

  /**
   * The configuration in effect at the last applied entry. The core's may be newer, from a snapshot that is being
   * installed.
   */
  get config(): ConfState {
    return this.roster.history().at(-1)?.config ?? emptyConfState;
  }

  // --- the machine's own disk

  /**
   * Resumes from the machine's disk. Returns false if the sidecars are missing, as in a state written by a version
   * without them.
   * @throws FormatError
   */
  resume(): boolean {
    const sessions = this.durable?.sidecar(sidecarNames.sessions) ?? null;
    const roster = this.durable?.sidecar(sidecarNames.roster) ?? null;
    if (this.durable === null || sessions === null || roster === null) return false;
    this.sessions.decode(sessions);
    this.roster.decode(roster);
    this.advanceTo(this.durable.appliedIndex, this.durable.appliedTerm);
    this.noteKept(roster);
    return true;
  }

  /** Where a restart would resume, as far as this incarnation knows; null for an in-memory machine. */
  get durablePlace(): DurablePlace | null {
    return this.flushedPlace;
  }

  /** The last moment before a commit: sessions, roster and applied place become those of the data in it. */
  private beforeFlush(): void {
    this.settle();
    const { index, term } = this.appliedAt;
    // There may have been nothing new to commit the last time.
    if (this.flushingPlaces.at(-1)?.index === index) this.flushingPlaces.pop();
    this.flushingPlaces.push({ index, term, config: this.config, roster: this.rosterBytes });
  }

  private flushEnded(error: Error | null): void {
    const durableIndex = this.durable?.durableIndex ?? 0;
    while (error === null) {
      const [place] = this.flushingPlaces;
      if (place === undefined || place.index > durableIndex) break;
      this.flushedPlace = place;
      this.flushingPlaces.shift();
    }
    this.onFlushEnded(error);
  }

  /** Gives the machine what it keeps for this replica. */
  private settle(): void {
    const { durable } = this;
    if (durable === null) return;
    if (this.isApplying) {
      throw new StateMachineError("the machine began a commit while entries were being applied to it");
    }
    if (this.hasNewSessions) durable.setSidecar(sidecarNames.sessions, this.sessions.encode());
    if (this.hasNewRoster) {
      this.rosterBytes = this.roster.encode().slice();
      durable.setSidecar(sidecarNames.roster, this.rosterBytes);
    }
    this.hasNewSessions = false;
    this.hasNewRoster = false;
    const { index, term } = this.appliedAt;
    if (index !== durable.appliedIndex || term !== durable.appliedTerm) durable.advance(index, term);
  }

  /** The machine's disk has what this replica is. */
  private noteKept(roster: Uint8Array): void {
    const { index, term } = this.appliedAt;
    this.hasNewSessions = false;
    this.hasNewRoster = false;
    this.rosterBytes = roster.slice();
    this.flushingPlaces = [];
    this.flushedPlace = { index, term, config: this.config, roster: this.rosterBytes };
  }

  /**
   * Applies normal entries in order, and returns one outcome per entry. Membership entries go to {@link noteChange}.
   * @throws StateMachineError, FormatError: the member must stop.
   */
  apply(entries: readonly Entry[]): Applied[] {
    const results = this.applySome(entries);
    while (results.length < entries.length) results.push(...this.applySome(entries.slice(results.length)));
    return results;
  }

  /**
   * Like {@link apply}, but may stop when the machine has done enough for one iteration. Returns an outcome for each
   * completed entry. The caller passes the rest again later; until then the replica reflects the last completed entry.
   */
  applySome(entries: readonly Entry[]): Applied[] {
    const results: Line[] = [];
    const { index, term } = this.appliedAt;
    this.isApplying = true;
    for (const entry of entries) {
      if (entry.index <= this.applied)
        throw new StateMachineError(`entry ${entry.index} was applied already`);
      this.advanceTo(entry.index, entry.term);
      if (!this.takeEntry(entry, results)) break;
    }
    this.flush(results);
    this.isApplying = false;
    const last = results.at(-1);
    this.advanceTo(last?.index ?? index, last?.term ?? term);
    return results;
  }

  /** Takes an entry; false when the machine has not done those before it, or (a session's command) this one. */
  private takeEntry(entry: Entry, results: Line[]): boolean {
    if (entry.type === EntryType.normal && entry.data.length > 0) {
      return this.take(entry, decodeEnvelope(entry.data), results);
    }
    if (!this.flush(results)) return false;
    this.hasNewRoster ||= entry.type !== EntryType.normal;
    results.push(lineOf(entry, null, undefined, null));
    return true;
  }

  private take(entry: Entry, envelope: Envelope, results: Line[]): boolean {
    if (envelope.kind === "command") {
      this.takeCommand(entry, envelope, results);
      return true;
    }
    // Everything else needs the results before it, or changes what they depend on.
    if (!this.flush(results)) return false;
    this.hasNewSessions = true;
    if (envelope.kind === "session-command") return this.takeSessionCommand(entry, envelope, results);
    this.hasNewRoster = true;
    const { origin } = envelope;
    switch (envelope.kind) {
      case "open-session":
        this.sessions.open(entry.index);
        results.push(lineOf(entry, origin, entry.index, null));
        break;
      case "close-session": {
        const isKnown = this.sessions.close(envelope.session);
        results.push(lineOf(entry, origin, undefined, isKnown ? null : unknownSession(envelope.session)));
        break;
      }
      case "member-active":
        this.roster.activate(envelope.id);
        results.push(lineOf(entry, origin, undefined, null));
        break;
      case "publish-member": {
        const error = this.roster.publish(envelope.id, envelope.name, envelope.clientUrls);
        results.push(lineOf(entry, origin, undefined, error));
        break;
      }
    }
    return true;
  }

  private takeCommand(entry: Entry, { kind, origin, payload }: CommandEnvelope, results: Line[]): void {
    // Every member keeps the result of a session's command.
    const recipient = kind === "command" ? this.recipientOf(origin) : undefined;
    this.commands.push({
      index: entry.index,
      term: entry.term,
      data: payload,
      recipient,
      proposer: origin.member,
    });
    results.push(lineOf(entry, origin, undefined, null));
  }

  private takeSessionCommand(entry: Entry, envelope: SessionCommandEnvelope, results: Line[]): boolean {
    const { origin, session, number } = envelope;
    const verdict = this.sessions.verdict(session, number);
    if (verdict.kind === "execute") {
      this.takeCommand(entry, envelope, results);
      if (!this.flush(results)) return false;
      const { result, error } = results[results.length - 1] as Line;
      this.sessions.record(
        session,
        number,
        error === null ? this.sessionResults.store(result as Result) : unstoredResult,
      );
    } else if (verdict.kind === "repeat") {
      results.push(this.repeatResult(entry, origin, verdict.result));
    } else if (verdict.kind === "old") {
      const text = `command ${number} of session ${session} was executed before a later one; its result is not kept any more`;
      results.push(lineOf(entry, origin, undefined, definiteError("session-order", text)));
    } else {
      results.push(lineOf(entry, origin, undefined, unknownSession(session)));
    }
    this.sessions.use(session);
    return true;
  }

  private repeatResult(entry: Entry, origin: Origin, stored: Uint8Array): Line {
    try {
      return lineOf(entry, origin, this.sessionResults.load(stored), null);
    } catch (error) {
      return lineOf(entry, origin, undefined, error as MemberError);
    }
  }

  /**
   * Passes the collected commands to the machine and fills in their results. Returns false, and drops the remaining
   * outcomes, if the machine did not complete them all.
   */
  private flush(results: Line[]): boolean {
    const { commands, machine } = this;
    if (commands.length === 0) return true;
    this.commands = [];
    let answers: readonly Result[];
    try {
      answers = machine.applySome?.(commands) ?? machine.apply(commands);
    } catch (error) {
      const text = errorMessage(error);
      if (isOwnTrouble(error)) throw new StateMachineError(text, { cause: error });
      throw new StateMachineError(
        `the state machine threw while it applied entries ${commands[0]?.index}–${commands.at(-1)?.index}: ${text}; apply must report an invalid command as a result. The command is in the log and is replayed at every start: change apply to return a result for it, then restart all members; checkCommand keeps such commands out of the log`,
        { cause: error },
      );
    }
    const mayStop = machine.applySome !== undefined;
    if (answers.length > commands.length || (answers.length < commands.length && !mayStop)) {
      throw new StateMachineError(
        `the state machine returned ${answers.length} results for ${commands.length} commands (entries ${commands[0]?.index}–${commands.at(-1)?.index})`,
      );
    }
    const first = results.length - commands.length;
    for (let position = 0; position < answers.length; position++) {
      const line = results[first + position] as Line;
      line.result = answers[position];
      line.error = errorOfResult(line.result);
    }
    results.length = first + answers.length;
    return answers.length === commands.length;
  }

  /** Whether an entry's data is the machine's own business, such as the report of a checksum. @throws FormatError */
  isControl(data: Uint8Array): boolean {
    if (this.machine.isControl === undefined) return false;
    const envelope = decodeEnvelope(data);
    return envelope.kind === "command" && this.machine.isControl(envelope.payload);
  }

  /** The machine's reason to keep a command out of the log; null if the command may be proposed. */
  refusalOf(command: Uint8Array): MemberError | null {
    try {
      this.machine.checkCommand?.(command);
      return null;
    } catch (cause) {
      const text = errorMessage(cause);
      return definiteError("invalid", `the state machine rejected the command: ${text}`, { cause });
    }
  }

  // --- snapshots

  /** Captures everything as of now. */
  snapshot(purpose?: SnapshotPurpose): SnapshotReader {
    this.settle();
    const { index, term } = this.appliedAt;
    const head = encodeHead({
      kind: "full",
      index,
      term,
      sessions: this.sessions.encode(),
      roster: this.roster.encode(),
    });
    const state = this.machine.snapshot(purpose);
    return concatenate(head, state instanceof Uint8Array ? readerOf(state) : state);
  }

  /** Starts to replace the whole state; see `PacedWriter`. */
  restore(): PacedWriter {
    return new ReplicaWriter(this.machine.restore(), (head, finishMachine) =>
      this.takeHead(head, finishMachine),
    );
  }

  private takeHead(head: Head, finishMachine: SnapshotWriter["finish"]): void {
    // An invalid header must be detected before the machine is changed irreversibly.
    new SessionTable(this.sessionsMax).decode(head.sessions);
    new Roster().decode(head.roster);
    const sidecars = new Map([
      [sidecarNames.sessions, head.sessions],
      [sidecarNames.roster, head.roster],
    ]);
    finishMachine(sidecars);
    this.advanceTo(head.index, head.term);
    this.sessions.decode(head.sessions);
    this.roster.decode(head.roster);
    if (this.durable === null) return;
    this.noteKept(head.roster);
    const { appliedIndex } = this.durable;
    if (appliedIndex > head.index) {
      throw new StateMachineError(
        `the snapshot of index ${head.index} holds a state of index ${appliedIndex}; its sender is faulty`,
      );
    }
    // A machine that did not count entries without a command is slightly behind; the next commit corrects that.
    if (appliedIndex < head.index) this.flushedPlace = null;
  }

  /** A fingerprint of machine, sessions and roster; null if the machine has none. */
  digest(): string | null {
    const machine = this.machine.digest?.();
    if (machine === undefined) return null;
    return `${machine}.${fingerprint(this.sessions.encode())}.${fingerprint(this.roster.encode())}`;
  }

  /** Records a membership change that took effect at the last applied entry. */
  noteChange(config: ConfState, context: Parameters<Roster["change"]>[3]): void {
    this.hasNewRoster = true;
    this.roster.change(this.appliedAt.index, this.appliedAt.term, config, context);
  }

  /** Whether a leader has ever had contact with a member; see `Roster`. */
  isActive(id: NodeId): boolean {
    return this.roster.isActive(id);
  }
}

function lineOf(
  { index, term }: Entry,
  origin: Origin | null,
  result: unknown,
  error: MemberError | null,
): Line {
  return { index, term, origin, result, error };
}

function unknownSession(id: number): MemberError {
  return definiteError(
    "session-expired",
    `session ${id} is unknown: it was closed, or evicted because many others were used since; open a new one and check whether the command took effect`,
  );
}

function fingerprint(bytes: Uint8Array): string {
  let hash = 0x811c9dc5;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193) >>> 0;
  return hash.toString(16).padStart(8, "0");
}

/** Whether the machine reports that this member lacks something, in which case the commands are not at fault. */
function isOwnTrouble(error: unknown): boolean {
  return error instanceof Error && "isMembersTrouble" in error && error.isMembersTrouble === true;
}

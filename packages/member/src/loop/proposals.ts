/**
 * Proposals: appends callers' commands to the log, directly on the leader and otherwise by forwarding, and reports each
 * outcome to its caller.
 *
 * Without a leader, proposals wait here in order until one is known, they time out, or the quorum is known to be lost.
 * A proposal is settled by what is applied, never by what was sent: by its own entry, by another entry at the index
 * that a leader assigned to it, or by an entry of a later term than the one in which it was sent. A leader accepts a
 * proposal only in the term that its sender names, and terms in the log never decrease (Raft §5.3), so the last two
 * prove that it can never be committed.
 *
 * A leader omits its response to forwarded proposals if it sends their entries to the proposer at once, because those show the same
 * placement. It always sends an error.
 */

import { errorMessage, RisingMap } from "@quorate/foundation";
import { definiteError, indeterminateError, MemberError } from "@quorate/foundation/member-error";
import { FormatError } from "@quorate/foundation/record-reader";
import {
  type ConfChangeV2,
  type Entry,
  EntryType,
  type NodeId,
  none,
  ProgressState,
  Role,
} from "@quorate/raft";
import { TransportError } from "@quorate/transport";
import { checkBytes } from "../given-bytes.ts";
import {
  decodePlacement,
  encodePlacement,
  encodeProposals,
  type Placement,
  requestKind,
} from "../peer-requests.ts";
import { decodeEnvelope, type EnvelopeBody, encodeEnvelope, type Origin } from "../replica/envelope.ts";
import type { Applied } from "../replica/replica.ts";
import type { AppendBatcher } from "./append-batcher.ts";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";
import { toMemberError } from "./core.ts";
import type { Proposed, Waiter } from "./waiters.ts";
import { WriteTimes } from "./write-times.ts";

/** A local proposal that has not been sent yet. */
type Outgoing = { readonly serial: number; readonly data: Uint8Array };

/** Proposals that a peer sent to this leader; `answer` is called once. */
export type RemoteBatch = {
  readonly peer: NodeId;
  /** The term in which they are to get into the log, or never. */
  readonly term: number;
  readonly batch: readonly Uint8Array[];
  /** For this member's tracer. */
  readonly carried: Uint8Array | null;
  readonly answer: (placement: Placement | MemberError) => void;
  /** Undefined if the peer needs a response in any case. */
  readonly omitResponse: (() => void) | undefined;
};

/** The size of a batch in bytes: small enough not to delay an iteration, and large enough to justify a message. */
const batchBytesMax = 512 * 1024;
/** The most batches that may await one leader's response. */
const forwardsMax = 64;
/** The leader's own decisions have room beyond the limits for callers, so that leases expire under any client load. */
const decisionsMax = 1000;
/**
 * A failed leadership transfer changes neither leader nor term, so a leader that rejected a batch is retried after this
 * time.
 */
const forgiveAfterMs = 50;

/** The route to one leader in one term. Batches that await a silent leader do not delay those for its successor. */
type Route = { readonly lead: NodeId; readonly term: number; inFlight: number };

/**
 * Returns the command that a leader appends at `index` in place of a proposed one, or null to keep that. The append may still fail.
 * The proposer gets the replacement's result.
 */
export type CommandResolver = (command: Uint8Array, index: number) => Uint8Array | null;

/** The proposals of one member. */
export class Proposals {
  resolver: CommandResolver | null = null;
  private readonly loop: LoopContext;
  private readonly conditions: Pick<Conditions, "refusal">;
  private readonly table: ProposalTable;
  readonly times: WriteTimes;
  private readonly batcher: AppendBatcher;
  private nextSerial = 1;
  private waiting: Outgoing[] = [];
  private remote: RemoteBatch[] = [];
  private route: Route = { lead: none, term: 0, inFlight: 0 };
  /** Ends the request of a forwarded batch with a placement, by the batch's first serial number. */
  private readonly unplaced = new Map<number, (response: Uint8Array) => void>();
  /** A member that has just denied being the leader. It is not tried again until the core has newer information. */
  private avoided: { readonly lead: NodeId; readonly term: number } | null = null;

  constructor(loop: LoopContext, conditions: Pick<Conditions, "refusal">, batcher: AppendBatcher) {
    this.loop = loop;
    this.batcher = batcher;
    this.conditions = conditions;
    this.times = new WriteTimes(() => loop.clock.now());
    const { proposalsMax, proposalBytesMax } = loop.limits;
    this.table = new ProposalTable({ proposalsMax, bytesMax: proposalBytesMax });
    loop.replica.recipientOf = (origin) =>
      this.isOwn(origin) ? this.table.recipientOf(origin.serial) : null;
  }

  /** Whether any proposal of this member waits for its outcome. */
  get hasPending(): boolean {
    return this.table.size > 0;
  }

  // --- callers

  /** Proposes, and resolves with the result; see docs/member.md for the outcomes, and `Engine.read` for the time that it may take. */
  submit(body: EnvelopeBody, timeoutMs?: number, recipient?: object): Promise<unknown> {
    const serial = this.nextSerial++;
    // One promise for each proposal: an exception in here rejects it.
    return new Promise((resolve, reject) => {
      const data = this.encode(serial, body);
      this.admit(body, data.length);
      this.wait(
        serial,
        data.length,
        timeoutMs,
        { resolve: ({ result }) => resolve(result), reject },
        recipient,
      );
      this.waiting.push({ serial, data });
      this.loop.wake();
    });
  }

  /**
   * Proposes at this member, which must be the leader in `term`: the command enters the log in that term or never. For
   * decisions that only a leader may take, and that must not carry over to a successor.
   */
  submitInTerm(body: EnvelopeBody, term: number, timeoutMs?: number): Promise<Proposed> {
    const serial = this.nextSerial++;
    return new Promise((resolve, reject) => {
      const data = this.encode(serial, body);
      this.admit(body, data.length, decisionsMax);
      const { node } = this.loop;
      if (node.role !== Role.leader || node.term !== term) {
        throw definiteError("no-leader", `this member is not the leader in term ${term}`);
      }
      this.loop.rest.end();
      const outcome = node.proposeBatch([data]);
      if (!outcome.ok) throw toMemberError(outcome);
      this.wait(serial, data.length, timeoutMs, { resolve, reject });
      this.place(serial, node.lastIndex, node.term, true);
      this.loop.wake();
    });
  }

  /** Proposes a membership change at this leader. `makeChange` receives the origin that identifies this caller. */
  async submitChange(makeChange: (origin: Origin) => ConfChangeV2, timeoutMs: number): Promise<Proposed> {
    this.loop.checkRunning();
    const serial = this.nextSerial++;
    const change = makeChange(this.origin(serial));
    return new Promise((resolve, reject) => {
      const { node, clock } = this.loop;
      this.table.add(serial, 0, clock.now() + timeoutMs, this.traced(serial, { resolve, reject }));
      this.loop.rest.end();
      const outcome = node.proposeConfChange(change);
      this.batcher.noteChange(node.lastIndex);
      if (outcome.ok) this.place(serial, node.lastIndex, node.term, true);
      else this.table.refuse(serial, toMemberError(outcome));
      this.loop.wake();
    });
  }

  /** A peer's proposals, to be put into the log by this leader. */
  takeRemote(batch: RemoteBatch): void {
    this.remote.push(batch);
    this.loop.wake();
  }

  private encode(serial: number, body: EnvelopeBody): Uint8Array {
    if (body.kind === "command") checkBytes("the command", body.payload);
    return encodeEnvelope(this.origin(serial), body);
  }

  private origin(serial: number): Origin {
    return { member: this.loop.id, nonce: this.loop.nonce, serial };
  }

  private isOwn({ member, nonce }: Origin): boolean {
    return member === this.loop.id && nonce === this.loop.nonce;
  }

  private wait(
    serial: number,
    bytes: number,
    timeoutMs: number | undefined,
    waiter: Waiter,
    recipient?: object,
  ): void {
    const { clock, limits } = this.loop;
    this.times.begin(serial);
    const deadlineMs = clock.now() + (timeoutMs ?? limits.requestTimeoutMs);
    this.table.add(
      serial,
      bytes,
      deadlineMs,
      this.traced(serial, waiter),
      timeoutMs === undefined,
      recipient,
    );
  }

  private traced(serial: number, waiter: Waiter): Waiter {
    const { tracer } = this.loop;
    return tracer === null ? waiter : tracer.propose(serial, waiter);
  }

  private place(serial: number, index: number, term: number, isHere: boolean): void {
    this.table.place(serial, index, term);
    this.times.place(serial);
    const { tracer } = this.loop;
    if (tracer !== null) tracer.place(serial, index, isHere);
  }

  /** @throws MemberError if something cannot be taken now, or never; `bytes`: of its envelope; `besides`: see the table */
  private admit(body: EnvelopeBody, bytes: number, besides = 0): void {
    this.loop.checkRunning();
    const commandBytes = "payload" in body ? body.payload.length : bytes;
    const { commandBytesMax } = this.loop.limits;
    if (commandBytes > commandBytesMax) {
      throw definiteError(
        "too-large",
        `the command has ${commandBytes} bytes, more than commandBytesMax (${commandBytesMax})`,
      );
    }
    const unwanted = "payload" in body ? this.loop.replica.refusalOf(body.payload) : null;
    const refusal = unwanted ?? this.table.refusal(bytes, besides) ?? this.conditions.refusal();
    if (refusal !== null) throw refusal;
  }

  // --- the iteration

  /** Sends the waiting proposals. Called in every iteration. */
  send(): void {
    this.appendRemote();
    if (this.waiting.length === 0) return;
    const { node } = this.loop;
    if (node.role === Role.leader) this.appendOwn();
    else if (node.lead !== none) this.forwardAll(node.lead);
  }

  /** Infers the placement of forwarded batches from a leader's entries. */
  noteEntries(entries: readonly Entry[]): void {
    if (this.unplaced.size === 0) return;
    for (const entry of entries) {
      const origin = originOf(entry);
      if (origin !== null && this.isOwn(origin)) this.unplaced.get(origin.serial)?.(encodePlacement(entry));
    }
  }

  /** Settles what an applied entry settles. */
  settle(applied: Applied): void {
    const { origin } = applied;
    const isOwn = origin !== null && this.isOwn(origin);
    if (isOwn) this.times.end(origin.serial);
    this.table.settle(applied, isOwn);
  }

  /** A snapshot took the place of the entries up to `index`. */
  skipTo(index: number): void {
    this.table.skipTo(index);
  }

  /** Rejects the proposals that have timed out. `longWorkMs` is the time spent on long commands since the last call. */
  expire(nowMs: number, longWorkMs: number): void {
    this.times.poll(nowMs);
    this.table.expire(nowMs, longWorkMs);
  }

  /** Rejects the proposals that have not been sent. */
  refuseWaiting(error: MemberError): void {
    const { waiting } = this;
    this.waiting = [];
    for (const { serial } of waiting) this.table.refuse(serial, error);
  }

  /** Rejects all proposals, because this member is stopping. */
  end(makeError: () => MemberError): void {
    this.table.rejectAll(makeError);
    this.waiting = [];
    for (const { answer } of this.remote) answer(makeError());
    this.remote = [];
  }

  private appendRemote(): void {
    if (this.remote.length === 0) return;
    const { remote } = this;
    this.remote = [];
    for (const { peer, term, batch, carried, answer, omitResponse } of remote) {
      const { node, tracer } = this.loop;
      if (node.role !== Role.leader || node.term !== term) {
        answer(definiteError("no-leader", `this member is not the leader in term ${term}`));
        continue;
      }
      const outcome = node.proposeBatch(this.resolved(batch));
      if (!outcome.ok) {
        answer(toMemberError(outcome));
        continue;
      }
      const index = node.lastIndex - batch.length + 1;
      // A follower's reports must not make it count as one with clients.
      if (!batch.every((data) => this.loop.replica.isControl(data)))
        this.batcher.noteProposed(peer, index, node.lastIndex);
      if (tracer !== null && carried !== null) tracer.accept(carried, index);
      if (batch.length > 0 && this.isSentWholeLog(peer)) omitResponse?.();
      answer({ index, term: node.term });
    }
  }

  private isSentWholeLog(peer: NodeId): boolean {
    const { progress, lastIndex } = this.loop.node.status();
    const known = progress.get(peer);
    return known?.state === ProgressState.replicate && known.next > lastIndex;
  }

  private appendOwn(): void {
    const { node } = this.loop;
    while (this.waiting.length > 0) {
      const batch = this.takeBatch();
      const outcome = node.proposeBatch(this.resolved(batch.map(({ data }) => data)));
      if (outcome.ok) {
        let index = node.lastIndex - batch.length + 1;
        for (const { serial } of batch) this.place(serial, index++, node.term, true);
        continue;
      }
      if (
        outcome.code === "transferring" ||
        outcome.code === "no-leader" ||
        outcome.code === "not-a-member"
      ) {
        // The transfer ends within an election timeout, and the proposals then go to the current leader.
        this.waiting.unshift(...batch);
        return;
      }
      const error = toMemberError(outcome);
      for (const { serial } of batch) this.table.refuse(serial, error);
    }
  }

  /** The entries to append for a batch. Each keeps its origin. */
  private resolved(batch: readonly Uint8Array[]): readonly Uint8Array[] {
    const { resolver } = this;
    if (resolver === null) return batch;
    const firstIndex = this.loop.node.lastIndex + 1;
    return batch.map((data, at) => {
      try {
        const envelope = decodeEnvelope(data);
        const payload = envelope.kind === "command" ? resolver(envelope.payload, firstIndex + at) : null;
        return payload === null ? data : encodeEnvelope(envelope.origin, { kind: "command", payload });
      } catch (error) {
        // Apply reports an entry that this member cannot read.
        if (error instanceof FormatError) return data;
        throw error;
      }
    });
  }

  private forwardAll(lead: NodeId): void {
    const { term } = this.loop.node;
    if (this.avoided !== null && this.avoided.lead === lead && this.avoided.term === term) return;
    if (this.route.lead !== lead || this.route.term !== term) this.route = { lead, term, inFlight: 0 };
    while (this.waiting.length > 0 && this.route.inFlight < forwardsMax) {
      void this.forward(this.route, this.takeBatch());
    }
  }

  private async forward(route: Route, batch: readonly Outgoing[]): Promise<void> {
    const { transport, limits, tracer } = this.loop;
    const { lead, term } = route;
    route.inFlight++;
    for (const { serial } of batch) this.table.noteSent(serial, term);
    const firstSerial = batch[0]?.serial ?? 0;
    const inferred = new Promise<Uint8Array>((resolve) => this.unplaced.set(firstSerial, resolve));
    let answer: Placement | MemberError;
    try {
      const bytes = encodeProposals(
        term,
        batch.map(({ data }) => data),
        tracer === null ? null : tracer.forward(batch.map(({ serial }) => serial)),
      );
      const options = { timeoutMs: limits.requestTimeoutMs, inferred };
      answer = decodePlacement(await transport.request(lead, requestKind.propose, bytes, options));
    } catch (error) {
      answer = forwardError(error);
    } finally {
      route.inFlight--;
      this.unplaced.delete(firstSerial);
    }
    this.takeAnswer(lead, term, batch, answer);
    if (this.waiting.length > 0) this.loop.wake();
  }

  private takeAnswer(
    lead: NodeId,
    term: number,
    batch: readonly Outgoing[],
    answer: Placement | MemberError,
  ): void {
    if (!(answer instanceof MemberError)) {
      let { index } = answer;
      for (const { serial } of batch) this.place(serial, index++, answer.term, false);
      return;
    }
    // The outcome is unknown: the proposals may be in the log. Applied entries or their timeout will settle them.
    if (!answer.definite) return;
    if (answer.code === "no-leader" || answer.code === "transferring" || answer.code === "stopped") {
      this.avoided = { lead, term };
      for (const { serial } of batch) this.table.noteUnsent(serial);
      this.waiting.unshift(...batch.filter(({ serial }) => this.table.has(serial)));
      this.loop.clock.setTimer(() => this.forgive(), forgiveAfterMs);
      return;
    }
    for (const { serial } of batch) this.table.refuse(serial, answer);
  }

  private forgive(): void {
    this.avoided = null;
    this.loop.wake();
  }

  /** Takes as many proposals as fit into a batch, oldest first, skipping those that their callers have abandoned. */
  private takeBatch(): Outgoing[] {
    const batch: Outgoing[] = [];
    let bytes = 0;
    let count = 0;
    for (const outgoing of this.waiting) {
      if (batch.length > 0 && bytes + outgoing.data.length > batchBytesMax) break;
      count++;
      if (!this.table.has(outgoing.serial)) continue;
      batch.push(outgoing);
      bytes += outgoing.data.length;
    }
    if (count === this.waiting.length) this.waiting = [];
    else this.waiting.splice(0, count);
    return batch;
  }
}

function originOf({ type, data }: Entry): Origin | null {
  try {
    return type === EntryType.normal && data.length > 0 ? decodeEnvelope(data).origin : null;
  } catch (error) {
    // Apply reports an entry that this member cannot read.
    if (error instanceof FormatError) return null;
    throw error;
  }
}

function forwardError(error: unknown): MemberError {
  const text = errorMessage(error);
  if (error instanceof TransportError && !error.indefinite) return definiteError("no-leader", text);
  return new MemberError("timeout", false, text);
}

type Pending = {
  readonly serial: number;
  readonly waiter: Waiter;
  readonly recipient: object | undefined;
  deadlineMs: number;
  readonly isPatient: boolean;
  readonly bytes: number;
  /** Whether it may have left this member. */
  isSent: boolean;
  /** Where the leader put it; 0 while unknown. */
  index: number;
  /**
   * The term in which the proposal was sent or appended; no entry of another term can be it. 0 if unsent or
   * inconclusive.
   */
  term: number;
};

/** Bounds of what may wait at one member. */
export type ProposalBounds = { readonly proposalsMax: number; readonly bytesMax: number };

/** The pending proposals, and the rules that settle them. */
export class ProposalTable {
  private readonly bounds: ProposalBounds;
  private readonly pending = new RisingMap<Pending>();
  private readonly byIndex = new RisingMap<Pending>();
  private bytes = 0;
  /** Term of the entry applied last. */
  private appliedTerm = 0;
  /** Up to here a snapshot took the place of entries. */
  private skippedTo = 0;

  constructor(bounds: ProposalBounds) {
    this.bounds = bounds;
  }

  get size(): number {
    return this.pending.size;
  }

  /**
   * Returns the rejection, or null if a proposal of `bytes` fits within the limits, extended by `besides` proposals.
   */
  refusal(bytes: number, besides = 0): MemberError | null {
    const { proposalsMax, bytesMax } = this.bounds;
    const hasRoom = this.bytes === 0 || besides > 0 || this.bytes + bytes <= bytesMax;
    if (this.pending.size < proposalsMax + besides && hasRoom) return null;
    return definiteError(
      "too-many-requests",
      `${this.pending.size} proposals (${this.bytes} bytes) are already pending, and the limit is ${proposalsMax} (${bytesMax} bytes); try again later`,
    );
  }

  /** Adds a pending proposal. With `isPatient`, time spent on long commands does not count towards its timeout. */
  add(
    serial: number,
    bytes: number,
    deadlineMs: number,
    waiter: Waiter,
    isPatient = false,
    recipient?: object,
  ): void {
    this.pending.set(serial, {
      serial,
      waiter,
      recipient,
      deadlineMs,
      isPatient,
      bytes,
      isSent: false,
      index: 0,
      term: 0,
    });
    this.bytes += bytes;
  }

  /** What a pending proposal was submitted with; null if its caller has stopped waiting. */
  recipientOf(serial: number): object | undefined | null {
    const waiting = this.pending.get(serial);
    return waiting === undefined ? null : waiting.recipient;
  }

  has(serial: number): boolean {
    return this.pending.has(serial);
  }

  /**
   * Records that a proposal was sent to the leader of a term. From now on it may be committed, as an entry of that
   * term.
   */
  noteSent(serial: number, term: number): void {
    const waiting = this.pending.get(serial);
    if (waiting === undefined) return;
    waiting.isSent = true;
    waiting.term = term;
  }

  /** The leader certainly did not take it. */
  noteUnsent(serial: number): void {
    const waiting = this.pending.get(serial);
    if (waiting === undefined) return;
    waiting.isSent = false;
    waiting.term = 0;
  }

  /** A leader appended it at `index` in `term`. */
  place(serial: number, index: number, term: number): void {
    const waiting = this.pending.get(serial);
    if (waiting === undefined) return;
    if (index <= this.skippedTo) {
      // The response arrived after a snapshot that may include the entry, so no applied entry will settle the proposal.
      this.refuse(serial, skipped());
      return;
    }
    waiting.isSent = true;
    waiting.index = index;
    waiting.term = term;
    this.byIndex.set(index, waiting);
  }

  /** Rejects a proposal. */
  refuse(serial: number, error: MemberError): void {
    this.take(serial)?.waiter.reject(error);
  }

  /**
   * Settles the proposals that an applied entry decides. `isOwn`: the entry comes from this member's current
   * incarnation.
   */
  settle(applied: Applied, isOwn: boolean): void {
    const expected = this.byIndex.get(applied.index)?.serial;
    if (expected !== undefined && !(isOwn && applied.origin?.serial === expected)) {
      const text = `entry ${applied.index} of term ${applied.term} was committed in its place after a change of leader; propose it again`;
      this.take(expected)?.waiter.reject(definiteError("superseded", text));
    }
    if (applied.term > this.appliedTerm) this.supersede(applied);
    if (!isOwn || applied.origin === null) return;
    const waiting = this.take(applied.origin.serial);
    if (waiting === undefined) return;
    if (applied.error === null) waiting.waiter.resolve({ result: applied.result, index: applied.index });
    else waiting.waiter.reject(applied.error);
  }

  /** The log has reached a later term: what was sent in an earlier one, and was not applied, never will be. */
  private supersede({ index, term }: Applied): void {
    this.appliedTerm = term;
    for (const waiting of this.pending.values()) {
      if (waiting.term === 0 || waiting.term >= term) continue;
      const text = `the leader changed before it was committed: entry ${index} is of term ${term}, it was sent in term ${waiting.term}; propose it again`;
      this.take(waiting.serial)?.waiter.reject(definiteError("superseded", text));
    }
  }

  /** A snapshot replaced the entries up to `index`, so the outcome of proposals placed there is unknown. */
  skipTo(index: number): void {
    this.skippedTo = Math.max(this.skippedTo, index);
    // Proposals without a known index may or may not be among them; only their own entry can settle them.
    for (const waiting of this.pending.values()) if (waiting.index === 0) waiting.term = 0;
    for (const { index: placed, serial } of this.byIndex.values()) {
      if (placed <= index) this.refuse(serial, skipped());
    }
  }

  /** Rejects the proposals that have timed out. `longWorkMs` is the time spent on long commands since the last call. */
  expire(nowMs: number, longWorkMs = 0): void {
    for (const waiting of this.pending.values()) {
      if (waiting.isPatient) waiting.deadlineMs += longWorkMs;
      if (waiting.deadlineMs > nowMs) continue;
      this.take(waiting.serial)?.waiter.reject(overdue(waiting.index, waiting.isSent));
    }
  }

  /** Rejects all proposals, because this member is stopping. */
  rejectAll(makeError: () => MemberError): void {
    for (const { serial } of this.pending.values()) this.take(serial)?.waiter.reject(makeError());
  }

  private take(serial: number): Pending | undefined {
    const waiting = this.pending.take(serial);
    if (waiting === undefined) return undefined;
    this.bytes -= waiting.bytes;
    if (waiting.index !== 0 && this.byIndex.get(waiting.index) === waiting) this.byIndex.take(waiting.index);
    return waiting;
  }
}

function skipped(): MemberError {
  const text = "this member installed a snapshot that includes the entry, so the result is not known here";
  return indeterminateError("timeout", text);
}

function overdue(index: number, isSent: boolean): MemberError {
  if (!isSent) return definiteError("no-leader", "no leader was found in time; nothing was proposed");
  const where =
    index === 0
      ? "whether it reached the leader is not known"
      : `it is in the log at index ${index}, not yet applied`;
  return indeterminateError(
    "timeout",
    `the proposal was not applied in time: ${where}; it may still be applied`,
  );
}

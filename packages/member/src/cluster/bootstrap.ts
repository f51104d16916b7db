/**
 * Cluster bootstrap: how the first members start together and agree on the cluster incarnation, a number that
 * distinguishes this cluster's data from any other's. Stored fields call that number `birth`.
 *
 * A member with an empty disk is either new or has lost its data. In the second case it has forgotten votes and entries
 * that others rely on, and as a voter it could help to elect a leader that lacks committed entries. So it queries the
 * others before it participates, and proceeds under one of three rules:
 *
 * - A quorum *without the member itself* has never heard of it (all others, if there are too few for that). Any quorum
 *   that ever counted it would overlap with those. It joins their cluster.
 * - Every other listed member responds, in one poll, that it is empty. They bootstrap together. A silent member may hold
 *   the only copy of a cluster whose other volumes are missing, so a majority is not enough.
 * - A person has ordered the cluster, by naming the silent members or by restoring a backup, and a majority is empty. It
 *   bootstraps without the rest, and one member chooses the incarnation. Another joins that incarnation only if it learned
 *   the number before the incarnation started, which proves that no earlier process of this member took part in it.
 *
 * A member that was given a different voter list counts for no rule, because two lists allow two disjoint
 * majorities. Likewise, members restored from different backups, or from none, cannot bootstrap together. Nor can
 * members of which only some begin locked.
 *
 * A member that was passed over may have data after all. Every message carries the incarnation, so a member with data of
 * another one is rejected (`incarnation-guard.ts`).
 */

import { pause } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { majoritySize, type NodeId, none, type Random } from "@quorate/raft";
import { type Transport, TransportError } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import type { MemberEvent } from "../event.ts";
import { lockedOrigin, voterListId } from "../ids.ts";
import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import { requestKind } from "../peer-requests.ts";
import type { FirstMember } from "../replica/first-state.ts";
import { throwIfAborted } from "../start-signal.ts";

const askEveryMs = 50;
/** Poll interval while another member is about to start the cluster, which takes one write. */
const followEveryMs = 5;
const answerMs = 1000;
const reportEveryMs = 2000;
/** How long a majority waits before it bootstraps alone: the rest may know of a cluster, and followers must learn the number. */
const patienceMs = 3000;
/** How long a promise to bootstrap with one member is binding. */
const promiseMs = 5000;
/** Incarnations have 35 bits: five bytes in every message. */
const incarnationMax = 2 ** 35 - 1;

/** Draws the incarnation of a cluster that one member starts alone. `random` returns numbers below its argument. */
export function randomIncarnation(random: Pick<Random, "below">): number {
  return 1 + random.below(incarnationMax);
}

/**
 * The incarnation of a cluster with a founder that keeps no data: its founding time in microseconds, which is above all random ones. See
 * {@link foundingTimeOf}.
 */
export function datedIncarnation(random: Pick<Random, "below">, wallMs: number): number {
  return Math.max(incarnationMax + 1, Math.floor(wallMs) * 1000) + random.below(1000);
}

/** Microseconds since 1970 for a dated incarnation; null for any other. */
export function foundingTimeOf(incarnation: number): number | null {
  return incarnation > incarnationMax ? incarnation : null;
}

/** Migration: the incarnation of a cluster that release 0.1.0 bootstrapped, which stored no number. */
export const unnumbered = 0;

/** The request of a member with an empty disk: whether it is known, and whether it may choose the incarnation. */
export type BootstrapRequest = {
  readonly chooses: boolean;
  /** The {@link voterListId} of its configured voters; 0 if it joins. */
  readonly list: number;
};

/** The response to a {@link BootstrapRequest}. */
export type BootstrapResponse = {
  /** The requester has participated before, so it has lost its data. */
  readonly isKnown: boolean;
  readonly stage: "unborn" | "born";
  /** The incarnation of the responder's cluster or, before bootstrap, the one that it would choose. */
  readonly incarnation: number;
  /** The member that the responder has promised to bootstrap with; 0 if none yet. */
  readonly follows: NodeId;
  /** The requester was given a voter list that the responder's cluster never had. */
  readonly isOtherList: boolean;
  /** The requester is known to have been removed from the cluster. */
  readonly isRemoved?: boolean;
};

/** On the wire, the stages count from 1. */
const stages = ["unborn", "born"] as const;

export function encodeBootstrapRequest({ chooses, list }: BootstrapRequest): Uint8Array {
  return new ByteWriter()
    .varint(chooses ? 1 : 0)
    .varint(list)
    .copy();
}

/** @throws FormatError */
export function decodeBootstrapRequest(bytes: Uint8Array): BootstrapRequest {
  const reader = new ByteReader(bytes);
  return { chooses: reader.varint() === 1, list: reader.varint() };
}

export function encodeBootstrapResponse(answer: BootstrapResponse): Uint8Array {
  const { isKnown, stage, incarnation, follows, isOtherList, isRemoved } = answer;
  return new ByteWriter()
    .varint(isKnown ? 1 : 0)
    .varint(stages.indexOf(stage) + 1)
    .varint(incarnation)
    .varint(follows)
    .varint(isOtherList ? 1 : 0)
    .varint(isRemoved ? 1 : 0)
    .copy();
}

/** @throws FormatError */
export function decodeBootstrapResponse(bytes: Uint8Array): BootstrapResponse {
  const reader = new ByteReader(bytes);
  const isKnown = reader.varint() === 1;
  const stage = stages[reader.varint() - 1];
  if (stage === undefined) throw new FormatError("the bootstrap response has an unknown stage");
  const incarnation = reader.varint();
  const follows = reader.varint();
  const flag = (): boolean => reader.varint() === 1;
  return { isKnown, stage, incarnation, follows, isOtherList: flag(), isRemoved: flag() };
}

/** The dependencies of a {@link Bootstrap}. */
export type BootstrapDeps = {
  readonly self: NodeId;
  readonly transport: Transport;
  readonly clock: MemberClock;
  /** A number that differs from those of this member's earlier processes and of the other members. */
  readonly nonce: number;
  /** The configured members. */
  readonly listed: readonly FirstMember[];
  /** Identifies the backup that this member was restored from; empty if none. */
  readonly origin: string;
  /** Whether its first state is locked, unless it was restored. */
  readonly foundsLocked?: boolean;
  /** Whether this member was added to a running cluster, and so must not bootstrap one. */
  readonly isJoining: boolean;
  readonly life: Pick<LifeCycle, "foundingOrder" | "noteSilent" | "notePeers"> | undefined;
  /** The reason that peers gave for rejecting this member as removed; null if none did. */
  readonly removal: () => string | null;
  readonly signal?: AbortSignal | undefined;
  /** Called every two seconds while a member does not respond, or has a different voter list. */
  readonly onWaiting: (event: Extract<MemberEvent, { kind: "bootstrap-waiting" }>) => void;
};

/** Runs the bootstrap protocol for a member with an empty disk, until it participates. */
export class Bootstrap {
  private readonly deps: BootstrapDeps;
  private readonly ownChoice: number;
  private readonly isVoter: boolean;
  /** The other members that it polls. Learners are among them only if they must be empty for it to bootstrap. */
  private readonly polled: readonly FirstMember[];
  private readonly otherVoters: ReadonlySet<NodeId>;
  /** See {@link BootstrapRequest}. */
  private readonly list: number;
  private promisedTo: NodeId = none;
  private promisedUntilMs = 0;
  /** Voters that have shown that they do not know this member. */
  private readonly strangers = new Set<NodeId>();
  /** Incarnations that had not started when this member learned of them. */
  private readonly foreseen = new Set<number>();
  /** Members that are running and have data, but cannot report what they know yet. */
  private readonly hesitant = new Set<NodeId>();
  /** Members that were given a different voter list. */
  private readonly otherwise = new Set<NodeId>();
  private majoritySinceMs: number | null = null;
  private chooses = false;
  /** The incarnation that this member has joined, until it is recorded on disk. */
  private found: number | null = null;

  constructor(deps: BootstrapDeps) {
    this.deps = deps;
    this.ownChoice = 1 + (deps.nonce % incarnationMax);
    const voters = deps.listed.filter(({ isVoter }) => isVoter).map(({ id }) => id);
    this.isVoter = voters.includes(deps.self);
    this.otherVoters = new Set(voters.filter((id) => id !== deps.self));
    this.polled = deps.listed.filter(({ id, isVoter }) => id !== deps.self && (isVoter || this.needsAll));
    this.list = deps.isJoining
      ? 0
      : voterListId(voters, deps.origin || (deps.foundsLocked === true ? lockedOrigin : ""));
  }

  /** Whether this member may bootstrap a cluster, but only with the response of every listed member. */
  private get needsAll(): boolean {
    return this.isVoter && !this.deps.isJoining && this.deps.origin === "";
  }

  /** Responds to another member that has not participated yet. */
  answer(peer: NodeId, { chooses, list }: BootstrapRequest): BootstrapResponse {
    const isOtherList = list !== 0 && this.list !== 0 && list !== this.list;
    // Only an empty member asks. It may begin the cluster with a third one, and crash before this member has polled it.
    if (!isOtherList && this.otherVoters.has(peer)) this.strangers.add(peer);
    // If this member still appeared unbootstrapped, it would count towards a second incarnation.
    if (this.found !== null)
      return { isKnown: false, stage: "born", incarnation: this.found, follows: none, isOtherList };
    if (chooses && !this.deps.isJoining && !isOtherList) this.promise(peer);
    return {
      isKnown: false,
      stage: "unborn",
      incarnation: this.ownChoice,
      follows: this.follows(),
      isOtherList,
    };
  }

  /**
   * Resolves with the cluster's incarnation when this member may participate; null if no member could report it.
   * @throws MemberError `refused` if a peer knows this member, which has then lost its data and must be replaced rather
   * than restarted; `removed`
   */
  async find(): Promise<number | null> {
    const { clock, self, life, signal } = this.deps;
    let reportAtMs = clock.now() + reportEveryMs;
    for (;;) {
      const hasAsked = this.chooses;
      const answers = await this.askAll();
      this.checkRemoval();
      const unproven = this.polled.filter(({ id }) => answers.get(id)?.stage !== "unborn");
      const incarnation = this.conclude(
        new Map([...answers].filter(([id]) => this.otherVoters.has(id))),
        unproven,
      );
      // The order's report still names the members that its own founding has passed over.
      life?.noteSilent(
        incarnation === undefined || incarnation === this.ownChoice ? unproven.map(addressOf) : [],
      );
      if (incarnation !== undefined) {
        // Followers must be able to foresee this member's own choice; their promises bind them to it.
        if (incarnation !== this.ownChoice) this.found = incarnation;
        return incarnation;
      }
      const missing = this.polled.filter(({ id }) => !answers.has(id));
      // Once a member has a cluster, passing over the others is no remedy.
      const founder = unproven.find(({ id }) => answers.has(id));
      if (founder !== undefined)
        life?.notePeers(
          "no-quorum",
          `${nameOf(founder)} belongs to it, and this member is ${describeWait(missing, [])} to join it`,
        );
      const silent =
        this.needsAll && founder === undefined && this.hesitant.size === 0 ? missing.map(addressOf) : [];
      throwIfAborted(signal, describeWait(missing, silent));
      if (clock.now() >= reportAtMs) {
        reportAtMs = clock.now() + reportEveryMs;
        this.reportWaiting(missing, silent);
      }
      // Check immediately whether the other members follow.
      if (this.chooses && !hasAsked) continue;
      const isFollowing = this.follows() !== none && this.follows() !== self;
      const waitMs = isFollowing ? followEveryMs : askEveryMs;
      await pause(clock, waitMs);
    }
  }

  private reportWaiting(missing: readonly FirstMember[], silent: readonly string[]): void {
    if (missing.length === 0) return;
    const namesOf = (isOther: boolean): readonly string[] =>
      missing.filter(({ id }) => this.otherwise.has(id) === isOther).map(nameOf);
    this.deps.onWaiting({
      kind: "bootstrap-waiting",
      unheard: namesOf(false),
      otherList: namesOf(true),
      silent,
    });
  }

  private checkRemoval(): void {
    const removal = this.deps.removal();
    if (removal !== null) throw removedError(removal);
  }

  /**
   * Returns the incarnation, null if no member could report it, or undefined to keep polling. `answers` are those of the voters, and
   * `unproven` are the members that have not responded as empty.
   */
  private conclude(
    answers: ReadonlyMap<NodeId, BootstrapResponse>,
    unproven: readonly FirstMember[],
  ): number | null | undefined {
    const others = this.otherVoters;
    const all = [...answers.values()];
    const born = all.filter(({ stage }) => stage === "born").map(({ incarnation }) => incarnation);
    const awaited = born.find((incarnation) => this.foreseen.has(incarnation));
    if (awaited !== undefined) return awaited;
    for (const { stage, incarnation } of all) if (stage === "unborn") this.foreseen.add(incarnation);
    const isNew = this.strangers.size >= Math.min(others.size, majoritySize(others.size));
    if (isNew && born.length > 0) return mostFrequent(born);
    if (isNew && this.deps.isJoining) return null;
    // A learner takes no part in choosing the incarnation, and waits for the voters.
    if (!this.isVoter) return undefined;
    return (unproven.length === 0 ? this.beginTogether(all) : undefined) ?? this.choose(answers, unproven);
  }

  /** All members are empty. Unless one follows another, each voter computes the same sum of their choices. */
  private beginTogether(answers: readonly BootstrapResponse[]): number | undefined {
    if (this.follows() !== none || answers.some(({ follows }) => follows !== none)) return undefined;
    return 1 + (answers.reduce((sum, { incarnation }) => sum + incarnation, this.ownChoice) % incarnationMax);
  }

  /** The decision is irrevocable. Until the cluster has started, the others see that this member follows itself. */
  private decide(): void {
    this.promisedTo = this.deps.self;
    this.promisedUntilMs = Number.POSITIVE_INFINITY;
  }

  /** Whether this member starts the cluster without the `unproven` members: it may offer that, and enough voters follow it. */
  private choose(
    answers: ReadonlyMap<NodeId, BootstrapResponse>,
    unproven: readonly FirstMember[],
  ): number | undefined {
    const { self, isJoining, clock } = this.deps;
    const unborn = [...answers].filter(([, { stage }]) => stage === "unborn");
    const needed = majoritySize(this.otherVoters.size + 1);
    const followers = unborn.filter(([, { follows }]) => follows === self).length;
    // A member that still follows itself has already started the cluster and has just not finished yet.
    const isFirst = unborn.every(([id, { follows }]) => follows !== id);
    if (this.chooses && isFirst && this.follows() === self && followers + 1 >= needed) {
      this.decide();
      return this.ownChoice;
    }
    const isOpen = !isJoining && this.hesitant.size === 0 && unborn.length === answers.size;
    const isMajority = isOpen && unborn.length + 1 >= needed;
    const nowMs = clock.now();
    this.majoritySinceMs = isMajority ? (this.majoritySinceMs ?? nowMs) : null;
    // Wait even if the missing member was heard before: it may have bootstrapped with these and died before reporting
    // it.
    const isPatient = nowMs - (this.majoritySinceMs ?? nowMs) < patienceMs;
    this.chooses = isMajority && !isPatient && this.mayChoose(unborn, unproven);
    if (this.chooses) this.promise(self);
    return undefined;
  }

  /** A member with an order chooses, unless it follows another. A restore is an order to all, so the lowest ID chooses. */
  private mayChoose(
    unborn: readonly (readonly [NodeId, BootstrapResponse])[],
    unproven: readonly FirstMember[],
  ): boolean {
    const { self, origin, life } = this.deps;
    if (origin !== "") return unborn.every(([id]) => self < id);
    const without = life?.foundingOrder?.without ?? [];
    return (
      unproven.length > 0 &&
      unproven.every(({ addresses }) => addresses.some((address) => without.includes(address))) &&
      [none, self].includes(this.follows())
    );
  }

  private follows(): NodeId {
    return this.deps.clock.now() < this.promisedUntilMs ? this.promisedTo : none;
  }

  /** Promises to bootstrap with a member, unless already promised to another. Only a promise to itself is withdrawn. */
  private promise(to: NodeId): void {
    const { self, clock } = this.deps;
    const present = this.follows();
    const isFree = present === none || present === to || (present === self && to < self);
    if (!isFree || this.promisedUntilMs === Number.POSITIVE_INFINITY) return;
    this.promisedTo = to;
    this.promisedUntilMs = clock.now() + promiseMs;
  }

  private async askAll(): Promise<ReadonlyMap<NodeId, BootstrapResponse>> {
    const answers = new Map<NodeId, BootstrapResponse>();
    const question = encodeBootstrapRequest({ chooses: this.chooses, list: this.list });
    this.hesitant.clear();
    const ask = async (member: FirstMember): Promise<void> => {
      const { id } = member;
      const answer = await this.ask(member, question);
      if (answer === null) return;
      if (answer.isOtherList) {
        this.otherwise.add(id);
        this.strangers.delete(id);
        return;
      }
      this.otherwise.delete(id);
      answers.set(id, answer);
      if (member.isVoter) this.strangers.add(id);
    };
    await Promise.all(this.polled.map(ask));
    return answers;
  }

  private async ask(member: FirstMember, question: Uint8Array): Promise<BootstrapResponse | null> {
    const { transport, origin } = this.deps;
    const { id } = member;
    let bytes: Uint8Array;
    try {
      bytes = await transport.request(id, requestKind.freshness, question, { timeoutMs: answerMs });
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      if (error.code === "refused") this.hesitant.add(id);
      return null;
    }
    const answer = decodeBootstrapResponse(bytes);
    if (!answer.isKnown) return answer;
    const other = `member ${nameOf(member)} knows this member`;
    if (origin !== "") {
      throw definiteError(
        "refused",
        `${other}, which was restored from a backup and has not run yet: a cluster with the same member names is running. Stop its members if the backup should replace them, or restore it under another cluster token`,
      );
    }
    if (answer.isRemoved) throw removedError(`${other} as one that was removed`);
    throw definiteError(
      "refused",
      `${other}, but its disk is empty: its data is lost, including votes and entries that the other members rely on. Check that its volume is mounted. Otherwise replace it: remove it from the cluster and add a member with another name`,
      { cause: Object.assign(new Error("the data directory is empty"), { code: "wiped" }) },
    );
  }
}

function nameOf({ id, name }: FirstMember): string {
  return name === "" ? String(id) : name;
}

function addressOf(member: FirstMember): string {
  return member.addresses[0] ?? nameOf(member);
}

function describeWait(missing: readonly FirstMember[], silent: readonly string[]): string {
  const text = `waiting for ${missing.map(nameOf).join(", ") || "the other members"}`;
  if (silent.length === 0) return text;
  return `${text}. A new cluster needs a response from ${silent.join(", ")}: start these members or, at a first start, take them off every member's list. If this member had data, check its volume`;
}

function removedError(reason: string): MemberError {
  const text = `the other members reject this member: ${reason}. IDs are never reused: add it as a new member, under another name`;
  return definiteError("removed", text);
}

function mostFrequent(incarnations: readonly number[]): number {
  const count = (incarnation: number): number => incarnations.filter((other) => other === incarnation).length;
  return incarnations.reduce((best, incarnation) => (count(incarnation) > count(best) ? incarnation : best));
}

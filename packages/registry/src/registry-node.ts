/**
 * One member's part of the registry: whoever can reach it can register, report and discover, whatever else is reachable.
 */

import type { NodeId } from "@quorate/raft";
import type { CancelTimer } from "@quorate/transport";
import { AwakeTime } from "./care/awake-time.ts";
import { Caretaker } from "./care/caretaker.ts";
import type { Excess } from "./care/losses.ts";
import { Signs } from "./care/signs.ts";
import type { Directory } from "./directory.ts";
import type { RegistryEventSink } from "./event.ts";
import { IndexExchange } from "./indexes/index-exchange.ts";
import { IndexRepair } from "./indexes/index-repair.ts";
import type { IndexTable } from "./indexes/index-table.ts";
import { BeatDesk } from "./peers/beat-desk.ts";
import { GroupCommit } from "./peers/group-commit.ts";
import { caretakerOf, Liveness } from "./peers/liveness.ts";
import {
  type Beat,
  type BeatVerdict,
  encodeMessage,
  fieldsOf,
  type Order,
  readQuestion,
  recordsPerMessageMax,
} from "./peers/messages.ts";
import { Spread } from "./peers/spread.ts";
import { RecordBook } from "./record-book.ts";
import { removalLifeMs } from "./records/catalog.ts";
import { RegistryFormatError } from "./records/field-reader.ts";
import { checkerOf, hostMemberOf } from "./records/host-binding.ts";
import {
  type Check,
  type Instance,
  keyOf,
  namespaceOf,
  type Registration,
  type RegistryRecord,
} from "./records/instance.ts";
import { registrationSteps, stampsAfter } from "./records/later-wins.ts";
import { needsPacking } from "./records/packed-tags.ts";
import { clipText, readRegistration } from "./records/read-record.ts";
import type { Mark } from "./records/version.ts";
import type { RegistrySeams } from "./seams.ts";

/** Times in milliseconds; the defaults are those of {@link registryTimingDefault}. */
export type RegistryTiming = {
  /** How long changes are collected before they are sent to the other members. */
  readonly gatherMs: number;
  /** Between two comparisons of this member's records with another's. */
  readonly compareMs: number;
  /** For an answer of another member. */
  readonly requestTimeoutMs: number;
  /** The longest that an acknowledgement waits for a peer, in each of at most two rounds. */
  readonly replicateMs?: number;
  /** The longest that an acknowledgement waits for the disk before it fails, in each of at most two rounds. */
  readonly syncMs?: number;
  /** Silence after which a member is doubted. */
  readonly suspicionMs: number;
  /** Longest time until a new instance is looked at. */
  readonly firstLookMs: number;
  /** Between two looks at a protected instance, and how long protection lasts at most. */
  readonly verifyMs: number;
  readonly protectionMs: number;
  /** How often an output that changes alone is passed on at most. */
  readonly outputMs: number;
  /** After a removal by hand, nobody comes back by itself for so long. */
  readonly banMs: number;
};

/** The defaults. */
export const registryTimingDefault: Required<RegistryTiming> = Object.freeze({
  gatherMs: 50,
  compareMs: 5000,
  requestTimeoutMs: 1000,
  replicateMs: 500,
  syncMs: 5000,
  suspicionMs: 4000,
  firstLookMs: 2000,
  verifyMs: 5000,
  protectionMs: 600_000,
  outputMs: 5000,
  banMs: 60_000,
});

/** Bounds of one member's registry. */
export type RegistryLimits = {
  readonly instancesMax: number;
  /** Removals that are remembered. */
  readonly removalsMax: number;
  /** Looks at instances at the same time. */
  readonly probesMax: number;
};

/** The defaults. */
export const registryLimitsDefault: RegistryLimits = Object.freeze({
  instancesMax: 200_000,
  removalsMax: 250_000,
  probesMax: 256,
});

/** What a {@link RegistryNode} is told. */
export type RegistrySettings = {
  readonly timing?: Partial<RegistryTiming>;
  readonly limits?: Partial<RegistryLimits>;
  readonly onEvent?: RegistryEventSink;
  /** Records that the journal kept, and when it was written last, in milliseconds since 1970. */
  readonly restored?: {
    readonly records: Iterable<RegistryRecord>;
    readonly savedMs: number;
    /** The last index that the journal was given to reserve. Default 0. */
    readonly reservedIndex?: number;
  };
};

/** How a registration is meant. */
export type RegisterOptions = {
  /** It is a new life of the instance: whoever speaks for the former one is refused from now on. Default false. */
  readonly isNewLife?: boolean;
  /** Nobody asked for it: a client found that it is gone. Default false. */
  readonly isAutomatic?: boolean;
  /** Checks that are not named go. Default true. */
  readonly replacesChecks?: boolean;
  /** The fence that the caller had: whoever took the id over since then keeps it. Default null: it is taken from whoever has it. */
  readonly formerFence?: number | null;
  /** Changes only the live incarnation that has `formerFence`, and keeps its drain. Default false. */
  readonly isUpdate?: boolean;
};

/** What came of a registration. `removed`: by hand a moment ago; `taken`: somebody else has the id; `full`: there is no room; `gone`: an update of an incarnation that is not registered here. */
export type Registered =
  | { readonly ok: true; readonly instance: Instance }
  | {
      readonly ok: false;
      readonly code: "invalid" | "removed" | "taken" | "full" | "gone";
      readonly message: string;
    };

/** What this member's answers are worth. */
export type Standing = {
  /** Members that it does not hear, by name. */
  readonly missing: readonly string[];
  /** How long ago it heard of the member that it heard of least lately, of those that own instances; milliseconds. */
  readonly ageMs: number;
};

/** What came of a drain: who may still send calls to the instance. */
export type DrainReport = { readonly isKnown: boolean; readonly unconfirmed: readonly string[] };

/** A record on which two members differ; null: one does not have it. */
export type Difference = {
  readonly key: string;
  readonly member: NodeId;
  readonly here: RegistryRecord | null;
  readonly there: RegistryRecord | null;
};

const tickMs = 100;
/** A tick that comes later than this was late because the process slept. */
const gapMs = 1000;
const sweepMs = 60_000;
const takeOverMs = 1000;
const toldPollMs = 20;
/** A peer's fence may be ahead by so much before somebody is told. */
const clockAheadMs = 60_000;

/** The registry of one member. */
export class RegistryNode {
  /** What there is to see. */
  readonly directory: Directory;
  /** The indexes of blocking queries. */
  readonly indexes: IndexTable;
  private readonly indexExchange: IndexExchange;
  private indexRepair: IndexRepair | null = null;
  private readonly seams: RegistrySeams;
  private readonly timing: Required<RegistryTiming>;
  private readonly limits: RegistryLimits;
  private readonly emit: RegistryEventSink;
  private readonly book: RecordBook;
  private readonly awake: AwakeTime;
  private readonly signs: Signs;
  private readonly caretaker: Caretaker;
  private readonly liveness: Liveness;
  private readonly spread: Spread;
  private readonly beats: BeatDesk;
  private readonly commits: GroupCommit;
  /** Instances of this member's host that another member wrote last. */
  private readonly strayed = new Set<string>();
  /** Exchanges with members that fail, until one has not failed for a while. */
  private readonly failures = new Map<
    NodeId,
    { readonly sinceMs: number; lastMs: number; isTold: boolean }
  >();
  /** Instances that were removed by hand a moment ago, as far as this member knows, and until when that keeps them away. */
  private readonly bans = new Map<string, number>();
  private cancelTick: CancelTimer;
  private sweptAtMs: number;
  private tookOverAtMs: number;
  /** Since when no other member was heard; null: one is. */
  private aloneSinceMs: number | null = null;

  constructor(seams: RegistrySeams, settings: RegistrySettings = {}) {
    const { clock, links, wallNow, random, prober, journal } = seams;
    this.seams = seams;
    this.timing = { ...registryTimingDefault, ...settings.timing };
    this.limits = { ...registryLimitsDefault, ...settings.limits };
    this.emit = (event) => {
      try {
        settings.onEvent?.(event);
      } catch {
        // A log that fails must not stop health checks halfway through a change.
      }
    };
    const { timing, limits, emit } = this;
    const { removalsMax, probesMax } = limits;
    this.book = new RecordBook({ self: links.self, wallNow, removalsMax, journal });
    this.directory = this.book.directory;
    this.indexes = this.book.indexes;
    const { requestTimeoutMs } = timing;
    this.indexExchange = new IndexExchange({ table: this.indexes, links, clock, requestTimeoutMs });
    this.awake = new AwakeTime(clock, gapMs);
    this.liveness = new Liveness({
      links,
      clock,
      timing,
      onLost: (member) => emit({ kind: "member-lost", member }),
      onBack: (member) => {
        this.failures.delete(member);
        emit({ kind: "member-back", member });
      },
    });
    this.signs = new Signs(this.awake);
    this.caretaker = new Caretaker({
      self: links.self,
      book: this.book,
      awake: this.awake,
      signs: this.signs,
      random,
      // A failed probe is a result like any other: it is shown, and the check runs again. It says nothing about silence.
      prober: async (instance, check) => {
        try {
          return await prober(instance, check);
        } catch (error) {
          const output = clipText(`the health check could not be run: ${String(error)}`, "outputChars");
          return { status: "critical", output, isSilent: false };
        }
      },
      timing,
      probesMax,
      emit,
      isSilentElsewhere: (instance) => this.isSilentElsewhere(instance),
      isInMinority: () => 2 * this.liveness.missing().length > links.peers().length,
      describeLosses: (excess) => this.describeLosses(excess),
    });
    this.spread = new Spread({
      book: this.book,
      links,
      clock,
      timing,
      onFailure: (member, error) => this.noteFailure(member, error),
    });
    this.beats = new BeatDesk({
      links,
      clock,
      timing,
      take: (beat) => this.caretaker.beat(beat),
      adopt: (key) => this.adopt(key),
      onSilence: (owner, error) => this.spread.noteSilence(owner, error),
    });
    this.commits = new GroupCommit({ clock, journal, spread: this.spread, timing });
    this.book.subscribe(({ key, record }) => this.noteRecord(key, record));
    if (settings.restored !== undefined) this.restore(settings.restored);
    const nowMs = clock.now();
    this.sweptAtMs = nowMs;
    this.tookOverAtMs = nowMs;
    this.cancelTick = clock.setTimer(() => this.tick(), tickMs);
  }

  /** Instances that are registered, and removals that are remembered. */
  get counts(): { readonly instances: number; readonly removals: number; readonly owned: number } {
    const { instanceCount, removalCount } = this.book.catalog;
    return { instances: instanceCount, removals: removalCount, owned: this.caretaker.size };
  }

  // --- registering

  /**
   * Registers an instance, or changes what is said of it, and looks after it from now on. Checks that it had keep their state;
   * what is the same as before wakes nobody. Acknowledge it only after {@link commit}.
   */
  register(registration: Registration, options: RegisterOptions = {}): Registered {
    const key = keyOf(registration);
    const known = this.book.catalog.get(key);
    if (known?.kind === "removal" && options.isAutomatic === true) {
      const waitMs = (this.bans.get(key) ?? 0) - this.seams.clock.now();
      if (waitMs > 0) {
        const message = `${registration.id} was removed by hand (${known.by}); it may come back by itself in ${Math.ceil(waitMs / 1000)} s`;
        return { ok: false, code: "removed", message };
      }
    }
    if (known?.kind === "instance" && known.fence > (options.formerFence ?? known.fence)) {
      const message = `${registration.id} was registered anew by somebody else, at ${known.address}:${known.port}`;
      return { ok: false, code: "taken", message };
    }
    const former = known?.kind === "instance" && options.isNewLife !== true ? known : null;
    const isUpdate = options.isUpdate === true;
    if (isUpdate && (former === null || former.fence !== (options.formerFence ?? former.fence))) {
      const message = `this incarnation of ${registration.id} is not registered; register it again`;
      return { ok: false, code: "gone", message };
    }
    if (known?.kind !== "instance" && this.book.catalog.instanceCount >= this.limits.instancesMax) {
      const message = `there are ${this.limits.instancesMax} instances already, as many as this member holds`;
      return { ok: false, code: "full", message };
    }
    const nowMs = Math.round(this.seams.wallNow());
    const draft: Omit<Instance, "fence" | "seq" | "owner" | "changedUs"> = {
      ...registration,
      kind: "instance",
      checks: mergedChecks(registration, former, options.replacesChecks ?? true, nowMs),
      registeredMs: former?.registeredMs ?? nowMs,
      maintenance: former?.maintenance ?? null,
      isDraining: isUpdate && former?.isDraining === true,
      protection: former?.protection ?? null,
      flapping: former?.flapping ?? null,
    };
    // Checks and attributes may have been added since the registration was validated.
    const hasOtherChecks = draft.checks.length > registration.checks.length;
    const excess = hasOtherChecks || needsPacking(draft.tags) ? excessOf(draft) : null;
    if (excess !== null) {
      const message = hasOtherChecks ? `with the checks that ${draft.id} has already, ${excess}` : excess;
      return { ok: false, code: "invalid", message };
    }
    const stamps = stampsAfter(isUpdate ? "update" : "register", known, this.book.nowUs());
    if (former?.owner === this.seams.links.self && former.isAdopted !== true && isSame(draft, former)) {
      // It must still win over a deregistration that this member has not heard of yet.
      this.book.repeat(former, stamps);
      this.caretaker.hear(key);
      return { ok: true, instance: former };
    }
    // An incarnation that has ended, or that its client ends, is followed by one with a fence of its own.
    if (former === null)
      this.book.begin({ ...draft, stamps: { idUs: stamps.idUs, contentUs: stamps.contentUs } });
    else this.book.write({ ...draft, stamps }, registrationSteps);
    this.caretaker.hear(key);
    const instance = this.book.instance(key);
    if (instance === null) throw new RangeError(`${key} went while it was registered`);
    this.signs.note(key, instance.fence, null, this.awake.now);
    if (former === null) {
      const { namespace, service, id } = instance;
      this.emit({ kind: "registered", namespace, service, id });
    }
    return { ok: true, instance };
  }

  /**
   * Removes an instance for good, wherever it was registered; with a fence, only that incarnation. False: there is none.
   * Acknowledge it only after {@link commit}.
   */
  deregister(
    namespace: string,
    id: string,
    reason: "client" | "operator",
    by: string,
    fence: number | null = null,
  ): boolean {
    const instance = this.book.instance(keyOf({ namespace, id }));
    if (instance === null || instance.fence !== (fence ?? instance.fence)) return false;
    const { service } = instance;
    const stamps = stampsAfter(
      fence === null ? "deregister" : "deregister-incarnation",
      instance,
      this.book.nowUs(),
    );
    this.book.write({ kind: "removal", namespace, service, id, reason, by, stamps });
    this.emit({ kind: "removed", namespace, service, id, reason, by });
    return true;
  }

  /**
   * Resolves when what this member holds of an instance is on its disk, and the peers that respond within `replicateMs` have it too.
   * @throws Error if the journal cannot be written, or takes longer than `syncMs`. The change is in effect, but may not last.
   */
  commit(namespace: string, id: string): Promise<void> {
    return this.commits.commit(keyOf({ namespace, id }));
  }

  /**
   * Takes heartbeats, whichever member checks their instances. Verdicts are in the order of the beats. A heartbeat that changes the
   * status of a check is committed like an operation, but is not rejected if the journal fails.
   */
  async report(beats: readonly Beat[]): Promise<readonly BeatVerdict[]> {
    const atMs = this.awake.now;
    const changing = new Set(beats.filter((beat) => changesStatus(beat, this.book.instance(beat.key))));
    const verdicts = await this.beats.report(beats, (key) => this.ownerOf(key));
    for (const [place, beat] of beats.entries()) {
      const instance = verdicts[place] === "taken" ? this.book.instance(beat.key) : null;
      if (instance !== null) this.signs.note(beat.key, beat.fence ?? instance.fence, beat, atMs);
    }
    if (changing.size === 0) return verdicts;
    const changed = beats.filter((beat, place) => changing.has(beat) && verdicts[place] === "taken");
    await Promise.allSettled(changed.map(({ key }) => this.commitStatus(key)));
    return verdicts;
  }

  private async commitStatus(key: string): Promise<void> {
    const checker = this.otherChecker(key);
    if (checker !== null && !this.liveness.isLost(checker)) await this.pull(checker, key);
    await this.commits.commit(key);
  }

  private async pull(peer: NodeId, key: string): Promise<void> {
    for (const record of await this.spread.fetch(peer, [key])) this.book.receive(record, peer);
  }

  /** The connection of an instance's client broke: the instance is probed now. */
  doubt(namespace: string, id: string): void {
    const key = keyOf({ namespace, id });
    const instance = this.book.instance(key);
    if (instance === null) return;
    // No other member knows that the client is gone.
    if (hostMemberOf(instance) === null) this.adopt(key);
    void this.caretaker.doubt(key);
    // The port of a process that is being killed may outlive its connections.
    this.seams.clock.setTimer(() => {
      if (this.book.instance(key)?.fence === instance.fence) void this.caretaker.doubt(key);
    }, secondLookMs);
  }

  /** Takes an instance out of service, or back. False: there is none. @throws as {@link commit} does */
  setMaintenance(namespace: string, id: string, reason: string | null): Promise<boolean> {
    return this.order(keyOf({ namespace, id }), { maintenance: reason });
  }

  /** Lets protected instances of a service go, at every member that can be reached. Gives how many. */
  async release(namespace: string, service: string): Promise<number> {
    return (await this.releaseAndReport(namespace, service)).released;
  }

  /** {@link release}, with the names of the members that did not respond: what they own may still be protected. */
  async releaseAndReport(
    namespace: string,
    service: string,
  ): Promise<{ readonly released: number; readonly missingMembers: readonly string[] }> {
    const { links } = this.seams;
    const missingMembers: string[] = [];
    const question = encodeMessage({ kind: "release", namespace, service });
    const elsewhere = links.peers().map(async (peer) => {
      try {
        return fieldsOf(await links.request(peer, question, this.timing.requestTimeoutMs)).count("released");
      } catch {
        missingMembers.push(links.nameOf(peer));
        return 0;
      }
    });
    const here = this.caretaker.release(namespace, service);
    const released = (await Promise.all(elsewhere)).reduce((total, count) => total + count, here);
    return { released, missingMembers: missingMembers.sort() };
  }

  /**
   * Hides an instance from everybody who looks for its service, and waits until they have been told: at this member, at all that
   * can be reached, and until answers that were given are too old to be used. With a fence, only that incarnation is drained.
   * @throws as {@link commit} does
   */
  async drain(
    namespace: string,
    id: string,
    limitMs: number,
    fence: number | null = null,
  ): Promise<DrainReport> {
    const key = keyOf({ namespace, id });
    if (!(await this.order(key, { isDraining: true, ...(fence === null ? null : { fence }) })))
      return { isKnown: false, unconfirmed: [] };
    const service = this.book.catalog.get(key)?.service;
    if (service === undefined) return { isKnown: false, unconfirmed: [] };
    await this.spread.flush();
    return { isKnown: true, unconfirmed: await this.untold(key, service, limitMs) };
  }

  /**
   * Who, at any member, may still send calls to an instance that is draining or gone, after so long at most. Also for instances
   * that others show in the directory.
   */
  async untold(key: string, service: string, limitMs: number): Promise<readonly string[]> {
    const { links } = this.seams;
    const elsewhere = links.peers().map(async (peer) => {
      const question = encodeMessage({ kind: "told", key, service, waitMs: limitMs });
      try {
        const answer = fieldsOf(await links.request(peer, question, limitMs + this.timing.requestTimeoutMs));
        return answer.list("unconfirmed", 1_000_000, (value) => String(value));
      } catch {
        return [`everybody who looks at ${links.nameOf(peer)}, which did not answer`];
      }
    });
    return (await Promise.all([this.untoldHere(key, service, limitMs), ...elsewhere])).flat();
  }

  /**
   * Somebody who followed a service fell silent: until he notices himself that he is told no more, he may go by what he was told
   * last.
   */
  noteLostFollower(namespace: string, service: string): void {
    this.directory.noteCached(namespace, service, this.seams.clock.now() + lostFollowerMs);
  }

  // --- looking

  /** What this member's answers are worth now. */
  standing(): Standing {
    const { links } = this.seams;
    const missing = this.liveness.missing();
    const ages = links.peers().map((peer) => links.heardAgoMs(peer) ?? 0);
    return {
      missing: missing.map((peer) => links.nameOf(peer)).sort(),
      ageMs: Math.round(Math.max(0, ...ages)),
    };
  }

  /** The registered instance of this name. */
  instance(namespace: string, id: string): Instance | null {
    return this.book.instance(keyOf({ namespace, id }));
  }

  /** The removals of a namespace that this member remembers. */
  *removals(namespace: string): Iterable<RegistryRecord> {
    for (const record of this.book.catalog.all())
      if (record.kind === "removal" && record.namespace === namespace) yield record;
  }

  /** What this member knows of an ID: the instance, or its removal. */
  record(namespace: string, id: string): RegistryRecord | null {
    return this.book.catalog.get(keyOf({ namespace, id })) ?? null;
  }

  /** Instances that this member looks after. */
  owned(namespace: string): readonly Instance[] {
    const { self } = this.seams.links;
    const all: Instance[] = [];
    for (const record of this.book.catalog.all()) {
      if (record.kind === "instance" && checkerOf(record) === self && record.namespace === namespace)
        all.push(record);
    }
    return all;
  }

  /** Records on which a peer and this member differ at this moment. @throws as the links do */
  async differences(member: NodeId): Promise<readonly Difference[]> {
    const marks: ReadonlyMap<string, Mark | null> = await this.spread.differences(member);
    const keys = [...marks.keys()];
    const there = new Map<string, RegistryRecord>();
    for (let at = 0; at < keys.length; at += recordsPerMessageMax) {
      const records = await this.spread.fetch(member, keys.slice(at, at + recordsPerMessageMax));
      for (const record of records) there.set(keyOf(record), record);
    }
    return keys.map((key) => ({
      key,
      member,
      here: this.book.catalog.get(key) ?? null,
      there: there.get(key) ?? null,
    }));
  }

  // --- the other members

  /** Waits until the members that respond in time know the mode of every namespace. Never rejects. */
  async announceModes(): Promise<void> {
    const { links } = this.seams;
    const question = encodeMessage({ kind: "catch-up" });
    const peers = links.peers().filter((peer) => !this.liveness.isLost(peer));
    await Promise.allSettled(
      peers.map((peer) => links.request(peer, question, this.timing.requestTimeoutMs)),
    );
  }

  /** Answers another member. @throws RegistryFormatError; RangeError: a question of a newer member */
  async answer(peer: NodeId, bytes: Uint8Array): Promise<Uint8Array> {
    const question = readQuestion(bytes);
    if (question === null) throw new RangeError("this member does not know that question; upgrade it");
    switch (question.kind) {
      case "push":
        this.checkClock(peer, question.records);
        return encodeMessage(this.spread.answer(peer, question));
      case "digest":
      case "compare":
      case "fetch":
        return encodeMessage(this.spread.answer(peer, question));
      case "catch-up":
        await this.seams.catchUp?.();
        return encodeMessage({});
      case "beats":
        return encodeMessage({ verdicts: question.beats.map((beat) => this.caretaker.beat(beat)) });
      case "order":
        return encodeMessage({ isKnown: this.obey(question.key, question.order) });
      case "release":
        return encodeMessage({ released: this.caretaker.release(question.namespace, question.service) });
      case "indexes":
        this.indexExchange.receive(peer, question);
        return encodeMessage({});
      case "hears":
        return encodeMessage({ heardAgoMs: this.heardAgoMs(question.member) });
      case "probe":
        return encodeMessage({ isSilent: await this.caretaker.isSilent(question.key) });
      case "told":
        return encodeMessage({
          unconfirmed: await this.untoldHere(question.key, question.service, question.waitMs),
        });
    }
  }

  /** Stops; what the others have not heard of is sent first, if they can be reached. */
  async stop(): Promise<void> {
    this.cancelTick();
    await this.spread.flush();
    this.spread.stop();
    this.indexExchange.stop();
    this.beats.stop();
  }

  private tick(): void {
    const pausedMs = this.awake.look();
    if (pausedMs > 0) {
      this.emit({ kind: "paused", pausedMs });
      this.liveness.noteOwnPause();
    }
    const nowMs = this.seams.clock.now();
    this.liveness.tick();
    this.book.showLostHosts((member) => this.liveness.isLost(member));
    this.reclaim();
    this.noteCompany();
    this.spread.tick((peer) => this.liveness.isHeard(peer));
    this.indexRepair?.tick((peer) => this.liveness.isHeard(peer));
    this.indexExchange.tick((peer) => this.liveness.isHeard(peer));
    this.caretaker.tick();
    if (nowMs - this.tookOverAtMs >= takeOverMs) {
      this.tookOverAtMs = nowMs;
      this.takeOver();
    }
    if (nowMs - this.sweptAtMs >= sweepMs) {
      this.sweptAtMs = nowMs;
      for (const [key, untilMs] of this.bans) if (untilMs <= nowMs) this.bans.delete(key);
      this.signs.sweep();
      const count = this.book.catalog.sweep(this.seams.wallNow());
      if (count > 0) this.emit({ kind: "removals-forgotten", count });
    }
    this.cancelTick = this.seams.clock.setTimer(() => this.tick(), tickMs);
  }

  private noteRecord(key: string, record: RegistryRecord): void {
    this.noteBan(key, record);
    if (record.kind === "instance" && this.isStrayed(record)) this.strayed.add(key);
  }

  private isStrayed(instance: Instance): boolean {
    const { self } = this.seams.links;
    return hostMemberOf(instance) === self && instance.owner !== self;
  }

  /** Takes back instances of this host that another member adopted, or that a member of an earlier release took over. */
  private reclaim(): void {
    for (const key of this.strayed) {
      this.strayed.delete(key);
      const instance = this.book.instance(key);
      if (instance === null || !this.isStrayed(instance)) continue;
      const { isAdopted: _ended, ...reclaimed } = instance;
      this.book.write(reclaimed, 2);
    }
  }

  /** Counted from here and now: clocks of others say nothing. */
  private noteBan(key: string, record: RegistryRecord): void {
    if (record.kind === "removal" && record.reason === "operator")
      this.bans.set(key, this.seams.clock.now() + this.timing.banMs);
    else this.bans.delete(key);
  }

  /** Takes over this member's share of the floating instances of members that are lost. */
  private takeOver(): void {
    const { self } = this.seams.links;
    const { owners } = this.book.catalog;
    if (![...owners.keys()].some((owner) => this.liveness.isLost(owner))) return;
    const living = this.liveness.living();
    const orphans: Instance[] = [];
    for (const record of this.book.catalog.all()) {
      if (record.kind !== "instance" || !this.liveness.isLost(record.owner) || hostMemberOf(record) !== null)
        continue;
      if (caretakerOf(keyOf(record), living) === self) orphans.push(record);
      if (orphans.length === takeOverMax) break;
    }
    for (const orphan of orphans) this.book.write(orphan);
  }

  /** Whoever was alone for longer than removals are remembered may hold what others removed long ago. */
  private noteCompany(): void {
    const { links, clock } = this.seams;
    const peers = links.peers();
    if (peers.length === 0 || peers.some((peer) => this.liveness.isHeard(peer))) {
      if (this.aloneSinceMs !== null && clock.now() - this.aloneSinceMs >= removalLifeMs) this.forgetOthers();
      this.aloneSinceMs = null;
    } else {
      this.aloneSinceMs ??= clock.now();
    }
  }

  private forgetOthers(): void {
    const { self } = this.seams.links;
    for (const record of this.book.catalog.all()) {
      const isOwn = record.owner === self || (record.kind === "instance" && hostMemberOf(record) === self);
      if (!isOwn) this.book.forget(keyOf(record));
    }
  }

  private restore({ records, savedMs, reservedIndex = 0 }: NonNullable<RegistrySettings["restored"]>): void {
    const known = [...records];
    // The clock may have been set back since.
    const latestMs = known.reduce((latest, { changedUs }) => Math.max(latest, changedUs / 1000), savedMs);
    if (reservedIndex > 0) this.indexes.observe(reservedIndex);
    else if (known.length > 0)
      this.indexRepair = new IndexRepair(this.book, this.spread, this.seams.links.peers());
    this.directory.continueAbove(Math.round(latestMs * 1000));
    for (const record of known) {
      this.book.restore(record);
      this.noteRecord(keyOf(record), record);
    }
    if (this.seams.wallNow() - savedMs >= removalLifeMs && this.seams.links.peers().length > 0)
      this.forgetOthers();
    this.caretaker.resume();
  }

  /** The other member that takes an instance's heartbeats; null: this one does, having adopted it if necessary. */
  private ownerOf(key: string): NodeId | null {
    const checker = this.otherChecker(key);
    if (checker === null || !this.liveness.isLost(checker)) return checker;
    this.adopt(key);
    return null;
  }

  private otherChecker(key: string): NodeId | null {
    const instance = this.book.instance(key);
    const checker = instance === null ? null : checkerOf(instance);
    return checker === this.seams.links.self ? null : checker;
  }

  /**
   * Checks an instance from now on, because its client is here and its member does not respond. A host-bound instance is adopted
   * only if heartbeats are all that it needs: its probes would reach the wrong host from here.
   */
  private adopt(key: string): void {
    const instance = this.book.instance(key);
    if (instance === null || checkerOf(instance) === this.seams.links.self) return;
    // Two steps: a member that hears the instance wins over the verdict of one that does not.
    if (hostMemberOf(instance) === null) this.book.write(instance, 2);
    else if (livesByHeartbeats(instance)) this.book.write({ ...instance, isAdopted: true }, 2);
  }

  /** Has the member that checks an instance apply an order, so that it meets no other change on its way, and commits it. */
  private async order(key: string, order: Order): Promise<boolean> {
    // A member of an earlier release ignores the fence.
    if (!isMeant(this.book.instance(key), order)) return false;
    const checker = this.otherChecker(key);
    const isKnown =
      checker === null || this.liveness.isLost(checker)
        ? this.obey(key, order)
        : await this.forward(checker, key, order);
    if (isKnown) await this.commits.commit(key);
    return isKnown;
  }

  private async forward(checker: NodeId, key: string, order: Order): Promise<boolean> {
    try {
      const question = encodeMessage({ kind: "order", key, order });
      const answer = fieldsOf(
        await this.seams.links.request(checker, question, this.timing.requestTimeoutMs),
      );
      if (!answer.flag("isKnown")) return false;
      await this.pull(checker, key);
      return true;
    } catch (error) {
      this.spread.noteSilence(checker, error);
      return this.obey(key, order);
    }
  }

  private obey(key: string, order: Order): boolean {
    const instance = this.book.instance(key);
    if (!isMeant(instance, order)) return false;
    const { maintenance = instance.maintenance, isDraining = instance.isDraining } = order;
    const drain = order.fence === undefined ? "drain" : "drain-incarnation";
    const stamps = stampsAfter(
      order.maintenance === undefined ? drain : "maintenance",
      instance,
      this.book.nowUs(),
    );
    const isOwn = instance.owner === this.seams.links.self;
    if (isOwn && maintenance === instance.maintenance && isDraining === instance.isDraining)
      this.book.repeat(instance, stamps);
    else this.book.write({ ...instance, maintenance, isDraining, stamps }, isOwn ? 1 : 3);
    return true;
  }

  /** Who of this member's followers has not been told within that time that an instance goes. */
  private async untoldHere(key: string, service: string, waitMs: number): Promise<readonly string[]> {
    const { clock } = this.seams;
    const namespace = namespaceOf(key);
    const endMs = clock.now() + waitMs;
    while (this.directory.instance(key)?.isDraining === false) {
      if (clock.now() >= endMs)
        return [`everybody who looks at ${this.seams.links.nameOf(this.seams.links.self)}`];
      await this.wait(toldPollMs);
    }
    const index = this.directory.serviceIndex(namespace, service);
    const cachedUntilMs = this.directory.cachedUntilMs(namespace, service);
    for (;;) {
      const unconfirmed = this.directory.unconfirmed(namespace, service, index);
      const isCached = clock.now() < cachedUntilMs;
      if (unconfirmed.length === 0 && !isCached) return [];
      if (clock.now() >= endMs)
        return isCached
          ? [...unconfirmed, "somebody who was lost a moment ago, or uses an older answer"]
          : unconfirmed;
      await this.wait(toldPollMs);
    }
  }

  private wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.seams.clock.setTimer(resolve, ms);
    });
  }

  /** For other members, in whole milliseconds. */
  private heardAgoMs(member: NodeId): number | null {
    const agoMs = this.seams.links.heardAgoMs(member);
    return agoMs === null ? null : Math.round(agoMs);
  }

  private async isSilentElsewhere(instance: Instance): Promise<boolean> {
    const { links } = this.seams;
    const peer = links.peers().find((candidate) => this.liveness.isHeard(candidate));
    if (peer === undefined) return true;
    try {
      const question = encodeMessage({ kind: "probe", key: keyOf(instance) });
      return fieldsOf(await links.request(peer, question, 10_000)).flag("isSilent");
    } catch {
      return false;
    }
  }

  private describeLosses({ lost, size }: Excess): string {
    const missing = this.liveness.missing().map((peer) => this.seams.links.nameOf(peer));
    const where =
      missing.length === 0
        ? ""
        : `; ${this.seams.links.nameOf(this.seams.links.self)} does not hear ${missing.join(", ")}`;
    return `${lost} of ${size} fell silent within a minute${where}`;
  }

  /** Says once what keeps a member that is heard from exchanging records. */
  private noteFailure(member: NodeId, error: unknown): void {
    const nowMs = this.seams.clock.now();
    let failure = this.failures.get(member);
    if (failure === undefined || nowMs - failure.lastMs > this.timing.compareMs * 2) {
      failure = { sinceMs: nowMs, lastMs: nowMs, isTold: false };
      this.failures.set(member, failure);
    }
    failure.lastMs = nowMs;
    if (failure.isTold || nowMs - failure.sinceMs < this.timing.suspicionMs || !this.liveness.isHeard(member))
      return;
    failure.isTold = true;
    const message = error instanceof Error ? error.message : String(error);
    this.emit({ kind: "exchange-failed", member, message });
  }

  private checkClock(member: NodeId, records: readonly RegistryRecord[]): void {
    const latestMs = Math.max(...records.map(({ fence }) => fence / 1000));
    const aheadMs = Math.round(latestMs - this.seams.wallNow());
    if (aheadMs > clockAheadMs) this.emit({ kind: "clock-ahead", member, aheadMs });
  }
}

/** Between two looks at an instance whose client went without a word. */
const secondLookMs = 1000;

/** Within so long whoever is told nothing any more notices it. */
const lostFollowerMs = 15_000;

/** Instances that are taken over in one turn. */
const takeOverMax = 500;

/** Checks as registered, with the state that those of the same name have, if anybody looks after it. */
function mergedChecks(
  { checks }: Registration,
  former: Instance | null,
  replaces: boolean,
  nowMs: number,
): readonly Check[] {
  const merged = checks.map((check): Check => {
    const known = former?.checks.find(({ id }) => id === check.id);
    if (known === undefined) return { ...check, sinceMs: nowMs, isSilent: false };
    const { status, output, sinceMs } = known;
    // Who registers is not silent, whatever he was.
    const isSilent = known.isSilent && check.probe.kind !== "ttl";
    // Nobody looks, so what is said now is the state.
    if (check.probe.kind === "none")
      return { ...check, sinceMs: check.status === status ? sinceMs : nowMs, isSilent: false };
    return { ...check, status, output, sinceMs, isSilent };
  });
  if (replaces || former === null) return merged;
  // Checks keep their places, or a repeated registration would be a change.
  return [...new Map([...former.checks, ...merged].map((check) => [check.id, check])).values()];
}

function changesStatus(beat: Beat, instance: Instance | null): boolean {
  const isChanged = ({ id, probe, status }: Check): boolean =>
    probe.kind === "ttl" && id === (beat.check ?? id) && status !== beat.status;
  return instance?.checks.some(isChanged) === true;
}

function isMeant(instance: Instance | null, { fence }: Order): instance is Instance {
  return instance !== null && instance.fence === (fence ?? instance.fence);
}

function livesByHeartbeats({ checks }: Instance): boolean {
  const kinds = checks.map(({ probe }) => probe.kind);
  return (
    kinds.includes("ttl") && kinds.every((kind) => kind === "ttl" || kind === "none" || kind === "alias")
  );
}

/** Which limit a registration exceeds; null: none. */
function excessOf(registration: Registration): string | null {
  try {
    readRegistration(registration);
    return null;
  } catch (error) {
    if (error instanceof RegistryFormatError) return error.message;
    throw error;
  }
}

/** Whether a draft says nothing new. Both are plain values; the order of their fields is that of `draft`. */
function isSame(draft: object, former: Instance): boolean {
  const known = former as unknown as Readonly<Record<string, unknown>>;
  return Object.entries(draft).every(
    ([name, value]) => JSON.stringify(value) === JSON.stringify(known[name]),
  );
}

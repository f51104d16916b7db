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
import { BeatDesk } from "./peers/beat-desk.ts";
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
import {
  type Check,
  type Instance,
  keyOf,
  namespaceOf,
  type Registration,
  type RegistryRecord,
} from "./records/instance.ts";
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
export const registryTimingDefault: RegistryTiming = Object.freeze({
  gatherMs: 50,
  compareMs: 5000,
  requestTimeoutMs: 1000,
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
  readonly restored?: { readonly records: Iterable<RegistryRecord>; readonly savedMs: number };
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
};

/** What came of a registration. `removed`: by hand a moment ago; `taken`: somebody else has the id; `full`: there is no room. */
export type Registered =
  | { readonly ok: true; readonly instance: Instance }
  | { readonly ok: false; readonly code: "invalid" | "removed" | "taken" | "full"; readonly message: string };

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
  private readonly seams: RegistrySeams;
  private readonly timing: RegistryTiming;
  private readonly limits: RegistryLimits;
  private readonly emit: RegistryEventSink;
  private readonly book: RecordBook;
  private readonly awake: AwakeTime;
  private readonly signs: Signs;
  private readonly caretaker: Caretaker;
  private readonly liveness: Liveness;
  private readonly spread: Spread;
  private readonly beats: BeatDesk;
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
    this.book.subscribe(({ key, record }) => this.noteBan(key, record));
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
   * what is the same as before wakes nobody.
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
      isDraining: false,
      protection: former?.protection ?? null,
      flapping: former?.flapping ?? null,
    };
    const excess = draft.checks.length > registration.checks.length ? excessOf(draft) : null;
    if (excess !== null)
      return {
        ok: false,
        code: "invalid",
        message: `with the checks that ${draft.id} has already, ${excess}`,
      };
    if (former !== null && former.owner === this.seams.links.self && isSame(draft, former)) {
      this.caretaker.hear(key);
      return { ok: true, instance: former };
    }
    // A life that has ended, or one that its client ends, is followed by one with a fence of its own.
    if (former === null) this.book.begin(draft);
    else this.book.write(draft, registrationSteps);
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

  /** Removes an instance for good, wherever it was registered. False: there is none. */
  deregister(namespace: string, id: string, reason: "client" | "operator", by: string): boolean {
    const instance = this.book.instance(keyOf({ namespace, id }));
    if (instance === null) return false;
    const { service } = instance;
    this.book.write({ kind: "removal", namespace, service, id, reason, by });
    this.emit({ kind: "removed", namespace, service, id, reason, by });
    return true;
  }

  /** Takes reports about instances, whoever looks after them. Verdicts are in the order of the beats. */
  async report(beats: readonly Beat[]): Promise<readonly BeatVerdict[]> {
    const atMs = this.awake.now;
    const verdicts = await this.beats.report(beats, (key) => this.ownerOf(key));
    for (const [place, beat] of beats.entries()) {
      const instance = verdicts[place] === "taken" ? this.book.instance(beat.key) : null;
      if (instance !== null) this.signs.note(beat.key, beat.fence ?? instance.fence, beat, atMs);
    }
    return verdicts;
  }

  /** An instance's client went without a word: it is looked at now. */
  doubt(namespace: string, id: string): void {
    const key = keyOf({ namespace, id });
    // Nobody else knows that the client is gone.
    this.adopt(key);
    void this.caretaker.doubt(key);
    // The port of a process that is being killed may outlive its connections.
    this.seams.clock.setTimer(() => void this.caretaker.doubt(key), secondLookMs);
  }

  /** Takes an instance out of service, or back. False: there is none. */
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
   * can be reached, and until answers that were given are too old to be used.
   */
  async drain(namespace: string, id: string, limitMs: number): Promise<DrainReport> {
    const key = keyOf({ namespace, id });
    if (!(await this.order(key, { isDraining: true }))) return { isKnown: false, unconfirmed: [] };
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

  /** What this member knows of an ID: the instance, or its removal. */
  record(namespace: string, id: string): RegistryRecord | null {
    return this.book.catalog.get(keyOf({ namespace, id })) ?? null;
  }

  /** Instances that this member looks after. */
  owned(namespace: string): readonly Instance[] {
    const { self } = this.seams.links;
    const all: Instance[] = [];
    for (const record of this.book.catalog.all()) {
      if (record.kind === "instance" && record.owner === self && record.namespace === namespace)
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
      case "beats":
        return encodeMessage({ verdicts: question.beats.map((beat) => this.caretaker.beat(beat)) });
      case "order":
        return encodeMessage({ isKnown: this.obey(question.key, question.order) });
      case "release":
        return encodeMessage({ released: this.caretaker.release(question.namespace, question.service) });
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
    this.beats.stop();
  }

  private tick(): void {
    const pausedMs = this.awake.look();
    if (pausedMs > 0) this.emit({ kind: "paused", pausedMs });
    const nowMs = this.seams.clock.now();
    this.liveness.tick();
    this.noteCompany();
    this.spread.tick((peer) => this.liveness.isHeard(peer));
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

  /** Counted from here and now: clocks of others say nothing. */
  private noteBan(key: string, record: RegistryRecord): void {
    if (record.kind === "removal" && record.reason === "operator")
      this.bans.set(key, this.seams.clock.now() + this.timing.banMs);
    else this.bans.delete(key);
  }

  /** Looks after the instances of members that are lost, as far as they fall to this one. */
  private takeOver(): void {
    const { self } = this.seams.links;
    const { owners } = this.book.catalog;
    if (![...owners.keys()].some((owner) => this.liveness.isLost(owner))) return;
    const living = this.liveness.living();
    const orphans: Instance[] = [];
    for (const record of this.book.catalog.all()) {
      if (record.kind !== "instance" || !this.liveness.isLost(record.owner)) continue;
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
    for (const record of this.book.catalog.all()) if (record.owner !== self) this.book.forget(keyOf(record));
  }

  private restore({ records, savedMs }: NonNullable<RegistrySettings["restored"]>): void {
    const known = [...records];
    // The clock may have been set back since.
    const latestMs = known.reduce((latest, { changedUs }) => Math.max(latest, changedUs / 1000), savedMs);
    this.directory.continueAbove(Math.round(latestMs * 1000));
    for (const record of known) {
      this.book.restore(record);
      this.noteBan(keyOf(record), record);
    }
    if (this.seams.wallNow() - savedMs >= removalLifeMs && this.seams.links.peers().length > 0)
      this.forgetOthers();
    this.caretaker.resume();
  }

  private ownerOf(key: string): NodeId | null {
    const record = this.book.catalog.get(key);
    const { self } = this.seams.links;
    if (record?.kind !== "instance" || record.owner === self || this.liveness.isLost(record.owner)) {
      if (record?.kind === "instance" && record.owner !== self) this.adopt(key);
      return null;
    }
    return record.owner;
  }

  /** Looks after an instance from now on, since its member does not answer. */
  private adopt(key: string): void {
    const instance = this.book.instance(key);
    // Whoever was heard here wins over the verdict of a member that did not hear him.
    if (instance !== null && instance.owner !== this.seams.links.self) this.book.write(instance, 2);
  }

  /** Has an order carried out by whoever looks after the instance, so that it meets no other change on its way. */
  private async order(key: string, order: Order): Promise<boolean> {
    const owner = this.ownerOf(key);
    if (owner === null) return this.obey(key, order);
    const { links } = this.seams;
    try {
      const question = encodeMessage({ kind: "order", key, order });
      const answer = fieldsOf(await links.request(owner, question, this.timing.requestTimeoutMs));
      if (!answer.flag("isKnown")) return false;
      for (const record of await this.spread.fetch(owner, [key])) this.book.receive(record, owner);
      return true;
    } catch (error) {
      this.spread.noteSilence(owner, error);
      this.adopt(key);
      return this.obey(key, order);
    }
  }

  private obey(key: string, order: Order): boolean {
    const instance = this.book.instance(key);
    if (instance === null) return false;
    const { maintenance = instance.maintenance, isDraining = instance.isDraining } = order;
    if (maintenance !== instance.maintenance || isDraining !== instance.isDraining)
      this.book.write({ ...instance, maintenance, isDraining });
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

/**
 * What somebody registers wins over all that other members found meanwhile of what was there before: each of their findings is
 * one step.
 */
const registrationSteps = 1000;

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
  return [...merged, ...former.checks.filter(({ id }) => !merged.some((check) => check.id === id))];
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

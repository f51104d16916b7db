/**
 * One member's part of the registry. A client that reaches it can register, send heartbeats and discover without any other member.
 */

import type { CancelTimer } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { Directory } from "./directory.ts";
import { DrainConfirmation } from "./drain-confirmation.ts";
import type { RegistryEventSink } from "./event.ts";
import { AwakeTime } from "./health/awake-time.ts";
import { HealthChecker } from "./health/health-checker.ts";
import type { Excess } from "./health/losses.ts";
import { RecentReports } from "./health/recent-reports.ts";
import type { IndexTable } from "./index-table.ts";
import { Ownership } from "./ownership.ts";
import { Gossip } from "./peers/gossip.ts";
import { GroupCommit } from "./peers/group-commit.ts";
import { HeartbeatHandler } from "./peers/heartbeat-handler.ts";
import { IndexExchange } from "./peers/index-exchange.ts";
import { IndexMigration } from "./peers/index-migration.ts";
import { Liveness } from "./peers/liveness.ts";
import {
  type Beat,
  type BeatVerdict,
  encodeMessage,
  fieldsOf,
  type Order,
  readQuestion,
  recordsPerMessageMax,
} from "./peers/messages.ts";
import { PeerWarnings } from "./peers/peer-warnings.ts";
import { RecordStore } from "./record-store.ts";
import { removalRetentionMs } from "./records/catalog.ts";
import { excessOf, isSame, mergedChecks } from "./records/draft.ts";
import { type Hiding, withHiding } from "./records/hiding.ts";
import { checkerOf, hostMemberOf } from "./records/host-binding.ts";
import {
  type Check,
  type Instance,
  keyOf,
  type Registration,
  type RegistryRecord,
  type Stamps,
} from "./records/instance.ts";
import { registrationSteps, resumed, stampsAfter } from "./records/later-wins.ts";
import { needsPacking } from "./records/packed-tags.ts";
import { clipText } from "./records/read-record.ts";
import type { Mark } from "./records/version.ts";
import type { RegistrySeams } from "./seams.ts";
import {
  type RegistryLimits,
  type RegistrySettings,
  type RegistryTiming,
  registryLimitsDefault,
  registryTimingDefault,
} from "./settings.ts";

/** Options of a registration. */
export type RegisterOptions = {
  /** Starts a new incarnation, after which requests for the previous one are rejected. Default false. */
  readonly isNewLife?: boolean;
  /** The client re-registers automatically after finding the instance gone, so a drain and maintenance stay. Default false. */
  readonly isAutomatic?: boolean;
  /** Removes existing checks that the registration omits. Default true. */
  readonly replacesChecks?: boolean;
  /**
   * The caller's previous fence, so that a process that has since taken over the ID keeps it. Default null: replace any
   * holder.
   */
  readonly formerFence?: number | null;
  /** Changes only the live incarnation that has `formerFence`, and keeps its drain. Default false. */
  readonly isUpdate?: boolean;
};

/**
 * The result of a registration. `removed`: an operator has just removed the instance. `taken`: another process has the
 * ID. `full`: the limit is reached. `gone`: the incarnation to update is not registered here.
 */
export type Registered =
  | { readonly ok: true; readonly instance: Instance }
  | {
      readonly ok: false;
      readonly code: "invalid" | "removed" | "taken" | "full" | "gone";
      readonly message: string;
    };

/** How stale this member's responses may be. */
export type Staleness = {
  /** The names of the members with which this member has no contact. */
  readonly missing: readonly string[];
  /** Milliseconds since the last contact with the longest-silent member that owns instances. */
  readonly ageMs: number;
};

/** The result of a drain: the clients that may still send calls to the instance. */
export type DrainReport = { readonly isKnown: boolean; readonly unconfirmed: readonly string[] };

/** A record on which two members differ; null: one does not have it. */
export type Difference = {
  readonly key: string;
  readonly member: NodeId;
  readonly here: RegistryRecord | null;
  readonly there: RegistryRecord | null;
};

const tickMs = 100;
/** The interval while the registry is unused, which saves an idle member most of its wake-ups. */
const unusedTickMs = 500;
/** A tick that is later than this indicates a process pause. */
const gapMs = 1000;
const sweepMs = 60_000;

/** The registry of one member. */
export class RegistryNode {
  /** The visible instances, by namespace and service. */
  readonly directory: Directory;
  /** The indexes of blocking queries. */
  readonly indexes: IndexTable;
  private readonly indexExchange: IndexExchange;
  private indexMigration: IndexMigration | null = null;
  private readonly seams: RegistrySeams;
  private readonly timing: Required<RegistryTiming>;
  private readonly limits: RegistryLimits;
  private readonly emit: RegistryEventSink;
  private readonly recordStore: RecordStore;
  private readonly awake: AwakeTime;
  private readonly recentReports: RecentReports;
  private readonly healthChecker: HealthChecker;
  private readonly liveness: Liveness;
  private readonly gossip: Gossip;
  private readonly beats: HeartbeatHandler;
  private readonly commits: GroupCommit;
  private readonly ownership: Ownership;
  private readonly drains: DrainConfirmation;
  private readonly warnings: PeerWarnings;
  /** The instances that an operator recently removed, as far as this member knows, and when each ban ends. */
  private readonly bans = new Map<string, number>();
  private cancelTick: CancelTimer;
  private readonly hasRestarted: boolean;
  private isResting = false;
  private sweptAtMs: number;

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
    this.recordStore = new RecordStore({ self: links.self, wallNow, removalsMax, journal });
    this.directory = this.recordStore.directory;
    this.indexes = this.recordStore.indexes;
    const { requestTimeoutMs } = timing;
    this.indexExchange = new IndexExchange({ table: this.indexes, links, clock, requestTimeoutMs });
    this.awake = new AwakeTime(clock, gapMs);
    this.liveness = new Liveness({
      links,
      clock,
      timing,
      onLost: (member) => emit({ kind: "member-lost", member }),
      onBack: (member) => {
        this.warnings.noteBack(member);
        emit({ kind: "member-back", member });
      },
    });
    this.recentReports = new RecentReports(this.awake);
    this.healthChecker = new HealthChecker({
      self: links.self,
      recordStore: this.recordStore,
      awake: this.awake,
      recentReports: this.recentReports,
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
      offersFailing: seams.offersFailing ?? (() => false),
      describeLosses: (excess) => this.describeLosses(excess),
    });
    this.gossip = new Gossip({
      recordStore: this.recordStore,
      links,
      clock,
      timing,
      onFailure: (member, error) => this.warnings.noteFailure(member, error),
    });
    this.beats = new HeartbeatHandler({
      links,
      clock,
      timing,
      otherChecker: (key) => this.ownership.otherChecker(key),
      isChange: (beat) => this.changesStatus(beat),
      timeoutUs: () => this.timeoutUs(),
      pull: (member, keys) => this.pull(member, keys),
      take: (beat) => this.healthChecker.beat(beat),
      adopt: (key) => this.ownership.adopt(key),
      onSilence: (owner, error) => this.gossip.noteSilence(owner, error),
    });
    this.commits = new GroupCommit({ clock, journal, gossip: this.gossip, timing });
    const { recordStore, liveness, directory } = this;
    this.ownership = new Ownership({ recordStore, liveness, links, clock });
    this.drains = new DrainConfirmation({ directory, links, clock, requestTimeoutMs });
    this.warnings = new PeerWarnings({ clock, wallNow, liveness, timing, emit });
    this.recordStore.subscribe(({ key, record }) => {
      this.noteBan(key, record);
      if (this.isResting) this.armTick(false);
    });
    this.hasRestarted = (settings.restored?.savedMs ?? 0) > 0;
    if (settings.restored !== undefined) this.restore(settings.restored);
    const nowMs = clock.now();
    this.sweptAtMs = nowMs;
    this.cancelTick = clock.setTimer(() => this.tick(), tickMs);
  }

  /** Instances that are registered, and removals that are remembered. */
  get counts(): { readonly instances: number; readonly removals: number; readonly owned: number } {
    const { instanceCount, removalCount } = this.recordStore.catalog;
    return { instances: instanceCount, removals: removalCount, owned: this.healthChecker.size };
  }

  // --- registering

  /**
   * Registers or updates an instance, which this member checks from now on. Existing checks keep their state, and an
   * unchanged registration wakes no follower. Acknowledge it only after {@link commit}.
   */
  register(registration: Registration, options: RegisterOptions = {}): Registered {
    const key = keyOf(registration);
    const known = this.recordStore.catalog.get(key);
    if (known?.kind === "removal" && options.isAutomatic === true) {
      const waitMs = (this.bans.get(key) ?? 0) - this.seams.clock.now();
      if (waitMs > 0) {
        const message = `${registration.id} was removed by hand (${known.by}); it may re-register automatically in ${Math.ceil(waitMs / 1000)} s`;
        return { ok: false, code: "removed", message };
      }
    }
    if (known?.kind === "instance" && known.fence > (options.formerFence ?? known.fence)) {
      const message = `${registration.id} was registered again by another process, at ${known.address}:${known.port}`;
      return { ok: false, code: "taken", message };
    }
    const former = known?.kind === "instance" && options.isNewLife !== true ? known : null;
    const isUpdate = options.isUpdate === true;
    if (isUpdate && (former === null || former.fence !== (options.formerFence ?? former.fence))) {
      const message = `this incarnation of ${registration.id} is not registered; register it again`;
      return { ok: false, code: "gone", message };
    }
    if (known?.kind !== "instance" && this.recordStore.catalog.instanceCount >= this.limits.instancesMax) {
      const message = `there are ${this.limits.instancesMax} instances already, which is this member's limit`;
      return { ok: false, code: "full", message };
    }
    const nowMs = Math.round(this.seams.wallNow());
    // After an outage of the registry, all processes register again at once. They must not all wait for their next probe.
    const isSameProcess =
      known?.kind === "instance" && options.isAutomatic === true && known.fence === options.formerFence;
    const probed = isSameProcess
      ? { ...known, checks: known.checks.filter(({ probe, isSilent }) => probe.kind !== "ttl" && !isSilent) }
      : null;
    const draft: Omit<Instance, "fence" | "seq" | "owner" | "changedUs"> = {
      ...registration,
      kind: "instance",
      checks: mergedChecks(
        registration,
        former ?? probed,
        former === null || (options.replacesChecks ?? true),
        nowMs,
      ),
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
    const atUs = this.recordStore.nowAfter(former === null ? (options.formerFence ?? 0) : 0);
    const stamps = stampsAfter(isUpdate ? "update" : "register", known, atUs);
    if (former?.owner === this.seams.links.self && former.isAdopted !== true && isSame(draft, former)) {
      // It must still win over a deregistration that this member has not heard of yet.
      this.recordStore.repeat(former, stamps);
      this.healthChecker.hear(key);
      return { ok: true, instance: former };
    }
    // An incarnation that has ended, or that its client ends, is followed by one with a fence of its own.
    if (former === null) {
      const { idUs, contentUs } = stamps;
      const kept = options.isAutomatic === true ? resumed(known, options.formerFence ?? 0, idUs) : null;
      this.recordStore.begin({ ...draft, stamps: { idUs, contentUs }, ...kept }, atUs);
    } else this.recordStore.write({ ...draft, stamps }, registrationSteps);
    this.healthChecker.hear(key);
    const instance = this.recordStore.instance(key);
    if (instance === null) throw new RangeError(`${key} was removed during its registration`);
    this.recentReports.note(key, instance.fence, null, this.awake.now);
    if (former === null) {
      const { namespace, service, id } = instance;
      this.emit({ kind: "registered", namespace, service, id });
    }
    return { ok: true, instance };
  }

  /**
   * Removes an instance permanently, wherever it was registered; with a fence, only that incarnation. Returns false if
   * there is none. Acknowledge it only after {@link commit}.
   */
  deregister(
    namespace: string,
    id: string,
    reason: "client" | "operator",
    by: string,
    fence: number | null = null,
  ): boolean {
    const instance = this.recordStore.instance(keyOf({ namespace, id }));
    if (instance === null || instance.fence !== (fence ?? instance.fence)) return false;
    const { service } = instance;
    const stamps = stampsAfter(
      fence === null ? "deregister" : "deregister-incarnation",
      instance,
      this.recordStore.nowUs(),
    );
    this.recordStore.write({ kind: "removal", namespace, service, id, reason, by, stamps });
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
    const changing = new Set<Beat>();
    const verdicts = await this.beats.report(beats, (beat) => {
      if (this.changesStatus(beat)) changing.add(beat);
      return this.ownership.ownerOf(beat.key);
    });
    for (const [place, beat] of beats.entries()) {
      const instance = verdicts[place] === "taken" ? this.recordStore.instance(beat.key) : null;
      if (instance !== null) this.recentReports.note(beat.key, beat.fence ?? instance.fence, beat, atMs);
    }
    if (changing.size === 0) return verdicts;
    const changed = beats.filter((beat, place) => changing.has(beat) && verdicts[place] === "taken");
    await Promise.allSettled(changed.map(({ key }) => this.commits.commit(key)));
    return verdicts;
  }

  private changesStatus(beat: Beat): boolean {
    const isChanged = ({ id, probe, status }: Check): boolean =>
      probe.kind === "ttl" && id === (beat.check ?? id) && status !== beat.status;
    return this.recordStore.instance(beat.key)?.checks.some(isChanged) === true;
  }

  private async pull(peer: NodeId, keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += recordsPerMessageMax) {
      const records = await this.gossip.fetch(peer, keys.slice(at, at + recordsPerMessageMax));
      for (const record of records) this.recordStore.receive(record, peer);
    }
  }

  /** An instance has just reported on a stream, which is open until `ended` is aborted. @internal */
  noteStream(namespace: string, id: string, ended: AbortSignal): void {
    this.recentReports.noteStream(keyOf({ namespace, id }), ended);
  }

  /** The connection of an instance's client broke: the instance is probed now. */
  doubt(namespace: string, id: string): void {
    const key = keyOf({ namespace, id });
    const instance = this.recordStore.instance(key);
    if (instance === null) return;
    // No other member knows that the client is gone.
    if (hostMemberOf(instance) === null) this.ownership.adopt(key);
    const brokeAtMs = this.awake.now;
    void this.healthChecker.doubt(key);
    // The port of a process that is being killed may outlive its connections.
    this.seams.clock.setTimer(() => {
      if (this.recordStore.instance(key)?.fence === instance.fence)
        void this.healthChecker.doubt(key, brokeAtMs);
    }, recheckMs);
  }

  /** Takes an instance out of service, or back. False: there is none. @throws as {@link commit} does */
  setMaintenance(namespace: string, id: string, reason: string | null): Promise<boolean> {
    return this.order(keyOf({ namespace, id }), { maintenance: reason });
  }

  /**
   * Hides an instance or shows it again, and takes it over. This is a member's verdict, so a client's concurrent operation wins.
   * Returns false if the instance has changed since it was read, or has no room for the mark.
   */
  setHiding(read: Instance, hiding: Hiding): boolean {
    const instance = this.recordStore.instance(keyOf(read));
    if (instance?.fence !== read.fence || instance.changedUs !== read.changedUs) return false;
    const marked = withHiding(instance, hiding);
    if (marked !== instance) this.recordStore.write(marked);
    return marked !== instance;
  }

  /** Releases a service's protected instances at every reachable member, and returns their number. */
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
    const here = this.healthChecker.release(namespace, service);
    const released = (await Promise.all(elsewhere)).reduce((total, count) => total + count, here);
    return { released, missingMembers: missingMembers.sort() };
  }

  /**
   * Hides an instance from its service's followers. Waits until those on this and all reachable members have confirmed,
   * and until cached responses have expired. With a fence, only that incarnation is drained.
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
    const service = this.recordStore.catalog.get(key)?.service;
    if (service === undefined) return { isKnown: false, unconfirmed: [] };
    await this.gossip.flush();
    return { isKnown: true, unconfirmed: await this.untold(key, service, limitMs) };
  }

  /**
   * Waits up to the time limit, and returns the clients on any member that may still call a draining or removed
   * instance. Also works for instances that other components show in the directory.
   */
  untold(key: string, service: string, limitMs: number): Promise<readonly string[]> {
    return this.drains.unconfirmed(key, service, limitMs);
  }

  /** After a restart, makes drains wait for the former followers, which use their last lists until they have reconnected. */
  expectFollowers(): void {
    if (this.hasRestarted) this.drains.reconnectingUntilMs = this.seams.clock.now() + reconnectMs;
  }

  /** A follower of a service went silent. Until it notices that, it may use its last list, so drains wait for that long. */
  noteLostFollower(namespace: string, service: string): void {
    this.directory.noteCached(namespace, service, this.seams.clock.now() + lostFollowerMs);
  }

  // --- queries

  /** The current staleness of this member's responses. */
  standing(): Staleness {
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
    return this.recordStore.instance(keyOf({ namespace, id }));
  }

  /** The removals of a namespace that this member remembers. */
  *removals(namespace: string): Iterable<RegistryRecord> {
    for (const record of this.recordStore.catalog.all())
      if (record.kind === "removal" && record.namespace === namespace) yield record;
  }

  /** What this member knows of an ID: the instance, or its removal. */
  record(namespace: string, id: string): RegistryRecord | null {
    return this.recordStore.catalog.get(keyOf({ namespace, id })) ?? null;
  }

  /** The instances that this member checks. */
  owned(namespace: string): readonly Instance[] {
    const { self } = this.seams.links;
    const all: Instance[] = [];
    for (const record of this.recordStore.catalog.all()) {
      if (record.kind === "instance" && checkerOf(record) === self && record.namespace === namespace)
        all.push(record);
    }
    return all;
  }

  /** Records on which a peer and this member differ at this moment. @throws as the links do */
  async differences(member: NodeId): Promise<readonly Difference[]> {
    const marks: ReadonlyMap<string, Mark | null> = await this.gossip.differences(member);
    const keys = [...marks.keys()];
    const there = new Map<string, RegistryRecord>();
    for (let at = 0; at < keys.length; at += recordsPerMessageMax) {
      const records = await this.gossip.fetch(member, keys.slice(at, at + recordsPerMessageMax));
      for (const record of records) there.set(keyOf(record), record);
    }
    return keys.map((key) => ({
      key,
      member,
      here: this.recordStore.catalog.get(key) ?? null,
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

  /**
   * Responds to another member's request.
   * @throws RegistryFormatError; RangeError for an unknown request from a newer member
   */
  async answer(peer: NodeId, bytes: Uint8Array): Promise<Uint8Array> {
    const question = readQuestion(bytes);
    if (question === null) throw new RangeError("this member does not support that request; upgrade it");
    switch (question.kind) {
      case "push":
        this.warnings.checkClock(peer, question.records);
        return encodeMessage(this.gossip.answer(peer, question));
      case "digest":
      case "compare":
      case "fetch":
        return encodeMessage(this.gossip.answer(peer, question));
      case "catch-up":
        await this.seams.catchUp?.();
        return encodeMessage({});
      case "beats": {
        const isOvertaken = (beat: Beat): boolean =>
          this.changesStatus(beat) && this.isOvertaken(beat.key, "statusUs", question.timeoutUs);
        return encodeMessage({ verdicts: this.beats.answer(question.beats, isOvertaken) });
      }
      case "order": {
        const { key, order, timeoutUs } = question;
        const isOvertaken = this.isOvertaken(
          key,
          order.maintenance === undefined ? "idUs" : "maintenanceUs",
          timeoutUs,
        );
        return encodeMessage({ isKnown: isOvertaken || this.obey(key, order), isOvertaken });
      }
      case "release":
        return encodeMessage({ released: this.healthChecker.release(question.namespace, question.service) });
      case "indexes":
        this.indexExchange.receive(peer, question);
        return encodeMessage({});
      case "hears":
        return encodeMessage({ heardAgoMs: this.heardAgoMs(question.member) });
      case "probe":
        return encodeMessage({ isSilent: await this.healthChecker.isSilent(question.key) });
      case "told":
        return encodeMessage({
          unconfirmed: await this.drains.unconfirmedHere(question.key, question.service, question.waitMs),
        });
    }
  }

  /** Stops the registry, after sending pending changes to the reachable members. */
  async stop(): Promise<void> {
    this.cancelTick();
    this.isResting = false;
    await this.gossip.flush();
    this.gossip.stop();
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
    this.recordStore.showLostHosts((member) => this.liveness.isLost(member));
    this.ownership.tick();
    this.gossip.tick((peer) => this.liveness.isHeard(peer));
    this.indexMigration?.tick((peer) => this.liveness.isHeard(peer));
    this.indexExchange.tick((peer) => this.liveness.isHeard(peer));
    this.healthChecker.tick();
    if (nowMs - this.sweptAtMs >= sweepMs) {
      this.sweptAtMs = nowMs;
      for (const [key, untilMs] of this.bans) if (untilMs <= nowMs) this.bans.delete(key);
      this.recentReports.sweep();
      const count = this.recordStore.catalog.sweep(this.seams.wallNow());
      if (count > 0) this.emit({ kind: "removals-forgotten", count });
    }
    const isUnused = this.counts.instances + this.counts.removals + this.indexes.size === 0;
    this.armTick(isUnused && this.awake.now > this.timing.suspicionMs);
  }

  private armTick(isResting: boolean): void {
    this.cancelTick();
    this.isResting = isResting;
    const { clock, periodicTimers = clock } = this.seams;
    const tick = (): void => this.tick();
    this.cancelTick = isResting ? periodicTimers.setTimer(tick, unusedTickMs) : clock.setTimer(tick, tickMs);
  }

  /** Timed from now on the local clock, because other members' clocks are not comparable. */
  private noteBan(key: string, record: RegistryRecord): void {
    if (record.kind === "removal" && record.reason === "operator")
      this.bans.set(key, this.seams.clock.now() + this.timing.banMs);
    else this.bans.delete(key);
  }

  private restore({ records, savedMs, reservedIndex = 0 }: NonNullable<RegistrySettings["restored"]>): void {
    const known = [...records];
    // The clock may have been set back since.
    const latestMs = known.reduce((latest, { changedUs }) => Math.max(latest, changedUs / 1000), savedMs);
    if (reservedIndex > 0) this.indexes.observe(reservedIndex);
    else if (known.length > 0)
      this.indexMigration = new IndexMigration(this.recordStore, this.gossip, this.seams.links.peers());
    this.directory.continueAbove(Math.round(latestMs * 1000));
    for (const record of known) {
      this.recordStore.restore(record);
      this.noteBan(keyOf(record), record);
      this.ownership.note(keyOf(record), record);
    }
    if (this.seams.wallNow() - savedMs >= removalRetentionMs && this.seams.links.peers().length > 0)
      this.ownership.forgetOthers();
    this.healthChecker.resume();
  }

  /** Applies and commits an order at the member that checks the instance, so that it cannot race with another change. */
  private async order(key: string, order: Order): Promise<boolean> {
    // The checker may not know yet that the incarnation has ended.
    if (!isMeant(this.recordStore.instance(key), order)) return false;
    const checker = this.ownership.otherChecker(key);
    const isKnown =
      checker === null || this.liveness.isLost(checker)
        ? this.obey(key, order)
        : await this.forward(checker, key, order);
    if (isKnown) await this.commits.commit(key);
    return isKnown;
  }

  private async forward(checker: NodeId, key: string, order: Order): Promise<boolean> {
    try {
      const question = encodeMessage({ kind: "order", key, order, timeoutUs: this.timeoutUs() });
      const answer = fieldsOf(
        await this.seams.links.request(checker, question, this.timing.requestTimeoutMs),
      );
      if (!answer.flag("isKnown")) return false;
      await this.pull(checker, [key]);
      return !answer.flag("isOvertaken") || this.obey(key, order);
    } catch (error) {
      this.gossip.noteSilence(checker, error);
      return this.obey(key, order);
    }
  }

  private timeoutUs(): number {
    return this.recordStore.nowUs() + Math.round(this.timing.requestTimeoutMs * 1000);
  }

  /**
   * Whether an operation was made after a forwarded one had timed out. Its sender has acknowledged that one by then, so it must not
   * be applied again. If only the sender's clock is behind, the sender is still waiting, and applies it itself.
   */
  private isOvertaken(key: string, stamp: keyof Stamps, timeoutUs: number): boolean {
    return (this.recordStore.instance(key)?.stamps?.[stamp] ?? 0) > timeoutUs;
  }

  private obey(key: string, order: Order): boolean {
    const instance = this.recordStore.instance(key);
    if (!isMeant(instance, order)) return false;
    const { maintenance = instance.maintenance, isDraining = instance.isDraining } = order;
    const drain = order.fence === undefined ? "drain" : "drain-incarnation";
    const stamps = stampsAfter(
      order.maintenance === undefined ? drain : "maintenance",
      instance,
      this.recordStore.nowUs(),
    );
    const isOwn = instance.owner === this.seams.links.self;
    if (isOwn && maintenance === instance.maintenance && isDraining === instance.isDraining)
      this.recordStore.repeat(instance, stamps);
    else this.recordStore.write({ ...instance, maintenance, isDraining, stamps }, isOwn ? 1 : 3);
    return true;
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
        : `; ${this.seams.links.nameOf(this.seams.links.self)} has no contact with ${missing.join(", ")}`;
    return `${lost} of ${size} stopped responding within a minute${where}`;
  }
}

/** Between the two probes of an instance whose client's connection broke. */
const recheckMs = 1000;

/** A follower notices within this time that its connection is dead. */
const lostFollowerMs = 15_000;
/** Twice the longest pause between a client's attempts to connect. */
const reconnectMs = 4000;

function isMeant(instance: Instance | null, { fence }: Order): instance is Instance {
  return instance !== null && instance.fence === (fence ?? instance.fence);
}

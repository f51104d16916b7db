/**
 * Looks after the instances that this member owns: runs their checks, waits for their heartbeats, and draws the consequences.
 *
 * A member judges only what it owns. Heartbeats change nothing that others must know, so they cost no message; a change of state
 * is a new record. Times are those in which this member was awake.
 */

import type { NodeId, Random } from "@quorate/raft";
import type { RegistryEventSink } from "../event.ts";
import type { Beat, BeatVerdict } from "../peers/messages.ts";
import type { RecordBook, RecordChange } from "../record-book.ts";
import { checkerOf } from "../records/host-binding.ts";
import {
  type Check,
  type Health,
  healthOf,
  type Instance,
  keyOf,
  type RemovalReason,
} from "../records/instance.ts";
import { isFinal } from "../records/version.ts";
import type { ProbeResult, Prober } from "../seams.ts";
import type { AwakeTime } from "./awake-time.ts";
import { DueTimes } from "./due-times.ts";
import { type Excess, Losses } from "./losses.ts";
import { Restlessness } from "./restlessness.ts";
import type { Signs } from "./signs.ts";

/** Times in milliseconds. */
export type CareTiming = {
  /** Longest time until the first look at an instance. */
  readonly firstLookMs: number;
  /** Between two looks at an instance that is protected. */
  readonly verifyMs: number;
  /** An instance is protected for so long at most. */
  readonly protectionMs: number;
  /** An output that changes while the state does not is passed on so often at most. */
  readonly outputMs: number;
};

/** What a {@link Caretaker} stands on. */
export type CareParts = {
  readonly self: NodeId;
  readonly book: RecordBook;
  readonly awake: AwakeTime;
  readonly signs: Signs;
  readonly random: Random;
  readonly prober: Prober;
  readonly timing: CareTiming;
  readonly probesMax: number;
  readonly emit: RegistryEventSink;
  /** Whether another member, too, finds that an instance does not answer; true if there is nobody to ask. */
  readonly isSilentElsewhere: (instance: Instance) => Promise<boolean>;
  /** Where instances of a service were that fell silent: for the reason of a protection. */
  readonly describeLosses: (excess: Excess) => string;
};

/** What is remembered of one check. */
type CheckCare = {
  /** Between two looks, or reports. */
  readonly everyMs: number;
  /** When its heartbeat is late, or the next look is due. */
  dueMs: number;
  /** Results of the same kind in a row. */
  successes: number;
  failures: number;
  isRunning: boolean;
  /** Since when it is critical. */
  criticalSinceMs: number | null;
  /** An output that waits to be passed on. */
  output: string | null;
};

/** What is remembered of one instance. */
type Care = {
  readonly checks: Map<string, CheckCare>;
  readonly restlessness: Restlessness;
  /** When something good was heard of it here. */
  heardAtMs: number;
  changedAtMs: number;
  verifyAtMs: number;
  protectedAtMs: number;
  calmAtMs: number;
  /** A heartbeat that is late was forgiven once, since nobody was heard of at the time. */
  isForgiven: boolean;
};

const stepMs = 100;
/** Instances that are looked at in one turn. */
const looksPerTurnMax = 2000;
/** Below so many heartbeats that are waited for, silence of all says nothing about this member. */
const crowd = 3;
const lossWindowMs = 60_000;
const lossShare = 0.3;

/** Cares for the instances of one member. */
export class Caretaker {
  private readonly parts: CareParts;
  private readonly cares = new Map<string, Care>();
  private readonly due: DueTimes;
  private readonly losses = new Losses({ windowMs: lossWindowMs, share: lossShare });
  /** Instances that are waited for to report. */
  private readonly reporting = new Set<string>();
  private lastBeatMs: number;
  private running = 0;

  constructor(parts: CareParts) {
    this.parts = parts;
    this.due = new DueTimes(stepMs, parts.awake.now);
    this.lastBeatMs = parts.awake.now;
    parts.book.subscribe((change) => this.note(change));
  }

  /** Instances that are looked after here. */
  get size(): number {
    return this.cares.size;
  }

  /** Begins to look after everything that this member owns, after a start. */
  resume(): void {
    for (const record of this.parts.book.catalog.all()) {
      if (record.kind === "instance" && checkerOf(record) === this.parts.self) this.begin(record, 1);
    }
  }

  /** To be called often. */
  tick(): void {
    const nowMs = this.parts.awake.now;
    for (const key of this.due.take(nowMs, looksPerTurnMax)) this.look(key);
    this.losses.sweep(nowMs);
  }

  /** Takes a report about an instance that this member owns. */
  beat(beat: Beat): BeatVerdict {
    const { book, awake } = this.parts;
    const record = book.catalog.get(beat.key);
    // Of a life that has not been heard of here yet.
    if (record === undefined || (beat.fence !== null && beat.fence > record.fence)) return "unknown-instance";
    if (record.kind === "removal" || (beat.fence !== null && beat.fence !== record.fence)) return "gone";
    const checks = record.checks.filter(({ id, probe }) =>
      beat.check === null ? probe.kind === "ttl" : id === beat.check && probe.kind === "ttl",
    );
    if (checks.length === 0 && beat.check !== null) return "unknown-check";
    this.lastBeatMs = awake.now;
    for (const { id } of checks) {
      const output =
        beat.output ?? book.instance(beat.key)?.checks.find((check) => check.id === id)?.output ?? "";
      this.report(beat.key, id, { status: beat.status, output, isSilent: false });
    }
    return "taken";
  }

  /** An instance that this member owns was registered: whoever waits for its reports waits for as long as ever. */
  hear(key: string): void {
    const care = this.cares.get(key);
    const instance = this.parts.book.instance(key);
    if (care === undefined || instance === null) return;
    for (const { id, probe } of instance.checks) {
      const known = care.checks.get(id);
      if (probe.kind === "ttl" && known !== undefined)
        known.dueMs = Math.max(known.dueMs, this.parts.awake.now + probe.ttlMs);
    }
    this.schedule(key, care, instance);
  }

  /** Somebody has reason to think that an instance is dead: it is looked at now. */
  async doubt(key: string): Promise<void> {
    const { book, awake } = this.parts;
    const instance = book.instance(key);
    if (instance === null || !this.cares.has(key)) return;
    const doubtedAtMs = awake.now;
    const result = await this.probe(instance);
    // Its client may have found another member meanwhile.
    const isHeard = (this.cares.get(key)?.heardAtMs ?? doubtedAtMs) > doubtedAtMs;
    if (result?.isSilent === true && !isHeard) this.lapse(key, `its connection closed, and ${result.output}`);
  }

  /** How an instance looks from here: whether nothing answers. False if there is no way to look. */
  async isSilent(key: string): Promise<boolean> {
    const instance = this.parts.book.instance(key);
    if (instance === null) return false;
    const { signs } = this.parts;
    if (signs.within(key, instance.fence, this.patienceMs(instance)) !== null) return false;
    return (await this.probe(instance))?.isSilent === true;
  }

  /** Lets protected instances of a service go. Gives how many there were. */
  release(namespace: string, service: string): number {
    const held = this.parts.book.directory
      .instances(namespace, service)
      .filter((instance) => instance.protection !== null && checkerOf(instance) === this.parts.self);
    for (const instance of held) this.expire(instance, "released by an operator");
    return held.length;
  }

  // --- what changes

  private note(change: RecordChange): void {
    const { key, record, former, from } = change;
    this.noteLoss(key, record, former);
    if (from !== null && this.contradicts(change)) return;
    const { self, awake, book } = this.parts;
    const care = this.cares.get(key);
    if (record.kind === "removal" || checkerOf(record) !== self) {
      if (care === undefined) return;
      const isHeard = awake.now - care.heardAtMs < this.patienceMs(former);
      const isSilent =
        record.kind === "removal" ||
        (record.maintenance === null && record.checks.some((check) => check.isSilent));
      const isSameLife = former?.kind === "instance" && former.fence === record.fence;
      // Somebody who did not hear the instance judged it; here it was heard.
      if (
        from !== null &&
        isHeard &&
        isSilent &&
        isSameLife &&
        !isFinal(record) &&
        former.protection === null &&
        healthOf(former) !== "critical"
      ) {
        book.write(former);
        return;
      }
      this.end(key);
    } else {
      const isSameLife = former?.kind === "instance" && former.fence === record.fence;
      if (!isSameLife) this.end(key);
      // Whoever reported at another member has twice the time to find this one.
      this.begin(record, isSameLife && checkerOf(former) !== self ? 2 : 1);
    }
  }

  /** Answers a member that took an instance for silent which reported here: it lives, and is looked after here from now on. */
  private contradicts({ key, record, former }: RecordChange): boolean {
    if (former?.kind !== "instance" || isFinal(record)) return false;
    const reported = former.checks.filter(({ probe }) => probe.kind === "ttl");
    const patienceMs = this.patienceMs({ ...former, checks: reported });
    if (former.fence !== record.fence) {
      // A life that was begun elsewhere, by a call that came late, say, ended without a word, and this one reports here.
      const isOther = record.kind === "removal" && record.reason === "expired";
      if (!isOther || this.parts.signs.within(key, former.fence, patienceMs) === null) return false;
      this.parts.book.begin(former);
      return true;
    }
    const wasSilent = reported.some(({ isSilent }) => isSilent);
    const isNews =
      record.kind === "removal"
        ? record.reason === "expired" || wasSilent
        : (record.protection !== null && former.protection === null) ||
          (record.checks.some(isMissed) && !wasSilent);
    if (!isNews) return false;
    const sign = this.parts.signs.within(key, record.fence, patienceMs);
    if (sign === null) return false;
    const heard = (check: Check): Check => former.checks.find(({ id }) => id === check.id) ?? check;
    this.parts.book.write(
      record.kind === "removal"
        ? former
        : {
            ...record,
            protection: null,
            checks: record.checks.map((check) => (isMissed(check) ? heard(check) : check)),
          },
      2,
    );
    if (sign.beat !== null) this.beat(sign.beat);
    // The other may have looked, and be right.
    if (record.kind === "removal") void this.doubt(key);
    return true;
  }

  /** How long ago something good may have been heard that still counts. */
  private patienceMs(record: RecordChange["former"]): number {
    if (record?.kind !== "instance") return 0;
    const times = record.checks.map(({ probe, intervalMs }) =>
      probe.kind === "ttl" ? probe.ttlMs : 2 * intervalMs,
    );
    return Math.max(0, ...times);
  }

  private noteLoss(key: string, record: RecordChange["record"], former: RecordChange["former"]): void {
    const service = serviceOf(record);
    const nowMs = this.parts.awake.now;
    if (record.kind === "removal") {
      const wasSilent = former?.kind === "instance" && former.checks.some(({ isSilent }) => isSilent);
      if (record.reason === "expired" || (record.reason === "critical" && wasSilent))
        this.losses.note(service, key, true, nowMs);
      else if (isFinal(record)) this.losses.forget(service, key, nowMs);
    } else if (record.checks.some(({ isSilent }) => isSilent)) {
      const wasSilent = former?.kind === "instance" && former.checks.some(({ isSilent }) => isSilent);
      if (!wasSilent) this.losses.note(service, key, false, nowMs);
    } else {
      this.losses.forget(service, key, nowMs);
    }
  }

  /** Begins to care, or takes new checks into account; heartbeats get `lives` times their time. */
  private begin(instance: Instance, lives: number): void {
    const { awake, random, timing } = this.parts;
    const key = keyOf(instance);
    const nowMs = awake.now;
    let care = this.cares.get(key);
    if (care === undefined) {
      care = {
        checks: new Map(),
        restlessness: new Restlessness(),
        heardAtMs: Number.NEGATIVE_INFINITY,
        changedAtMs: Number.NEGATIVE_INFINITY,
        verifyAtMs: nowMs + timing.verifyMs,
        protectedAtMs: nowMs,
        calmAtMs: nowMs,
        isForgiven: false,
      };
      this.cares.set(key, care);
    }
    const ids = new Set(instance.checks.map(({ id }) => id));
    for (const id of care.checks.keys()) if (!ids.has(id)) care.checks.delete(id);
    for (const check of instance.checks) {
      const known = care.checks.get(check.id);
      const everyMs = check.probe.kind === "ttl" ? check.probe.ttlMs : check.intervalMs;
      if (known === undefined || known.everyMs !== everyMs) {
        const waitMs =
          check.probe.kind === "ttl"
            ? check.probe.ttlMs * lives
            : random.below(Math.max(1, Math.min(check.intervalMs, timing.firstLookMs)));
        care.checks.set(check.id, {
          everyMs,
          dueMs: nowMs + waitMs,
          successes: 0,
          failures: 0,
          isRunning: false,
          // Whoever can look does so before it draws conclusions from what others saw, or from what nobody did yet.
          criticalSinceMs: check.status === "critical" && !isLookedAt(check) ? nowMs : null,
          output: null,
        });
      } else if (check.status !== "critical") {
        known.criticalSinceMs = null;
      } else if (!isLookedAt(check)) {
        known.criticalSinceMs ??= nowMs;
      }
    }
    if (instance.checks.some(({ probe }) => probe.kind === "ttl")) this.reporting.add(key);
    else this.reporting.delete(key);
    this.schedule(key, care, instance);
  }

  private end(key: string): void {
    this.cares.delete(key);
    this.due.delete(key);
    this.reporting.delete(key);
  }

  // --- what is due

  private schedule(key: string, care: Care, instance: Instance): void {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const check of instance.checks) {
      const known = care.checks.get(check.id);
      if (known === undefined) continue;
      const isLate = check.probe.kind === "ttl" && (check.isSilent || instance.protection !== null);
      if (!known.isRunning && !isLate && check.probe.kind !== "none") dueMs = Math.min(dueMs, known.dueMs);
      if (known.criticalSinceMs !== null && check.removeAfterMs !== null)
        dueMs = Math.min(dueMs, known.criticalSinceMs + check.removeAfterMs);
      if (known.output !== null) dueMs = Math.min(dueMs, care.changedAtMs + this.parts.timing.outputMs);
    }
    if (instance.protection !== null) dueMs = Math.min(dueMs, care.verifyAtMs);
    if (instance.flapping !== null) dueMs = Math.min(dueMs, care.calmAtMs);
    if (dueMs < Number.POSITIVE_INFINITY) this.due.set(key, dueMs);
  }

  /** Does what is due for an instance, one thing at a time: each may change or end it. */
  private look(key: string): void {
    const { awake, book, timing } = this.parts;
    const nowMs = awake.now;
    for (const { id } of book.instance(key)?.checks ?? []) this.lookAt(key, id);
    let instance = book.instance(key);
    const care = this.cares.get(key);
    if (instance === null || care === undefined) return;
    if (instance.flapping !== null && care.calmAtMs <= nowMs) {
      instance = this.write(key, { ...instance, flapping: null });
    }
    if (instance.protection !== null && care.verifyAtMs <= nowMs) {
      care.verifyAtMs = nowMs + timing.verifyMs;
      if (nowMs - care.protectedAtMs >= timing.protectionMs) {
        this.expire(instance, "it was protected for as long as that is allowed");
        return;
      }
      void this.verify(instance);
    }
    this.schedule(key, care, instance);
  }

  private lookAt(key: string, id: string): void {
    const { awake, book, timing } = this.parts;
    const nowMs = awake.now;
    const instance = book.instance(key);
    const check = instance?.checks.find((candidate) => candidate.id === id);
    const care = this.cares.get(key);
    const known = care?.checks.get(id);
    if (instance === null || check === undefined || care === undefined || known === undefined) return;
    const { removeAfterMs, probe } = check;
    if (removeAfterMs !== null && known.criticalSinceMs !== null && instance.maintenance === null) {
      if (nowMs - known.criticalSinceMs >= removeAfterMs && check.status === "critical") {
        this.remove(instance, "critical", `${check.name} was critical for ${removeAfterMs / 1000} s`);
        return;
      }
    }
    if (known.output !== null && nowMs - care.changedAtMs >= timing.outputMs) {
      const { output } = known;
      known.output = null;
      this.write(key, { ...instance, checks: replaced(instance.checks, { ...check, output }) });
    }
    if (known.dueMs > nowMs || known.isRunning) return;
    if (probe.kind === "ttl") {
      if (!check.isSilent && instance.protection === null) this.miss(key, care, known, probe.ttlMs);
    } else if (probe.kind === "alias") {
      known.dueMs = nowMs + Math.max(stepMs, check.intervalMs);
      this.report(key, id, this.aliased(instance, probe.instance));
    } else if (probe.kind !== "none") {
      void this.run(key, instance, check, known);
    }
  }

  /** A heartbeat is late. */
  private miss(key: string, care: Care, known: CheckCare, ttlMs: number): void {
    const nowMs = this.parts.awake.now;
    const isDeaf = this.reporting.size >= crowd && nowMs - this.lastBeatMs >= ttlMs / 2;
    if (isDeaf && !care.isForgiven) {
      // Nobody at all reported lately: this member may be the one that is cut off, and they report elsewhere.
      care.isForgiven = true;
      known.dueMs = nowMs + ttlMs;
      return;
    }
    this.lapse(key, `TTL expired: nothing was reported within ${ttlMs / 1000} s`);
  }

  private async run(key: string, instance: Instance, check: Check, known: CheckCare): Promise<void> {
    const { awake, prober, probesMax } = this.parts;
    if (this.running >= probesMax) {
      known.dueMs = awake.now + stepMs;
      return;
    }
    known.isRunning = true;
    this.running++;
    const result = await prober(instance, check);
    this.running--;
    known.isRunning = false;
    known.dueMs = awake.now + check.intervalMs;
    const care = this.cares.get(key);
    if (care?.checks.get(check.id) !== known) return;
    this.report(key, check.id, result);
    const present = this.parts.book.instance(key);
    if (present !== null && this.cares.has(key)) this.schedule(key, care, present);
  }

  private aliased(instance: Instance, id: string): ProbeResult {
    const other = this.parts.book.instance(keyOf({ namespace: instance.namespace, id }));
    if (other === null) return { status: "critical", output: `there is no instance ${id}`, isSilent: false };
    const status = healthOf(other);
    return { status, output: `${id} is ${status}`, isSilent: false };
  }

  // --- what follows

  /** Takes the result of a look or a report. */
  private report(key: string, id: string, result: ProbeResult): void {
    const { awake, book } = this.parts;
    const care = this.cares.get(key);
    const known = care?.checks.get(id);
    const instance = book.instance(key);
    const check = instance?.checks.find((candidate) => candidate.id === id);
    if (care === undefined || known === undefined || instance === null || check === undefined) return;
    const nowMs = awake.now;
    if (check.probe.kind === "ttl") known.dueMs = nowMs + check.probe.ttlMs;
    if (!result.isSilent) {
      care.heardAtMs = nowMs;
      care.isForgiven = false;
    }
    const status = settledStatus(check, known, result.status);
    if (status === "critical") known.criticalSinceMs ??= nowMs;
    const isHeardAgain = instance.protection !== null && !result.isSilent;
    if (status === check.status && !isHeardAgain) {
      this.noteOutput(key, care, known, instance, check, result.output);
      return;
    }
    known.output = null;
    if (result.isSilent && status === "critical") {
      if (instance.protection !== null || this.protects(key, instance)) return;
    }
    const changed: Check = {
      ...check,
      status,
      output: result.output,
      sinceMs: status === check.status ? check.sinceMs : this.wallMs(),
      isSilent: status === "critical" && result.isSilent,
    };
    care.changedAtMs = nowMs;
    this.change(key, care, { ...instance, checks: replaced(instance.checks, changed), protection: null });
  }

  private noteOutput(
    key: string,
    care: Care,
    known: CheckCare,
    instance: Instance,
    check: Check,
    output: string,
  ): void {
    if (output === check.output) {
      known.output = null;
      return;
    }
    known.output = output;
    this.schedule(key, care, instance);
  }

  /** Nothing is heard of an instance any more: it is critical, or gone if its checks say so, or protected. */
  private lapse(key: string, output: string): void {
    const instance = this.parts.book.instance(key);
    const care = this.cares.get(key);
    if (instance === null || care === undefined || instance.protection !== null) return;
    if (this.protects(key, instance)) return;
    const reported = instance.checks.filter(({ probe }) => probe.kind === "ttl");
    this.fallSilent(
      care,
      instance,
      output,
      reported.length > 0 ? reported : instance.checks.filter(isLookedAt),
    );
  }

  private fallSilent(care: Care, instance: Instance, output: string, silent: readonly Check[]): void {
    const key = keyOf(instance);
    if (silent.some(({ probe, removeAfterMs }) => probe.kind === "ttl" && removeAfterMs === 0)) {
      this.remove(instance, "expired", output);
      return;
    }
    const sinceMs = this.wallMs();
    const checks = instance.checks.map((check) =>
      silent.includes(check)
        ? { ...check, status: "critical" as const, output, sinceMs, isSilent: true }
        : check,
    );
    this.change(key, care, { ...instance, checks, protection: null });
  }

  /** Keeps an instance in its last good state if too many of its service fell silent. */
  private protects(key: string, instance: Instance): boolean {
    const { awake, book, describeLosses, emit } = this.parts;
    const present = book.directory.size(instance.namespace, instance.service);
    const excess = this.losses.excess(serviceOf(instance), key, present, awake.now);
    if (excess === null) return false;
    const reason = describeLosses(excess);
    const care = this.cares.get(key);
    if (care !== undefined) {
      care.protectedAtMs = awake.now;
      care.verifyAtMs = awake.now;
    }
    this.write(key, { ...instance, protection: { sinceMs: this.wallMs(), reason } });
    const { namespace, service, id } = instance;
    emit({ kind: "protected", namespace, service, id, reason });
    return true;
  }

  /** Looks at a protected instance; it goes if another member does not reach it either. */
  private async verify(instance: Instance): Promise<void> {
    const result = await this.probe(instance);
    if (result === null || !result.isSilent) return;
    if (!(await this.parts.isSilentElsewhere(instance))) return;
    const present = this.parts.book.instance(keyOf(instance));
    if (present === null || present.protection === null || present.fence !== instance.fence) return;
    this.expire(present, result.output);
  }

  /** Looks at an instance in the way that it names, or whether its port is open; null: there is no way. */
  private async probe(instance: Instance): Promise<ProbeResult | null> {
    const look = instance.checks.find(isLookedAt) ?? connectionCheck(instance);
    return look === null ? null : this.parts.prober(instance, look);
  }

  private expire(instance: Instance, why: string): void {
    const care = this.cares.get(keyOf(instance));
    if (care === undefined) return;
    const silent = instance.checks.filter((check) => check.probe.kind === "ttl" || isLookedAt(check));
    this.fallSilent(care, { ...instance, protection: null }, why, silent);
  }

  private remove(instance: Instance, reason: RemovalReason, by: string): void {
    const { namespace, service, id } = instance;
    this.parts.signs.forget(keyOf(instance));
    this.parts.book.write({ kind: "removal", namespace, service, id, reason, by });
    this.parts.emit({ kind: "removed", namespace, service, id, reason, by });
  }

  /** Writes a change of state, and holds the instance back if there are too many. */
  private change(key: string, care: Care, instance: Instance): void {
    const { awake, book, emit } = this.parts;
    const former = book.instance(key);
    const isFall =
      former !== null &&
      worst(former) !== "critical" &&
      worst(instance) === "critical" &&
      former.maintenance === null;
    let { flapping } = instance;
    if (isFall && care.restlessness.fall(awake.now)) {
      const calmInMs = care.restlessness.calmInMs(awake.now);
      care.calmAtMs = awake.now + calmInMs;
      if (flapping === null)
        emit({ kind: "flapping", namespace: instance.namespace, service: instance.service, id: instance.id });
      flapping = { changes: care.restlessness.falls, untilMs: this.wallMs() + calmInMs };
    }
    const { namespace, service, id } = instance;
    const changed = this.write(key, { ...instance, flapping });
    const health = healthOf(changed);
    if (former === null || healthOf(former) !== health) {
      const output = changed.checks.find(({ status }) => status === health)?.output ?? "";
      emit({ kind: "health-changed", namespace, service, id, health, output });
    }
  }

  private write(key: string, instance: Instance): Instance {
    this.parts.book.write(instance);
    return this.parts.book.instance(key) ?? instance;
  }

  private wallMs(): number {
    return Math.round(this.parts.book.nowUs() / 1000);
  }
}

function serviceOf({ namespace, service }: { readonly namespace: string; readonly service: string }): string {
  return `${namespace}\n${service}`;
}

function worst(instance: Instance): Health {
  return healthOf({ ...instance, maintenance: null, flapping: null });
}

function replaced(checks: readonly Check[], changed: Check): readonly Check[] {
  return checks.map((check) => (check.id === changed.id ? changed : check));
}

/** Whether reports did not come in time. */
function isMissed({ probe, isSilent }: Check): boolean {
  return probe.kind === "ttl" && isSilent;
}

/** Whether this member looks at the instance over the network. */
function isLookedAt({ probe }: Check): boolean {
  return probe.kind !== "ttl" && probe.kind !== "alias" && probe.kind !== "none";
}

/** The state after one more result: changes need as many in a row as the check says. */
function settledStatus(check: Check, known: CheckCare, result: Health): Health {
  if (result !== "critical") {
    known.failures = 0;
    known.successes++;
    return known.successes >= check.successBeforePassing ? result : check.status;
  }
  known.successes = 0;
  known.failures++;
  if (known.failures >= check.failuresBeforeCritical) return "critical";
  const isWarned = check.failuresBeforeWarning > 0 && known.failures >= check.failuresBeforeWarning;
  return isWarned && check.status === "passing" ? "warning" : check.status;
}

/** A look at the port of an instance that has no check of its own. */
function connectionCheck(instance: Instance): Check | null {
  if (instance.port === 0 || instance.address === "") return null;
  const host = instance.address.includes(":") ? `[${instance.address}]` : instance.address;
  return {
    id: "connection",
    name: "connection",
    notes: "",
    probe: { kind: "tcp", target: `${host}:${instance.port}`, tls: null },
    intervalMs: 1000,
    timeoutMs: 1000,
    successBeforePassing: 0,
    failuresBeforeWarning: 0,
    failuresBeforeCritical: 0,
    removeAfterMs: null,
    status: "passing",
    output: "",
    sinceMs: 0,
    isSilent: false,
  };
}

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
  type Instance,
  keyOf,
  type RemovalReason,
  reportedHealthOf,
  reportedStatusOf,
  worstCheckOf,
} from "../records/instance.ts";
import { isFinal } from "../records/version.ts";
import type { ProbeResult, Prober } from "../seams.ts";
import type { AwakeTime } from "./awake-time.ts";
import { DueTimes } from "./due-times.ts";
import { allowsDamping, FlapPenalty } from "./flap-damping.ts";
import { HeartbeatWatch } from "./heartbeat-watch.ts";
import { KeysByService } from "./keys-by-service.ts";
import type { Excess } from "./losses.ts";
import { hasSilentCheck, Protector } from "./protector.ts";
import { ServiceCensus, serviceKeyOf } from "./service-census.ts";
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
  /** Whether this member hears fewer than a majority of the members. */
  readonly isInMinority: () => boolean;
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
  readonly penalty: FlapPenalty;
  /** When something good was heard of it here. */
  heardAtMs: number;
  changedAtMs: number;
  /** When flap damping ends. */
  reuseAtMs: number;
};

const stepMs = 100;
/** Instances that are looked at in one turn. */
const looksPerTurnMax = 2000;

/** Cares for the instances of one member. */
export class Caretaker {
  private readonly parts: CareParts;
  private readonly cares = new Map<string, Care>();
  private readonly due: DueTimes;
  private readonly census: ServiceCensus;
  private readonly protector: Protector;
  private readonly heartbeats: HeartbeatWatch;
  /** The instances checked here that flap damping holds back. */
  private readonly damped = new KeysByService();
  private running = 0;

  constructor(parts: CareParts) {
    this.parts = parts;
    this.due = new DueTimes(stepMs, parts.awake.now);
    this.heartbeats = new HeartbeatWatch(parts.awake.now);
    this.census = new ServiceCensus(parts.book.directory);
    this.protector = new Protector({
      ...parts,
      census: this.census,
      // An instance without an address runs on the host that registered it.
      probe: (instance) =>
        this.probe({
          ...instance,
          address: instance.address || (instance.attributes["registeredFrom"] ?? ""),
        }),
      commit: (instance, output) => this.commit(instance, output),
    });
    parts.book.subscribe((change) => this.note(change));
  }

  /** Instances that are looked after here. */
  get size(): number {
    return this.cares.size;
  }

  /** Begins to look after everything that this member owns, after a start. */
  resume(): void {
    for (const record of this.parts.book.catalog.all()) {
      if (record.kind !== "instance" || checkerOf(record) !== this.parts.self) continue;
      this.protector.track(record);
      this.begin(record, 1);
    }
  }

  /** To be called often. */
  tick(): void {
    const nowMs = this.parts.awake.now;
    for (const key of this.due.take(nowMs, looksPerTurnMax)) this.look(key);
    const changedServices = this.census.takeChanged();
    for (const service of changedServices) this.reviewDamping(service);
    this.protector.tick(changedServices);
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
    this.heartbeats.noteHeartbeat(awake.now);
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
    if (instance.protection !== null && !hasSilentCheck(instance)) this.reinstate(care, instance);
  }

  /** A protected instance registered again. Its removal starts over, as if the instance had been removed on time. */
  private reinstate(care: Care, instance: Instance): void {
    for (const known of care.checks.values()) known.criticalSinceMs = null;
    const checks = instance.checks.map((check): Check => {
      const isExpired = expiresAtOnce(check) && check.status === "critical";
      return isExpired ? { ...check, status: "passing", output: "", sinceMs: this.wallMs() } : check;
    });
    this.parts.book.write({ ...instance, checks, protection: null });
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
    const present = book.instance(key);
    if (result?.isSilent !== true || isHeard || present?.fence !== instance.fence) return;
    const reported = present.checks.filter(({ probe }) => probe.kind === "ttl");
    const silent = reported.length > 0 ? reported : present.checks.filter(isLookedAt);
    this.fallSilent(present, silent, `its connection closed, and ${result.output}`, result);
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
    // Each release may change other records of the service.
    for (const instance of held)
      this.protector.end(this.parts.book.instance(keyOf(instance)) ?? instance, "released by an operator");
    return held.length;
  }

  // --- what changes

  private note(change: RecordChange): void {
    this.protector.note(change);
    this.follow(change);
    // At once, so that no reader sees a service without instances when its last stable one goes.
    this.reviewDamping(serviceKeyOf(change.former ?? change.record));
  }

  private follow(change: RecordChange): void {
    const { key, record, former, from } = change;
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
        reportedHealthOf(former) !== "critical"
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
    this.parts.book.write(record.kind === "removal" ? former : withoutSilence(record, former), 2);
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

  /** Offers the instances that are held back here if their service cannot do without them. */
  private reviewDamping(service: string): void {
    const keys = this.damped.of(service);
    if (keys.size === 0 || allowsDamping(this.census.of(service))) return;
    const released = [...keys];
    // Before any write: each one leads back here.
    for (const key of released) this.damped.delete(key);
    for (const key of released) {
      const instance = this.parts.book.instance(key);
      if (instance !== null) this.change({ ...instance, flapping: null });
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
        penalty: new FlapPenalty(),
        heardAtMs: Number.NEGATIVE_INFINITY,
        changedAtMs: Number.NEGATIVE_INFINITY,
        reuseAtMs: nowMs,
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
          criticalSinceMs: reportedStatusOf(check) === "critical" && !isLookedAt(check) ? nowMs : null,
          output: null,
        });
      } else if (reportedStatusOf(check) !== "critical") {
        known.criticalSinceMs = null;
      } else if (!isLookedAt(check)) {
        known.criticalSinceMs ??= nowMs;
      }
    }
    const ttls = instance.checks.flatMap(({ probe }) => (probe.kind === "ttl" ? [probe.ttlMs] : []));
    this.heartbeats.expect(key, ttls.length === 0 ? null : Math.min(...ttls));
    if (instance.flapping === null) this.damped.delete(key);
    else this.damped.add(key, serviceKeyOf(instance));
    this.schedule(key, care, instance);
  }

  private end(key: string): void {
    this.cares.delete(key);
    this.due.delete(key);
    this.heartbeats.expect(key, null);
    this.damped.delete(key);
  }

  // --- what is due

  private schedule(key: string, care: Care, instance: Instance): void {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const check of instance.checks) {
      const known = care.checks.get(check.id);
      if (known === undefined) continue;
      if (!known.isRunning && !isMissed(check) && check.probe.kind !== "none")
        dueMs = Math.min(dueMs, known.dueMs);
      if (known.criticalSinceMs !== null && check.removeAfterMs !== null && !isProtected(instance, check))
        dueMs = Math.min(dueMs, known.criticalSinceMs + check.removeAfterMs);
      if (known.output !== null) dueMs = Math.min(dueMs, care.changedAtMs + this.parts.timing.outputMs);
    }
    if (instance.flapping !== null) dueMs = Math.min(dueMs, care.reuseAtMs);
    if (dueMs < Number.POSITIVE_INFINITY) this.due.set(key, dueMs);
  }

  /** Does what is due for an instance, one thing at a time: each may change or end it. */
  private look(key: string): void {
    const { awake, book } = this.parts;
    for (const { id } of book.instance(key)?.checks ?? []) this.lookAt(key, id);
    const instance = book.instance(key);
    const care = this.cares.get(key);
    if (instance === null || care === undefined) return;
    if (instance.flapping !== null && care.reuseAtMs <= awake.now)
      this.change({ ...instance, flapping: null });
    else this.schedule(key, care, instance);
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
      if (
        nowMs - known.criticalSinceMs >= removeAfterMs &&
        check.status === "critical" &&
        !isProtected(instance, check)
      ) {
        this.remove(instance, "critical", `${check.name} was critical for ${removeAfterMs / 1000} s`);
        return;
      }
    }
    if (known.output !== null && nowMs - care.changedAtMs >= timing.outputMs) {
      const { output } = known;
      known.output = null;
      book.write({ ...instance, checks: replaced(instance.checks, { ...check, output }) });
    }
    if (known.dueMs > nowMs || known.isRunning) return;
    if (probe.kind === "ttl") {
      if (check.isSilent) return;
      // If no instance reports at all, this member may be the one that is unreachable: they get time to find another.
      const graceMs = this.heartbeats.isSilent(probe.ttlMs, nowMs) ? probe.ttlMs : 0;
      const output = `TTL expired: nothing was reported within ${probe.ttlMs / 1000} s`;
      this.fallSilent(instance, [check], output, null, graceMs);
    } else if (probe.kind === "alias") {
      known.dueMs = nowMs + Math.max(stepMs, check.intervalMs);
      this.report(key, id, this.aliased(instance, probe.instance));
    } else if (probe.kind !== "none") {
      void this.run(key, instance, check, known);
    }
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
    const status = reportedHealthOf(other);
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
    if (!result.isSilent) care.heardAtMs = nowMs;
    const formerStatus = reportedStatusOf(check);
    const status = settledStatus(check, known, result.status);
    if (status === "critical") known.criticalSinceMs ??= nowMs;
    // A silent check stays so until it recovers or the instance reports a failure. A reported failure does not become silence.
    const isFailure = result.status === "critical" && !result.isSilent;
    const isSilent = status === "critical" && !isFailure && (formerStatus !== "critical" || check.isSilent);
    const isOpenUnprotected = check.status !== formerStatus && instance.protection === null;
    if (status === formerStatus && isSilent === check.isSilent && !isOpenUnprotected) {
      this.noteOutput(key, care, known, instance, check, result.output);
      return;
    }
    known.output = null;
    const sinceMs = status === formerStatus ? check.sinceMs : this.wallMs();
    const checks = replaced(instance.checks, { ...check, status, output: result.output, sinceMs, isSilent });
    care.changedAtMs = nowMs;
    this.change(this.protector.judge(instance, { ...instance, checks }, result));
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

  /** Marks checks as silent: the instance becomes critical, and is removed at once if a check says so and it is not protected. */
  private fallSilent(
    instance: Instance,
    silent: readonly Check[],
    output: string,
    result: ProbeResult | null,
    graceMs = 0,
  ): void {
    const care = this.cares.get(keyOf(instance));
    if (care === undefined || silent.every(({ isSilent }) => isSilent)) return;
    const checks = instance.checks.map((check): Check => {
      if (check.isSilent || !silent.includes(check)) return check;
      const known = care.checks.get(check.id);
      if (known !== undefined) known.output = null;
      return { ...check, status: "critical", output, sinceMs: this.wallMs(), isSilent: true };
    });
    this.commit(this.protector.judge(instance, { ...instance, checks }, result, graceMs), output);
  }

  private commit(instance: Instance, output: string): void {
    const isExpired = instance.checks.some((check) => check.isSilent && expiresAtOnce(check));
    if (isExpired && instance.protection === null) this.remove(instance, "expired", output);
    else this.change(instance);
  }

  /** Looks at an instance in the way that it names, or whether its port is open; null: there is no way. */
  private async probe(instance: Instance): Promise<ProbeResult | null> {
    const look = instance.checks.find(isLookedAt) ?? connectionCheck(instance);
    return look === null ? null : this.parts.prober(instance, look);
  }

  private remove(instance: Instance, reason: RemovalReason, by: string): void {
    const { namespace, service, id } = instance;
    this.parts.signs.forget(keyOf(instance));
    this.parts.book.write({ kind: "removal", namespace, service, id, reason, by });
    this.parts.emit({ kind: "removed", namespace, service, id, reason, by });
  }

  /** Writes a change of state, and holds the instance back if it is flapping and its service can do without it. */
  private change(instance: Instance): void {
    const { awake, book, emit } = this.parts;
    const { namespace, service, id } = instance;
    const former = book.instance(keyOf(instance));
    const care = this.cares.get(keyOf(instance));
    if (former === null || care === undefined) return;
    const isFailure =
      worstCheckOf(former) !== "critical" &&
      worstCheckOf(instance) === "critical" &&
      former.maintenance === null;
    let { flapping } = instance;
    if (isFailure && care.penalty.fail(awake.now) && allowsDamping(this.census.ofOthers(instance))) {
      const reuseInMs = care.penalty.reuseInMs(awake.now);
      care.reuseAtMs = awake.now + reuseInMs;
      if (flapping === null) emit({ kind: "flapping", namespace, service, id });
      flapping = { changes: care.penalty.failures, untilMs: this.wallMs() + reuseInMs };
    }
    const changed = { ...instance, flapping };
    const health = reportedHealthOf(changed);
    if (reportedHealthOf(former) !== health) {
      const output = changed.checks.find((check) => reportedStatusOf(check) === health)?.output ?? "";
      emit({ kind: "health-changed", namespace, service, id, health, output });
    }
    book.write(changed);
  }

  private wallMs(): number {
    return Math.round(this.parts.book.nowUs() / 1000);
  }
}

/** A record without the silence that another member found: its silent checks are as they were here. */
function withoutSilence(record: Instance, former: Instance): Instance {
  const checks = record.checks.map((check) =>
    check.isSilent ? (former.checks.find(({ id }) => id === check.id) ?? check) : check,
  );
  const isSilent = checks.some((check) => check.isSilent);
  return { ...record, checks, protection: isSilent ? (former.protection ?? record.protection) : null };
}

/** Whether a missed heartbeat removes the instance. */
function expiresAtOnce({ probe, removeAfterMs }: Check): boolean {
  return probe.kind === "ttl" && removeAfterMs === 0;
}

/** Whether protection delays the removal that this check would cause. A reported failure is never protected. */
function isProtected({ protection }: Instance, { isSilent }: Check): boolean {
  return protection !== null && isSilent;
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
  const status = reportedStatusOf(check);
  if (result !== "critical") {
    known.failures = 0;
    known.successes++;
    return known.successes >= check.successBeforePassing ? result : status;
  }
  known.successes = 0;
  known.failures++;
  if (known.failures >= check.failuresBeforeCritical) return "critical";
  const isWarned = check.failuresBeforeWarning > 0 && known.failures >= check.failuresBeforeWarning;
  return isWarned && status === "passing" ? "warning" : status;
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

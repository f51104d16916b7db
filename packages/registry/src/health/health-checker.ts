/**
 * Runs the health checks of the instances that this member checks, and waits for their heartbeats.
 *
 * A heartbeat that changes nothing costs no message; a change of state is a new record. Time during which this member was paused
 * does not count. `protector.ts` decides about silent instances, and `flap-damping.ts` about flapping ones.
 */

import type { NodeId, Random } from "@quorate/raft";
import type { RegistryEventSink } from "../event.ts";
import type { Beat, BeatVerdict } from "../peers/messages.ts";
import type { RecordChange, RecordStore } from "../record-store.ts";
import { checkerOf } from "../records/host-binding.ts";
import {
  type Check,
  type Endpoint,
  type Health,
  healthOf,
  type Instance,
  keyOf,
  type RemovalReason,
  reportedStatusOf,
  worstCheckOf,
} from "../records/instance.ts";
import { withStatusStamp } from "../records/later-wins.ts";
import { isFinal } from "../records/version.ts";
import type { ProbeResult, Prober } from "../seams.ts";
import type { AwakeTime } from "./awake-time.ts";
import { DueTimes } from "./due-times.ts";
import { allowsDamping, FlapPenalty } from "./flap-damping.ts";
import { HeartbeatWatch } from "./heartbeat-watch.ts";
import { KeysByService } from "./keys-by-service.ts";
import type { Excess } from "./losses.ts";
import { hasSilentCheck, Protector } from "./protector.ts";
import type { RecentReports } from "./recent-reports.ts";
import { ServiceCensus, serviceKeyOf } from "./service-census.ts";

/** Times in milliseconds. */
export type HealthCheckTiming = {
  /** Longest delay before the first probe of an instance. */
  readonly firstLookMs: number;
  /** Interval between probes of a protected instance. */
  readonly verifyMs: number;
  /** Longest duration of a protection. */
  readonly protectionMs: number;
  /** Shortest interval between records that change only a check's output. */
  readonly outputMs: number;
};

/** What a {@link HealthChecker} needs. */
export type HealthCheckerDeps = {
  readonly self: NodeId;
  readonly recordStore: RecordStore;
  readonly awake: AwakeTime;
  readonly recentReports: RecentReports;
  readonly random: Random;
  readonly prober: Prober;
  readonly timing: HealthCheckTiming;
  readonly probesMax: number;
  readonly emit: RegistryEventSink;
  /** Whether a second member gets no response from an instance either; true if there is no member to ask. */
  readonly isSilentElsewhere: (instance: Instance) => Promise<boolean>;
  /** Whether this member has contact with fewer than a majority of the members. */
  readonly isInMinority: () => boolean;
  /** Whether a namespace asks to be offered failing instances. */
  readonly offersFailing: (namespace: string) => boolean;
  /** The reason that a protected instance shows. */
  readonly describeLosses: (excess: Excess) => string;
};

/** The local state of one check. */
type CheckState = {
  /** The probe interval, or the TTL. */
  readonly everyMs: number;
  /** When its heartbeat is late, or the next probe is due. */
  dueMs: number;
  /** Results of the same kind in a row. */
  successes: number;
  failures: number;
  isRunning: boolean;
  /** Since when it is critical. */
  criticalSinceMs: number | null;
  /** An output that has not been written to the record yet. */
  output: string | null;
};

/** The local state of one instance. */
type InstanceState = {
  readonly checks: Map<string, CheckState>;
  /** The address and port that `checks` describe. */
  endpoint: Endpoint;
  readonly penalty: FlapPenalty;
  /** When it last reported or responded to this member. */
  heardAtMs: number;
  changedAtMs: number;
  /** When flap damping ends. */
  reuseAtMs: number;
};

const stepMs = 100;
/** Instances that are processed in one tick. */
const instancesPerTickMax = 2000;

/** Checks the instances of one member. */
export class HealthChecker {
  private readonly deps: HealthCheckerDeps;
  private readonly states = new Map<string, InstanceState>();
  private readonly due: DueTimes;
  private readonly census: ServiceCensus;
  private readonly protector: Protector;
  private readonly heartbeats: HeartbeatWatch;
  /** The instances checked here that flap damping holds back. */
  private readonly damped = new KeysByService();
  private running = 0;

  constructor(deps: HealthCheckerDeps) {
    this.deps = deps;
    this.due = new DueTimes(stepMs, deps.awake.now);
    this.heartbeats = new HeartbeatWatch(deps.awake.now);
    this.census = new ServiceCensus(deps.recordStore.directory);
    this.protector = new Protector({
      ...deps,
      census: this.census,
      // An instance without an address runs on the host that registered it.
      probe: (instance) =>
        this.probe({
          ...instance,
          address: instance.address || (instance.attributes["registeredFrom"] ?? ""),
        }),
      commit: (instance, output) => this.commit(instance, output),
    });
    deps.recordStore.subscribe((change) => this.note(change));
  }

  /** The number of instances that this member checks. */
  get size(): number {
    return this.states.size;
  }

  /** Starts checking the instances that were restored from the journal. */
  resume(): void {
    for (const record of this.deps.recordStore.catalog.all()) {
      if (record.kind !== "instance" || checkerOf(record) !== this.deps.self) continue;
      this.protector.track(record);
      this.begin(record, 1);
    }
  }

  /** Call this frequently. */
  tick(): void {
    const nowMs = this.deps.awake.now;
    for (const key of this.due.take(nowMs, instancesPerTickMax)) this.runDue(key);
    const changedServices = this.census.takeChanged();
    for (const service of changedServices) this.reviewDamping(service);
    this.protector.tick(changedServices);
  }

  /** Applies a heartbeat for an instance that this member checks, or whose checker cannot be reached. */
  beat(beat: Beat): BeatVerdict {
    const { recordStore, awake } = this.deps;
    const record = recordStore.catalog.get(beat.key);
    // The record of this incarnation has not arrived here yet.
    if (record === undefined || (beat.fence !== null && beat.fence > record.fence)) return "unknown-instance";
    if (record.kind === "removal" || (beat.fence !== null && beat.fence !== record.fence)) return "gone";
    const checks = record.checks.filter(({ id, probe }) =>
      beat.check === null ? probe.kind === "ttl" : id === beat.check && probe.kind === "ttl",
    );
    if (checks.length === 0 && beat.check !== null) return "unknown-check";
    if (!this.states.has(beat.key)) {
      this.writeStatus(record, checks, beat);
      return "taken";
    }
    this.heartbeats.noteHeartbeat(awake.now);
    for (const { id } of checks) {
      const output =
        beat.output ?? recordStore.instance(beat.key)?.checks.find((check) => check.id === id)?.output ?? "";
      this.report(beat.key, id, { status: beat.status, output, isSilent: false }, beat);
    }
    // A repeated failure must win over a recovery that this member has not heard of yet.
    const isRepeated = beat.fence === null && checks.length > 0 && recordStore.instance(beat.key) === record;
    if (isRepeated && beat.status !== "passing" && record.stamps !== undefined)
      recordStore.repeat(record, withStatusStamp(record, recordStore.nowUs(), true).stamps ?? record.stamps);
    return "taken";
  }

  /** Writes a new status of a host-bound instance that this member cannot adopt. Its own member gets it with the record. */
  private writeStatus(instance: Instance, reported: readonly Check[], beat: Beat): void {
    const { recordStore } = this.deps;
    const { status, output, fence } = beat;
    const changed = reported.filter((check) => check.isSilent || check.status !== status);
    if (changed.length === 0) return;
    const checks = instance.checks.map((check) =>
      changed.includes(check)
        ? { ...check, status, output: output ?? check.output, sinceMs: this.wallMs(), isSilent: false }
        : check,
    );
    const protection = checks.some(({ isSilent }) => isSilent) ? instance.protection : null;
    recordStore.write(
      withStatusStamp({ ...instance, checks, protection }, recordStore.nowUs(), fence === null),
    );
  }

  /** An instance that this member checks was registered: its TTLs start over. */
  hear(key: string): void {
    const state = this.states.get(key);
    const instance = this.deps.recordStore.instance(key);
    if (state === undefined || instance === null) return;
    for (const { id, probe } of instance.checks) {
      const known = state.checks.get(id);
      if (probe.kind === "ttl" && known !== undefined)
        known.dueMs = Math.max(known.dueMs, this.deps.awake.now + probe.ttlMs);
    }
    this.schedule(key, state, instance);
    if (instance.protection !== null && !hasSilentCheck(instance)) this.reinstate(state, instance);
  }

  /** A protected instance registered again. Its removal starts over, as if the instance had been removed on time. */
  private reinstate(state: InstanceState, instance: Instance): void {
    for (const known of state.checks.values()) known.criticalSinceMs = null;
    const checks = instance.checks.map((check): Check => {
      const isExpired = expiresAtOnce(check) && check.status === "critical";
      return isExpired ? { ...check, status: "passing", output: "", sinceMs: this.wallMs() } : check;
    });
    this.deps.recordStore.write({ ...instance, checks, protection: null });
  }

  /** Probes an instance at once, because it may have been dead since `doubtedAtMs` of awake time. A later heartbeat overrules the probe. */
  async doubt(key: string, doubtedAtMs = this.deps.awake.now): Promise<void> {
    const { recordStore } = this.deps;
    const instance = recordStore.instance(key);
    if (instance === null || !this.states.has(key)) return;
    const result = await this.probe(instance);
    // Its client may have found another member meanwhile.
    const isHeard = (this.states.get(key)?.heardAtMs ?? doubtedAtMs) > doubtedAtMs;
    const present = recordStore.instance(key);
    if (result?.isSilent !== true || isHeard || present?.fence !== instance.fence) return;
    const reported = present.checks.filter(({ probe }) => probe.kind === "ttl");
    const silent = reported.length > 0 ? reported : present.checks.filter(isProbed);
    this.fallSilent(present, silent, `its connection closed, and ${result.output}`, result);
  }

  /** Whether an instance does not respond to this member. False if it cannot be probed. */
  async isSilent(key: string): Promise<boolean> {
    const instance = this.deps.recordStore.instance(key);
    if (instance === null) return false;
    const { recentReports } = this.deps;
    if (recentReports.within(key, instance.fence, this.patienceMs(instance)) !== null) return false;
    return (await this.probe(instance))?.isSilent === true;
  }

  /** Ends the protection of a service's instances. Returns how many there were. */
  release(namespace: string, service: string): number {
    const held = this.deps.recordStore.directory
      .instances(namespace, service)
      .filter((instance) => instance.protection !== null && checkerOf(instance) === this.deps.self);
    // Each release may change other records of the service.
    for (const instance of held)
      this.protector.end(
        this.deps.recordStore.instance(keyOf(instance)) ?? instance,
        "released by an operator",
      );
    return held.length;
  }

  // --- changes of records

  private note(change: RecordChange): void {
    this.protector.note(change);
    this.follow(change);
    // At once, so that no reader sees a service without instances when its last stable one goes.
    this.reviewDamping(serviceKeyOf(change.former ?? change.record));
  }

  private follow(change: RecordChange): void {
    const { key, record, former, from } = change;
    if (from !== null && this.contradicts(change)) return;
    const { self, awake, recordStore } = this.deps;
    const state = this.states.get(key);
    if (record.kind === "removal" || checkerOf(record) !== self) {
      if (state === undefined) return;
      const isHeard = awake.now - state.heardAtMs < this.patienceMs(former);
      const isSilent =
        record.kind === "removal" ||
        (record.maintenance === null && record.checks.some((check) => check.isSilent));
      const isSameIncarnation = former?.kind === "instance" && former.fence === record.fence;
      // Another member found the instance silent, but this member has heard it.
      if (
        from !== null &&
        isHeard &&
        isSilent &&
        isSameIncarnation &&
        !isFinal(record) &&
        former.protection === null &&
        healthOf(former) !== "critical"
      ) {
        recordStore.write(former);
        return;
      }
      this.end(key);
    } else {
      const isSameIncarnation = former?.kind === "instance" && former.fence === record.fence;
      if (!isSameIncarnation) this.end(key);
      // After a takeover, the instance has twice its TTL to find this member.
      this.begin(record, isSameIncarnation && checkerOf(former) !== self ? 2 : 1);
    }
  }

  /** Overrules a member that found an instance silent which reported here. This member checks it from now on. */
  private contradicts({ key, record, former }: RecordChange): boolean {
    if (former?.kind !== "instance" || isFinal(record)) return false;
    const reported = former.checks.filter(({ probe }) => probe.kind === "ttl");
    const patienceMs = this.patienceMs({ ...former, checks: reported });
    if (former.fence !== record.fence) {
      // Another incarnation, perhaps from a delayed request, has expired, while this one still reports here.
      const isOther = record.kind === "removal" && record.reason === "expired";
      if (!isOther || this.deps.recentReports.within(key, former.fence, patienceMs) === null) return false;
      this.deps.recordStore.begin(former);
      return true;
    }
    const wasSilent = reported.some(({ isSilent }) => isSilent);
    const isNews =
      record.kind === "removal"
        ? record.reason === "expired" || wasSilent
        : (record.protection !== null && former.protection === null) ||
          (record.checks.some(isMissed) && !wasSilent);
    if (!isNews) return false;
    const sign = this.deps.recentReports.within(key, record.fence, patienceMs);
    if (sign === null) return false;
    this.deps.recordStore.write(
      record.kind === "removal" ? asHeard(former) : withoutSilence(record, former),
      2,
    );
    if (sign.beat !== null) this.beat(sign.beat);
    // The other member may have seen the process die, so the instance is probed, unless its stream here shows otherwise.
    if (record.kind === "removal" && !this.deps.recentReports.hasOpenStream(key)) void this.doubt(key);
    return true;
  }

  /** For how long a heartbeat or a successful probe still counts. */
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
      const instance = this.deps.recordStore.instance(key);
      if (instance !== null) this.change({ ...instance, flapping: null });
    }
  }

  /** Starts checking an instance, or picks up its changed checks. The first heartbeat is due after `ttls` times the TTL. */
  private begin(instance: Instance, ttls: number): void {
    const { awake, random, timing } = this.deps;
    const key = keyOf(instance);
    const nowMs = awake.now;
    const { address, port } = instance;
    let state = this.states.get(key);
    if (state === undefined) {
      state = {
        checks: new Map(),
        endpoint: { address, port },
        penalty: new FlapPenalty(),
        heardAtMs: Number.NEGATIVE_INFINITY,
        changedAtMs: Number.NEGATIVE_INFINITY,
        reuseAtMs: nowMs,
      };
      this.states.set(key, state);
    }
    // An instance that has moved is probed soon, and the failures of its former endpoint do not count towards its removal.
    if (state.endpoint.address !== address || state.endpoint.port !== port) {
      state.endpoint = { address, port };
      state.checks.clear();
    }
    const ids = new Set(instance.checks.map(({ id }) => id));
    for (const id of state.checks.keys()) if (!ids.has(id)) state.checks.delete(id);
    for (const check of instance.checks) {
      const known = state.checks.get(check.id);
      const everyMs = check.probe.kind === "ttl" ? check.probe.ttlMs : check.intervalMs;
      if (known === undefined || known.everyMs !== everyMs) {
        const waitMs =
          check.probe.kind === "ttl"
            ? check.probe.ttlMs * ttls
            : random.below(Math.max(1, Math.min(check.intervalMs, timing.firstLookMs)));
        state.checks.set(check.id, {
          everyMs,
          dueMs: nowMs + waitMs,
          successes: 0,
          failures: 0,
          isRunning: false,
          // The time until removal starts with this member's own first failed probe.
          criticalSinceMs: reportedStatusOf(check) === "critical" && !isProbed(check) ? nowMs : null,
          output: null,
        });
      } else if (reportedStatusOf(check) !== "critical") {
        known.criticalSinceMs = null;
      } else if (!isProbed(check)) {
        known.criticalSinceMs ??= nowMs;
      }
    }
    const ttlsMs = instance.checks.flatMap(({ probe }) => (probe.kind === "ttl" ? [probe.ttlMs] : []));
    this.heartbeats.expect(key, ttlsMs.length === 0 ? null : Math.min(...ttlsMs));
    if (instance.flapping === null) this.damped.delete(key);
    else this.damped.add(key, serviceKeyOf(instance));
    this.schedule(key, state, instance);
  }

  private end(key: string): void {
    this.states.delete(key);
    this.due.delete(key);
    this.heartbeats.expect(key, null);
    this.damped.delete(key);
  }

  // --- scheduling

  private schedule(key: string, state: InstanceState, instance: Instance): void {
    let dueMs = Number.POSITIVE_INFINITY;
    for (const check of instance.checks) {
      const known = state.checks.get(check.id);
      if (known === undefined) continue;
      if (!known.isRunning && !isMissed(check) && check.probe.kind !== "none")
        dueMs = Math.min(dueMs, known.dueMs);
      if (known.criticalSinceMs !== null && check.removeAfterMs !== null && !isProtected(instance, check))
        dueMs = Math.min(dueMs, known.criticalSinceMs + check.removeAfterMs);
      if (known.output !== null) dueMs = Math.min(dueMs, state.changedAtMs + this.deps.timing.outputMs);
    }
    if (instance.flapping !== null) dueMs = Math.min(dueMs, state.reuseAtMs);
    if (dueMs < Number.POSITIVE_INFINITY) this.due.set(key, dueMs);
  }

  /** Runs an instance's due actions one at a time, because each may change or remove it. */
  private runDue(key: string): void {
    const { awake, recordStore } = this.deps;
    for (const { id } of recordStore.instance(key)?.checks ?? []) this.runDueCheck(key, id);
    const instance = recordStore.instance(key);
    const state = this.states.get(key);
    if (instance === null || state === undefined) return;
    if (instance.flapping !== null && state.reuseAtMs <= awake.now)
      this.change({ ...instance, flapping: null });
    else this.schedule(key, state, instance);
  }

  private runDueCheck(key: string, id: string): void {
    const { awake, recordStore, timing } = this.deps;
    const nowMs = awake.now;
    const instance = recordStore.instance(key);
    const check = instance?.checks.find((candidate) => candidate.id === id);
    const state = this.states.get(key);
    const known = state?.checks.get(id);
    if (instance === null || check === undefined || state === undefined || known === undefined) return;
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
    if (known.output !== null && nowMs - state.changedAtMs >= timing.outputMs) {
      const { output } = known;
      known.output = null;
      recordStore.write({ ...instance, checks: replaced(instance.checks, { ...check, output }) });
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

  private async run(key: string, instance: Instance, check: Check, known: CheckState): Promise<void> {
    const { awake, prober, probesMax } = this.deps;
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
    const state = this.states.get(key);
    if (state?.checks.get(check.id) !== known) return;
    this.report(key, check.id, result);
    const present = this.deps.recordStore.instance(key);
    if (present !== null && this.states.has(key)) this.schedule(key, state, present);
  }

  private aliased(instance: Instance, id: string): ProbeResult {
    const other = this.deps.recordStore.instance(keyOf({ namespace: instance.namespace, id }));
    if (other === null) return { status: "critical", output: `there is no instance ${id}`, isSilent: false };
    const status = healthOf(other);
    return { status, output: `${id} is ${status}`, isSilent: false };
  }

  // --- results

  /** Applies the result of a probe or a heartbeat. */
  private report(key: string, id: string, result: ProbeResult, beat: Beat | null = null): void {
    const { awake, recordStore } = this.deps;
    const state = this.states.get(key);
    const known = state?.checks.get(id);
    const instance = recordStore.instance(key);
    const check = instance?.checks.find((candidate) => candidate.id === id);
    if (state === undefined || known === undefined || instance === null || check === undefined) return;
    const nowMs = awake.now;
    if (check.probe.kind === "ttl") known.dueMs = nowMs + check.probe.ttlMs;
    if (!result.isSilent) state.heardAtMs = nowMs;
    const formerStatus = reportedStatusOf(check);
    const status = settledStatus(check, known, result.status);
    if (status === "critical") known.criticalSinceMs ??= nowMs;
    // A silent check stays so until it recovers or the instance reports a failure. A reported failure does not become silence.
    const isFailure = result.status === "critical" && !result.isSilent;
    const isSilent = status === "critical" && !isFailure && (formerStatus !== "critical" || check.isSilent);
    const isOpenUnprotected = check.status !== formerStatus && instance.protection === null;
    if (status === formerStatus && isSilent === check.isSilent && !isOpenUnprotected) {
      this.noteOutput(key, state, known, instance, check, result.output);
      return;
    }
    known.output = null;
    const sinceMs = status === formerStatus ? check.sinceMs : this.wallMs();
    const checks = replaced(instance.checks, { ...check, status, output: result.output, sinceMs, isSilent });
    state.changedAtMs = nowMs;
    const changed = this.protector.judge(instance, { ...instance, checks }, result);
    this.change(beat === null ? changed : withStatusStamp(changed, recordStore.nowUs(), beat.fence === null));
  }

  private noteOutput(
    key: string,
    state: InstanceState,
    known: CheckState,
    instance: Instance,
    check: Check,
    output: string,
  ): void {
    if (output === check.output) {
      known.output = null;
      return;
    }
    known.output = output;
    this.schedule(key, state, instance);
  }

  /** Marks checks as silent: the instance becomes critical, and is removed at once if a check says so and it is not protected. */
  private fallSilent(
    instance: Instance,
    silent: readonly Check[],
    output: string,
    result: ProbeResult | null,
    graceMs = 0,
  ): void {
    const state = this.states.get(keyOf(instance));
    if (state === undefined || silent.every(({ isSilent }) => isSilent)) return;
    const checks = instance.checks.map((check): Check => {
      if (check.isSilent || !silent.includes(check)) return check;
      const known = state.checks.get(check.id);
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

  /** Runs an instance's first active check, or else connects to its port; null: it has neither. */
  private async probe(instance: Instance): Promise<ProbeResult | null> {
    const check = instance.checks.find(isProbed) ?? connectionCheck(instance);
    return check === null ? null : this.deps.prober(instance, check);
  }

  private remove(instance: Instance, reason: RemovalReason, by: string): void {
    const { namespace, service, id } = instance;
    this.deps.recentReports.forget(keyOf(instance));
    this.deps.recordStore.write({ kind: "removal", namespace, service, id, reason, by });
    this.deps.emit({ kind: "removed", namespace, service, id, reason, by });
  }

  /** Writes a change of state, and holds the instance back if it is flapping and its service can do without it. */
  private change(instance: Instance): void {
    const { awake, recordStore, emit } = this.deps;
    const { namespace, service, id } = instance;
    const former = recordStore.instance(keyOf(instance));
    const state = this.states.get(keyOf(instance));
    if (former === null || state === undefined) return;
    const isFailure =
      worstCheckOf(former) !== "critical" &&
      worstCheckOf(instance) === "critical" &&
      former.maintenance === null;
    let { flapping } = instance;
    if (isFailure && state.penalty.fail(awake.now) && allowsDamping(this.census.ofOthers(instance))) {
      const reuseInMs = state.penalty.reuseInMs(awake.now);
      state.reuseAtMs = awake.now + reuseInMs;
      if (flapping === null) emit({ kind: "flapping", namespace, service, id });
      flapping = { changes: state.penalty.failures, untilMs: this.wallMs() + reuseInMs };
    }
    const changed = { ...instance, flapping };
    const health = healthOf(changed);
    if (healthOf(former) !== health) {
      const output = changed.checks.find((check) => reportedStatusOf(check) === health)?.output ?? "";
      emit({ kind: "health-changed", namespace, service, id, health, output });
    }
    recordStore.write(changed);
  }

  private wallMs(): number {
    return Math.round(this.deps.recordStore.nowUs() / 1000);
  }
}

/** A record without the silence that another member found. Its silent checks keep their definitions, and get the state that they had here. */
function withoutSilence(record: Instance, former: Instance): Instance {
  const checks = record.checks.map((check) => {
    const known = check.isSilent ? former.checks.find(({ id }) => id === check.id) : undefined;
    if (known === undefined) return check;
    const { status, output, sinceMs, isSilent } = known;
    return { ...check, status, output, sinceMs, isSilent };
  });
  const isSilent = checks.some((check) => check.isSilent);
  return { ...record, checks, protection: isSilent ? (former.protection ?? record.protection) : null };
}

/** An instance that has reported here, although the record that this member had says that its heartbeats are overdue. */
function asHeard(instance: Instance): Instance {
  if (instance.protection !== null) return instance;
  const checks = instance.checks.map((check) => (isMissed(check) ? { ...check, isSilent: false } : check));
  return { ...instance, checks };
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

/** Whether a heartbeat is overdue. */
function isMissed({ probe, isSilent }: Check): boolean {
  return probe.kind === "ttl" && isSilent;
}

/** Whether a check probes the instance over the network. */
function isProbed({ probe }: Check): boolean {
  return probe.kind !== "ttl" && probe.kind !== "alias" && probe.kind !== "none";
}

/** The status after one more result. A change needs the check's configured number of consecutive results. */
function settledStatus(check: Check, known: CheckState, result: Health): Health {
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

/** A TCP check of the port of an instance that has no active check. */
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

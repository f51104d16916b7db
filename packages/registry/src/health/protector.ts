/**
 * Protection: what happens to healthy instances that go silent in such numbers that the network may be at fault.
 *
 * A silent check is reported as critical on time, protected or not. Protection does two other things:
 *
 * 1. It delays removal, until a second member confirms the silence, an operator releases the instance, or time runs out.
 * 2. In a namespace that asks for it, it fails open: it keeps offering the instance while more instances of the service are silent
 *    than healthy (the panic threshold), or while this member does not hear a majority of the cluster. It never does so for an
 *    instance that reported a failure or that refuses connections.
 *
 * The member that checks an instance decides, and writes the decision into the record's `protection`.
 */

import type { NodeId } from "@quorate/raft";
import type { RegistryEventSink } from "../event.ts";
import type { RecordChange, RecordStore } from "../record-store.ts";
import { checkerOf, hostMemberOf } from "../records/host-binding.ts";
import { type Check, checksAllowCalls, type Instance, keyOf, type Protection } from "../records/instance.ts";
import { clipText } from "../records/read-record.ts";
import { isFinal } from "../records/version.ts";
import type { ProbeResult } from "../seams.ts";
import type { AwakeTime } from "./awake-time.ts";
import { DueTimes } from "./due-times.ts";
import { KeysByService } from "./keys-by-service.ts";
import { type Excess, Losses } from "./losses.ts";
import { type ServiceCensus, serviceKeyOf } from "./service-census.ts";

/** What a {@link Protector} needs. */
export type ProtectorDeps = {
  readonly self: NodeId;
  readonly recordStore: RecordStore;
  readonly awake: AwakeTime;
  readonly census: ServiceCensus;
  readonly timing: { readonly verifyMs: number; readonly protectionMs: number };
  /** Verifications that may run at the same time. They do not count against the limit for health checks. */
  readonly probesMax: number;
  readonly emit: RegistryEventSink;
  /** Probes an instance from this member; null: it has no address to probe. */
  readonly probe: (instance: Instance) => Promise<ProbeResult | null>;
  /** Whether a second member gets no response from an instance either; true if there is no member to ask. */
  readonly isSilentElsewhere: (instance: Instance) => Promise<boolean>;
  /** Whether this member is in contact with fewer than a majority of the members. */
  readonly isInMinority: () => boolean;
  /** Whether a namespace asks to be offered failing instances. */
  readonly offersFailing: (namespace: string) => boolean;
  /** The reason that a protected instance shows. */
  readonly describeLosses: (excess: Excess) => string;
  /** Writes the record of an instance, or removes the instance if only protection kept it. */
  readonly commit: (instance: Instance, output: string) => void;
};

/** An instance that this member checks and that was healthy when it went silent. */
type Silence = {
  /** When the silence or its protection began. */
  sinceMs: number;
  /** Until when it is protected only because no heartbeat at all arrives here; null: that is not the reason. */
  graceUntilMs: number | null;
  /** Whether it refused the last connection; null: no probe has finished yet. */
  isRefused: boolean | null;
  verifyAtMs: number;
  isVerifying: boolean;
};

const stepMs = 100;
const reviewsPerTickMax = 2000;
const lossWindowMs = 60_000;
const lossShare = 0.3;

/** Protects the silent instances that one member checks. */
export class Protector {
  private readonly deps: ProtectorDeps;
  /** Instances that went silent recently and are not protected, whichever member checks them. */
  private readonly losses = new Losses({ windowMs: lossWindowMs, share: lossShare });
  private readonly silences = new Map<string, Silence>();
  private readonly silent = new KeysByService();
  /** Whether a service with silent instances was below the panic threshold when they were last reviewed. */
  private readonly panics = new Map<string, boolean>();
  private readonly due: DueTimes;
  private probesInFlight = 0;

  constructor(deps: ProtectorDeps) {
    this.deps = deps;
    this.due = new DueTimes(stepMs, deps.awake.now);
  }

  /** Reviews the instances that are due, and those whose service has crossed the panic threshold. */
  tick(changedServices: Iterable<string>): void {
    const nowMs = this.deps.awake.now;
    this.losses.sweep(nowMs);
    for (const service of changedServices) this.notePanic(service);
    for (const key of this.due.take(nowMs, reviewsPerTickMax)) this.review(key);
  }

  /** Takes every change of a record, before anything reacts to it. */
  note({ key, record, former }: RecordChange): void {
    this.noteLoss(key, record, former);
    const isOwn = record.kind === "instance" && checkerOf(record) === this.deps.self;
    if (!isOwn || former?.fence !== record.fence) this.forget(key);
    if (isOwn) this.track(record);
  }

  /** Follows the record of an instance that this member checks; it may come from the journal or from another member. */
  track(instance: Instance): void {
    const key = keyOf(instance);
    if (instance.protection === null && !hasSilentCheck(instance)) {
      this.forget(key);
      return;
    }
    if (instance.protection !== null && !this.silences.has(key)) this.begin(instance);
    if (this.silences.has(key)) this.silent.add(key, serviceKeyOf(instance));
  }

  /**
   * Returns the record to write after the checks of an instance have changed.
   *
   * @param result the probe that caused the change, if any
   * @param graceMs for how long to protect the instance because no heartbeat at all arrives here; 0: heartbeats arrive
   */
  judge(former: Instance, changed: Instance, result: ProbeResult | null, graceMs = 0): Instance {
    const key = keyOf(changed);
    const fell = former.checks.filter(
      ({ id, isSilent }) => !isSilent && changed.checks.some((check) => check.id === id && check.isSilent),
    );
    if (!hasSilentCheck(changed) || fell.some(({ status }) => status === "critical")) {
      this.forget(key);
      return withProtection(changed, null);
    }
    const isFirst = !hasSilentCheck(former) && former.protection === null;
    const silence = isFirst ? this.begin(changed) : this.silences.get(key);
    if (silence === undefined) return withProtection(changed, null);
    if (result?.isSilent === true) silence.isRefused = isRefusal(result);
    let { protection } = changed;
    if (isFirst) {
      let reason = this.excessReason(changed) ?? this.panicReason(changed);
      if (reason === null && graceMs > 0) {
        silence.graceUntilMs = silence.sinceMs + graceMs;
        reason = "its member receives no heartbeats at all";
      }
      if (reason !== null) protection = this.protect(changed, silence, reason);
    }
    return this.decided(changed, protection, silence, checksAllowCalls(former));
  }

  /** Ends the protection of an instance: it is no longer offered, and is removed when its checks say so. */
  end(instance: Instance, output: string): void {
    this.forget(keyOf(instance));
    this.deps.commit(withProtection(instance, null), output);
  }

  private begin(instance: Instance): Silence {
    const nowMs = this.deps.awake.now;
    const silence: Silence = {
      sinceMs: nowMs,
      graceUntilMs: null,
      isRefused: null,
      verifyAtMs: nowMs,
      isVerifying: false,
    };
    this.silences.set(keyOf(instance), silence);
    this.due.set(keyOf(instance), nowMs);
    return silence;
  }

  private forget(key: string): void {
    if (!this.silences.delete(key)) return;
    this.silent.delete(key);
    this.due.delete(key);
  }

  private noteLoss(key: string, record: RecordChange["record"], former: RecordChange["former"]): void {
    const service = serviceKeyOf(record);
    const nowMs = this.deps.awake.now;
    const wasSilent = former?.kind === "instance" && hasSilentCheck(former);
    if (record.kind === "removal") {
      if (record.reason === "expired" || (record.reason === "critical" && wasSilent))
        this.losses.note(service, key, true, nowMs);
      else if (isFinal(record)) this.losses.forget(service, key, nowMs);
    } else if (!hasSilentCheck(record) || record.protection !== null) {
      this.losses.forget(service, key, nowMs);
    } else if (!wasSilent || former.protection !== null) {
      this.losses.note(service, key, false, nowMs);
    }
  }

  /** Only a crossing of the threshold visits the silent instances; any other change costs the same in a service of any size. */
  private notePanic(service: string): void {
    const keys = this.silent.of(service);
    if (keys.size === 0) {
      this.panics.delete(service);
      return;
    }
    const nowMs = this.deps.awake.now;
    const counts = this.deps.census.of(service);
    const lost = counts.protected + this.losses.count(service, null, nowMs);
    const isPanic = counts.healthy < lost && (lost > 1 || counts.protected > 0);
    if (this.panics.get(service) === isPanic) return;
    this.panics.set(service, isPanic);
    for (const key of keys) this.due.set(key, nowMs);
  }

  /** The healthy instances of a silent instance's service, and the silent ones including itself. */
  private balance(instance: Instance): { readonly healthy: number; readonly lost: number } {
    const others = this.deps.census.ofOthers(instance);
    const losses = this.losses.count(serviceKeyOf(instance), keyOf(instance), this.deps.awake.now);
    return { healthy: others.healthy, lost: 1 + others.protected + losses };
  }

  private excessReason(instance: Instance): string | null {
    const { awake, recordStore, describeLosses } = this.deps;
    const present = recordStore.directory.size(instance.namespace, instance.service);
    const excess = this.losses.excess(serviceKeyOf(instance), keyOf(instance), present, awake.now);
    return excess === null ? null : describeLosses(excess);
  }

  /** One silent instance is no sign of a network fault, even if it is the only one of its service. */
  private panicReason(instance: Instance): string | null {
    const { healthy, lost } = this.balance(instance);
    return lost > 1 && healthy < lost ? this.deps.describeLosses({ lost, size: lost + healthy }) : null;
  }

  private protect(instance: Instance, silence: Silence, text: string): Protection {
    const { awake, recordStore, emit } = this.deps;
    const { namespace, service, id } = instance;
    const reason = clipText(text, "textChars");
    if (instance.protection !== null) return { ...instance.protection, reason };
    silence.sinceMs = awake.now;
    emit({ kind: "protected", namespace, service, id, reason });
    return { sinceMs: Math.round(recordStore.nowUs() / 1000), reason };
  }

  /** An instance that is offered stays so until its first probe returns; any other needs a probe before it is offered. */
  private decided(
    instance: Instance,
    protection: Protection | null,
    silence: Silence,
    isOffered: boolean,
  ): Instance {
    if (protection === null || (silence.isRefused ?? !isOffered)) return withProtection(instance, protection);
    const { healthy, lost } = this.balance(instance);
    const failsOpen = healthy < lost || this.deps.isInMinority();
    return withProtection(instance, protection, failsOpen && this.deps.offersFailing(instance.namespace));
  }

  private review(key: string): void {
    const { awake, recordStore, timing, commit } = this.deps;
    const instance = recordStore.instance(key);
    const silence = this.silences.get(key);
    if (instance === null || silence === undefined) return;
    const nowMs = awake.now;
    let { protection } = instance;
    if (!hasSilentCheck(instance)) {
      // Migration: release 0.2.0 stored a protected instance without marking its checks. They are run anew.
      this.end(instance, "");
      return;
    }
    if (protection === null) {
      if (nowMs - silence.sinceMs >= lossWindowMs) {
        this.forget(key);
        return;
      }
      // Members that find their first silent instances at the same moment learn of each other's only now.
      const reason = this.panicReason(instance);
      if (reason !== null) protection = this.protect(instance, silence, reason);
    } else if (nowMs - silence.sinceMs >= timing.protectionMs) {
      this.end(instance, "its protection reached the time limit");
      return;
    } else if (silence.graceUntilMs !== null && nowMs >= silence.graceUntilMs) {
      silence.graceUntilMs = null;
      const reason = this.excessReason(instance) ?? this.panicReason(instance);
      protection = reason === null ? null : this.protect(instance, silence, reason);
    }
    const next = this.decided(instance, protection, silence, checksAllowCalls(instance));
    if (protection !== null && silence.verifyAtMs <= nowMs && !silence.isVerifying)
      this.startVerifying(next, silence);
    const verifyAtMs =
      protection === null || silence.isVerifying ? nowMs + timing.verifyMs : silence.verifyAtMs;
    this.due.set(key, Math.min(verifyAtMs, silence.graceUntilMs ?? verifyAtMs));
    const isSame = next.checks.every(({ status }, at) => status === instance.checks[at]?.status);
    if (!isSame || next.protection !== instance.protection)
      commit(next, instance.checks.find(({ isSilent }) => isSilent)?.output ?? "");
  }

  private startVerifying(instance: Instance, silence: Silence): void {
    const { awake, timing, probesMax } = this.deps;
    const isBusy = this.probesInFlight >= probesMax;
    silence.verifyAtMs = awake.now + (isBusy ? timing.verifyMs / 5 : timing.verifyMs);
    if (isBusy) return;
    this.probesInFlight++;
    silence.isVerifying = true;
    void this.verify(instance, silence).finally(() => {
      this.probesInFlight--;
      silence.isVerifying = false;
    });
  }

  /** Probes a protected instance, and ends its protection if a second member gets no response either. */
  private async verify(instance: Instance, silence: Silence): Promise<void> {
    const { recordStore, probe, isSilentElsewhere } = this.deps;
    const key = keyOf(instance);
    // From here, the address of an adopted instance may lead to the wrong host.
    const result = await (instance.isAdopted === true ? null : probe(instance));
    if (this.silences.get(key) !== silence) return;
    silence.isRefused = result !== null && isRefusal(result);
    this.review(key);
    if (result?.isSilent !== true) return;
    // No network lies between a member and its own host, and no other member may probe that host.
    if (hostMemberOf(instance) === null && !(await isSilentElsewhere(instance))) return;
    const present = recordStore.instance(key);
    if (present !== null && this.silences.get(key) === silence) this.end(present, result.output);
  }
}

/** Whether a heartbeat is overdue or a probe got no response. */
export function hasSilentCheck({ checks }: Instance): boolean {
  return checks.some(({ isSilent }) => isSilent);
}

/** The output of a silent result is the prober's own error message, never text from the instance. */
function isRefusal({ isSilent, output }: ProbeResult): boolean {
  return isSilent && /ECONNREFUSED|connection refused/.test(output);
}

/** The record with a protection, which stays the same object unless `failsOpen` changes it. */
function withProtection(instance: Instance, given: Protection | null, failsOpen = false): Instance {
  const checks = instance.checks.map(
    (check): Check => (check.isSilent ? { ...check, status: "critical" } : check),
  );
  if (given === null || (given.isOffered === true) === failsOpen)
    return { ...instance, checks, protection: given };
  const { sinceMs, reason } = given;
  return {
    ...instance,
    checks,
    protection: { sinceMs, reason, ...(failsOpen ? { isOffered: true } : null) },
  };
}

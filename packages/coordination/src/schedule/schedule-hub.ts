/**
 * What the declared or the stored schedules of one client share: a mirror of their keys, batches of writes, and the event loop's time.
 */

import type { ClientError } from "@quorate/etcd-client/error";
import { onFakeDate } from "@quorate/etcd-client/fake-timers";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import type { Coordinator } from "../coordinator.ts";
import { type KeyChange, Mirror } from "../mirror.ts";
import { WriteBatcher } from "./write-batcher.ts";

const probeEveryMs = 5_000;
/** How many schedules take a step in one event-loop iteration. */
const stepsPerSlice = 32;
/** This many other steps are taken even if urgent ones fill the slice, which may go on for ever. */
const waitingStepsMin = 4;
/** The heap that a loaded key takes besides its text: here, in the mirror, and as a handler's entry. */
const keyBytes = 1_200;
const noKeys: ReadonlyMap<string, KeyValue> = new Map();
const decoder = new TextDecoder();

/** The first part of a schedule's keys. */
export type ScheduleKind = "schedule" | "stored-schedule";

/** Gives many schedules one mirror of their keys and one queue of writes. A schedule is named by the prefix of its keys. */
export class ScheduleHub {
  readonly writes: WriteBatcher;
  /** The start of all its keys. */
  readonly root: string;
  private readonly coordinator: Coordinator;
  private readonly kind: ScheduleKind;
  private readonly listeners = new Map<string, Set<(prefix: string) => void>>();
  private readonly keys = new Map<string, Map<string, KeyValue>>();
  /** By prefix, while a schedule follows them: the root's, or each schedule's own if the user may not read the root. */
  private readonly mirrors = new Map<string, Mirror>();
  /** The synchronization of each mirror that has not begun yet, which its callers share. */
  private readonly nextSyncs = new WeakMap<Mirror, Promise<void>>();
  private isRootDenied = false;
  private cancelDateWatch: () => void = () => undefined;
  private readonly urgent: (() => void)[] = [];
  private readonly waiting: (() => void)[] = [];
  private steps = 0;

  private constructor(coordinator: Coordinator, kind: ScheduleKind) {
    this.coordinator = coordinator;
    this.kind = kind;
    this.root = `${coordinator.settings.prefix}${kind}/`;
    this.writes = new WriteBatcher(coordinator);
  }

  static of(coordinator: Coordinator, kind: ScheduleKind): ScheduleHub {
    return coordinator.share(`${kind}s`, () => new ScheduleHub(coordinator, kind));
  }

  /** The prefixes of the schedules that have keys. */
  prefixes(): Iterable<string> {
    return this.keys.keys();
  }

  /** The revision of the store that a schedule's keys are from; 0 until they are loaded. */
  revisionOf(prefix: string): number {
    return this.mirrors.get(this.scopeOf(prefix))?.revision ?? 0;
  }

  /** Resolves when a schedule's keys have every change that was made before the call. Throws ClientError. */
  async sync(prefix: string): Promise<void> {
    const { nextSyncs, coordinator } = this;
    const mirror = this.mirrors.get(this.scopeOf(prefix));
    if (mirror === undefined) return;
    const start = (): Promise<void> => {
      nextSyncs.delete(mirror);
      return mirror.sync(coordinator.caller.settings.requestTimeoutMs);
    };
    if (!nextSyncs.has(mirror)) nextSyncs.set(mirror, Promise.resolve().then(start));
    await nextSyncs.get(mirror);
  }

  isLoaded(prefix: string): boolean {
    return this.revisionOf(prefix) > 0;
  }

  /** Why a schedule's keys are not loaded yet, if that is known. */
  loadError(prefix: string): ClientError | null {
    return this.isLoaded(prefix) ? null : (this.mirrors.get(this.scopeOf(prefix))?.error ?? null);
  }

  /** The keys of a schedule at one revision, by the rest of their names. */
  keysOf(prefix: string): ReadonlyMap<string, KeyValue> {
    return this.keys.get(prefix) ?? noKeys;
  }

  /**
   * Calls the listener when the schedule's keys change, are loaded, or fail to load. A listener for the root is called for every
   * schedule, with its prefix. Returns the function that cancels this.
   */
  follow(prefix: string, listener: (prefix: string) => void): () => void {
    if (this.listeners.size === 0)
      this.cancelDateWatch = onFakeDate(
        this.coordinator.clock,
        () => this.notifyAll(),
        this.coordinator.caller.timers.periodClock,
      );
    const listeners = this.listeners.get(prefix) ?? new Set();
    this.listeners.set(prefix, listeners.add(listener));
    this.open(this.scopeOf(prefix));
    return () => {
      if (!listeners.delete(listener) || listeners.size > 0) return;
      this.listeners.delete(prefix);
      if (this.isRootDenied) {
        this.close(prefix);
        this.unload(prefix);
      }
      if (this.listeners.size > 0) return;
      this.cancelDateWatch();
      this.close(this.root);
      for (const each of this.keys.keys()) this.unload(each);
    };
  }

  /**
   * Resolves when the caller may take a step, so that many schedules with one slot do not stall the event loop. The steps that
   * lead to a job's start are urgent, and go first.
   */
  async admit(isUrgent: boolean): Promise<void> {
    if (this.steps++ < stepsPerSlice) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    if (this.urgent.length + this.waiting.length === 0) this.planSlice();
    (isUrgent ? this.urgent : this.waiting).push(resolve);
    await promise;
  }

  private planSlice(): void {
    const { clock } = this.coordinator;
    const { urgent, waiting } = this;
    const runSlice = (): void => {
      const admitted = urgent.splice(0, stepsPerSlice);
      admitted.push(...waiting.splice(0, Math.max(waitingStepsMin, stepsPerSlice - admitted.length)));
      this.steps = admitted.length;
      if (urgent.length + waiting.length > 0) this.planSlice();
      for (const resolve of admitted) resolve();
    };
    clock.defer(runSlice);
  }

  private scopeOf(prefix: string): string {
    return this.isRootDenied ? prefix : this.root;
  }

  private open(scope: string): void {
    if (this.mirrors.has(scope)) return;
    let revision = 0;
    const mirror = new Mirror(this.coordinator, scope, {
      probeEveryMs,
      afterChanges: (changes) => this.apply(changes),
      onUpdate: () => {
        // Also called for the close, which in a closed client precedes the constructor's return.
        const current = this.mirrors.get(scope);
        if (current === undefined) return;
        // A restore reports its changes like any others. One of etcd also lowers the revision, which declarations keep.
        const isNews = revision === 0 || current.revision < revision;
        revision = current.revision;
        if (!isNews) return;
        if (scope !== this.root) return this.notify(scope);
        // A handler needs all stored schedules.
        if (revision === 0 && current.error?.code === "permission-denied" && this.kind === "schedule") {
          this.isRootDenied = true;
          this.close(scope);
          for (const prefix of this.listeners.keys()) this.open(prefix);
        }
        this.notifyAll();
      },
    });
    this.mirrors.set(scope, mirror);
  }

  private close(scope: string): void {
    const mirror = this.mirrors.get(scope);
    this.mirrors.delete(scope);
    mirror?.close();
  }

  private apply(changes: readonly KeyChange[]): void {
    const changed = new Set<string>();
    for (const { key, keyValue } of changes) {
      const text = decoder.decode(key);
      const prefix = text.slice(0, text.indexOf("/", this.root.length) + 1);
      const keys = this.keys.get(prefix) ?? new Map<string, KeyValue>();
      const name = text.slice(prefix.length);
      // What the store has cannot be rejected. It leaves less room for new schedules and for runs.
      this.coordinator.budget.add(bytesOf(keyValue) - bytesOf(keys.get(name)));
      if (keyValue === null) keys.delete(name);
      else keys.set(name, keyValue);
      if (keys.size === 0) this.keys.delete(prefix);
      else this.keys.set(prefix, keys);
      changed.add(prefix);
    }
    // A write changes a record and a claim together, and each call makes a handler parse the record.
    for (const prefix of changed) {
      this.notify(prefix);
      for (const listener of this.listeners.get(this.root) ?? []) listener(prefix);
    }
  }

  private unload(prefix: string): void {
    for (const keyValue of this.keysOf(prefix).values()) this.coordinator.budget.add(-bytesOf(keyValue));
    this.keys.delete(prefix);
  }

  private notifyAll(): void {
    for (const prefix of this.listeners.keys()) this.notify(prefix);
  }

  private notify(prefix: string): void {
    for (const listener of this.listeners.get(prefix) ?? []) listener(prefix);
  }
}

function bytesOf(keyValue: KeyValue | null | undefined): number {
  return keyValue ? keyBytes + 3 * keyValue.key.length + keyValue.value.length : 0;
}

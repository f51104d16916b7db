/**
 * Runs the stored schedules of one handler on this replica.
 *
 * A schedule costs only an entry while it is idle, waits for its turn or a retry, or runs on another replica. From its turn until its run
 * is recorded it has a runner, as a declared schedule always has. All these runners share the handler's one candidate key.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { checkFunction, checkOptions, checkText } from "@quorate/etcd-client/arguments";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { wallSleepMs } from "@quorate/etcd-client/fake-timers";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { within } from "@quorate/etcd-client/within";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { unescapeName } from "../key-layout.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import { Listing } from "./listing.ts";
import type { JobContext } from "./local-run.ts";
import { RunQueue, type Turn } from "./run-queue.ts";
import { sleepMsMax } from "./runner-step.ts";
import { ScheduleHub } from "./schedule-hub.ts";
import {
  handlerOptionNames,
  readSettings,
  type ScheduleHandlerOptions,
  type ScheduleSettings,
} from "./schedule-options.ts";
import { claimableAt, doneUntil, type ScheduleRules } from "./schedule-rules.ts";
import { ScheduleRunner, type ScheduleSource } from "./schedule-runner.ts";
import { isSameTiming, mustRetire, parseState, type ScheduleState, scheduleKeys } from "./schedule-state.ts";
import { warningOf } from "./timing.ts";
import { Wakeups } from "./wakeups.ts";
import { writeTimeoutMs } from "./write-batcher.ts";

/** What a handler's job gets. */
export type StoredJobContext<Argument = unknown> = JobContext & {
  /** The name of the stored schedule. */
  readonly name: string;
  /** The schedule's argument when this slot's first attempt started. Its type is not checked. */
  readonly argument: Argument;
};

/** The work of a handler. It should stop when the signal is aborted. */
export type StoredJob<Argument = unknown> = (context: StoredJobContext<Argument>) => unknown;

/** A stored schedule of this handler. One that is removed and stored again has another create revision. */
type Entry = {
  readonly createRevision: number;
  /** When the schedule next needs a runner. */
  dueAtMs: number;
  doneMs: number;
  /** The schedule's place in the queue, while it waits there. */
  turn: Turn | null;
  /** Since when the schedule's last runner had waited for a turn. */
  waitingSinceMs: number | null;
  ownFailure: string | null;
};

/** How long a finished single date can still be read. */
const keptMs = 60_000;

/** This replica's part in the stored schedules of a handler. */
export class ScheduleHandler implements AsyncDisposable {
  /** The handler's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly hub: ScheduleHub;
  private readonly subject: string;
  private readonly job: StoredJob;
  private readonly settings: ScheduleSettings;
  private readonly listing: Listing;
  /** By the prefix of each schedule. */
  private readonly entries = new Map<string, Entry>();
  private readonly runners = new Map<string, ScheduleRunner>();
  private readonly queue: RunQueue;
  /** The entries that are due, and may have neither a runner nor a turn. */
  private readonly due = new Set<string>();
  /** The entries whose due slot is left to another replica, for as long as the candidates stay the same. */
  private readonly left = new Set<string>();
  private readonly closing = new AbortController();
  private readonly wakeups: Wakeups;
  private readonly running: Promise<void>;
  private readonly finish: () => void;
  /** No further entry becomes due before this time. */
  private wakeAtMs = Number.POSITIVE_INFINITY;
  private stopping: Promise<void> | null = null;
  private hasWarned = false;

  /** Use `client.schedules.handle`. */
  constructor(
    coordinator: Coordinator,
    name: string,
    job: StoredJob,
    options: ScheduleHandlerOptions,
    onStop: () => void,
  ) {
    const prefix = `${coordinator.keyOf("stored-schedule", checkText("the name of a handler", name, 200))}/`;
    checkFunction("the job of a handler", job);
    checkOptions("schedules.handle", options, handlerOptionNames);
    const hub = ScheduleHub.of(coordinator, "stored-schedule");
    const { signal } = this.closing;
    this.settings = readSettings(coordinator, options);
    this.name = name;
    this.coordinator = coordinator;
    this.hub = hub;
    this.subject = `the handler "${name}"`;
    this.job = job;
    this.queue = new RunQueue(coordinator);
    this.wakeups = new Wakeups(coordinator.clock, signal);
    const wakeAll = (): void => {
      this.wakeups.wake();
      for (const runner of this.runners.values()) runner.wake();
    };
    this.listing = new Listing({
      coordinator,
      hub,
      prefix,
      ttlSeconds: this.settings.ttlSeconds,
      onLost: wakeAll,
    });
    const remove = coordinator.shutdown.add("jobs", { subject: this.subject, stop: () => this.drain() });
    const unfollow = hub.follow(hub.root, (changed) => {
      if (changed !== hub.root) this.update(changed);
      if (changed === prefix) for (const each of [...this.left]) this.update(each);
      if (changed === hub.root || changed === prefix) wakeAll();
    });
    const forget = onAbort(coordinator.caller.lifetime, () => {
      this.closing.abort();
      unfollow();
    });
    onAbort(signal, () => {
      onStop();
      for (const { turn } of this.entries.values()) this.queue.end(turn);
      this.wakeups.wake();
    });
    this.finish = () => {
      forget();
      unfollow();
      remove();
    };
    for (const each of hub.prefixes()) this.update(each);
    this.running = this.run();
  }

  /**
   * Stops the handler on this replica only, and waits for its running jobs, up to `stopTimeoutMs`. If one of
   * those jobs awaits this call, the call resolves at once. Never rejects.
   */
  stop(): Promise<void> {
    return this.coordinator.shutdown.work.waitUnlessAwaited(this.drain(), this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private drain(): Promise<void> {
    this.closing.abort();
    this.stopping ??= this.stopRunners([...this.runners.values()]);
    return this.stopping;
  }

  private async stopRunners(runners: readonly ScheduleRunner[]): Promise<void> {
    const withdrawn = Promise.all([this.running, ...runners.map(({ stopped }) => stopped)])
      .then(() => this.listing.withdraw())
      .then(this.finish);
    if (!(await Promise.all(runners.map((runner) => runner.stop()))).includes(false)) await withdrawn;
  }

  private async run(): Promise<void> {
    const { coordinator, listing, subject } = this;
    const { signal } = this.closing;
    for (let failures = 0, reported = ""; !signal.aborted;) {
      const { candidate } = listing;
      try {
        await this.advance();
        failures = 0;
        if (listing.candidate?.isListed === true) reported = "";
      } catch (cause) {
        if (signal.aborted) return;
        const error = explain(cause, subject);
        if (error.code === "lease-not-found" || error.code === "lease-lost") listing.abandon(candidate);
        else if (error.code !== reported) coordinator.report(subject, error, this.settings.onError);
        reported = error.code;
        await this.wakeups.until(() => false, retryDelayMs(++failures, coordinator.random));
      }
    }
  }

  /** Lists this replica, or else queues the entries that are due and waits for a change. */
  private async advance(): Promise<void> {
    const { coordinator, hub, listing, wakeups } = this;
    const hasNews = wakeups.since();
    const error = hub.loadError(hub.root);
    if (error !== null) throw error;
    if (!hub.isLoaded(hub.root)) return wakeups.until(hasNews, sleepMsMax);
    if (listing.candidate?.isListed !== true) {
      const candidate = await listing.setListed(true, this.closing.signal);
      if (candidate !== null)
        await wakeups.until(() => candidate.isListed || !candidate.lease.isHeld(), writeTimeoutMs);
      return;
    }
    if (coordinator.scheduleClock.isCheckDue) {
      const options = { signal: this.closing.signal, timeoutMs: Number.POSITIVE_INFINITY };
      return within(coordinator.caller, coordinator.scheduleClock.check(), "", options);
    }
    const nowMs = coordinator.scheduleClock.nowMs();
    this.queueDue(nowMs);
    await wakeups.until(hasNews, wallSleepMs(coordinator.clock, Math.min(sleepMsMax, this.wakeAtMs - nowMs)));
  }

  private queueDue(nowMs: number): void {
    const { entries, due, queue } = this;
    if (this.wakeAtMs <= nowMs) {
      this.wakeAtMs = Number.POSITIVE_INFINITY;
      for (const [prefix, { dueAtMs }] of entries)
        if (dueAtMs > nowMs) this.wakeAtMs = Math.min(this.wakeAtMs, dueAtMs);
        else due.add(prefix);
    }
    for (const prefix of due) {
      const entry = entries.get(prefix);
      if (entry === undefined || entry.turn !== null || this.runners.has(prefix)) continue;
      entry.turn = queue.add(
        entry.dueAtMs,
        (turn) => this.start(prefix, entry, turn),
        entry.waitingSinceMs ?? nowMs,
      );
      entry.waitingSinceMs = null;
    }
    due.clear();
    queue.grant();
  }

  /** Follows a change of a schedule's keys. A record that cannot be read belongs to no handler. */
  private update(prefix: string): void {
    const { entries, coordinator } = this;
    const stored = this.storedOf(prefix);
    const state = stored === undefined ? null : parseState(stored.text());
    const known = entries.get(prefix);
    const isOwn = stored !== undefined && state?.handler === this.name;
    this.left.delete(prefix);
    if (!isOwn || known?.createRevision !== stored.createRevision) {
      this.queue.end(known?.turn ?? null);
      entries.delete(prefix);
    }
    if (!isOwn) return;
    if (known === undefined) this.checkTiming(prefix, state);
    const entry = entries.get(prefix) ?? {
      createRevision: stored.createRevision,
      dueAtMs: 0,
      doneMs: 0,
      turn: null,
      waitingSinceMs: null,
      ownFailure: null,
    };
    entries.set(prefix, entry);
    entry.doneMs = Math.min(
      coordinator.scheduleClock.nowMs(),
      Math.max(entry.doneMs, doneUntil(state, this.settings)),
    );
    const dueAtMs = this.dueAt(prefix, state, stored);
    if (dueAtMs !== entry.dueAtMs) {
      this.queue.end(entry.turn);
      [entry.dueAtMs, entry.turn, entry.waitingSinceMs] = [dueAtMs, null, null];
    }
    this.wakeFor(prefix);
  }

  /** A run needs no runner here while another candidate has its claim. */
  private dueAt(prefix: string, state: ScheduleState, stored: KeyValue): number {
    const hasEnded = state.active.some((run) => {
      const claim = this.hub.keysOf(prefix).get(scheduleKeys.claim(run));
      return run.lease !== null && (claim === undefined || claim.text() === this.listing.candidate?.value);
    });
    if (hasEnded || mustRetire(state, stored.lease)) return 0;
    return claimableAt(state, this.settings, this.coordinator.scheduleClock.nowMs());
  }

  /** Has the loop queue an entry when it is due. */
  private wakeFor(prefix: string): void {
    const dueAtMs = this.entries.get(prefix)?.dueAtMs ?? Number.POSITIVE_INFINITY;
    this.due.delete(prefix);
    if (this.runners.has(prefix)) return;
    if (dueAtMs <= this.coordinator.scheduleClock.nowMs()) this.due.add(prefix);
    else if (dueAtMs < this.wakeAtMs) this.wakeAtMs = dueAtMs;
    else return;
    this.wakeups.wake();
  }

  /** Reports only the first schedule with two readings, because there may be thousands. */
  private checkTiming(prefix: string, state: ScheduleState): void {
    const warning = this.hasWarned ? null : warningOf(state);
    if (warning === null) return;
    this.hasWarned = true;
    const error = new ClientError("invalid", `schedule "${this.nameOf(prefix)}": ${warning}`, {
      remedy: `quorate schedule list shows whether ${this.subject} has more such schedules`,
    });
    this.coordinator.report(this.subject, error, this.settings.onError);
  }

  private nameOf(prefix: string): string {
    return unescapeName(prefix.slice(this.hub.root.length, -1));
  }

  private start(prefix: string, entry: Entry, turn: Turn): void {
    const { coordinator, hub, listing, settings, runners, queue } = this;
    const { doneMs, ownFailure } = entry;
    entry.turn = null;
    const name = this.nameOf(prefix);
    const runner = new ScheduleRunner({
      ...{ coordinator, hub, listing, settings, name, prefix, owner: this, subject: `schedule "${name}"` },
      source: this.sourceOf(name, prefix, entry),
      ...{ handler: this.name, shift: hashOf(name), doneMs, ownFailure, queue, turn },
      job: (context, { argument = null }) =>
        this.job({ ...context, name, argument: structuredClone(argument) }),
    });
    runners.set(prefix, runner);
    onAbort(runner.closed, () => {
      runners.delete(prefix);
      entry.ownFailure = runner.ownFailure;
      this.wakeFor(prefix);
    });
  }

  private sourceOf(name: string, prefix: string, entry: Entry): ScheduleSource {
    const { createRevision } = entry;
    let rules: ScheduleRules | null = null;
    const state = parseState(this.storedOf(prefix)?.text() ?? "");
    const source = {
      // Migration: release 0.6.0 stored a date without checking whether it had run.
      isPrepared: state?.cursor !== 0 || state.remembered !== undefined,
      history: null as NameHistory | null,
      prepare: async () => {
        source.history = await FinishedNames.of(this.coordinator).read(name);
        source.isPrepared = true;
      },
      rulesOf: (state) => {
        if (state?.handler !== this.name || this.storedOf(prefix)?.createRevision !== createRevision)
          return null;
        if (rules === null || !isSameTiming(rules, state)) rules = this.settings.rulesOf(state);
        return rules;
      },
      sinceMs: () => 0,
      keptMs: () => keptMs,
      isOver: () => entry.dueAtMs > this.coordinator.scheduleClock.nowMs(),
      takeOver: (wakeAtMs, turn) => {
        if (turn !== null) entry.waitingSinceMs = turn.sinceMs;
        else {
          entry.dueAtMs = wakeAtMs ?? Number.POSITIVE_INFINITY;
          this.left.add(prefix);
        }
        return true;
      },
      mayClaim: () => true,
      updateListing: () => null,
    } satisfies ScheduleSource;
    return source;
  }

  private storedOf(prefix: string): KeyValue | undefined {
    return this.hub.keysOf(prefix).get(scheduleKeys.state);
  }
}

/** The same on all replicas, so that they agree on who tries first. */
function hashOf(name: string): number {
  let hash = 0;
  for (let index = 0; index < name.length; index++) hash = (31 * hash + name.charCodeAt(index)) % 1_000_003;
  return hash;
}

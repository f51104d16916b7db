/**
 * Runs the stored schedules of one handler on this replica.
 *
 * An idle schedule costs only an entry with the time at which it is due. From then until its run is recorded it has a runner, as a
 * declared schedule always has. All these runners share the handler's one candidate key.
 */

import { onAbort } from "../../abort.ts";
import { checkFunction, checkOptions, checkText } from "../../arguments.ts";
import { backOffMs } from "../../backoff.ts";
import { ClientError } from "../../client-error.ts";
import { wallSleepMs } from "../../fake-timers.ts";
import type { KeyValue } from "../../keys/key-value.ts";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { unescapeName } from "../key-layout.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import { Listing } from "./listing.ts";
import type { JobContext } from "./local-run.ts";
import { ScheduleHub } from "./schedule-hub.ts";
import {
  handlerOptionNames,
  readSettings,
  type ScheduleHandlerOptions,
  type ScheduleSettings,
} from "./schedule-options.ts";
import { doneUntil, type ScheduleRules } from "./schedule-rules.ts";
import { ScheduleRunner, type ScheduleSource, sleepMsMax } from "./schedule-runner.ts";
import {
  isSameTiming,
  mustRetire,
  nextSlotOf,
  parseState,
  type ScheduleState,
  scheduleKeys,
} from "./schedule-state.ts";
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
type Entry = { readonly createRevision: number; readonly dueAtMs: number; readonly doneMs: number };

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
  private readonly closing = new AbortController();
  private readonly wakeups: Wakeups;
  private readonly running: Promise<void>;
  private readonly finish: () => void;
  /** No entry without a runner is due before this time. */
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
      if (changed === hub.root || changed === prefix) wakeAll();
    });
    const forget = onAbort(coordinator.caller.lifetime, () => {
      this.closing.abort();
      unfollow();
    });
    onAbort(signal, () => {
      onStop();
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
    for (let failures = 0, reported = ""; !signal.aborted; ) {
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
        await this.wakeups.until(() => false, backOffMs(++failures, coordinator.random));
      }
    }
  }

  /** Lists this replica, or else starts the runners that are due and waits for a change. */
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
    const nowMs = coordinator.wallMs();
    if (this.wakeAtMs <= nowMs) this.startDue(nowMs);
    await wakeups.until(hasNews, wallSleepMs(coordinator.clock, Math.min(sleepMsMax, this.wakeAtMs - nowMs)));
  }

  private startDue(nowMs: number): void {
    let wakeAtMs = Number.POSITIVE_INFINITY;
    for (const [prefix, entry] of this.entries) {
      if (entry.dueAtMs > nowMs) wakeAtMs = Math.min(wakeAtMs, entry.dueAtMs);
      else if (!this.runners.has(prefix)) this.start(prefix, entry);
    }
    this.wakeAtMs = wakeAtMs;
  }

  /** Follows a change of a schedule's keys. A record that cannot be read belongs to no handler. */
  private update(prefix: string): void {
    const { entries, coordinator } = this;
    const stored = this.storedOf(prefix);
    const state = stored === undefined ? null : parseState(stored.text());
    if (stored === undefined || state?.handler !== this.name) return void entries.delete(prefix);
    const { createRevision } = stored;
    const known = entries.get(prefix);
    if (known === undefined) this.checkTiming(prefix, state);
    const doneMs = Math.max(
      known?.createRevision === createRevision ? known.doneMs : 0,
      doneUntil(state, this.settings),
    );
    const dueAtMs = dueAt(state, stored);
    entries.set(prefix, { createRevision, dueAtMs, doneMs: Math.min(coordinator.wallMs(), doneMs) });
    if (dueAtMs >= this.wakeAtMs || this.runners.has(prefix)) return;
    this.wakeAtMs = dueAtMs;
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

  private start(prefix: string, { createRevision, doneMs }: Entry): void {
    const { coordinator, hub, listing, settings, runners } = this;
    const name = this.nameOf(prefix);
    const runner = new ScheduleRunner({
      ...{ coordinator, hub, listing, settings, name, prefix, owner: this, subject: `schedule "${name}"` },
      source: this.sourceOf(name, prefix, createRevision),
      ...{ handler: this.name, shift: hashOf(name), doneMs },
      job: (context, { argument = null }) =>
        this.job({ ...context, name, argument: structuredClone(argument) }),
    });
    runners.set(prefix, runner);
    onAbort(runner.closed, () => {
      runners.delete(prefix);
      this.update(prefix);
    });
  }

  private sourceOf(name: string, prefix: string, createRevision: number): ScheduleSource {
    let rules: ScheduleRules | null = null;
    const state = parseState(this.storedOf(prefix)?.text() ?? "");
    const source = {
      // Release 0.6.0 stores a date without asking whether it has run.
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
      isOver: () => (this.entries.get(prefix)?.dueAtMs ?? 0) > this.coordinator.wallMs(),
      mayClaim: () => true,
      updateListing: () => null,
    } satisfies ScheduleSource;
    return source;
  }

  private storedOf(prefix: string): KeyValue | undefined {
    return this.hub.keysOf(prefix).get(scheduleKeys.state);
  }
}

/** When a schedule next needs a runner. Every replica follows a run, because it may be lost. */
function dueAt(state: ScheduleState, stored: KeyValue): number {
  const { active, request, isPaused } = state;
  if (active.length > 0 || request?.isClaimed === false || mustRetire(state, stored.lease)) return 0;
  return isPaused === true ? Number.POSITIVE_INFINITY : (nextSlotOf(state) ?? Number.POSITIVE_INFINITY);
}

/** The same on all replicas, so that they agree on who tries first. */
function hashOf(name: string): number {
  let hash = 0;
  for (let index = 0; index < name.length; index++) hash = (31 * hash + name.charCodeAt(index)) % 1_000_003;
  return hash;
}

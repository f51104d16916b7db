/**
 * One call of `client.schedule`: which timing it follows, and when it ends.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { ClientError } from "@quorate/etcd-client/error";
import type { WorkOwner } from "@quorate/etcd-client/running-work";
import { emitWarning } from "@quorate/etcd-client/warning";
import type { Coordinator } from "../coordinator.ts";
import { rejectDuplicate } from "../duplicate-name.ts";
import { FinishedNames, type NameHistory, pastDateError } from "./finished-names.ts";
import { Listing } from "./listing.ts";
import type { Job } from "./local-run.ts";
import { RunQueue } from "./run-queue.ts";
import { ScheduleHub } from "./schedule-hub.ts";
import type { ScheduleSettings } from "./schedule-options.ts";
import { isFailing, isHung, newState, type ScheduleRules } from "./schedule-rules.ts";
import { ScheduleRunner, type ScheduleSource } from "./schedule-runner.ts";
import {
  clockAgreementMs,
  dateOf,
  isSameTiming,
  type ScheduleState,
  scheduleKeys,
  type Timing,
} from "./schedule-state.ts";
import type { ScheduleKeys } from "./schedule-status.ts";
import { warningOf } from "./timing.ts";
import { writeTimeoutMs } from "./write-batcher.ts";

/** What a declaration consists of. */
export type DeclarationDeps = {
  readonly coordinator: Coordinator;
  readonly name: string;
  readonly prefix: string;
  readonly settings: ScheduleSettings;
  /** The rules of the declared timing. */
  readonly rules: ScheduleRules;
  readonly job: Job;
  readonly owner: WorkOwner;
};

/** The heap that a declaration takes with its runner and its candidate. The hub charges its keys. */
const declarationBytes = 20_000;

/**
 * Ties one declared timing and job to a schedule, until it is stopped, replaced or removed.
 *
 * A removal stops the declarations that were made before it, and a later one creates the schedule again. The order is that of the
 * store's revisions, which is why a declaration starts with a linearizable read. In development, a later declaration of the name on
 * the same client stops the earlier one, as a module that is loaded again expects.
 */
export class Declaration implements ScheduleSource {
  readonly runner: ScheduleRunner;
  /** The rules of the declared timing. */
  readonly rules: ScheduleRules;
  history: NameHistory | null = null;
  private isRemoved = false;
  private isReplaced = false;
  private readonly deps: DeclarationDeps;
  private readonly hub: ScheduleHub;
  private readonly subject: string;
  private readonly listing: Listing;
  private readonly withdrawn: Promise<void>;
  private readonly declaredAtMs: () => number;
  /** What the candidate key declares. */
  private readonly declared: Timing & { since: number };
  /** A removal after this revision applies to this declaration; 0 until it is known. */
  private declaredAt = 0;
  private overriding: ScheduleRules | null = null;
  private wasListed = false;
  private hadRecord = false;
  private wasFailing = false;
  /** The rules whose timing was last checked for a second reading. */
  private checked: ScheduleRules | null = null;

  /** Starts the runner. Throws ClientError `already-exists`, `closed`, `busy`. */
  constructor(deps: DeclarationDeps) {
    const { coordinator, name, prefix, settings, job, owner } = deps;
    const hub = ScheduleHub.of(coordinator, "schedule");
    const subject = `schedule "${name}"`;
    this.deps = deps;
    this.rules = deps.rules;
    this.hub = hub;
    this.subject = subject;
    this.declaredAtMs = coordinator.scheduleClock.mark();
    const { ttlSeconds } = settings;
    const { cron, timezone } = this.rules;
    this.declared = { cron, timezone, since: this.sinceMs(this.rules, false) };
    const listing = new Listing({
      coordinator,
      hub,
      prefix,
      ttlSeconds,
      declared: this.declared,
      onLost: () => this.runner.wake(),
    });
    const remove = coordinator.shutdown.add("jobs", { subject, stop: () => this.stop() });
    try {
      if (Declaration.running(coordinator, name).length > 0) rejectDuplicate(subject);
      coordinator.budget.take(declarationBytes, subject);
    } catch (error) {
      remove();
      throw error;
    }
    this.listing = listing;
    this.runner = new ScheduleRunner({
      ...{ coordinator, hub, source: this, listing, owner, name, subject, prefix, settings },
      ...{ shift: 0, doneMs: 0, handler: undefined, turn: null, ownFailure: null },
      queue: coordinator.share("declared runs", () => new RunQueue(coordinator)),
      job: (context) => job(context),
    });
    this.withdrawn = this.runner.stopped.then(() => listing.withdraw()).then(remove);
    for (const earlier of Declaration.running(coordinator, name)) earlier.replace();
    const declarations = declarationsOf(coordinator);
    declarations.set(name, [...(declarations.get(name) ?? []), this]);
    onAbort(this.runner.closed, () => {
      const others = declarations.get(name)?.filter((other) => other !== this) ?? [];
      if (others.length > 0) declarations.set(name, others);
      else declarations.delete(name);
      if (this.isReplaced) for (const other of others) other.runner.wake();
      coordinator.budget.add(-declarationBytes);
      this.noteHealth(false);
    });
  }

  /** A client's declarations of a name that are neither stopping nor removed, oldest first. */
  static running(coordinator: Coordinator, name: string): readonly Declaration[] {
    return (
      declarationsOf(coordinator)
        .get(name)
        ?.filter(({ runner, isRemoved }) => !runner.isStopping && !isRemoved) ?? []
    );
  }

  /** The names that a client has declared. */
  static names(coordinator: Coordinator): Iterable<string> {
    return declarationsOf(coordinator).keys();
  }

  /** Implements `Schedule.stop`, and always waits for the jobs. */
  async stop(): Promise<void> {
    if (await this.runner.stop()) await this.withdrawn;
  }

  /** The record that this declaration would create. */
  get initialState(): ScheduleState {
    const { rules } = this;
    return newState(rules, Math.max(this.sinceMs(rules, true), this.runner.doneUntilMs));
  }

  /** Whether the schedule has been removed since this declaration, by these keys or by any seen before. */
  isRemovedIn(keys: ScheduleKeys): boolean {
    this.isRemoved ||=
      this.isPrepared && (keys.get(scheduleKeys.removed)?.modRevision ?? 0) > this.declaredAt;
    return this.isRemoved;
  }

  /** Notes a removal by this client, which need not wait for the watch. */
  noteRemoval(): void {
    this.isRemoved = true;
    this.runner.wake();
  }

  /** An override applies to the replicas that were running, and to those that start with the declaration that it replaced. */
  rulesFor({ override }: Pick<ScheduleState, "override">): ScheduleRules {
    if (override === undefined || !(this.wasListed || isSameTiming(override.declared, this.rules)))
      return this.rules;
    if (this.overriding === null || !isSameTiming(this.overriding, override))
      this.overriding = { ...this.deps.settings.rulesOf(override), isOverride: true };
    return this.overriding;
  }

  /** The declared timing, if this declaration is new and has yet to put it in the place of the record's; otherwise null. */
  pendingTiming(state: ScheduleState): Timing | null {
    const { cron, timezone } = this.rules;
    const isPending =
      !this.wasListed &&
      state.handler === undefined &&
      !isSameTiming(state.override?.declared ?? state, this.rules);
    return isPending ? { cron, timezone } : null;
  }

  get isPrepared(): boolean {
    return this.declaredAt > 0;
  }

  /** Throws `already-exists` while a stored schedule has the name, and `permission-denied` for a date whose name's history cannot be read. The runner reports that, and tries again. */
  async prepare(): Promise<void> {
    const { coordinator, name, prefix } = this.deps;
    const [history] = await Promise.all([
      FinishedNames.of(coordinator).read(name, this.runner.closed),
      this.hub.sync(prefix),
      coordinator.scheduleClock.check(),
    ]);
    if (history?.isStored === true)
      throw new ClientError(
        "already-exists",
        `${this.subject} does not run as declared, because a stored schedule has the same name`,
        {
          remedy: "rename the declaration, or remove the stored schedule",
        },
      );
    if (history === null && dateOf(this.rules) !== null) throw FinishedNames.of(coordinator).denial();
    this.declaredAt ||= this.hub.revisionOf(prefix);
    this.history = history;
    this.declared.since = this.sinceMs(this.rules, false);
  }

  rulesOf(state: ScheduleState | null, isListed: boolean): ScheduleRules | null {
    const { hub } = this;
    const { coordinator, prefix } = this.deps;
    // A restore lowers the revision.
    this.declaredAt = Math.min(this.declaredAt, hub.revisionOf(prefix));
    if (this.isRemovedIn(hub.keysOf(prefix))) return null;
    this.wasListed ||= isListed;
    this.hadRecord ||= state !== null;
    const rules = this.rulesFor(state ?? {});
    if (state !== null && rules.isOverride === true) this.checkOverride(state, rules);
    this.noteHealth(
      state !== null && (isFailing(state) || isHung(state, rules, coordinator.scheduleClock.nowMs())),
    );
    return rules;
  }

  /** Only a new record may have a date that is past, by up to `graceMs`. Migration: release 0.6.0 did not remember the dates that it ran. */
  sinceMs(rules: ScheduleRules, isNew: boolean): number {
    const isDate = dateOf(rules) !== null;
    if (!isNew) return isDate ? this.declaredAtMs() - 1_000 : this.declaredAtMs();
    const { finishedMs = 0, forgottenMs = 0 } = this.history ?? {};
    const ownMs = isDate ? this.deps.coordinator.scheduleClock.nowMs() - rules.graceMs : this.declaredAtMs();
    return Math.max(ownMs, finishedMs, forgottenMs);
  }

  /** The record outlasts the time in which any replica would create it again. */
  keptMs(state: ScheduleState, { graceMs }: ScheduleRules): number {
    const declaredMs = dateOf(state.override?.declared ?? state) ?? 0;
    return Math.max(0, declaredMs - this.deps.coordinator.scheduleClock.nowMs()) + graceMs + clockAgreementMs;
  }

  isOver(state: ScheduleState | null, rules: ScheduleRules): boolean {
    const dateMs = dateOf(rules);
    if (state !== null || dateMs === null || this.initialState.next !== null) return false;
    const { history, subject } = this;
    if (this.hadRecord || dateMs === history?.finishedMs) return true;
    const { coordinator, settings } = this.deps;
    const text = `${subject} does not run: its date is more than graceMs in the past, so it may have run already`;
    const remedy = "remove the declaration, or store the date once with schedules.set";
    const error =
      (history && pastDateError(subject, dateMs, history)) ??
      new ClientError("failed-precondition", text, { remedy });
    coordinator.report(subject, error, settings.onError);
    return true;
  }

  takeOver(): boolean {
    return false;
  }

  /** The record does not show a replaced job that has lost its claim and still runs. */
  mayClaim(): boolean {
    const declarations = declarationsOf(this.deps.coordinator).get(this.deps.name) ?? [];
    return this.rules.overlap === "allow" || !declarations.some(({ isReplaced }) => isReplaced);
  }

  updateListing(isListed: boolean): Promise<void> | null {
    return isListed === this.runner.isStopping ? this.setListed(!isListed) : null;
  }

  private replace(): void {
    emitWarning(
      `${this.subject} is already declared on this client; the later job replaces the earlier one`,
      {
        code: "QUORATE_DUPLICATE_SCHEDULE",
      },
    );
    this.isReplaced = true;
    void this.stop();
  }

  /** Puts or deletes this replica's candidate key, and waits until the mirror shows that. */
  private async setListed(isListed: boolean): Promise<void> {
    const { runner, listing } = this;
    const candidate = await listing.setListed(isListed, runner.closed);
    if (candidate !== null)
      await runner.until(() => candidate.isListed === isListed || !candidate.lease.isHeld(), writeTimeoutMs);
  }

  private checkOverride(state: ScheduleState, rules: ScheduleRules): void {
    if (rules === this.checked) return;
    this.checked = rules;
    const warning = warningOf({ ...state, cron: rules.cron, timezone: rules.timezone });
    if (warning === null) return;
    const { coordinator, settings } = this.deps;
    coordinator.report(
      this.subject,
      new ClientError("invalid", `${this.subject}: ${warning}`),
      settings.onError,
    );
  }

  private noteHealth(isFailingNow: boolean): void {
    const { coordinator, name } = this.deps;
    if (isFailingNow !== this.wasFailing) coordinator.observer?.onScheduleHealth(name, isFailingNow);
    this.wasFailing = isFailingNow;
  }
}

function declarationsOf(coordinator: Coordinator): Map<string, readonly Declaration[]> {
  return coordinator.share("declarations", () => new Map<string, readonly Declaration[]>());
}

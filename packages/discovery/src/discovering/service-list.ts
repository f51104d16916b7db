/**
 * This process's list of one service's instances, received from a member or read from the cache.
 *
 * While no member responds, the last list stays in use and its age grows. An empty list from a member without a leader
 * is ignored, because that member may be partitioned.
 */

import { ClientError, waitDeadlineClock } from "@quorate/client";
import { warnOnce } from "@quorate/etcd-client/arguments";
import { pause, toError } from "@quorate/foundation";
import type { Backend, Staleness } from "../backends/backend.ts";
import type { ServiceInstance } from "../instance.ts";
import type { Context } from "../settings.ts";
import type { ListFile } from "./list-file.ts";

/** The source and staleness of the current list. */
export type ListStaleness = {
  /** `none`: there is no list yet. */
  readonly source: "member" | "disk" | "none";
  /** The staleness that the sending member reported; null if the list is not from a member. */
  readonly told: Staleness | null;
  /** Whether a member is currently sending updates. */
  readonly isFollowed: boolean;
  /** The member has no instances and no leader, so the previous list was kept. */
  readonly isKept: boolean;
};

/**
 * Receives each list. Its result settles once the consumer sends no new calls to instances that are no longer offered.
 */
export type ListConsumer = (instances: readonly ServiceInstance[]) => void | Promise<void>;

/** The list on disk is used if no member has responded after this time. */
const diskAfterMs = 500;
const touchEveryMs = 10_000;
/** An expired token is not among these, because the client replaces it. */
const lastingDenial = /authentication failed|user name is empty|permission denied/;

/** Follows one service, and keeps its latest list. */
export class ServiceList {
  readonly service: string;
  private readonly context: Context;
  private readonly file: ListFile | null;
  private readonly consumers = new Set<ListConsumer>();
  private readonly first = Promise.withResolvers<void>();
  private readonly ending = new AbortController();
  private present: readonly ServiceInstance[] = [];
  private source: ListStaleness["source"] = "none";
  private told: Staleness | null = null;
  /** An empty list that is not believed yet. */
  private doubted: { readonly confirm: () => void } | null = null;
  private isFollowed = false;
  /** When the list was last known to be true, and how old its news were then. */
  private trueAtMs = 0;
  private ageThenMs = 0;
  private trouble: Error | null = null;

  constructor(context: Context, backend: () => Promise<Backend>, service: string, file: ListFile | null) {
    this.context = context;
    this.service = service;
    this.file = file;
    void this.follow(backend);
    void this.useDisk();
  }

  /** All known instances in any state, sorted by ID. */
  get instances(): readonly ServiceInstance[] {
    return this.present;
  }

  get standing(): ListStaleness {
    const { source, told, isFollowed, doubted } = this;
    return { source, told, isFollowed, isKept: doubted !== null };
  }

  /** How stale the list may be, in milliseconds; Infinity if there is no list. */
  get ageMs(): number {
    if (this.source === "none") return Number.POSITIVE_INFINITY;
    return this.isCurrent ? 0 : this.ageThenMs + this.context.clock.now() - this.trueAtMs;
  }

  /** Resolves when there is a list. Throws ClientError `unavailable` if there is none within that time. */
  async ready(timeoutMs: number): Promise<void> {
    if (this.source !== "none") return;
    const waited = new AbortController();
    const late = pause(
      waitDeadlineClock(this.context.clock),
      timeoutMs,
      AbortSignal.any([waited.signal, this.ending.signal]),
    );
    await Promise.race([this.first.promise, late]);
    waited.abort();
    if (this.source !== "none") return;
    if (this.ending.signal.aborted) throw new ClientError("closed", "the registry is closed");
    const why = this.trouble === null ? "no member of the registry has responded" : this.trouble.message;
    throw new ClientError("unavailable", `there is no list of ${this.service} yet: ${why}`, {
      cause: this.trouble,
      isTransient: true,
    });
  }

  /** Passes the current list and each later one to a consumer. Returns a function that unsubscribes. */
  subscribe(consumer: ListConsumer): () => void {
    this.consumers.add(consumer);
    if (this.source !== "none") void this.tell(consumer, this.present);
    return () => void this.consumers.delete(consumer);
  }

  close(): void {
    if (this.isFollowed && this.doubted === null) void this.file?.touch();
    this.ending.abort();
  }

  private async follow(backend: () => Promise<Backend>): Promise<void> {
    const ended = this.ending.signal;
    while (!ended.aborted) {
      try {
        const stop = (await backend()).follow(this.service, {
          onList: (instances, standing, confirm) => this.take(instances, standing, confirm),
          onStaleness: (standing) => this.judge(standing),
          onInterrupted: (error) => this.interrupt(error),
        });
        if (ended.aborted) stop();
        else ended.addEventListener("abort", stop);
        break;
      } catch (error) {
        this.interrupt(error as Error);
        await pause(this.context.clock, diskAfterMs, ended);
      }
    }
    while (!ended.aborted) {
      await pause(this.context.clock, touchEveryMs, ended);
      if (this.isFollowed && this.doubted === null) await this.file?.touch();
    }
  }

  private async useDisk(): Promise<void> {
    const [kept] = await Promise.all([
      this.file?.read() ?? null,
      Promise.race([this.first.promise, pause(this.context.clock, diskAfterMs, this.ending.signal)]),
    ]);
    if (kept === null || this.source !== "none" || this.ending.signal.aborted) return;
    this.source = "disk";
    this.trueAtMs = this.context.clock.now();
    this.ageThenMs = kept.ageMs;
    this.context.emit({ type: "list-from-disk", service: this.service, ageMs: kept.ageMs });
    void this.show(kept.instances);
  }

  /** Whether the list is up to date. */
  private get isCurrent(): boolean {
    return this.isFollowed && this.doubted === null && this.told?.missingMembers.length === 0;
  }

  /** Before the list may become older than the world. */
  private noteTime(): void {
    if (!this.isCurrent) return;
    this.trueAtMs = this.context.clock.now();
    this.ageThenMs = 0;
  }

  private take(instances: readonly ServiceInstance[], standing: Staleness, confirm: () => void): void {
    this.noteTime();
    this.isFollowed = true;
    this.told = standing;
    const isLoss = instances.length === 0 && this.present.some(({ isOffered }) => isOffered);
    if (isLoss && !standing.hasQuorum) {
      // The list is not confirmed either, because calls still go to the previous instances.
      if (this.doubted === null)
        this.context.emit({ type: "list-kept", service: this.service, member: standing.member });
      this.doubted = { confirm };
      return;
    }
    this.adopt(instances, standing, confirm);
  }

  /** A member's list is trusted again once it knows a leader. */
  private judge(standing: Staleness): void {
    this.noteTime();
    this.told = standing;
    const { doubted } = this;
    if (doubted !== null && standing.hasQuorum) this.adopt([], standing, doubted.confirm);
  }

  private adopt(instances: readonly ServiceInstance[], standing: Staleness, confirm: () => void): void {
    this.doubted = null;
    this.source = "member";
    this.trueAtMs = this.context.clock.now();
    this.ageThenMs = standing.ageMs;
    void this.show(instances).then(confirm);
    this.file?.write(instances).catch((error: unknown) => this.noteFile(error as Error));
  }

  /** Resolves when the list is in effect for all callers in this process. */
  private async show(instances: readonly ServiceInstance[]): Promise<void> {
    this.present = instances;
    this.first.resolve();
    await Promise.all([...this.consumers].map((consumer) => this.tell(consumer, instances)));
  }

  /** Throws nothing. */
  private async tell(consumer: ListConsumer, instances: readonly ServiceInstance[]): Promise<void> {
    try {
      await consumer(instances);
    } catch (cause) {
      const error = toError(cause);
      this.context.emit({ type: "callback-failed", callback: `subscriber of ${this.service}`, error });
    }
  }

  private interrupt(error: Error): void {
    this.noteTime();
    this.trouble = error;
    this.isFollowed = false;
    // The next member sends its own list.
    this.doubted = null;
    // Calls go on with the last list, so nothing else shows a denial, which only an operator can end.
    if (error instanceof ClientError && lastingDenial.test(error.serverText))
      warnOnce(`the list of ${this.service} is not updated: ${error.message}`);
  }

  private noteFile(error: Error): void {
    const file = this.file?.path ?? "";
    this.context.emit({ type: "list-not-kept", file, error });
  }
}

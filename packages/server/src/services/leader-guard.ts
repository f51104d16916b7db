/**
 * Ends the streams of clients that require a leader (`hasleader`) after three election timeouts without one.
 * Otherwise a watch on a partitioned member would stay silent forever.
 *
 * The wait is at least three seconds. Clients expect elections to take a second, and some drop a whole cache when a
 * watch ends, so a short election timeout must not end their watches more often.
 */

import type { CallContext } from "@quorate/rpc";
import { etcdError } from "../protocol/error-table.ts";
import { wantsLeader } from "./admission.ts";
import type { BaseCore } from "./core.ts";

/** The polling interval, unless an election can take longer. */
const pollEveryMsMin = 1000;
/** The number of further polls that must find no leader after the first one that does. */
const furtherLooks = 3;

/** One for all streams of a server. */
export class LeaderGuard {
  private readonly core: BaseCore;
  /** The streams that have not been ended for lack of a leader. */
  private readonly streams = new Set<AbortController>();
  private silentLooks = 0;
  private isArmed = false;

  constructor(core: BaseCore) {
    this.core = core;
  }

  /** Runs a stream's handler; ends it with `no leader` when there is none for too long. */
  async run(context: CallContext, handle: (context: CallContext) => Promise<void>): Promise<void> {
    if (!wantsLeader(context)) return handle(context);
    if (!this.core.hasLeader) throw etcdError("noLeader");
    this.silentLooks = 0;
    const { signal } = context;
    // AbortSignal.any would cost more than the rest of a short stream.
    const ended = new AbortController();
    const end = (): void => ended.abort(signal.reason);
    if (signal.aborted) end();
    signal.addEventListener("abort", end);
    this.streams.add(ended);
    this.arm();
    try {
      await handle(new GuardedContext(context, ended.signal));
    } catch (error) {
      throw this.streams.delete(ended) ? error : etcdError("noLeader");
    }
    if (!this.streams.delete(ended)) throw etcdError("noLeader");
  }

  /**
   * Polls while streams are open. It counts polls rather than time, so that a process pause does not end the streams.
   */
  private arm(): void {
    if (this.isArmed || this.streams.size === 0) return;
    this.isArmed = true;
    this.core.clock.setTimer(
      () => {
        this.isArmed = false;
        this.poll();
        this.arm();
      },
      Math.max(pollEveryMsMin, this.core.settings.electionMaxMs),
    );
  }

  private poll(): void {
    this.silentLooks = this.core.hasLeader ? 0 : this.silentLooks + 1;
    if (this.silentLooks <= furtherLooks) return;
    for (const stream of this.streams) stream.abort(etcdError("noLeader"));
    this.streams.clear();
    this.silentLooks = 0;
  }
}

/** A context that differs in its signal only. A class, because an object's own accessors last until a full garbage collection. */
class GuardedContext implements CallContext {
  readonly path: string;
  readonly peer: string;
  readonly certificateName: CallContext["certificateName"];
  readonly via: CallContext["via"];
  readonly timeoutMs: CallContext["timeoutMs"];
  readonly account: CallContext["account"];
  readonly signal: AbortSignal;
  private readonly original: CallContext;

  constructor(original: CallContext, signal: AbortSignal) {
    this.path = original.path;
    this.peer = original.peer;
    this.certificateName = original.certificateName;
    this.via = original.via;
    this.timeoutMs = original.timeoutMs;
    this.account = original.account;
    this.signal = signal;
    this.original = original;
  }

  metadata(name: string): ReturnType<CallContext["metadata"]> {
    return this.original.metadata(name);
  }

  get isTrusted(): boolean {
    return this.original.isTrusted === true;
  }

  // The admission check updates the original context.
  get identity(): CallContext["identity"] {
    return this.original.identity;
  }

  set identity(identity: CallContext["identity"]) {
    this.original.identity = identity;
  }

  get refusal(): CallContext["refusal"] {
    return this.original.refusal;
  }

  set refusal(refusal: CallContext["refusal"]) {
    this.original.refusal = refusal;
  }
}

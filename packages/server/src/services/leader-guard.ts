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
    const lost = new AbortController();
    this.streams.add(lost);
    this.arm();
    try {
      await handle(withSignal(context, AbortSignal.any([context.signal, lost.signal])));
    } catch (error) {
      throw lost.signal.aborted ? lost.signal.reason : error;
    } finally {
      this.streams.delete(lost);
    }
    if (lost.signal.aborted) throw lost.signal.reason;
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

/** A context that differs in its signal only. */
function withSignal(context: CallContext, signal: AbortSignal): CallContext {
  return {
    path: context.path,
    metadata: (name) => context.metadata(name),
    peer: context.peer,
    certificateName: context.certificateName,
    via: context.via,
    timeoutMs: context.timeoutMs,
    signal,
    account: context.account,
    // The admission check updates the original context.
    get identity() {
      return context.identity;
    },
    set identity(identity) {
      context.identity = identity;
    },
    get refusal() {
      return context.refusal;
    },
    set refusal(refusal) {
      context.refusal = refusal;
    },
  };
}

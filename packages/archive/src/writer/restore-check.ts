/**
 * Checks, before a member confirms a write, that its own settings lead to the leader's archive and that no object is missing there.
 * Equal names do not show the first: a directory may not be shared, and a bucket may be at another endpoint.
 */

import { errorMessage, pause } from "@quorate/foundation";
import { decodeText } from "@quorate/foundation/bytes";
import { definiteError } from "@quorate/member";
import { hasCode } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { type Head, headKey } from "../format/head.ts";
import { hasLatest } from "../reader/completeness.ts";

/** A result counts for a tick, for this long per record, or for a multiple of its own duration, which bounds the cost of the listings. */
const validPerCheck = 10;
const validMsPerRecord = 10;
const validMsMax = 60_000;

/** What the leader has reported as archived. */
type Reported = { readonly cluster: string; readonly index: number; readonly lead: number };

/** Null if the check has passed. */
type Problem = { readonly text: string; readonly isLasting: boolean } | null;

export class RestoreCheck {
  private readonly context: ArchiveContext;
  private readonly onLoss: () => void;
  private readonly stopping = new AbortController();
  private running: Promise<Problem> | null = null;
  private passed = { lead: 0, untilMs: Number.NEGATIVE_INFINITY };

  /** `onLoss` must have the leader look for missing objects. */
  constructor(context: ArchiveContext, onLoss: () => void) {
    this.context = context;
    this.onLoss = onLoss;
  }

  /** Waits while objects are missing or the bucket does not respond. @throws MemberError `refused`, `aborted`, `stopped` */
  async confirm(reported: Reported, signal: AbortSignal): Promise<void> {
    const { objects, host } = this.context;
    const { passed } = this;
    if (reported.index === 0 || (passed.lead === reported.lead && host.clock.now() < passed.untilMs)) return;
    for (;;) {
      if (this.stopping.signal.aborted) throw definiteError("stopped", "this member is stopping");
      const problem = await (this.running ??= this.check(reported).finally(() => (this.running = null)));
      if (problem === null) return;
      const text = `this member cannot read the leader's archive at ${objects.bucket.name} (${problem.text})`;
      if (problem.isLasting)
        throw definiteError(
          "refused",
          `${text}; give every member the same bucket and access, or a directory that they share`,
        );
      if (signal.aborted) throw definiteError("aborted", text);
    }
  }

  stop(): void {
    this.stopping.abort();
  }

  /** Includes the pause before the next attempt, so that all callers share it. */
  private async check({ cluster, index, lead }: Reported): Promise<Problem> {
    const { objects, host, settings } = this.context;
    const { signal } = this.stopping;
    const startMs = host.clock.now();
    let text = "objects are missing";
    try {
      const head = JSON.parse(decodeText(await objects.read(headKey, signal)) ?? "") as Head;
      if (head.tip.cluster !== cluster || head.tip.index < index)
        return { text: "it holds other data", isLasting: true };
      if (await hasLatest(objects, head)) {
        const validMs = Math.max(
          settings.tickMs,
          validPerCheck * (host.clock.now() - startMs),
          (head.snapshot.segments + head.snapshot.copies) * validMsPerRecord,
        );
        this.passed = { lead, untilMs: startMs + Math.min(validMs, validMsMax) };
        return null;
      }
      this.onLoss();
    } catch (error) {
      text = errorMessage(error);
      if (!signal.aborted && !hasCode(error, "unreachable")) return { text, isLasting: true };
    }
    await pause(host.clock, 2 * settings.tickMs, signal);
    return { text, isLasting: false };
  }
}

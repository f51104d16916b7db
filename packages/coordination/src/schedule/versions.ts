/**
 * The times that the replicas of a schedule declare. They differ during a rolling deploy.
 *
 * A record has one timing and one cursor, so the replica that moves the cursor must keep the slots of the other timings. It reads
 * them from the candidate keys. A slot that was due outlasts its replica, so a key is remembered until the cursor has passed its end.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { fieldsOf } from "../key-layout.ts";
import type { Version } from "./schedule-rules.ts";
import { isSameTiming } from "./schedule-state.ts";

const departedMax = 1_000;

/** What one candidate has seen. A later candidate starts afresh: it cannot tell when a key left while it was out of contact. */
export class Versions {
  private listed: readonly Version[] = [];
  private departed: readonly Version[] = [];

  /** The versions of these candidate keys, and of those that have left after `cursor`. */
  update(candidates: readonly Pick<KeyValue, "json">[], cursor: number, nowMs: number): readonly Version[] {
    const listed = candidates.flatMap((key) => readVersion(key) ?? []);
    const left = this.listed
      .filter((one) => !listed.some((other) => isSameTiming(one, other) && other.sinceMs <= one.sinceMs))
      .map((version) => ({ ...version, untilMs: nowMs }));
    this.listed = listed;
    this.departed = [...this.departed, ...left].filter(({ untilMs }) => untilMs > cursor).slice(-departedMax);
    return [...this.departed, ...listed];
  }
}

/** Null for a key without times. Any client can write one. */
function readVersion(key: Pick<KeyValue, "json">): Version | null {
  const { cron, timezone, since } = fieldsOf(key);
  return typeof cron === "string" && typeof timezone === "string" && typeof since === "number"
    ? { cron, timezone, sinceMs: since, untilMs: Number.POSITIVE_INFINITY }
    : null;
}

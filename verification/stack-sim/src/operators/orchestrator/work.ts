/**
 * What the pods of a deployment do: each writes, campaigns for a singleton and may run a schedule. The results are checked as they arrive.
 */

import type { Round } from "../../run/round.ts";
import type { Pod } from "./pod.ts";

type Write = { readonly key: string; readonly revision: number };

export class Work {
  /** These two apply to the pods that begin from now on. */
  hasSchedule = false;
  ttlSeconds = 10;
  /** The end of the latest fault, or of its effects. Writes that began earlier may fail. */
  faultUntilMs = 0;
  /** The longest time that a write has taken without a fault. */
  longestWriteMs = 0;
  /** The writes that must not be lost. */
  acknowledged: Write[] = [];
  holder: { readonly isHeld: () => boolean; readonly pod: Pod; readonly token: number } | null = null;
  private readonly round: Round;
  private readonly pauseMsMax: () => number;
  /** For each working pod, when its latest successful write began. */
  private readonly wroteAtMs = new WeakMap<Pod, number>();
  private readonly slots = new Set<number>();
  private ranAtMs = 0;
  private highest: Write = { key: "", revision: 0 };
  private writes = 0;

  /** `pauseMsMax` limits the time between two writes of a pod. */
  constructor(round: Round, pauseMsMax: () => number) {
    this.pauseMsMax = pauseMsMax;
    this.round = round;
  }

  /** Does nothing if the pod already works. */
  begin(pod: Pod): void {
    if (this.wroteAtMs.has(pod) || pod.isClosing) return;
    this.wroteAtMs.set(pod, 0);
    this.campaign(pod);
    if (this.hasSchedule) this.schedule(pod);
    void this.write(pod);
  }

  /** What these pods have not done since that time; null if they have done everything. */
  findMissing(pods: readonly Pod[], sinceMs: number): string | null {
    const idle = pods.find((pod) => (this.wroteAtMs.get(pod) ?? 0) <= sinceMs);
    if (idle !== undefined)
      return `${idle.name} ${idle.isReady ? "cannot write" : "is not ready"}: ${idle.status?.message || idle.lastLine}`;
    if (!this.holder?.isHeld()) return "no pod runs the singleton";
    return this.hasSchedule && this.ranAtMs <= sinceMs ? "no pod runs the schedule" : null;
  }

  private campaign(pod: Pod): void {
    const { round, ttlSeconds } = this;
    const { name, application } = pod;
    const singleton = pod.client.singleton(
      "only",
      ({ fencingToken: token, signal }) => {
        const { holder } = this;
        round.note(`${name} runs the singleton with token ${token}`);
        if (pod.isClosing) round.fail("XO4", `${name} gets the singleton while it closes`);
        if (holder !== null && (holder.isHeld() || holder.token >= token))
          round.fail(
            "XO4",
            `${name} starts with token ${token}, ${holder.isHeld() ? "beside" : "after"} ${holder.pod.name} with ${holder.token}`,
          );
        this.holder = {
          pod,
          token,
          isHeld: () => application.isAlive() && !signal.aborted && singleton.isActive,
        };
      },
      { ttlSeconds },
    );
  }

  private schedule({ client, name }: Pod): void {
    const { round, slots, ttlSeconds } = this;
    client.schedule(
      "tick",
      "* * * * * *",
      ({ slot }) => {
        if (slots.has(slot.getTime())) round.fail("XD3", `${name} repeats the slot ${slot.toISOString()}`);
        slots.add(slot.getTime());
        this.ranAtMs = round.nowMs;
      },
      { ttlSeconds },
    );
  }

  private async write(pod: Pod): Promise<void> {
    const { round } = this;
    while (!pod.isClosing) {
      const [key, beganMs, earlier] = [`k/${pod.name}/${++this.writes}`, round.nowMs, this.highest];
      const outcome = await round.attempt(pod.client.put(key, ""));
      if (pod.isClosing) return;
      if (outcome.kind === "ok") {
        const { revision } = outcome.value;
        // Of two clusters that serve at once, one has the lower revisions.
        if (revision <= earlier.revision)
          round.fail("XD2", `${key} has revision ${revision}, after ${earlier.key} with ${earlier.revision}`);
        if (revision > this.highest.revision) this.highest = { key, revision };
        this.acknowledged.push({ key, revision });
        this.wroteAtMs.set(pod, beganMs);
      }
      if (beganMs > this.faultUntilMs) {
        this.longestWriteMs = Math.max(this.longestWriteMs, round.nowMs - beganMs);
        if (outcome.kind !== "ok")
          round.fail("XO1", `a write of ${pod.name} failed: ${outcome.error.message}`);
      }
      await round.sleep(round.random.below(this.pauseMsMax()));
    }
  }
}

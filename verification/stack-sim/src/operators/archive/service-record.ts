/**
 * Writes and reads through every machine of a cluster that recovers automatically, and checks the responses of all its incarnations.
 */

import type { Client } from "@quorate/client";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { archiveMs } from "./archive-flags.ts";
import { LastingGrants } from "./lasting-grants.ts";

/** An acknowledged write. Times are true times. */
export type Write = {
  readonly key: string;
  readonly revision: number;
  readonly machine: ServerMachine;
  readonly sentAtMs: number;
  readonly acknowledgedAtMs: number;
  isArchived: boolean;
};

/** No incarnation writes this much in a run, and each begins at least twice as far above its predecessor. */
const incarnationRevisions = 50_000;

export class ServiceRecord {
  /** Whether the head may have been released, so that a successor need not wait. */
  mayBeReleased = false;
  private readonly round: Round;
  private readonly stopping = new AbortController();
  private readonly calling: Promise<unknown>;
  /** Null at times, because the uploads that they cause would hide a late one. */
  private readonly grants: LastingGrants | null;
  private writes: Write[] = [];
  /** The first revision that was seen of each incarnation. */
  private readonly firstRevisions: number[] = [];
  private count = 0;
  /** The highest revision in any response. */
  private revision = 0;
  /** When the last successful call through each machine was sent. */
  private readonly servedAtMs = new Map<ServerMachine, number>();
  /** When each incarnation first responded, and when its last successful call was sent. */
  private readonly periods = new Map<number, { readonly fromMs: number; toMs: number }>();

  constructor(round: Round) {
    this.round = round;
    const application = round.startApplication("users");
    this.grants = round.random.chance(500_000) ? new LastingGrants(round) : null;
    this.calling = Promise.all([
      this.grants?.keepTaking(this.stopping.signal),
      ...round.testbed.machines.map((machine) =>
        this.keepCalling(
          machine,
          round.client(application, "app", { endpoints: [machine.clientUrl], requestTimeoutMs: 1000 }),
        ),
      ),
    ]);
  }

  /** The number of incarnations that have served. */
  get incarnations(): number {
    return this.periods.size;
  }

  async stop(): Promise<void> {
    this.stopping.abort();
    await this.calling;
  }

  /** Waits until a call that is sent from now on succeeds through one of these machines. */
  untilServing(machines: readonly ServerMachine[]): Promise<void> {
    const { nowMs } = this.round;
    return untilHealed(this.round, "XV8", async () =>
      machines.some((machine) => (this.servedAtMs.get(machine) ?? 0) > nowMs)
        ? null
        : `none of ${machines.map(({ name }) => name).join(", ")} serves`,
    );
  }

  /** Reads the keys, and returns the acknowledged writes that were lost since the last call. */
  async findLosses(client: Client): Promise<readonly Write[]> {
    const { round } = this;
    const writes = [...this.writes];
    const stored = await round.insist(() => client.getAll(round.prefix));
    const keys = new Set(stored.map((one) => one.keyText()));
    const lost = writes.filter(({ key }) => !keys.has(key));
    for (const { key, revision, isArchived } of lost) {
      if (isArchived)
        round.fail("XV3", `${key} at revision ${revision} was reported as archived, and is lost`);
      const later = writes.find(
        (one) =>
          keys.has(one.key) &&
          one.revision >= revision &&
          this.incarnationOf(one.revision) === this.incarnationOf(revision),
      );
      if (later !== undefined)
        round.fail("XV7", `${key} at revision ${revision} is lost, but revision ${later.revision} is not`);
    }
    this.checkSpan(lost);
    await this.grants?.check();
    this.writes = this.writes.filter((write) => !lost.includes(write));
    return lost;
  }

  private checkSpan(lost: readonly Write[]): void {
    // Clocks drift by up to 2 %.
    const spanMsMax = 1.05 * archiveMs(this.round, "lag");
    for (const first of lost)
      for (const last of lost) {
        const spanMs = Math.round(last.sentAtMs - first.acknowledgedAtMs);
        if (this.incarnationOf(first.revision) === this.incarnationOf(last.revision) && spanMs > spanMsMax)
          this.round.fail(
            "XV11",
            `${first.key} is lost, although ${last.key} was accepted ${spanMs} ms later`,
          );
      }
  }

  private async keepCalling(machine: ServerMachine, client: Client): Promise<void> {
    const { round } = this;
    const { random } = round;
    const { signal } = this.stopping;
    // A member without a lease rejects calls that require a leader early, before the check that must hold.
    const options = { signal, once: true, requiresLeader: false };
    for (; !signal.aborted; await round.sleep(random.below(600))) {
      if (!machine.isEnabled) continue;
      const [key, floor, sentAtMs] = [`${round.prefix}${++this.count}`, this.revision, round.nowMs];
      const isRead = random.chance(250_000);
      const outcome = await round.attempt<{ readonly revision: number }>(
        isRead ? client.range({ key }, options) : client.put(key, "", options),
      );
      if (outcome.kind !== "ok") continue;
      const { revision } = outcome.value;
      if (revision < floor + (isRead ? 0 : 1))
        round.fail(
          "XV6",
          `${machine.name} responded with revision ${revision} to a call that was sent after revision ${floor}`,
        );
      this.noteResponse(machine, revision, sentAtMs);
      if (isRead) continue;
      const write = { key, revision, machine, sentAtMs, acknowledgedAtMs: round.nowMs, isArchived: false };
      this.writes.push(write);
      if (!random.chance(100_000)) continue;
      const waited = await round.attempt(client.maintenance.waitForArchive(revision, { signal }));
      write.isArchived = waited.kind === "ok";
    }
  }

  private incarnationOf(revision: number): number {
    const known = this.firstRevisions.find((first) => Math.abs(revision - first) < incarnationRevisions);
    if (known === undefined) this.firstRevisions.push(revision);
    return known ?? revision;
  }

  /** A successor serves only when the locks that its predecessor has granted for the outage limit have expired. */
  private noteResponse(machine: ServerMachine, revision: number, sentAtMs: number): void {
    const { round, periods } = this;
    const own = this.incarnationOf(revision);
    const period = periods.getOrInsertComputed(own, () => ({
      fromMs: this.mayBeReleased ? Infinity : round.nowMs,
      toMs: sentAtMs,
    }));
    period.toMs = Math.max(period.toMs, sentAtMs);
    this.revision = Math.max(this.revision, revision);
    this.servedAtMs.set(machine, sentAtMs);
    // Clocks drift by up to 2 %.
    const gapMsMin = 0.9 * archiveMs(round, "outage-limit");
    for (const [earlier, { toMs }] of periods)
      for (const [later, { fromMs }] of periods)
        if (earlier < later && fromMs - toMs < gapMsMin)
          round.fail("XV6", `an incarnation served ${Math.round(fromMs - toMs)} ms after its predecessor`);
  }
}

/**
 * One member as the lab observes it: through its process and by polling its status. Both are reported as the simulator's
 * observations, so that the simulator's meters can measure them.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type Client, ClientError, type ClientOptions, createClient } from "@quorate/client";
import { Role } from "@quorate/raft";
import type { Seen, Selectable } from "@quorate/sim";
import { type Launch, SupervisedProcess } from "@quorate/testkit";

/** The polling interval, which limits the precision of role changes and lags. */
const askEveryMs = 25;
const answerMs = 500;

export class LiveMember implements Selectable {
  /** Its place, from 1. */
  readonly id: number;
  readonly name: string;
  readonly brokenBy = null;
  readonly client: Client;
  /** Null: the lab did not start it. */
  readonly process: SupervisedProcess | null;
  view: Selectable["view"] = null;
  /** The member's ID; null until its first response. */
  memberId: bigint | null = null;
  /** The reason for the process's first exit that no fault explains. */
  crash: string | null = null;
  private see: (seen: Seen) => void = () => undefined;
  private readonly asking: Promise<void>;
  private isClosed = false;

  /** Starts its process, if it has one. */
  constructor(id: number, name: string, options: ClientOptions, launch: Launch | null) {
    this.id = id;
    this.name = name;
    this.client = createClient(options);
    this.process =
      launch === null
        ? null
        : new SupervisedProcess(launch, (what, detail) => {
            const isCharged = (this.process?.diskFaults ?? 0) > 0;
            if (what === "killed" || what === "ended") this.view = null;
            if (what === "ended" && !isCharged) this.crash ??= detail;
            this.see({ kind: "life", what, detail, isCharged });
          });
    this.process?.start();
    this.asking = this.keepAsking();
  }

  /** Reports the member's current state, and then every change. */
  async observe(see: (seen: Seen) => void): Promise<void> {
    this.see = see;
    this.view = null;
    await this.ask();
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.process?.stop();
    await this.asking;
    await this.client.close();
  }

  private async keepAsking(): Promise<void> {
    while (!this.isClosed) {
      await this.ask();
      await sleep(askEveryMs);
    }
  }

  private async ask(): Promise<void> {
    const pid = this.process?.pid;
    const status = await orNull(this.client.maintenance.status({ timeoutMs: answerMs, once: true }));
    // A response may arrive after its process has exited.
    if (status === null || pid === null || pid !== this.process?.pid) return;
    const { id, see, view: before } = this;
    this.memberId = status.header?.memberId ?? null;
    const term = status.raftTerm;
    const role = status.leader === this.memberId ? Role.leader : Role.follower;
    this.view = { role, term, config: { learners: status.isLearner ? [id] : [] } };
    see({ kind: "restored", index: status.raftAppliedIndex, digest: "", by: "start" });
    see({
      kind: "raft",
      event: { kind: "commit-advanced", id, term, from: 0, commit: status.raftIndex },
    });
    if (before === null) see({ kind: "life", what: "running", detail: "", isCharged: false });
    if (before?.role !== role || before.term !== term)
      see({ kind: "raft", event: { kind: "role-changed", id, term, role, lead: 0 } });
  }
}

/** The result of a call, or null if it fails with a client error. */
export async function orNull<Answer>(call: Promise<Answer>): Promise<Answer | null> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof ClientError) return null;
    throw error;
  }
}

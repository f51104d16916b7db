/**
 * The worker: runs the queue's jobs one at a time while this member is the leader.
 */

import { createHash } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { type Leadership, type Member, MemberError } from "quorate/member";
import { encodeJobCommand, type Job, type JobCommand, type JobResult, type Jobs } from "./jobs.ts";

/** Claims, runs and completes jobs. */
export class Worker {
  private readonly member: Member<JobResult>;
  private readonly jobs: Jobs;
  /** How long a job takes, in milliseconds. */
  private readonly jobMs: number;

  constructor(member: Member<JobResult>, jobs: Jobs, jobMs: number) {
    this.member = member;
    this.jobs = jobs;
    this.jobMs = jobMs;
  }

  /** For `member.runWhileLeader()`: returns when leadership is lost. */
  async lead({ signal, fencingToken }: Leadership): Promise<void> {
    this.log(`started working, token ${fencingToken}`);
    while (!signal.aborted) {
      const change = this.jobs.changed();
      const job = this.jobs.next(fencingToken);
      if (job === null) await untilEither(change, signal);
      else await this.attempt(job, { signal, fencingToken });
    }
    this.log(`stopped working, token ${fencingToken} has expired`);
  }

  private async attempt(job: Job, leadership: Leadership): Promise<void> {
    try {
      await this.carryOut(job, leadership);
    } catch (error) {
      if (leadership.signal.aborted) return;
      if (!(error instanceof MemberError)) throw error;
      // The queue records the outcome: the next iteration either finds the job done or claims it again.
      this.log(`job ${job.id}: ${error.message}`);
      await delay(100, undefined, { signal: leadership.signal }).catch(() => undefined);
    }
  }

  private async carryOut(job: Job, { signal, fencingToken: token }: Leadership): Promise<void> {
    const { id } = job;
    const claimed = await this.propose({ kind: "claim", id, token, worker: this.member.name });
    if ("refused" in claimed) return this.log(`job ${id} was not claimed: ${claimed.refused}`);
    this.log(`job ${id} started, claim ${claimed.job.claims}`);
    await delay(this.jobMs, undefined, { signal });
    const result = createHash("sha256").update(job.work).digest("hex");
    // A process that was paused here may not know that it lost leadership. The queue rejects its result.
    const completed = await this.propose({ kind: "complete", id, token, result });
    this.log(
      `job ${id} ${"refused" in completed ? `no longer belongs to this leader: ${completed.refused}` : "done"}`,
    );
  }

  private propose(command: JobCommand): Promise<JobResult> {
    return this.member.propose(encodeJobCommand(command));
  }

  private log(line: string): void {
    console.log(`${this.member.name}: ${line}`);
  }
}

/** Resolves when `change` does or the signal is aborted. */
function untilEither(change: Promise<void>, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const settle = (): void => {
      signal.removeEventListener("abort", settle);
      resolve();
    };
    signal.addEventListener("abort", settle, { once: true });
    void change.then(settle);
    if (signal.aborted) settle();
  });
}

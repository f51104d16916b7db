/**
 * A job queue as a state machine. Any member submits jobs; the leader claims and completes them.
 *
 * Every claim and completion carries the fencing token of the leadership that made it. The queue remembers the highest
 * token it has seen and rejects lower ones, so a former leader cannot change anything.
 */

import type { Command, SnapshotWriter, StateMachine } from "quorate/member";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** One job. */
export type Job = {
  /** 1, 2, 3, … in the order of submission. */
  readonly id: number;
  /** The job's input: in this example, a text to hash with SHA-256. */
  readonly work: string;
  readonly state: "queued" | "running" | "done";
  /** The worker that last claimed the job, its token, and the number of claims. */
  readonly worker: string;
  readonly token: number;
  readonly claims: number;
  readonly result: string;
};

/** A command. */
export type JobCommand =
  | { readonly kind: "submit"; readonly work: string }
  | { readonly kind: "claim"; readonly id: number; readonly token: number; readonly worker: string }
  | { readonly kind: "complete"; readonly id: number; readonly token: number; readonly result: string };

/** A command's result. */
export type JobResult = { readonly job: Job } | { readonly refused: string };

/** Encodes a command. */
export function encodeJobCommand(command: JobCommand): Uint8Array {
  return encoder.encode(JSON.stringify(command));
}

/** The replicated job queue. */
export class Jobs implements StateMachine<JobResult> {
  private jobs = new Map<number, Job>();
  /** The highest token seen so far; lower ones are rejected. */
  private fence = 0;
  /** Resolved at the next change. Local: it is not part of the replicated state, and does not affect it. */
  private nextChange = Promise.withResolvers<void>();

  /** All jobs, in ID order. */
  list(): readonly Job[] {
    return [...this.jobs.values()];
  }

  /** The first job for a leader with this token: a queued one, or one that an earlier leader left unfinished. */
  next(token: number): Job | null {
    for (const job of this.jobs.values()) {
      if (job.state === "queued" || (job.state === "running" && job.token <= token)) return job;
    }
    return null;
  }

  /** Resolves when something has changed. */
  changed(): Promise<void> {
    return this.nextChange.promise;
  }

  apply(commands: readonly Command[]): readonly JobResult[] {
    const results = commands.map(({ data }) => this.run(data));
    this.notify();
    return results;
  }

  private run(data: Uint8Array): JobResult {
    const command = JSON.parse(decoder.decode(data)) as JobCommand;
    if (command.kind === "submit") {
      const id = this.jobs.size + 1;
      const { work } = command;
      return this.put({ id, work, state: "queued", worker: "", token: 0, claims: 0, result: "" });
    }
    const { id, token } = command;
    const job = this.jobs.get(id);
    if (job === undefined) return { refused: `there is no job ${id}` };
    if (token < this.fence)
      return { refused: `token ${token} belongs to a former leader; token ${this.fence} is in use` };
    this.fence = token;
    if (job.state === "done") return { refused: `job ${id} is already done` };
    if (command.kind === "claim") {
      const { worker } = command;
      return this.put({ ...job, state: "running", worker, token, claims: job.claims + 1 });
    }
    if (job.token !== token) return { refused: `job ${id} is not claimed under token ${token}` };
    return this.put({ ...job, state: "done", result: command.result });
  }

  private put(job: Job): JobResult {
    this.jobs.set(job.id, job);
    return { job };
  }

  private notify(): void {
    this.nextChange.resolve();
    this.nextChange = Promise.withResolvers<void>();
  }

  snapshot(): Uint8Array {
    return encoder.encode(this.digest());
  }

  restore(): SnapshotWriter {
    const chunks: Uint8Array[] = [];
    return {
      // A chunk may be a view of a reused buffer.
      write: (chunk) => void chunks.push(chunk.slice()),
      finish: () => {
        const { fence, jobs } = JSON.parse(Buffer.concat(chunks).toString()) as {
          readonly fence: number;
          readonly jobs: readonly Job[];
        };
        this.fence = fence;
        this.jobs = new Map(jobs.map((job) => [job.id, job]));
        this.notify();
      },
      abort: () => undefined,
    };
  }

  digest(): string {
    return JSON.stringify({ fence: this.fence, jobs: this.list() });
  }
}

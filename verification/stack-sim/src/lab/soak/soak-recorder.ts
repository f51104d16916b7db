/**
 * Records a soak test: writes its trace to a file, counts its events, and keeps the first failure.
 */

import { appendFileSync } from "node:fs";
import { errorStack } from "@quorate/foundation";
import type { RunVerdict } from "@quorate/sim";
import type { Recorder } from "../../index.ts";

/** What has happened so far. */
export type SoakCounts = {
  /** Calls by outcome. */
  readonly calls: Readonly<Record<"ok" | "refused" | "unknown", number>>;
  /** Faults by kind. */
  readonly faults: ReadonlyMap<string, number>;
  /** What the workloads and operators have marked, by `workload: name`. */
  readonly marks: ReadonlyMap<string, number>;
};

const recentLinesMax = 30;

export class SoakRecorder implements Recorder {
  /** The last lines of the trace. */
  readonly recentLines: string[] = [];
  /** Resolves with the first failure. */
  readonly failed: Promise<RunVerdict>;
  private readonly resolveFailed: (verdict: RunVerdict) => void;
  private readonly tracePath: string;
  private readonly beganMs = performance.now();
  private readonly calls = { ok: 0, refused: 0, unknown: 0 };
  private readonly faults = new Map<string, number>();
  private readonly marks = new Map<string, number>();
  private isClosed = false;

  constructor(tracePath: string) {
    const { promise, resolve } = Promise.withResolvers<RunVerdict>();
    this.failed = promise;
    this.resolveFailed = resolve;
    this.tracePath = tracePath;
  }

  get elapsedMs(): number {
    return performance.now() - this.beganMs;
  }

  get counts(): SoakCounts {
    return { calls: { ...this.calls }, faults: new Map(this.faults), marks: new Map(this.marks) };
  }

  readonly violation = (invariant: string, text: string): void =>
    this.fail({ kind: "violation", invariant, node: "", atUs: this.elapsedMs * 1000, text });

  /** Lines have wall-clock times, as the servers' logs do. */
  readonly note = (source: string, text: string): void => {
    if (this.isClosed) return;
    const line = `${new Date().toISOString().slice(11, 23)} ${source}: ${text}`;
    appendFileSync(this.tracePath, `${line}\n`);
    if (this.recentLines.push(line) > recentLinesMax) this.recentLines.shift();
  };

  readonly mark = (name: string): void => count(this.marks, name);

  readonly call: Recorder["call"] = (outcome) => void this.calls[outcome]++;

  fault(kind: string, text: string): void {
    count(this.faults, kind);
    this.note("fault", text);
  }

  /** Reports an exception of a workload. */
  crash(error: unknown): void {
    const text = errorStack(error);
    this.fail({ kind: "crash", node: "", atUs: this.elapsedMs * 1000, text });
  }

  /** Ends the trace. */
  close(): void {
    this.isClosed = true;
  }

  private fail(verdict: RunVerdict): void {
    this.close();
    this.resolveFailed(verdict);
  }
}

function count(counts: Map<string, number>, name: string): void {
  counts.set(name, (counts.get(name) ?? 0) + 1);
}

/** The record that replicas of `deploy-app.mjs` write, and the checks of it. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { ClusterStatus, JoinOptions } from "@quorate/quorate";
import { until } from "@quorate/testkit";

export const appPath = join(import.meta.dirname, "deploy-app.mjs");

export type AppEvent = {
  readonly event: "ready" | "singleton-started" | "singleton-ended" | "slot" | "write" | "report" | "killed";
  readonly pid: number;
  readonly atMs: number;
  readonly fencingToken?: number;
  readonly slotMs?: number;
  readonly key?: string;
  readonly beganMs?: number;
  readonly error?: string;
  readonly keys?: readonly string[];
  readonly status?: ClusterStatus;
};

export class DeployEvents {
  private readonly path: string;
  private readonly parsed: AppEvent[] = [];
  private readBytes = 0;

  constructor(folder: string) {
    this.path = join(folder, "events.jsonl");
    writeFileSync(this.path, "");
  }

  /** The environment of a replica. */
  env(entry: string, options: JoinOptions): NodeJS.ProcessEnv {
    return {
      ...process.env,
      ENTRY: pathToFileURL(entry).href,
      OPTIONS: JSON.stringify(options),
      EVENTS: this.path,
    };
  }

  of(...kinds: AppEvent["event"][]): AppEvent[] {
    const bytes = readFileSync(this.path);
    const end = bytes.lastIndexOf("\n") + 1;
    for (const line of bytes.toString("utf8", this.readBytes, end).split("\n").slice(0, -1))
      this.parsed.push(JSON.parse(line) as AppEvent);
    this.readBytes = end;
    return this.parsed.filter(({ event }) => kinds.includes(event));
  }

  kill(pid: number): void {
    process.kill(pid, "SIGKILL");
    this.of();
    this.parsed.push({ event: "killed", pid, atMs: Date.now() });
  }

  /** Waits for the next event of a kind. */
  next(kind: AppEvent["event"]): Promise<AppEvent> {
    const { length } = this.of(kind);
    return until(
      () => this.of(kind)[length],
      () => `the next ${kind}`,
    );
  }

  /** The keys and the status, as a replica sees them. */
  report(pid: number): Promise<AppEvent> {
    const report = this.next("report");
    process.kill(pid, "SIGUSR2");
    return report;
  }

  /** Checks the writes against what this replica reads, and then all slots and all runs of the singleton. */
  async check(pid: number): Promise<void> {
    const acknowledged = this.of("write").filter(({ error }) => error === undefined);
    const stored = new Set((await this.report(pid)).keys);
    assert.deepEqual(
      acknowledged.filter(({ key }) => !stored.has(key ?? "")),
      [],
      "writes are lost",
    );

    // A replica that is killed may not have recorded its last run, which is then repeated.
    const killed = new Set(this.of("killed").map((one) => one.pid));
    const runs = this.of("slot");
    const isRepeatable = (run: AppEvent, at: number): boolean =>
      killed.has(run.pid) &&
      runs[at + 1]?.slotMs === run.slotMs &&
      runs.findLast((one) => one.pid === run.pid) === run;
    const slots = runs.filter((run, at) => !isRepeatable(run, at)).map(({ slotMs = 0 }) => slotMs);
    assert.deepEqual(
      slots,
      slots.map((_, at) => (slots[0] ?? 0) + 1000 * at),
      "slots are missed or repeated",
    );

    let holder: AppEvent | null = null;
    let token = 0;
    for (const one of this.of("singleton-started", "singleton-ended", "killed")) {
      if (one.event === "singleton-started") {
        assert.equal(holder, null, `${one.pid} starts the singleton beside another`);
        assert.ok((one.fencingToken ?? 0) > token);
        [holder, token] = [one, one.fencingToken ?? 0];
      } else if (one.pid === holder?.pid) holder = null;
    }
  }

  /** The longest write that began in this period, with those that failed. */
  writesBetween(fromMs: number, toMs = Date.now()): { longestMs: number; count: number; errors: string[] } {
    const writes = this.of("write").filter(({ beganMs = 0 }) => beganMs >= fromMs && beganMs < toMs);
    return {
      longestMs: writes.reduce((most, { atMs, beganMs = 0 }) => Math.max(most, atMs - beganMs), 0),
      count: writes.length,
      errors: writes.flatMap(({ error }) => error ?? []),
    };
  }
}

/**
 * Runs replicas of examples/replicated-app as processes, and records what they print.
 */

import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Subprocess } from "@quorate/testkit";
import type { Project } from "./snippets.ts";

/** A line of examples/replicated-app/jobs.ts. Times are milliseconds since 1970; a missing field is 0 or NaN. */
export type AppEvent = {
  readonly replica: Replica;
  readonly event: "heartbeat" | "billing-started" | "billing-finished" | "consuming";
  readonly timeMs: number;
  readonly slotMs: number;
  readonly attempt: number;
  readonly fencingToken: number;
};

/** One replica's settings, and its process while it runs. */
export type Replica = {
  readonly url: string;
  readonly dashboardUrl: string;
  readonly env: NodeJS.ProcessEnv;
  child: Subprocess | null;
};

export const stallMs = 800;
/** Preloaded into each process: SIGUSR2 blocks its event loop. */
const stallHook = `process.on("SIGUSR2", () => {
  for (const endMs = performance.now() + ${stallMs}; performance.now() < endMs; );
  console.log("stalled");
});`;
const waitMsMax = 90_000;

/** The replicas of one test. */
export class AppReplicas {
  readonly all: readonly Replica[];
  readonly events: AppEvent[] = [];
  /** All other output. */
  readonly lines: string[] = [];
  private readonly folder: string;

  /** `ports` has three for each replica. A single replica gets no peers. */
  constructor({ folder, env }: Project, ports: readonly number[]) {
    const places = Array.from({ length: ports.length / 3 }, (_, index) =>
      ports.slice(index * 3, index * 3 + 3).map(String),
    );
    const PEERS = places.map(([, peerPort]) => `127.0.0.1:${peerPort}`).join(",");
    this.folder = folder;
    this.all = places.map(([PORT, PEER_PORT, DASHBOARD_PORT]) => {
      const DATA_DIR = join(folder, `data-${PORT}`);
      const cluster = { PEERS, PEER_PORT, DASHBOARD_PORT, DATA_DIR, SECRET: "the secret of this test" };
      return {
        url: `http://127.0.0.1:${PORT}`,
        dashboardUrl: `http://127.0.0.1:${DASHBOARD_PORT}`,
        env: { ...env, HOST: "127.0.0.1", PORT, ...(places.length > 1 && cluster) },
        child: null,
      };
    });
  }

  /** Resolves when the replica listens. */
  async start(replica: Replica): Promise<void> {
    const args = [`--import=data:text/javascript,${encodeURIComponent(stallHook)}`, "app.ts"];
    if (this.all.length === 1) args.push("--alone");
    const onLine = (line: string): void => this.record(replica, line);
    const child = new Subprocess([process.execPath, ...args], { cwd: this.folder, env: replica.env, onLine });
    replica.child = child;
    void child.ended.then(() => (replica.child = null));
    await child.line(`listening on ${replica.url}`);
  }

  /** Resolves to the exit code, which is null after SIGKILL. */
  async stop({ child }: Replica, signal: "SIGTERM" | "SIGKILL"): Promise<number | null> {
    return (await child?.stop(signal))?.code ?? null;
  }

  async killAll(): Promise<void> {
    await Promise.all(this.all.map((replica) => this.stop(replica, "SIGKILL")));
  }

  wipe({ env }: Replica): void {
    rmSync(env["DATA_DIR"] ?? "", { recursive: true });
  }

  /** Resolves when the replica's event loop has been blocked for `stallMs`. */
  async stall(replica: Replica): Promise<void> {
    const lineCount = this.lines.length;
    replica.child?.signal("SIGUSR2");
    await this.until("the stall ends", () => this.lines.includes(`${replica.url} stalled`, lineCount));
  }

  /** Waits for the next event of a kind. */
  next(kind: AppEvent["event"]): Promise<AppEvent> {
    const count = this.events.length;
    return this.until(kind, () => this.events.slice(count).find(({ event }) => event === kind));
  }

  /** Waits until the cluster has only these replicas, as voters that agree on the leader. */
  healthy(): Promise<{ readonly leader: Replica; readonly term: number }> {
    type Status = { header: { member_id: string }; leader?: string; raftTerm?: string };
    type Members = { members?: { isLearner?: boolean }[] };
    return this.until("the cluster is healthy", async () => {
      const statuses = await Promise.all(this.all.map((one) => call<Status>(one, "maintenance/status")));
      const index = statuses.findIndex(
        (one) => one?.leader !== undefined && one.leader === one.header.member_id,
      );
      const [leader, status] = [this.all[index], statuses[index]];
      if (leader === undefined || statuses.some((one) => one?.leader !== status?.leader)) return undefined;
      const { members = [] } = (await call<Members>(leader, "cluster/member/list")) ?? {};
      const isComplete = members.length === this.all.length && !members.some((one) => one.isLearner);
      return isComplete && { leader, term: Number(status?.raftTerm) };
    });
  }

  /** Polls until `check` returns something other than false or undefined. */
  async until<Value>(
    what: string,
    check: () => Value | false | undefined | Promise<Value | false | undefined>,
  ): Promise<Value> {
    for (const startMs = Date.now(); Date.now() - startMs < waitMsMax; await sleep(20)) {
      const value = await check();
      if (value !== false && value !== undefined) return value;
    }
    throw new Error(`timed out waiting until ${what}:\n${this.recentOutput()}`);
  }

  private recentOutput(): string {
    return this.lines.slice(-40).join("\n");
  }

  private record(replica: Replica, line: string): void {
    if (!line.startsWith('{"time"')) return void this.lines.push(`${replica.url} ${line}`);
    const fields = JSON.parse(line) as Partial<AppEvent> &
      Record<"time" | "slot", string> &
      Pick<AppEvent, "event">;
    const { event, time, slot, attempt = 0, fencingToken = 0 } = fields;
    this.events.push({
      replica,
      event,
      timeMs: Date.parse(time),
      slotMs: Date.parse(slot),
      attempt,
      fencingToken,
    });
  }
}

/** Calls etcd's JSON gateway; null on any failure. */
async function call<Result>({ dashboardUrl }: Replica, path: string): Promise<Result | null> {
  try {
    const request = { method: "POST", body: "{}", signal: AbortSignal.timeout(2_000) };
    const response = await fetch(`${dashboardUrl}/v3/${path}`, request);
    const result = (await response.json()) as Result;
    return response.ok ? result : null;
  } catch {
    return null;
  }
}

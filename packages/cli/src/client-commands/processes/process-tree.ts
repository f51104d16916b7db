/**
 * A command and the processes that it has started: its process group, and its descendants in other groups. A daemon that has left
 * both the session and its parent before the first signal is not found.
 */

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as wait } from "node:timers/promises";

const pollMs = 20;
/** A process that survives SIGKILL for so long is stuck in the kernel, or belongs to another user. */
const killWaitMs = 2000;
/** SIGTERM in Linux's signal masks. */
const termBit = 1 << 14;

/** A running process. `session` is its process group where the system does not report sessions. */
type ProcessRow = {
  readonly pid: number;
  readonly parent: number;
  readonly session: number;
  /** Distinguishes it from a later process with the same ID. */
  readonly started: string;
  /** Whether it has a handler for SIGTERM; known only on Linux. */
  readonly handlesTerm?: boolean;
};

/** Identifies the processes of a command that shares our session, also after their parent has exited. */
export type JobMark = {
  /** −1 on systems other than Linux, where the mark finds nothing. */
  readonly session: number;
  /** `NAME=value` of the variables that they inherit. */
  readonly variables: readonly string[];
};

/** The mark of a command that is started with `env`, which no other command may have. */
export function jobMark(env: Readonly<Record<string, string>>): JobMark {
  const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  return { session: variables.length === 0 ? -1 : (readStat("self")[0]?.session ?? -1), variables };
}

/** The processes of a command. Unless it has a session of its own or a mark, they are found only through their parents. */
export class ProcessTree {
  private readonly root: number;
  private readonly mark: JobMark | null;
  /** Start times by process ID. They are remembered because a process loses its parent when that exits. */
  private members = new Map<number, string>();
  /** What the last refresh found. */
  private rows: readonly ProcessRow[] = [];

  constructor(root: number, mark: JobMark | null) {
    this.mark = mark;
    this.root = root;
    const started = listProcesses()?.find(({ pid }) => pid === root)?.started;
    if (started !== undefined) this.members.set(root, started);
  }

  /** Sends SIGTERM, and after `graceMs` SIGKILL. Resolves when no process is left. */
  async stop(graceMs: number): Promise<void> {
    const killAtMs = performance.now() + graceMs;
    this.signal("SIGTERM");
    while (performance.now() < killAtMs && this.refresh())
      await wait(Math.max(0, Math.min(pollMs, killAtMs - performance.now())));
    const endMs = performance.now() + killWaitMs;
    for (; performance.now() < endMs && this.refresh(); await wait(pollMs)) this.signal("SIGKILL");
  }

  /**
   * Stops the processes whose parent has died since the last refresh, and had no handler that could pass SIGTERM on. They first get
   * `waitMs` to exit, because the command may have signalled them directly.
   */
  async stopUnsignalled(waitMs: number, graceMs: number): Promise<void> {
    const { rows } = this;
    const selectChildren = (parents: readonly ProcessRow[]): void => {
      const children = rows.filter(({ parent }) => parents.some(({ pid }) => pid === parent));
      this.members = new Map(children.map(({ pid, started }) => [pid, started]));
    };
    const unhandled = rows.filter(({ pid, handlesTerm }) => pid !== this.root && handlesTerm !== true);
    selectChildren(unhandled);
    const endMs = performance.now() + waitMs;
    while (performance.now() < endMs && this.refresh()) await wait(pollMs);
    const running = new Set(listProcesses()?.map(({ pid }) => pid));
    selectChildren(unhandled.filter(({ pid }) => !running.has(pid)));
    if (this.members.size > 0) await this.stop(graceMs);
  }

  /** Finds the processes again, and returns whether any of them runs. */
  refresh(): boolean {
    const rows = listProcesses();
    if (rows === null) return (process.platform !== "win32" && send(-this.root, 0)) || send(this.root, 0);
    const children = Map.groupBy(rows, ({ parent }) => parent);
    const found = new Set(
      rows.filter(
        ({ pid, session, started }) =>
          session === this.root ||
          this.members.get(pid) === started ||
          (session === this.mark?.session && hasVariables(pid, this.mark.variables)),
      ),
    );
    for (const { pid } of found) for (const child of children.get(pid) ?? []) found.add(child);
    this.rows = [...found];
    this.members = new Map(this.rows.map(({ pid, started }) => [pid, started]));
    return found.size > 0;
  }

  /** Sends a signal to each of them, once. Windows has no signals: there they are killed. */
  signal(name: "SIGTERM" | "SIGKILL"): void {
    if (!this.refresh()) return;
    if (process.platform === "win32") {
      output("taskkill", ["/pid", String(this.root), "/t", "/f"]);
      return;
    }
    // The group also has the processes that were forked since the list was read.
    const isSent = (name === "SIGKILL" || this.members.size === 0) && send(-this.root, name);
    if (!isSent && this.members.size === 0) send(this.root, name);
    for (const pid of this.members.keys()) send(pid, name);
  }
}

/** False: there is no such process, or it belongs to another user. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/** All processes but zombies; null if the system does not list them. */
function listProcesses(): readonly ProcessRow[] | null {
  if (process.platform === "win32") return null;
  if (process.platform === "linux") {
    try {
      return readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? readStat(name) : []));
    } catch {
      return null;
    }
  }
  const lines = output("ps", ["-A", "-o", "pid=,ppid=,pgid=,stat=,lstart="])?.trim().split("\n");
  const rows = lines?.flatMap((line) => {
    const [pid, parent, group, state = "", ...started] = line.trim().split(/\s+/);
    const row = {
      pid: Number(pid),
      parent: Number(parent),
      session: Number(group),
      started: started.join(" "),
    };
    return state.startsWith("Z") ? [] : [row];
  });
  return rows ?? null;
}

function readStat(pid: string): readonly ProcessRow[] {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The fields after the name, which may contain anything: see proc_pid_stat(5).
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const [state, parent, , session] = fields;
    const row = {
      pid: Number(pid),
      parent: Number(parent),
      session: Number(session),
      started: fields[19] ?? "",
      handlesTerm: (Number(fields[31]) & termBit) !== 0,
    };
    return state === "Z" ? [] : [row];
  } catch {
    // It has just exited.
    return [];
  }
}

function hasVariables(pid: number, variables: readonly string[]): boolean {
  try {
    const own = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
    return variables.every((variable) => own.includes(variable));
  } catch {
    // It has just exited, or belongs to another user.
    return false;
  }
}

function output(program: string, args: readonly string[]): string | null {
  try {
    return execFileSync(program, args, {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
      timeout: 5000,
    });
  } catch {
    return null;
  }
}

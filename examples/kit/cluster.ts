/**
 * Runs three local members, each in its own process. This program shows their status and events, restarts stopped
 * members on request, and stops all of them when it exits.
 *
 * It never restarts a member automatically, because the point is to see how the cluster behaves while a member is down.
 */

import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import {
  type ClusterDefaults,
  type ClusterOptions,
  memberArguments,
  readClusterOptions,
} from "./cluster-options.ts";
import { UsageError } from "./member-options.ts";
import { MemberProcess } from "./member-process.ts";
import { type Row, Screen } from "./screen.ts";

/** The example to run. */
export type ClusterProgram = {
  /** The program of one member. */
  readonly main: URL;
  readonly defaults: ClusterDefaults;
  /** Suggested commands to print, given the HTTP ports. */
  readonly suggestions: (httpPorts: readonly number[]) => readonly string[];
};

const pollIntervalMs = 250;
/** A member that has not stopped after this time is killed, with a message. */
const stopMs = 5_000;

/** Runs until Ctrl-C or SIGTERM. */
export async function runCluster(program: ClusterProgram): Promise<void> {
  let options: ClusterOptions;
  try {
    options = readClusterOptions(process.argv.slice(2), program.defaults);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    console.error(`${relative(process.cwd(), process.argv[1] ?? "")}: ${error.message}`);
    process.exitCode = 2;
    return;
  }
  await new Cluster(program, options).run();
}

class Cluster {
  private readonly program: ClusterProgram;
  private readonly screen = new Screen();
  private readonly members: readonly MemberProcess[];
  private rows: readonly Row[] = [];
  /** The leader that was announced last, as `name term`. */
  private announced = "";
  private hasExplained = false;
  private isStopping = false;

  constructor(program: ClusterProgram, options: ClusterOptions) {
    this.program = program;
    const script = relative(process.cwd(), fileURLToPath(program.main));
    this.members = options.names.map((name, position): MemberProcess => {
      const settings = {
        name,
        httpPort: options.httpPorts[position] ?? 0,
        args: [script, ...memberArguments(options, name)],
      };
      const member: MemberProcess = new MemberProcess(settings, {
        onLine: (line) => this.screen.log(line),
        onEnd: (how) => this.noteEnd(member, how),
      });
      return member;
    });
  }

  async run(): Promise<void> {
    process.on("SIGINT", () => this.beginStop());
    process.on("SIGTERM", () => this.beginStop());
    this.listenToKeys();
    for (const member of this.members) member.start();
    while (!this.isStopping) {
      await this.poll();
      await new Promise((resolve) => setTimeout(resolve, pollIntervalMs));
    }
    await this.stop();
  }

  // --- polling

  private async poll(): Promise<void> {
    this.rows = await Promise.all(
      this.members.map(
        async (member): Promise<Row> => ({ member, status: await member.status(pollIntervalMs * 2) }),
      ),
    );
    if (this.isStopping) return;
    this.announceLeader();
    this.screen.draw(this.rows, this.hint());
  }

  private announceLeader(): void {
    const leader = this.leader();
    if (leader === null) return;
    const { member, status } = leader;
    const current = `${member.name} ${status?.term}`;
    if (current === this.announced) return;
    this.announced = current;
    if (!this.screen.isLive) this.screen.print(this.rows);
    this.screen.log(
      `${member.name} is the leader in term ${status?.term}. To kill it: kill -9 ${status?.pid}`,
    );
    if (this.hasExplained) return;
    this.hasExplained = true;
    for (const line of this.program.suggestions(this.members.map(({ httpPort }) => httpPort)))
      this.screen.log(line);
  }

  /** The leader: of the members that claim to be, the one with the highest term. */
  private leader(): Row | null {
    const leaders = this.rows.filter(({ status }) => status?.role === "leader");
    return leaders.toSorted((one, other) => (other.status?.term ?? 0) - (one.status?.term ?? 0))[0] ?? null;
  }

  private noteEnd(member: MemberProcess, how: string): void {
    if (this.isStopping) return;
    this.screen.log(`${member.name} ${how}. It is not restarted automatically. To restart it:`);
    this.screen.log(
      `  ${process.stdin.isTTY ? "press r, or run" : "send the line r to this program, or run"}`,
    );
    this.screen.log(`  node ${member.args.join(" ")}`);
  }

  private hint(): string {
    const down = this.members.filter(({ isRunning }) => !isRunning).map(({ name }) => name);
    const restart = down.length === 0 ? "" : `r restart ${down.join(", ")} · `;
    return process.stdin.isTTY ? `${restart}k kill -9 the leader · q or Ctrl-C stop all` : "Ctrl-C stops all";
  }

  // --- keys

  private listenToKeys(): void {
    const { stdin } = process;
    if (stdin.isTTY) stdin.setRawMode(true);
    stdin.on("data", (bytes: Buffer) => {
      for (const key of bytes.toString()) this.takeKey(key);
    });
    // The cluster keeps running if standard input closes.
    stdin.on("error", () => undefined);
  }

  private takeKey(key: string): void {
    // In raw mode Ctrl-C is a byte like any other.
    if (key === "q" || key === "\u0003") this.beginStop();
    else if (key === "r") void this.startAgain();
    else if (key === "k") this.killLeader();
  }

  private async startAgain(): Promise<void> {
    const down = this.members.filter(({ isRunning }) => !isRunning);
    await Promise.all(
      down.map(async (member) => {
        // The member may have been started by hand in another terminal. The rows may predate its exit, so query it now.
        const isThere = (await member.status(pollIntervalMs * 2)) !== null;
        if (isThere || member.isRunning || this.isStopping) return;
        this.screen.log(`${member.name} is restarting`);
        member.start();
      }),
    );
  }

  private killLeader(): void {
    const leader = this.leader();
    if (leader === null || !leader.member.isRunning) {
      this.screen.log("no member that this program started is the leader");
      return;
    }
    this.screen.log(`kill -9 ${leader.status?.pid}, the leader ${leader.member.name}`);
    leader.member.signal("SIGKILL");
  }

  // --- shutdown

  private beginStop(): void {
    if (this.isStopping) return;
    this.isStopping = true;
    if (process.stdin.isTTY) process.stdin.setRawMode(false);
    process.stdin.pause();
  }

  private async stop(): Promise<void> {
    this.screen.clear();
    this.screen.log("stopping");
    const giveUpAtMs = performance.now() + stopMs;
    for (const member of this.members) member.signal("SIGTERM");
    while (this.members.some(({ isRunning }) => isRunning) && performance.now() < giveUpAtMs)
      await new Promise((resolve) => setTimeout(resolve, 20));
    for (const member of this.members) {
      if (!member.isRunning) continue;
      this.screen.log(`${member.name} did not stop within ${stopMs} ms and is killed`);
      member.signal("SIGKILL");
    }
    this.screen.log("all members have stopped; their data is kept for the next start");
  }
}

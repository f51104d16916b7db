import { createInterface } from "node:readline";
import { sameRequestMs } from "@quorate/daemon/stop-request";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import { failure } from "@quorate/terminal/command-error";
import { guardLines } from "../input-guard.ts";
import { type ClusterCommand, commandOfLine, commandsOfKeys } from "./cluster-input.ts";
import type { ClusterPlan, ConsulPorts } from "./cluster-plan.ts";
import { LocalMember } from "./local-member.ts";
import { queryStatus } from "./member-status.ts";
import type { Screen } from "./screen.ts";
import { type MemberRow, statusTable } from "./status-table.ts";

/**
 * A cluster on this machine: starts the members, shows their status, runs the user's commands, and stops the members at
 * the end. A member is restarted automatically only with `--restart`; README.md explains why.
 */

/** What to run. */
export type LocalClusterOptions = {
  readonly plan: ClusterPlan;
  /** In the order of the members. */
  readonly consulPorts: readonly ConsulPorts[];
  readonly dataDir: string;
  /** Further flags for every member. */
  readonly flags: readonly string[];
  /** Whether a member that dies is started again. */
  readonly restarts: boolean;
};

const pollIntervalMs = 250;
/** Used while there is no leader, so that the failover time is measured accurately. */
const fastPollIntervalMs = 30;
/** Used until the first leader is elected, because each poll takes CPU time from the starting members. */
const startPollIntervalMs = 100;
const answerMs = 1000;
const restartAfterMs = 1000;
/** A member that has not stopped after this time is killed, with a message. */
const stopMs = 10_000;

/** The members on this machine. */
export class LocalCluster {
  private readonly options: LocalClusterOptions;
  private readonly screen: Screen;
  private readonly members: readonly LocalMember[];
  private rows: readonly MemberRow[] = [];
  private chosen: number | null = null;
  /** The last leader that was reported. */
  private reported: { readonly name: string; readonly term: number } | null = null;
  /** When the last known leader was lost, whether it was killed by a command or exited. */
  private lostAtMs: number | null = null;
  private hasWelcomed = false;
  private isMajorityLost = false;
  private stopCount = 0;
  private stoppedAtMs = 0;
  private wake: () => void = () => undefined;

  constructor(options: LocalClusterOptions, screen: Screen) {
    this.options = options;
    this.screen = screen;
    const { plan, consulPorts, dataDir, flags } = options;
    this.members = plan.members.map((member, at): LocalMember => {
      const ports = consulPorts[at];
      const fronts =
        ports === undefined
          ? []
          : [
              "--listen-consul-urls",
              `http://127.0.0.1:${ports.http}`,
              "--listen-dns",
              `127.0.0.1:${ports.dns}`,
            ];
      return new LocalMember(plan, member, dataDir, [...fronts, ...flags], {
        onLine: (line) =>
          this.screen.print(`${member.name}: ${line.replace(/^quorate: | \(event=\S+ reason=\S+\)$/g, "")}`),
        onEnd: (how) => this.noteEnd(member.name, how),
      });
    });
  }

  /** Runs until the user quits. @throws CommandError if all members have exited and no input can restart them */
  async run(): Promise<void> {
    const { dataDir } = this.options;
    this.screen.print(`Starting ${this.members.length} members, data and logs in ${dataDir} …`);
    const deafen = this.listen();
    try {
      for (const member of this.members) member.start();
      while (this.stopCount === 0) {
        await this.look();
        if (
          !this.screen.isLive &&
          this.members.every(({ ended }) => ended !== null) &&
          !this.options.restarts
        ) {
          throw failure(`all members have exited; their logs are in ${dataDir}`);
        }
        const isLed = this.leader() !== null;
        const waitMs = this.reported === null ? startPollIntervalMs : fastPollIntervalMs;
        await this.pause(isLed ? pollIntervalMs : waitMs);
      }
      await this.stop();
    } finally {
      deafen();
      this.screen.end();
    }
  }

  // --- status

  private async look(): Promise<void> {
    const statuses = await Promise.all(
      this.members.map((member) =>
        member.isRunning ? queryStatus(member.clientUrl, answerMs) : Promise.resolve(null),
      ),
    );
    // Discard the status of a member that exited meanwhile.
    this.rows = this.members.map(({ name, clientUrl, pid, ended, isRunning }, at) => ({
      name,
      clientUrl,
      pid,
      ended,
      status: isRunning ? (statuses[at] ?? null) : null,
      isChosen: this.chosen === at,
    }));
    if (this.stopCount > 0) return;
    this.reportLeader();
    this.reportAddresses();
    this.reportMajority();
    this.draw();
  }

  private draw(): void {
    if (!this.screen.isLive) return;
    const { columns, isColoured } = this.screen;
    const rows = this.rows.map((row, at) => ({ ...row, isChosen: this.chosen === at }));
    const hint = isColoured ? `\u001b[90m${this.hint()}\u001b[0m` : this.hint();
    this.screen.draw(["", ...statusTable(rows, { columns, isColoured }), "", hint]);
  }

  private hint(): string {
    const target = this.chosen === null ? "the leader" : (this.members[this.chosen]?.name ?? "");
    const dead = this.members.filter(({ ended }) => ended !== null).map(({ name }) => name);
    const restart = dead.length === 0 ? "" : `  r restart ${dead.join(" ")} `;
    const choose = this.chosen === null ? `1-${this.members.length} select` : "esc deselect";
    return `  k kill -9 ${target}   s stop it ${restart}  ${choose}   q quit`.slice(
      0,
      this.screen.columns - 1,
    );
  }

  /** The running member that is named as the leader in the highest term. */
  private leader(): MemberRow | null {
    const leaders = this.rows.filter(
      ({ status, ended }) =>
        ended === null && status !== null && status.leader === status.memberId && status.leader !== "0",
    );
    return leaders.toSorted((one, other) => (other.status?.term ?? 0) - (one.status?.term ?? 0))[0] ?? null;
  }

  private reportLeader(): void {
    const leader = this.leader();
    if (leader === null) return;
    const term = leader.status?.term ?? 0;
    if (this.reported?.name === leader.name && this.reported.term === term) return;
    const after = this.lostAtMs === null ? "" : `, ${Math.round(performance.now() - this.lostAtMs)} ms later`;
    this.lostAtMs = null;
    this.reported = { name: leader.name, term };
    this.screen.print(`${leader.name} is the leader in term ${term}${after}.`);
  }

  /**
   * Prints the addresses once, when each member either serves clients or has exited. A leader is not enough: a majority elects
   * one while the other members are still starting.
   */
  private reportAddresses(): void {
    const isStarting = this.rows.some(({ status, ended }) => status === null && ended === null);
    if (this.hasWelcomed || isStarting || this.leader() === null) return;
    this.hasWelcomed = true;
    const serving = this.rows.findIndex(({ status }) => status !== null);
    for (const line of welcome(this.options, serving, this.screen.isLive)) this.screen.print(line);
    if (!this.screen.isLive)
      for (const line of statusTable(this.rows, { columns: 120, isColoured: false })) this.screen.print(line);
  }

  /** Reports once that too many members are down for a quorum. */
  private reportMajority(): void {
    const dead = this.members.filter(({ ended }) => ended !== null);
    const isLost = dead.length * 2 >= this.members.length && !this.options.restarts;
    if (isLost && !this.isMajorityLost) {
      this.screen.print(
        `${dead.length} of ${this.members.length} members are down: the cluster has no quorum, and writes fail until one of them is restarted.`,
      );
    }
    this.isMajorityLost = isLost;
  }

  private noteEnd(name: string, how: string): void {
    if (this.stopCount > 0) return;
    this.noteLoss(name);
    const again = this.options.restarts
      ? "Restarting it."
      : `It stays down until you ${process.stdin.isTTY ? "press r" : `send the line "restart ${name}"`}.`;
    this.screen.print(`${name} ${how}. ${again}`);
    if (this.options.restarts) {
      setTimeout(() => {
        if (this.stopCount === 0) this.memberNamed(name)?.start();
      }, restartAfterMs);
    }
    this.wake();
  }

  private noteLoss(name: string): void {
    if (this.reported?.name === name) this.lostAtMs ??= performance.now();
  }

  private memberNamed(name: string): LocalMember | undefined {
    return this.members.find((member) => member.name === name);
  }

  // --- commands

  private listen(): () => void {
    const { stdin } = process;
    const quit = (): void => this.obey({ kind: "quit" });
    const redraw = (): void => {
      this.screen.erase();
      this.draw();
    };
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, quit);
    process.stdout.on("resize", redraw);
    const takeKeys = (bytes: Buffer): void => {
      for (const order of commandsOfKeys(bytes.toString())) this.obey(order);
    };
    // The cluster keeps running when standard input closes.
    stdin.on("error", () => undefined);
    const isRaw = stdin.isTTY && this.screen.isLive;
    if (isRaw) {
      stdin.setRawMode(true);
      stdin.on("data", takeKeys);
    } else {
      createInterface({ input: stdin }).on("line", (line) => this.takeLine(line));
      guardLines(
        stdin,
        inputBytesMax.file,
        (text) => void process.stderr.write(`No longer reading ${text}\n`),
      );
    }
    return () => {
      for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.off(signal, quit);
      process.stdout.off("resize", redraw);
      if (isRaw) stdin.setRawMode(false);
      stdin.off("data", takeKeys);
      stdin.pause();
    };
  }

  private takeLine(line: string): void {
    const order = commandOfLine(line);
    if (order !== null) this.obey(order);
    else if (line.trim() !== "")
      this.screen.print("the commands are: kill [NAME], stop [NAME], restart [NAME], quit");
  }

  private obey(order: ClusterCommand): void {
    switch (order.kind) {
      case "quit":
        this.quit();
        break;
      case "choose":
        this.chosen = order.position < this.members.length ? order.position : this.chosen;
        break;
      case "move":
        this.chosen = this.next(order.by);
        break;
      case "unchoose":
        this.chosen = null;
        break;
      case "restart":
        this.restart(order.name);
        break;
      default:
        this.end(order.kind, order.name);
    }
    if (this.stopCount === 0) this.draw();
    this.wake();
  }

  private next(by: 1 | -1): number {
    const count = this.members.length;
    if (this.chosen === null) return by === 1 ? 0 : count - 1;
    return (this.chosen + by + count) % count;
  }

  /** The member that a command applies to. If there is none, prints why and returns null. */
  private target(name: string | null): LocalMember | null {
    const wanted = name ?? (this.chosen === null ? this.leader()?.name : this.members[this.chosen]?.name);
    const member = wanted === undefined ? undefined : this.memberNamed(wanted);
    if (member !== undefined) return member;
    this.screen.print(
      wanted === undefined
        ? "there is no leader; select a member by its number"
        : `there is no member ${wanted}`,
    );
    return null;
  }

  private end(kind: "kill" | "stop", name: string | null): void {
    const member = this.target(name);
    if (member === null) return;
    if (!member.isRunning) {
      this.screen.print(`${member.name} is already down`);
      return;
    }
    const role = this.leader()?.name === member.name ? ", the leader" : "";
    this.screen.print(`${kind === "kill" ? "kill -9" : "kill -TERM"} ${member.pid}: ${member.name}${role}`);
    this.noteLoss(member.name);
    member.signal(kind === "kill" ? "SIGKILL" : "SIGTERM");
  }

  /** Starts the named or selected member, or all members that are down. */
  private restart(name: string | null): void {
    const one = name ?? (this.chosen === null ? null : (this.members[this.chosen]?.name ?? null));
    const dead = this.members.filter((member) => !member.isRunning && (one === null || member.name === one));
    if (dead.length === 0)
      this.screen.print(
        one === null ? "no member is down" : `${one} is still running, or there is no such member`,
      );
    for (const member of dead) {
      this.screen.print(`Restarting ${member.name}.`);
      member.start();
    }
  }

  // --- shutdown

  private quit(): void {
    const nowMs = performance.now();
    if (this.stopCount > 0 && nowMs - this.stoppedAtMs < sameRequestMs) return;
    this.stoppedAtMs = nowMs;
    this.stopCount += 1;
    if (this.stopCount === 1) return;
    for (const member of this.members) member.signal("SIGKILL");
  }

  private async stop(): Promise<void> {
    this.screen.erase();
    this.screen.print("Stopping …");
    const giveUpAtMs = performance.now() + stopMs;
    for (const member of this.members) member.signal("SIGTERM");
    let isKilled = false;
    while (this.members.some(({ isRunning }) => isRunning)) {
      if (!isKilled && performance.now() > giveUpAtMs) {
        isKilled = true;
        for (const member of this.members.filter(({ isRunning }) => isRunning)) {
          this.screen.print(
            `${member.name} did not stop within ${stopMs / 1000} s and was killed; see ${member.logFile}`,
          );
          member.signal("SIGKILL");
        }
      }
      await this.pause(fastPollIntervalMs);
    }
    const { dataDir } = this.options;
    if (isKilled) throw failure(`not all members stopped gracefully; their logs are in ${dataDir}`);
    this.screen.print(
      `All members have stopped. The same command starts them again with their data in ${dataDir}.`,
    );
  }

  /** Waits, or until something happens that should be shown at once. */
  private pause(forMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, forMs);
      this.wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}

/**
 * What to try with a local cluster.
 */

/** Usage hints, for a terminal or a pipe. Single addresses are those of the member at position `serving`. */
export function welcome(
  { plan, consulPorts }: Pick<LocalClusterOptions, "plan" | "consulPorts">,
  serving: number,
  isLive: boolean,
): readonly string[] {
  const ports = consulPorts[serving];
  const endpoints = plan.members.map(({ clientPort }) => `127.0.0.1:${clientPort}`).join(",");
  const ways = [
    "",
    `Dashboard: http://127.0.0.1:${plan.members[serving]?.clientPort}/dashboard`,
    "Try this in another terminal:",
    `  export QUORATE_ENDPOINTS=${endpoints}`,
    "  npx quorate put greeting hello",
    "  npx quorate get greeting",
    "Or with etcd's own client:",
    `  export ETCDCTL_API=3 \\\n    ETCDCTL_ENDPOINTS=${endpoints}`,
    "  etcdctl endpoint status -w table",
    ...(ports === undefined
      ? []
      : [
          "Service discovery works with Consul's clients and with DNS:",
          `  export CONSUL_HTTP_ADDR=127.0.0.1:${ports.http}`,
          `  dig @127.0.0.1 -p ${ports.dns} consul.service.consul`,
        ]),
  ];
  if (isLive) return ways;
  return [
    ...ways,
    "",
    "Commands on standard input: kill [NAME], stop [NAME], restart [NAME], quit.",
    "Without a name, kill and stop act on the leader, and restart on all members that are down.",
    "",
  ];
}

/**
 * A machine of the process testbed: a Quorate or etcd process on loopback, optionally with a proxy in front of its peer port.
 */

import { mkdirSync } from "node:fs";
import { mkdir, readdir, readFile, rename, writeFile } from "node:fs/promises";
import type { Server } from "node:net";
import { dirname, join } from "node:path";
import type { StoreHost } from "@quorate/store-member/node";
import type { ServerMachine } from "../testbed.ts";
import { runKillable } from "./killable-tool.ts";
import { type ProcessEvent, SupervisedProcess } from "./supervised-process.ts";

export type ProcessMachineOptions = {
  /** The command that starts a server, without its flags. */
  readonly command: readonly string[];
  /** Arguments that follow the machine's flags. */
  readonly args?: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Holds the machines' directories and logs. */
  readonly directory: string;
  /** Both default to `http`. Pass the certificates in `args`. */
  readonly clientScheme?: "http" | "https";
  readonly peerScheme?: "http" | "https";
  /** Writes the output to `NAME.log` instead of keeping it for `output` and `serve`. Default false. */
  readonly hasLogFiles?: boolean;
  /** Creates a server, not yet listening, that forwards the peer traffic of the machine at `place` to `port`. */
  readonly createProxy?: (place: number, port: number) => Server;
  /**
   * Receives process events and unexpected exits. With it, a server that exits is restarted, and one that ignores SIGTERM is killed.
   * Without it, neither happens, so that a test cannot overlook the failure.
   */
  readonly recorder?: {
    note(source: string, text: string): void;
    violation(invariant: string, text: string): void;
  };
};

/** With its zap logger, etcd 3.4 prints only the second text. */
const readyLine = /ready to serve client requests|serving client traffic/;

/** A proxy at an advertised peer URL, and the URL on which the server really listens. */
type PeerProxy = { readonly server: Server; readonly port: number; readonly listenUrl: string };

/** A service manager kills a process that does not stop in time. */
const stopMsMax = 20_000;
const restartMs = 1000;
const loopback = "127.0.0.1";

export class ProcessMachine implements ServerMachine {
  readonly name: string;
  /** Its index among the machines. */
  readonly place: number;
  readonly peerUrl: string;
  readonly otherPeerUrl: string;
  readonly clientUrl: string;
  readonly consulUrl: string;
  readonly directory: string;
  readonly flags = new Map<string, string>();
  readonly expectedExits = new Set<RegExp>();
  isEnabled = false;
  lastExit: string | null = null;
  /** Each call of {@link start} creates a new one. */
  process: SupervisedProcess | null = null;
  private readonly options: ProcessMachineOptions;
  private readonly host: StoreHost;
  /** Unlike `process`, this remains after a stop. */
  private latest: SupervisedProcess | null = null;
  private readonly proxies = new Map<string, PeerProxy>();
  /** The process that was stopped last, and a promise that it has exited. */
  private stopping: SupervisedProcess | null = null;
  private stopped: Promise<void> = Promise.resolve();
  private filesWritten = 0;
  private isClosed = false;

  /** @param ports four free ports, or six with a proxy */
  constructor(name: string, place: number, ports: number[], host: StoreHost, options: ProcessMachineOptions) {
    const { clientScheme = "http", peerScheme = "http", createProxy, recorder } = options;
    const urlOf = (port: number): string => `${peerScheme}://${loopback}:${port}`;
    const addPeerUrl = (): string => {
      const port = ports.shift() as number;
      if (createProxy === undefined) return urlOf(port);
      const listenPort = ports.shift() as number;
      const server = createProxy(place, listenPort);
      server.on("error", ({ message }) => recorder?.note(name, `the proxy failed: ${message}`));
      this.proxies.set(urlOf(port), { server, port, listenUrl: urlOf(listenPort) });
      return urlOf(port);
    };
    this.name = name;
    this.place = place;
    this.host = host;
    this.options = options;
    this.peerUrl = addPeerUrl();
    this.otherPeerUrl = addPeerUrl();
    this.clientUrl = `${clientScheme}://${loopback}:${ports.shift()}`;
    this.consulUrl = `http://${loopback}:${ports.shift()}`;
    this.directory = join(options.directory, name);
    mkdirSync(this.directory, { recursive: true });
  }

  get dataDir(): string {
    return this.flags.get("data-dir") as string;
  }

  /** Null while no process runs. */
  get pid(): number | null {
    return this.process?.pid ?? null;
  }

  /** What the most recent process has printed. */
  get output(): string {
    return this.latest?.latest?.output ?? "";
  }

  /** Starts the server unless it runs, and waits until it logs that it is ready, or another text. @throws Error if it exits first */
  async serve(text: string | RegExp = readyLine, timeoutMs?: number): Promise<void> {
    this.start();
    await this.stopped;
    const child = this.process?.latest;
    if (!child) throw new Error(`${this.name} was stopped before it started`);
    await child.line(text, 0, timeoutMs);
  }

  /** Sends a signal to the server, if it runs. */
  signal(signal: NodeJS.Signals): void {
    this.process?.latest?.signal(signal);
  }

  start(): void {
    const { environment, directory, hasLogFiles } = this.options;
    const command = (): readonly string[] => this.command();
    this.lastExit = null;
    if (this.isClosed || this.process !== null) return;
    this.isEnabled = true;
    const launch = {
      ...{ environment, restartMs, logPath: hasLogFiles ? join(directory, `${this.name}.log`) : null },
      get command() {
        return command();
      },
    };
    const process = new SupervisedProcess(launch, (event, detail) => this.note(event, detail));
    this.process = process;
    this.latest = process;
    // The previous process may still hold the ports.
    const release = process.holdDown();
    void this.stopped.then(release);
  }

  stop(how: "gracefully" | "kill" | "power-loss"): Promise<void> {
    const { process } = this;
    this.isEnabled = false;
    this.process = null;
    const stop = async (): Promise<void> => {
      if (process === null) return;
      const cancel = this.options.recorder && this.host.clock.setTimer(() => void process.stop(), stopMsMax);
      this.stopping = process;
      await (how === "gracefully" ? process.terminate() : process.stop());
      cancel?.();
      this.openProxies([]);
    };
    if (how !== "gracefully") void this.stopping?.stop();
    this.stopped = Promise.all([this.stopped, stop()]).then(() => undefined);
    return this.stopped;
  }

  /** Kills the server, and ignores later calls of {@link start}. */
  close(): Promise<void> {
    this.isClosed = true;
    return this.stop("kill");
  }

  reload(): void {
    this.signal("SIGHUP");
  }

  async writeFile(path: string, text: string): Promise<void> {
    await mkdir(dirname(path), { recursive: true });
    const temporaryPath = `${path}.${++this.filesWritten}.new`;
    await writeFile(temporaryPath, text, { mode: 0o600, flush: true });
    await rename(temporaryPath, path);
  }

  async readFiles(directory: string): Promise<ReadonlyMap<string, Uint8Array>> {
    const files = new Map<string, Uint8Array>();
    for (const name of await readdir(directory).catch(() => [])) {
      // It may be a directory, or have been deleted meanwhile.
      const bytes = await readFile(join(directory, name)).catch(() => null);
      if (bytes !== null) files.set(name, bytes);
    }
    return files;
  }

  async runTool<Result>(
    tool: (host: StoreHost) => Promise<Result>,
    killAfterMs?: number,
  ): Promise<{ readonly result: Result } | null> {
    if (this.isEnabled) throw new Error(`stop the server on ${this.name} before running a tool there`);
    return runKillable(this.host, tool, killAfterMs);
  }

  private get listenPeerUrls(): readonly string[] {
    return this.flags.get("listen-peer-urls")?.split(",") ?? [];
  }

  private command(): readonly string[] {
    const { command, args = [] } = this.options;
    const listenUrls = this.listenPeerUrls.map((url) => this.proxies.get(url)?.listenUrl ?? url);
    const flags = new Map([...this.flags, ["listen-peer-urls", listenUrls.join(",")]]);
    return [...command, ...[...flags].map(([flag, value]) => `--${flag}=${value}`), ...args];
  }

  get proxiedPeerUrl(): string | undefined {
    return this.proxies.get(this.flags.get("initial-advertise-peer-urls") ?? "")?.listenUrl;
  }

  /** A proxy listens only while its server runs, because a rescue probes the peer ports to see which members are down. */
  private openProxies(urls: readonly string[]): void {
    for (const [url, { server, port }] of this.proxies) {
      if (!urls.includes(url)) server.close();
      else if (!server.listening) server.listen(port, loopback);
    }
  }

  private note(event: ProcessEvent, detail: string): void {
    const { recorder } = this.options;
    recorder?.note(this.name, `${event} ${detail}`.trimEnd());
    if (event === "paused" || event === "resumed") return;
    this.openProxies(event === "started" ? this.listenPeerUrls : []);
    // A process that is still loading has no handler for SIGHUP.
    if (event !== "ended" || (recorder !== undefined && detail.startsWith("SIGHUP"))) return;
    this.lastExit = detail;
    if (recorder === undefined || detail.startsWith("exit code 0")) {
      // A member exits successfully when it is removed, and service managers do not restart it then.
      void this.process?.stop();
      this.process = null;
    } else if (this.isEnabled && ![...this.expectedExits].some((pattern) => pattern.test(detail))) {
      recorder.violation("X4", `${this.name} exited: ${detail}`);
    }
  }
}

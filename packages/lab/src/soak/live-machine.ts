/**
 * A machine of the soak test: a supervised `quorate serve` process, with a proxy in front of its peer port.
 */

import { mkdirSync } from "node:fs";
import { mkdir, readdir, readFile, rename, writeFile } from "node:fs/promises";
import type { Server } from "node:net";
import { dirname, join } from "node:path";
import type { Recorder } from "@quorate/stack-sim";
import type { StoreHost } from "@quorate/store-member/node";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { type ProcessEvent, SupervisedProcess } from "../members/supervised-process.ts";
import type { FaultyLinks } from "../network/faulty-links.ts";
import { loopback } from "../network/loopback.ts";
import type { Certificates } from "./certificates.ts";
import { runKillable } from "./killable-tool.ts";
import type { PortPool } from "./port-pool.ts";

export type LiveMachineDeps = {
  /** The command that starts a server, without its flags. */
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  /** Holds the machines' directories and logs. */
  readonly directory: string;
  readonly certificates: Certificates | null;
  readonly ports: PortPool;
  readonly links: FaultyLinks;
  readonly host: StoreHost;
  readonly recorder: Recorder;
};

/** A proxy at an advertised peer URL, and the URL on which the server really listens. */
type PeerProxy = { readonly server: Server; readonly port: number; readonly listenUrl: string };

/** A service manager kills a process that does not stop in time. */
const stopMsMax = 20_000;
const restartMs = 1000;

export class LiveMachine implements ServerMachine {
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
  private readonly deps: LiveMachineDeps;
  private readonly proxies = new Map<string, PeerProxy>();
  /** The process that was stopped last, and a promise that it has exited. */
  private stopping: SupervisedProcess | null = null;
  private stopped: Promise<void> = Promise.resolve();
  private filesWritten = 0;
  private isClosed = false;

  constructor(name: string, place: number, deps: LiveMachineDeps) {
    const { ports, links, certificates } = deps;
    const urlOf = (port: number): string =>
      `${certificates === null ? "http" : "https"}://${loopback}:${port}`;
    const addProxy = (): string => {
      const [port, listenPort] = [ports.take(), ports.take()];
      const server = links
        .createProxy(place, listenPort)
        .on("error", ({ message }) => deps.recorder.note(name, `the proxy failed: ${message}`));
      this.proxies.set(urlOf(port), { server, port, listenUrl: urlOf(listenPort) });
      return urlOf(port);
    };
    this.name = name;
    this.place = place;
    this.deps = deps;
    this.peerUrl = addProxy();
    this.otherPeerUrl = addProxy();
    this.clientUrl = urlOf(ports.take());
    this.consulUrl = `http://${loopback}:${ports.take()}`;
    this.directory = join(deps.directory, name);
    mkdirSync(this.directory, { recursive: true });
  }

  start(): void {
    const { environment, directory } = this.deps;
    const command = (): readonly string[] => this.command();
    this.lastExit = null;
    if (this.isClosed || this.process !== null) return;
    this.isEnabled = true;
    const launch = {
      ...{ environment, restartMs, hasChannel: true, logPath: join(directory, `${this.name}.log`) },
      get command() {
        return command();
      },
    };
    const process = new SupervisedProcess(launch, (event, detail) => this.note(event, detail));
    this.process = process;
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
      const cancel = this.deps.host.clock.setTimer(() => void process.stop(), stopMsMax);
      this.stopping = process;
      await (how === "gracefully" ? process.terminate() : process.stop());
      cancel();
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
    this.process?.reload();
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
    return runKillable(this.deps.host, tool, killAfterMs);
  }

  private get listenPeerUrls(): readonly string[] {
    return this.flags.get("listen-peer-urls")?.split(",") ?? [];
  }

  private command(): readonly string[] {
    const { command, certificates } = this.deps;
    const listenUrls = this.listenPeerUrls.map((url) => this.proxies.get(url)?.listenUrl ?? url);
    const flags = new Map([
      ...(certificates?.flags ?? []),
      ...this.flags,
      ["listen-peer-urls", listenUrls.join(",")],
    ]);
    return [...command, ...[...flags].map(([flag, value]) => `--${flag}=${value}`)];
  }

  /** A proxy listens only while its server runs, because a rescue probes the peer ports to see which members are down. */
  private openProxies(urls: readonly string[]): void {
    for (const [url, { server, port }] of this.proxies) {
      if (!urls.includes(url)) server.close();
      else if (!server.listening) server.listen(port, loopback);
    }
  }

  private note(event: ProcessEvent, detail: string): void {
    const { recorder } = this.deps;
    recorder.note(this.name, `${event} ${detail}`.trimEnd());
    if (event === "paused" || event === "resumed") return;
    this.openProxies(event === "started" ? this.listenPeerUrls : []);
    // A process that is still loading has no handler for SIGHUP.
    if (event !== "ended" || detail.startsWith("SIGHUP")) return;
    this.lastExit = detail;
    if (detail.startsWith("exit code 0")) {
      // A member exits successfully when it is removed, and service managers do not restart it then.
      void this.process?.stop();
      this.process = null;
    } else if (this.isEnabled && ![...this.expectedExits].some((pattern) => pattern.test(detail))) {
      recorder.violation("X4", `${this.name} exited: ${detail}`);
    }
  }
}

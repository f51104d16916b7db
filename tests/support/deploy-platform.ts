/** A platform that deploys `deploy-app.mjs` as processes, each at a loopback address of its own. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { JoinOptions } from "@quorate/quorate";
import { Subprocess, until } from "@quorate/testkit";
import { appPath, DeployEvents } from "./deploy-events.ts";

export type Pod = { readonly host: string; readonly pid: number; readonly process: Subprocess };

export type PlatformOptions = {
  readonly folder: string;
  readonly entry: string;
  readonly port: number;
  /** Makes a name stand for the addresses of the pods. Without it, each pod gets the addresses that exist at its start. */
  readonly dns?: { readonly name: string; publish(hosts: readonly string[]): void };
};

/** As on real platforms, addresses are used again. */
const addressCount = 48;

export class Platform {
  readonly events: DeployEvents;
  /** The oldest first. */
  readonly pods: Pod[] = [];
  /** What stopped pods have written to standard error. */
  readonly warnings: string[] = [];
  /** The package that new pods load, their further options, and their pause between writes. */
  entry: string;
  optionsOf = (_host: string): JoinOptions => ({});
  writeEveryMs = 50;
  private readonly options: PlatformOptions;
  private launches = 0;

  constructor(options: PlatformOptions) {
    this.options = options;
    this.entry = options.entry;
    this.events = new DeployEvents(options.folder);
  }

  /** Starts pods, and resolves when they are ready. */
  async start(count: number, hosts = this.freeHosts(count)): Promise<void> {
    let waiting = this.launch(hosts);
    // One poll serves all pods, because each poll reads the whole record.
    await until(
      () => {
        const ready = new Set(this.events.of("ready").map(({ pid }) => pid));
        waiting = waiting.filter(({ pid }) => !ready.has(pid));
        for (const { process } of waiting) if (process.pid === null) assert.fail(process.output);
        return waiting.length === 0;
      },
      () => `${waiting.length} pods to be ready, such as ${waiting[0]?.host}:\n${waiting[0]?.process.output}`,
    );
  }

  /** Sends SIGTERM to pods at the same time, and expects a clean exit. */
  async stop(pods: readonly Pod[]): Promise<void> {
    await Promise.all(
      pods.map(async (pod) => {
        assert.deepEqual(await pod.process.stop("SIGTERM"), { code: 0, signal: null }, pod.process.output);
        this.remove(pod);
      }),
    );
  }

  /** The kinds of deploys in which every pod closes in order. */
  readonly deploys: Readonly<Record<string, () => Promise<void>>> = {
    surge: async () => {
      for (const old of [...this.pods]) {
        await this.start(1);
        await this.stop([old]);
      }
    },
    "max-unavailable": async () => {
      for (const old of [...this.pods]) {
        await this.stop([old]);
        await this.start(1);
      }
    },
    "blue/green": async () => {
      const old = [...this.pods];
      await this.start(old.length);
      await this.stop(old);
    },
    rollback: async () => {
      await this.start(1);
      await this.stop(this.pods.slice(0, 1));
      await this.start(1);
      await this.stop(this.pods.slice(-2, -1));
    },
  };

  /** Replaces the oldest pod, which is killed `graceMs` after SIGTERM. */
  async replaceAndKill(graceMs: number): Promise<void> {
    const [old = assert.fail()] = this.pods;
    await this.start(1);
    old.process.signal("SIGTERM");
    await sleep(graceMs);
    if (old.process.pid !== null) this.events.kill(old.pid);
    await old.process.ended;
    this.remove(old);
  }

  /** Waits until every pod that can vote does, and no other member is left. */
  async settle(): Promise<void> {
    let status: unknown;
    await until(
      async () => {
        const report = await this.events.report(this.pods[0]?.pid ?? 0);
        const voters = report.status?.members.filter(
          ({ role, state }) => role === "voter" && state === "running",
        );
        ({ status } = report);
        await sleep(200);
        return report.status?.state === "healthy" && voters?.length === Math.min(3, this.pods.length);
      },
      () => `the voters to settle: ${JSON.stringify(status)}`,
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.pods.map((pod) => pod.process.stop()));
  }

  private freeHosts(count: number): string[] {
    const all = Array.from(
      { length: addressCount },
      (_, at) => `127.0.1.${((this.launches + at) % addressCount) + 1}`,
    );
    this.launches += count;
    return all.filter((host) => this.pods.every((pod) => pod.host !== host)).slice(0, count);
  }

  private launch(hosts: readonly string[]): Pod[] {
    const { dns, port, folder } = this.options;
    const all = [...this.pods.map(({ host }) => host), ...hosts];
    dns?.publish(all);
    const launched = hosts.map((host): Pod => {
      const options = {
        peers: dns?.name ?? all,
        expect: 3,
        secret: "the secret of this platform",
        host,
        port,
      };
      const own = this.optionsOf(host);
      const place = own.dataDir === undefined ? { temporary: true } : { bootstrap: "auto" as const };
      const env = {
        ...this.events.env(this.entry, { ...options, ...place, ...own }),
        ...{ TMPDIR: folder, WRITE_EVERY_MS: String(this.writeEveryMs) },
      };
      const child = new Subprocess([process.execPath, appPath], { env });
      return { host, pid: child.pid ?? 0, process: child };
    });
    this.pods.push(...launched);
    return launched;
  }

  private remove(pod: Pod): void {
    this.pods.splice(this.pods.indexOf(pod), 1);
    this.warnings.push(...pod.process.stderr);
    this.options.dns?.publish(this.pods.map(({ host }) => host));
  }
}

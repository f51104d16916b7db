/**
 * Members with Consul's API in front of each, in virtual time, without sockets.
 */

import { type Command, deleteRangeRequest, putRequest } from "@quorate/store";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import {
  bytesOf,
  responseOf,
  StoreCluster,
  type StoreClusterOptions,
} from "@quorate/testkit/fixtures/member/virtual-store";
import { Agent } from "../src/agent.ts";
import { clusterRoutes } from "../src/routes/cluster-routes.ts";
import type { Asking } from "../src/routes/kv-routes.ts";
import { kvRoutes } from "../src/routes/kv-routes.ts";
import { sessionRoutes } from "../src/routes/session-routes.ts";
import { txnRoutes } from "../src/routes/txn-routes.ts";
import { ConsulKeys } from "../src/store/consul-keys.ts";
import type { SessionHealth } from "../src/store/sessions.ts";
import { ApiKit, clockOf, type Extras, type Seen } from "./api-kit.ts";

/** Everybody, and nobody in particular. */
const anybody: Asking = {
  admit: async () => ({
    user: null,
    ask: async (question) => {
      const result = await question({});
      if (!result.ok) throw new Error(`refused: ${result.code}`);
      return result.response;
    },
  }),
};

type Front = { readonly keys: ConsulKeys; readonly kit: ApiKit };

/** An entry, as far as tests look at it. */
export type SeenEntry = {
  readonly Key: string;
  readonly Value: string | null;
  readonly Flags: number;
  readonly LockIndex: number;
  readonly Session?: string;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
};

/** The cluster. */
export class ConsulCluster {
  readonly all: StoreCluster;
  /** Checks that nobody runs, because their host is lost. */
  readonly unchecked = new Set<string>();
  private readonly fronts = new Map<string, Front>();
  private readonly passing = new Set(["serfHealth"]);
  private readonly wakes = new Set<() => void>();

  private constructor(all: StoreCluster) {
    this.all = all;
  }

  /** Makes a cluster, with a front at each member or at some. */
  static async started(options: StoreClusterOptions = {}, names?: readonly string[]): Promise<ConsulCluster> {
    const cluster = new ConsulCluster(await StoreCluster.started(options));
    for (const host of cluster.all.cluster.hosts.values())
      if (names?.includes(host.name) ?? true) cluster.open(host);
    return cluster;
  }

  get hosts(): readonly VirtualHost[] {
    return [...this.all.cluster.hosts.values()];
  }

  get nowMs(): number {
    return this.all.nowMs;
  }

  /** Begins to serve at a host, whose member must be running. */
  open(host: VirtualHost): void {
    const time = this.all.cluster.clock;
    const storeMember = this.all.on(host);
    const agent = new Agent(storeMember, "dc1", {});
    const keys = new ConsulKeys(storeMember, clockOf(time), this.healthAt(agent), (_what, error) => {
      throw error;
    });
    const routes = [
      ...clusterRoutes(agent, () => ({ services: 0, checks: 0 })),
      ...kvRoutes(keys.kv, anybody),
      ...txnRoutes(keys.kv, anybody),
      ...sessionRoutes(keys, anybody),
    ];
    this.fronts.set(host.name, { keys, kit: new ApiKit(routes, time) });
  }

  private healthAt(agent: Agent): SessionHealth {
    const hasMember = (name: string): boolean => agent.members().some(({ node }) => node.Node === name);
    return {
      name: agent.name,
      hasMember,
      spelling: (name) => name,
      isDown: (name) => !this.fronts.has(name),
      isUnchecked: ({ serviceChecks }) => serviceChecks.some((check) => this.unchecked.has(check)),
      problem: ({ node, nodeChecks, serviceChecks }) => {
        if (!hasMember(node)) return "Missing node registration";
        const critical = [...nodeChecks, ...serviceChecks].find((check) => !this.passing.has(check));
        return critical === undefined ? null : `Missing check '${critical}' registration`;
      },
      watch: (wake) => {
        this.wakes.add(wake);
        return () => this.wakes.delete(wake);
      },
    };
  }

  /** Makes a check pass, or not any more, wherever it is. */
  setCheck(check: string, isPassing: boolean): void {
    if (isPassing) this.passing.add(check);
    else this.passing.delete(check);
    for (const wake of this.wakes) wake();
  }

  /** Kills a machine, and with it what is in front of its member. */
  kill(host: VirtualHost): void {
    this.fronts.get(host.name)?.keys.stop();
    this.fronts.delete(host.name);
    host.crash();
  }

  /** Starts a machine again. */
  async revive(host: VirtualHost): Promise<void> {
    host.start();
    await this.all.cluster.ready();
    this.open(host);
  }

  /** Sends a request to a host; by default the first that has a front. */
  begin(line: string, extras: Extras = {}, host?: VirtualHost): Promise<Seen> {
    const front = host === undefined ? [...this.fronts.values()][0] : this.fronts.get(host.name);
    if (front === undefined) throw new Error("there is no front");
    return front.kit.begin(line, extras);
  }

  /** The same, and lets time pass until it is answered. */
  send(line: string, extras: Extras = {}, host?: VirtualHost): Promise<Seen> {
    return this.all.run(this.begin(line, extras, host), 1_000_000);
  }

  /** Status and text in one line. */
  async told(line: string, body = "", host?: VirtualHost): Promise<string> {
    const { status, text } = await this.send(line, { body }, host);
    return `${status} ${text}`.trimEnd();
  }

  /** An entry; null if there is none. */
  async entry(key: string, host?: VirtualHost, more = ""): Promise<SeenEntry | null> {
    const { status, text } = await this.send(`GET /v1/kv/${key}?${more}`, {}, host);
    return status === 404 ? null : ((JSON.parse(text) as readonly SeenEntry[])[0] ?? null);
  }

  /** Makes a session; its ID. */
  async session(fields: object = {}, host?: VirtualHost): Promise<string> {
    const { text } = await this.send("PUT /v1/session/create", { body: JSON.stringify(fields) }, host);
    return (JSON.parse(text) as { readonly ID: string }).ID;
  }

  /** Puts a key of the store, as a client of etcd does. */
  putRaw(key: string, value: string): Promise<void> {
    return this.execute(putRequest({ key: bytesOf(key), value: bytesOf(value) }));
  }

  /** Deletes one. */
  deleteRaw(key: string): Promise<void> {
    return this.execute(deleteRangeRequest({ key: bytesOf(key) }));
  }

  /** Has the first host that is up do something. */
  async execute(command: Command): Promise<void> {
    responseOf(await this.all.run(this.all.on(this.up).execute(command)));
  }

  /** Reads a key of the store, as a client of etcd does. */
  getRaw(key: string): Promise<string | null> {
    return this.all.get(this.all.on(this.up), key);
  }

  private get up(): VirtualHost {
    const [host] = this.all.cluster.up();
    if (host === undefined) throw new Error("all are down");
    return host;
  }
}

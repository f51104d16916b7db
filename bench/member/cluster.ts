/**
 * Three member processes on loopback, as the benchmark's parent process sees them.
 */

import { join } from "node:path";
import { freePorts, until } from "@quorate/testkit";
import { RemoteProcess } from "../remote-process.ts";
import type { Placing, Procedures, View } from "./protocol.ts";

const names = ["a", "b", "c"] as const;

type RemoteMember = RemoteProcess<Procedures>;

/** A leader and the others, as of one moment. */
export type Roles = { readonly leader: string; readonly followers: readonly string[]; readonly term: number };

/** Members as child processes. Dispose of it in every case: {@link Cluster.end}. */
export class Cluster {
  private readonly processes = new Map<string, RemoteMember>();
  private readonly peers: Readonly<Record<string, string>>;
  private readonly directory: string;

  private constructor(directory: string, peers: Readonly<Record<string, string>>) {
    this.directory = directory;
    this.peers = peers;
  }

  /** Starts a new cluster with its data below `directory`; resolves when one leads and all have caught up. */
  static async start(directory: string): Promise<Cluster> {
    const ports = await freePorts(names.length);
    const peers = Object.fromEntries(names.map((name, position) => [name, `127.0.0.1:${ports[position]}`]));
    const cluster = new Cluster(directory, peers);
    try {
      await Promise.all(names.map((name) => cluster.startMember(name)));
      await cluster.settle();
      return cluster;
    } catch (error) {
      await cluster.end();
      throw error;
    }
  }

  /** Starts a member's process, or starts it again on its data. */
  async startMember(name: string): Promise<void> {
    const process = new RemoteProcess<Procedures>(new URL("./member-process.ts", import.meta.url));
    this.processes.set(name, process);
    const placing: Placing = { name, peers: this.peers, dataDir: join(this.directory, name) };
    await process.call("start", placing);
  }

  /** The process of a member. */
  member(name: string): RemoteMember {
    const process = this.processes.get(name);
    if (process === undefined) throw new Error(`there is no member ${name}`);
    return process;
  }

  get all(): readonly RemoteMember[] {
    return [...this.processes.values()];
  }

  /** Waits until one member leads, and everything in its log is durable and applied everywhere. */
  async settle(): Promise<Roles> {
    return until(async () => {
      const views = await Promise.all(
        names.map(async (name) => [name, await this.member(name).call("view", null)] as const),
      );
      return rolesIn(views);
    });
  }

  /** Ends all processes. */
  async end(): Promise<void> {
    await Promise.all(this.all.map((process) => process.kill()));
  }
}

function rolesIn(views: readonly (readonly [string, View])[]): Roles | null {
  const leading = views.find(([, { isLeader }]) => isLeader);
  if (leading === undefined) return null;
  const [leader, { term, commit, matchMin }] = leading;
  if (matchMin === null || matchMin < commit) return null;
  const isSettled = views.every(([, view]) => view.term === term && view.applied >= commit);
  if (!isSettled) return null;
  return { leader, followers: views.map(([name]) => name).filter((name) => name !== leader), term };
}

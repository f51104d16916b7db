/**
 * Three replicas, which embed their cluster or are clients of a separate one.
 */

import { join } from "node:path";
import { freePorts, until } from "@quorate/testkit";
import { RemoteProcess } from "../remote-process.ts";
import type { Backend, Commands } from "./replica.ts";

export class ReplicaGroup {
  readonly replicas: ReplicaProcess[];
  private readonly backends: readonly Backend[];

  private constructor(backends: readonly Backend[]) {
    this.backends = backends;
    this.replicas = backends.map(() => startReplica());
  }

  /** With a secret, as in production, so that the links between the members are encrypted. */
  static async embedded(folder: string, build: { readonly checkout?: string } = {}): Promise<ReplicaGroup> {
    const ports = await freePorts(3);
    const peers = ports.map((port) => `127.0.0.1:${port}`);
    const shared = {
      peers,
      expect: 3,
      bootstrap: "auto" as const,
      host: "127.0.0.1",
      secret: "the secret of this benchmark",
    };
    return ReplicaGroup.start(
      ports.map((port) => ({ ...build, join: { ...shared, port, dataDir: join(folder, `${port}`) } })),
    );
  }

  static async start(backends: readonly Backend[]): Promise<ReplicaGroup> {
    const group = new ReplicaGroup(backends);
    await Promise.all(
      group.replicas.map((replica, index) => replica.call("open", backends[index] as Backend)),
    );
    return group;
  }

  /** The replicas with the Raft leader first, or last. */
  async ordered(leader: "first" | "last"): Promise<ReplicaProcess[]> {
    const roles = await until(async () => {
      const all = await Promise.all(
        this.replicas.map((replica) => replica.call("isLeader").catch(() => null)),
      );
      return !all.includes(null) && all.filter(Boolean).length === 1 && all;
    });
    const rank = (replica: ReplicaProcess): number =>
      Number(roles[this.replicas.indexOf(replica)] === (leader === "last"));
    return this.replicas.toSorted((one, other) => rank(one) - rank(other));
  }

  /** Starts a new process in the place of a replica. */
  async replace(replica: ReplicaProcess): Promise<void> {
    await replica.kill();
    const index = this.replicas.indexOf(replica);
    const successor = startReplica();
    this.replicas[index] = successor;
    await successor.call("open", this.backends[index] as Backend);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.replicas.map((replica) => replica.kill()));
  }
}

export type ReplicaProcess = RemoteProcess<Commands>;

export function startReplica(): ReplicaProcess {
  return new RemoteProcess(new URL("./replica.ts", import.meta.url));
}

/**
 * Three replicas of one system, which can be restarted in place.
 */

import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { freePorts, until } from "@quorate/testkit";
import { durableRedis, type RedisServer, startRedis } from "../coordination/redis.ts";
import { RemoteProcess } from "../remote-process.ts";
import type { Backend, Commands } from "./replica.ts";

export type Replica = RemoteProcess<Commands>;
export type Kind = "quorate" | "redis";

export const startProcess = (): Replica => new RemoteProcess(new URL("./replica.ts", import.meta.url));

export class Fleet {
  readonly kind: Kind;
  readonly replicas: Replica[] = [];
  /** The client ports of `join()`. */
  readonly endpoints: string[] = [];
  private readonly backends: Backend[] = [];
  private redis: RedisServer | null = null;

  private constructor(kind: Kind) {
    this.kind = kind;
  }

  /** `folder` has the Redis client. With `hasRooms`, the replicas hold equal shares, like processes that have run for long. */
  static async start(kind: Kind, folder: string, hasRooms = true): Promise<Fleet> {
    const fleet = new Fleet(kind);
    const [ports, clientPorts] = [await freePorts(3), await freePorts(3)];
    const redis = (fleet.redis = kind === "redis" ? await startRedis(folder, durableRedis) : null);
    const peers = ports.map((port) => `127.0.0.1:${port}`);
    const shared = {
      peers,
      expect: 3,
      bootstrap: "auto",
      host: "127.0.0.1",
      secret: "the secret of this benchmark",
    } as const;
    for (const [at, port] of ports.entries()) {
      const own = { port, clientPort: clientPorts[at], dataDir: mkdtempSync(join(folder, "data-")) };
      fleet.backends.push(
        redis === null
          ? { join: { ...shared, ...own } }
          : { redisPort: redis.port, packagesDir: folder, port },
      );
      fleet.endpoints.push(`http://127.0.0.1:${own.clientPort}`);
    }
    await Promise.all(ports.map((_, at) => fleet.restart(at, hasRooms ? 0 : null)));
    return fleet;
  }

  /** For `cpu-time.ts`. */
  get machines(): { readonly pid: number | null }[] {
    const all = [
      ...this.replicas.map((replica) => replica.process),
      ...(this.redis === null ? [] : [this.redis.child]),
    ];
    return all.map(({ child }) => ({ pid: child.pid ?? null }));
  }

  at(position: number): Replica {
    return this.replicas[position % this.replicas.length] as Replica;
  }

  /** Starts a process in the place of one that has ended. Resolves to the time at which it was ready. */
  restart(position: number, settleMs: number | null): Promise<number> {
    const replica = (this.replicas[position] = startProcess());
    return replica.call("open", this.backends[position] as Backend, settleMs);
  }

  /** The position of the Raft leader; any with Redis. */
  async leader(): Promise<number> {
    if (this.redis !== null) return 0;
    const roles = await until(async () => {
      const all = await Promise.all(this.replicas.map((replica) => replica.call("isLeader")));
      return all.filter(Boolean).length === 1 && all;
    });
    return roles.indexOf(true);
  }

  /** Opens the keys, and resolves to each replica's own when each has about a third. */
  async spread(keys: readonly string[]): Promise<string[][]> {
    return until(async () => {
      await Promise.all(
        this.replicas.map((replica, own) =>
          replica.call(
            "reach",
            keys.filter((_, at) => at % 3 === own),
          ),
        ),
      );
      const shares = await Promise.all(this.replicas.map((replica) => replica.call("ownOf", keys)));
      return (
        shares.every(({ length }) => Math.abs(length - keys.length / 3) < 1) &&
        shares.flat().length === keys.length &&
        shares
      );
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.replicas.map((replica) => replica.kill()));
    await this.redis?.[Symbol.asyncDispose]();
  }
}

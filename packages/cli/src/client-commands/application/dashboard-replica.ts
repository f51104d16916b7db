/**
 * The replica behind the port of `quorate dashboard`, and the move to another one when it stops.
 *
 * Requests carry logins and changes. So each goes only to a replica of the first one's cluster, in a directory of the same user: root
 * can reach every user's sockets, and a directory can pass to another application.
 */

import { statSync } from "node:fs";
import { request } from "node:http";
import type { Socket } from "node:net";
import { openReplica, type ReplicaDescription } from "@quorate/quorate/local-replicas";
import { findDirectories } from "@quorate/quorate/replica-directories";
import { DataPaths } from "@quorate/storage";
import { replicaScheme } from "../connection-flags.ts";
import { isSameCluster, type Route } from "../replica-routes.ts";

/** Opens the connections of one run of the command. */
export class DashboardReplica {
  /** As it last described itself, because a deploy replaces the members. */
  private replica: ReplicaDescription;
  /** Empty for the replica's own. */
  private member: string;
  private readonly owner: number | null;
  private readonly timeoutMs: number;
  private readonly report: (line: string) => void;
  private moving: Promise<void> | null = null;

  /** `timeoutMs` is how long another replica may take to serve its page. */
  constructor({ replica, member }: Route, timeoutMs: number, report: (line: string) => void) {
    this.replica = replica;
    this.member = member === replica.name ? "" : member;
    this.owner = ownerOf(replica.dataDir);
    this.timeoutMs = timeoutMs;
    this.report = report;
  }

  /** Opens a connection to a client API. Nothing has been sent when it moves, so no request is repeated. @throws Error with the reason */
  async open(): Promise<Socket> {
    const { dataDir, name } = this.replica;
    const { member } = this;
    let opened = await this.openIn(dataDir, member);
    if (opened === null) {
      // A page sends several requests at once.
      if (dataDir === this.replica.dataDir && member === this.member)
        await (this.moving ??= this.move().finally(() => (this.moving = null)));
      if (dataDir !== this.replica.dataDir || member !== this.member)
        opened = await this.openIn(this.replica.dataDir, this.member);
    }
    if (opened === null)
      throw new Error(
        `${member || name} does not respond, and no other replica of its cluster serves a dashboard on this machine. The page continues when one does`,
      );
    if (opened.replica.dataDir === this.replica.dataDir && opened.replica.members.length > 0)
      this.replica = opened.replica;
    return opened.socket;
  }

  private async move(): Promise<void> {
    for (const dataDir of findDirectories()) {
      if (dataDir === this.replica.dataDir && this.member === "") continue;
      const opened = await this.openIn(dataDir, "");
      if (opened === null) continue;
      const { replica, socket } = opened;
      // Without its members, a replica is known only by its option `peers`.
      const isKnown = replica.members.length > 0 && this.replica.members.length > 0;
      const isFit = isKnown && (await servesDashboard(socket, this.timeoutMs));
      socket.destroy();
      if (!isFit) continue;
      this.report(
        `${this.member || this.replica.name} does not respond. Using ${replicaScheme}${replica.name}`,
      );
      this.replica = replica;
      this.member = "";
      return;
    }
  }

  /** Null unless a replica of the same user and cluster serves the connection. */
  private async openIn(dataDir: string, member: string): ReturnType<typeof openReplica> {
    if (this.owner === null || ownerOf(dataDir) !== this.owner) return null;
    const opened = await openReplica(dataDir, member);
    if (opened?.replica.refusal === "" && isSameCluster(opened.replica, this.replica)) return opened;
    opened?.socket.destroy();
    return null;
  }
}

/** The user who owns the folder of a replica's socket; null if it is gone. */
function ownerOf(dataDir: string): number | null {
  try {
    return statSync(new DataPaths({ dataDir }).shareDir).uid;
  } catch {
    return null;
  }
}

/** A replica can have its dashboard turned off. */
function servesDashboard(socket: Socket, timeoutMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const options = {
      path: "/dashboard",
      signal: AbortSignal.timeout(timeoutMs),
      createConnection: () => socket,
    };
    request(options, (response) => resolve(response.on("error", () => undefined).statusCode === 200))
      .on("error", () => resolve(false))
      .end();
    socket.resume();
  });
}

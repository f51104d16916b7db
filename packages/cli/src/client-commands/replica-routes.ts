/**
 * Reaches the members of a `join()` cluster through the private socket of a replica on this machine. The endpoints are `replica://`
 * for that replica, `replica://NAME` for any member of its cluster, and `replica://DIRECTORY` for the replica with that `dataDir`.
 */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { isAbsolute, resolve } from "node:path";
import type { ClientOptions } from "@quorate/client";
import { dialGrpc } from "@quorate/etcd-client/grpc-dial";
import {
  describeReplica,
  type LocalReplica,
  type ReplicaDescription,
  requestConnection,
} from "@quorate/quorate/local-replicas";
import { findDirectories } from "@quorate/quorate/replica-directories";
import { CommandFailure, clientExitCode } from "./command-failure.ts";
import { replicaScheme } from "./connection-flags.ts";

/** A member, and the local replica that leads to it. */
export type Route = { readonly replica: LocalReplica; readonly member: string };

/** The routes of one command. */
export class ReplicaRoutes {
  private readonly routes = new Map<string, Route>();
  private found: Promise<readonly LocalReplica[]> | null = null;
  /** The replica of the first route. Later ones stay in its cluster. */
  private chosen: LocalReplica | null = null;

  private readonly note: (line: string) => void;

  constructor(note: (line: string) => void) {
    this.note = note;
  }

  /** The replicas that run on this machine. */
  replicas(): Promise<readonly LocalReplica[]> {
    this.found ??= Promise.all(findDirectories().map(describeReplica)).then((all) =>
      all.filter((replica) => replica !== null),
    );
    return this.found;
  }

  /** The `coordination.prefix` of the replica in use, if there is one. */
  get prefix(): string | undefined {
    return this.chosen?.prefix;
  }

  /** Leaves out the replicas that run in another working directory. Resolves to whether any remains. */
  async restrictTo(folder: string): Promise<boolean> {
    const remaining = (await this.replicas()).filter((replica) => replica.folder === folder);
    if (remaining.length > 0) this.found = Promise.resolve(remaining);
    return remaining.length > 0;
  }

  /** Whether a local replica is one of the members with these IDs. If so, it is used from now on. */
  async reaches(ids: readonly string[]): Promise<boolean> {
    this.chosen ??= (await this.replicas()).find(({ memberId }) => ids.includes(memberId)) ?? null;
    return this.chosen !== null;
  }

  /** The replicas that are not in the cluster of the members with these IDs. A replica without data has no ID, and goes by its fellows. */
  async outside(ids: readonly string[]): Promise<readonly LocalReplica[]> {
    const all = await this.replicas();
    const members = all.filter(({ memberId }) => ids.includes(memberId));
    return all.filter((replica) => !members.some((member) => isSameCluster(member, replica)));
  }

  /** Finds the route of an endpoint, and resolves to the endpoint with its member's name. @throws CommandFailure */
  async add(endpoint: string): Promise<string> {
    if (this.routes.has(endpoint)) return endpoint;
    const wanted = endpoint.slice(replicaScheme.length);
    const isDirectory = isAbsolute(wanted) || wanted.startsWith(".");
    const replica = isDirectory ? await inDirectory(wanted) : (this.chosen ?? (await this.choose(wanted)));
    const member = isDirectory || wanted === "" ? replica.name : wanted;
    // The application of this directory may be down, and another one running.
    if (this.chosen === null && wanted === "" && replica.folder !== process.cwd())
      this.note(
        `This is the application in ${JSON.stringify(replica.folder)}, not in the working directory\n`,
      );
    this.chosen ??= replica;
    this.routes.set(replicaScheme + member, { replica, member });
    return replicaScheme + member;
  }

  /** The client's option `dial`, for endpoints that were added and for those of servers. */
  dial(url: string, options: ClientOptions): ReturnType<typeof dialGrpc> {
    const route = this.routes.get(url);
    if (route === undefined) return dialGrpc(url, options);
    const prepare = (socket: Socket): Promise<void> => connectToMember(socket, route.member);
    return dialGrpc("localhost", options, {
      url,
      target: `unix:${route.replica.socketPath}`,
      isSecure: false,
      prepare,
    });
  }

  /** The route of an endpoint that was added. */
  routeOf(endpoint: string): Route {
    return this.routes.get(endpoint) as Route;
  }

  /** Opens a connection to the client API of an endpoint that was added. @throws Error with the reason */
  async open(endpoint: string): Promise<Socket> {
    const { replica, member } = this.routeOf(endpoint);
    const socket = connect(replica.socketPath);
    await once(socket, "connect");
    await connectToMember(socket, member);
    return socket;
  }

  private async choose(name: string): Promise<LocalReplica> {
    const all = await this.replicas();
    if (all.length === 0)
      throw failure(
        `no replica of join() was found on this machine. Run the command in the application's container, as its user or as root, or name its dataDir: --endpoints ${replicaScheme}/path`,
      );
    const named = all.filter((replica) => replica.name === name || replica.members.includes(name));
    const fitting = named.length > 0 ? named : all;
    if (!fitting.every((one) => fitting.every((other) => isSameCluster(one, other))))
      throw failure(
        "replicas of several clusters run on this machine; choose one:",
        fitting.map((replica) => `  --endpoints ${replicaScheme}${replica.dataDir}   # ${replica.name}`),
      );
    const serving = fitting.filter(({ refusal }) => refusal === "");
    return (
      serving.find((replica) => replica.name === name) ?? serving[0] ?? usable(fitting[0] as LocalReplica)
    );
  }
}

async function inDirectory(path: string): Promise<LocalReplica> {
  const replica = await describeReplica(resolve(path));
  if (replica !== null) return usable(replica);
  throw failure(
    `no replica of join() responds in ${path}; give the dataDir of a running one, and run the command as its user or as root`,
  );
}

/** A replica that is starting knows no members yet. */
export function isSameCluster(one: ReplicaDescription, other: ReplicaDescription): boolean {
  const isUnknown = one.members.length === 0 || other.members.length === 0;
  return (
    one.deployment === other.deployment &&
    (isUnknown || one.members.some((name) => other.members.includes(name)))
  );
}

function usable(replica: LocalReplica): LocalReplica {
  if (replica.refusal === "") return replica;
  throw failure(`the replica ${replica.name} reaches no member: ${replica.refusal}`);
}

async function connectToMember(socket: Socket, member: string): Promise<void> {
  const reply = await requestConnection(socket, member);
  if (reply?.refusal === "") return;
  socket.destroy();
  throw new Error(reply?.refusal ?? "the request to the local replica timed out");
}

function failure(message: string, details: readonly string[] = []): CommandFailure {
  return new CommandFailure(clientExitCode.badConnection, message, { details });
}

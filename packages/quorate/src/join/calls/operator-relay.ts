/**
 * Gives the command line a connection to any member's client API, although no member has a client port. The command connects to the
 * socket of a local replica, which serves it or passes it on through a peer port. Users are authenticated as on a client port.
 */

import type { Socket } from "node:net";
import type { Server } from "@quorate/daemon";
import { type Note, requestConnection } from "./call-link.ts";

export type RelayDeps = {
  /** This replica's name. */
  readonly name: string;
  /** Null while this replica runs no member. */
  readonly server: () => Server | null;
  /** The peer addresses of the members, if this replica acts as a client. */
  readonly knownMembers: () => readonly string[];
  /** Why this replica reaches no member. */
  readonly explain: () => string;
  readonly openTunnel: (address: string) => Promise<Socket | null>;
};

/** A function that takes the caller's socket over, or the reason why there is none. */
export type Route = ((socket: Socket) => void) | string;

/** Finds the route to the member that a note names. An empty name, or this replica's, stands for the member that serves it. */
export async function findRoute(deps: RelayDeps, { connectTo = "" }: Note): Promise<Route> {
  const server = deps.server();
  const wanted = connectTo === deps.name ? "" : connectTo;
  if (server === null) {
    const route = await relay(deps, deps.knownMembers(), wanted);
    return route ?? deps.explain();
  }
  const { member } = server.storeMember;
  const found = member.members().find(({ name }) => name === wanted);
  if (wanted === "" || found?.id === member.id) return (socket) => server.acceptLocalConnection(socket);
  if (found === undefined) return `the cluster has no member ${wanted}; see quorate member list`;
  // Another replica may have that address by now, so it must confirm the name. It then has no reason to relay again.
  const route = await relay(deps, found.addresses, "", wanted);
  return route ?? `no connection within 1 s from ${deps.name} to ${wanted} at ${found.addresses.join(", ")}`;
}

/** Null if no replica responds at these addresses. */
async function relay(
  { openTunnel }: RelayDeps,
  addresses: readonly string[],
  connectTo: string,
  expectedName?: string,
): Promise<Route | null> {
  let refusal: string | null = null;
  for (const address of addresses) {
    const tunnel = await openTunnel(address);
    if (tunnel === null) continue;
    const reply = await requestConnection(tunnel, connectTo);
    const isExpected = expectedName === undefined || reply?.name === expectedName;
    if (reply?.refusal === "" && isExpected) return (socket) => splice(socket, tunnel);
    tunnel.destroy();
    if (reply !== null && isExpected) refusal = reply.refusal;
  }
  return refusal;
}

/** Joins two sockets until either closes. What the other has buffered is still delivered. */
function splice(one: Socket, other: Socket): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    const finish = (): void => void to.unpipe().end(() => to.destroy());
    from.on("error", () => undefined).pipe(to);
    if (from.destroyed) finish();
    else from.once("close", finish);
  }
}

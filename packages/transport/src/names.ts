/**
 * Names and addresses on a real machine: what a name to join stands for, and where peers reach this machine.
 */

import { createSocket } from "node:dgram";
import { lookup, Resolver, resolveSrv } from "node:dns/promises";
import { isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import type { Clock } from "@quorate/foundation";
import { isLoopback } from "@quorate/foundation/loopback";
import { systemClock } from "@quorate/foundation/system-clock";
import { limitWait } from "@quorate/foundation/time-limit";
import { formatAddress, isAddress, parseAddress } from "./address.ts";
import { TransportError } from "./transport-error.ts";

/** Longer than the system's resolver and the direct queries take to fail with their default settings. */
const resolveMsMax = 60_000;
/** A lookup cannot be canceled, and occupies a thread. So the next caller waits for one that is overdue, and starts no other. */
const overdue = new Map<string, Promise<readonly string[]>>();

/**
 * The IP addresses of a host. The system's resolver discards a response that takes five seconds, so after a timeout the name servers
 * are queried directly.
 * @throws the error of the system's resolver
 */
export async function resolveHost(host: string): Promise<readonly string[]> {
  try {
    return (await lookup(host, { all: true })).map(({ address }) => address);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EAI_AGAIN") throw error;
    const resolver = new Resolver({ timeout: 5000, tries: 2 });
    const results = await Promise.allSettled([resolver.resolve4(host), resolver.resolve6(host)]);
    const found = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
    if (found.length === 0) throw error;
    return found;
  }
}

/** A name stands for its A and AAAA records. Without a port, it stands for its SRV records if it has no others or begins with `_`. @internal */
export function resolveName(
  name: string,
  defaultPort: number,
  clock: Clock = systemClock,
): Promise<readonly string[]> {
  const key = `${name} ${defaultPort}`;
  const result = overdue.get(key) ?? queryName(name, defaultPort);
  return limitWait(clock, result, resolveMsMax, () => {
    const forget = (): void => void overdue.delete(key);
    if (!overdue.has(key)) result.then(forget, forget);
    overdue.set(key, result);
    return new Error("the name cannot be resolved (ETIMEOUT)");
  });
}

async function queryName(name: string, defaultPort: number): Promise<readonly string[]> {
  const hasPort = isAddress(name);
  const { host, port } = parseAddress(hasPort ? name : `${name}:${defaultPort}`);
  const hosts = async (): Promise<readonly string[]> =>
    (await resolveHost(host)).map((address) => formatAddress(address, port));
  const services = async (): Promise<readonly string[]> =>
    (await resolveSrv(host)).map((record) => formatAddress(record.name, record.port)).filter(isAddress);
  try {
    if (hasPort) return await hosts();
    if (host.startsWith("_")) return await services();
    return await hosts().catch((error: unknown) =>
      services().catch(() => {
        throw error;
      }),
    );
  } catch (cause) {
    throw new Error(`the name cannot be resolved (${(cause as NodeJS.ErrnoException).code})`, { cause });
  }
}

/** With a `doubt`, which says what is missing, `host` is at best a guess. `isUnrouted`: some nodes have no route, so it may be wrong too. @internal */
export type OwnHost =
  | { readonly host: string; readonly doubt: null; readonly isUnrouted?: boolean }
  | { readonly host: string | null; readonly doubt: string };

/**
 * The IP address at which peers reach a machine that listens on `wildcard`: the source of its route to the nodes to join, or else its
 * only address. No packet is sent.
 * @throws TransportError `config` if the nodes have only IPv6 addresses, and `wildcard` is for IPv4
 * @internal
 */
export async function findOwnHost(
  names: readonly string[],
  wildcard: string,
  port: number,
): Promise<OwnHost> {
  const sources: string[] = [];
  const hosts: string[] = [];
  let hasUnresolved = false;
  for (const name of names) {
    const addresses = await resolveName(name, port).catch(() => []);
    hasUnresolved ||= addresses.length === 0;
    for (const address of addresses) {
      const to = parseAddress(address);
      hosts.push(to.host);
      const source = isIPv6(to.host) && wildcard !== "::" ? null : await sourceOfRoute(to.host, to.port);
      if (source !== null && !isLoopback(source)) return { host: source, doubt: null };
      if (source !== null) sources.push(source);
    }
  }
  if (wildcard !== "::" && hosts.length > 0 && hosts.every((host) => isIPv6(host))) {
    const text = `${names.join(", ")} has only IPv6 addresses, and ${wildcard} is for IPv4; listen on [::] instead`;
    throw new TransportError("config", text, false);
  }
  const usable = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(
      ({ internal, address }) =>
        !internal && (!isIPv6(address) || (wildcard === "::" && !address.startsWith("fe80:"))),
    )
    .map(({ address }) => address);
  const v4 = usable.filter((address) => !isIPv6(address));
  const host = (v4.length === 1 ? v4[0] : sources[0]) ?? null;
  const isUnrouted = hosts.some((one) => !isLoopback(one)) || (hasUnresolved && sources.length > 0);
  if (host !== null && (usable.length === 1 || sources.length > 0)) return { host, doubt: null, isUnrouted };
  const problem =
    hosts.length === 0
      ? `${names.join(", ")} cannot be resolved`
      : `there is no route to ${names.join(", ")}`;
  return {
    host,
    doubt: `${problem} yet, so it is unknown at which address peers reach this machine (it has ${usable.join(", ") || "none"}); if that lasts, correct the name or set the peer address to advertise`,
  };
}

function sourceOfRoute(host: string, port: number): Promise<string | null> {
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  return new Promise<string | null>((resolve) => {
    socket.on("error", () => resolve(null));
    socket.on("connect", () => resolve(socket.address().address));
    socket.connect(port, host);
  }).finally(() => socket.close());
}

/**
 * Opens the connections of one health check, subject to the address policy.
 *
 * A name is resolved once, and connections go to exactly the addresses that were approved. A DNS change after the
 * approval has no effect.
 */

import type { LookupAddress } from "node:dns";
import { once } from "node:events";
import { connect, isIP, type Socket } from "node:net";
import { checkServerIdentity, connect as connectTls } from "node:tls";
import type { Sockets } from "@quorate/member/node";
import type { ProbeTls } from "@quorate/registry";
import { canonicalAddress } from "./address-policy.ts";
import type { NameResolver } from "./name-resolver.ts";
import { ProbeError } from "./probe-outcome.ts";

/** The addresses with which a server listens on all interfaces. */
const wildcards: ReadonlySet<string | null> = new Set(["0.0.0.0", "::"]);

/** The target of a connection. */
export type Place = { readonly host: string; readonly port: number };

/** The TLS settings of a connection. `protocols` are offered by ALPN. */
export type ProbeDialerTls = ProbeTls & { readonly protocols: readonly string[] };

/** The dependencies of {@link ProbeDialer}. */
export type ProbeDialerDeps = {
  /** Returns why the check may not connect to an IP address, or null if it may. */
  readonly refusal: (address: string) => string | null;
  /** Whether an IP address is an allowed one of the host that registered the instance. */
  readonly isOwn: (address: string) => boolean;
  /** The addresses that a wildcard address stands for; empty if the registering host is unknown. */
  readonly ownAddresses: () => readonly string[];
  readonly resolver: NameResolver;
  /** Simulated sockets, which reach only the first approved address. Null selects Node's. */
  readonly sockets: Sockets | null;
  /** The CAs of instances' certificates, in PEM. Undefined selects those that Node trusts. */
  readonly authorities: readonly string[] | undefined;
};

/** Opens the connections of one health check: to its target, and after a redirect to the same host. */
export class ProbeDialer {
  private readonly deps: ProbeDialerDeps;
  private target: { readonly host: string; readonly addresses: LookupAddress[] } | null = null;
  private socket: Socket | null = null;
  private readonly over = new AbortController();

  constructor(deps: ProbeDialerDeps) {
    this.deps = deps;
  }

  /** Whether the other side sent anything at all over the last connection. */
  get isHeard(): boolean {
    return (this.socket?.bytesRead ?? 0) > 0;
  }

  /**
   * Connects, after closing any previous connection.
   * @throws ProbeError, or Node's socket error
   */
  async connect({ host, port }: Place, tls: ProbeDialerTls | null): Promise<Socket> {
    this.target ??= { host, addresses: await this.resolve(host, this.deps.refusal) };
    const { host: first, addresses: approved } = this.target;
    const { isOwn } = this.deps;
    // A target on another host must not be able to direct the probe at the registering host's ports.
    const redirectRefusal = (address: string): string | null =>
      (isOwn(address) && approved.every((each) => isOwn(each.address))) ||
      approved.some((each) => canonicalAddress(each.address) === canonicalAddress(address))
        ? null
        : `${address} is another host than ${first}, and health checks do not follow redirects there`;
    const addresses = host === first ? approved : await this.resolve(host, redirectRefusal);
    if (this.over.signal.aborted) throw new ProbeError("the health check has ended");
    this.socket?.destroy();
    const socket =
      this.deps.sockets?.connect({ host: addresses[0]?.address ?? host, port }) ??
      connect({
        // A placeholder: an IP address in `host` would bypass the lookup that returns the approved addresses.
        host: "instance",
        port,
        autoSelectFamily: true,
        lookup: (_host, _options, done) => done(null, addresses),
      });
    this.socket = socket;
    // Later errors are reported by the socket's reader.
    socket.on("error", () => undefined);
    await once(socket, "connect");
    return tls === null ? socket : secure(socket, host, tls, this.deps.authorities);
  }

  /** Ends the check and closes its connection. */
  close(): void {
    this.over.abort(null);
    this.socket?.destroy();
  }

  /** The addresses of a host to which a check may go. */
  private async resolve(host: string, refusal: ProbeDialerDeps["refusal"]): Promise<LookupAddress[]> {
    const own = wildcards.has(canonicalAddress(host)) ? this.deps.ownAddresses() : [];
    const found =
      own.length > 0
        ? own.map((address) => ({ address, family: isIP(address) }))
        : await this.deps.resolver.resolve(host, this.over.signal);
    const refusals = found.map(({ address }) => refusal(address));
    const allowed = found.filter((_address, at) => refusals[at] === null);
    if (allowed.length > 0) return allowed;
    const name = isIP(host) === 0 ? `${host}: ` : "";
    throw new ProbeError(name + refusals.join("; "));
  }
}

async function secure(
  socket: Socket,
  host: string,
  { serverName, skipVerify, protocols }: ProbeDialerTls,
  authorities: readonly string[] | undefined,
): Promise<Socket> {
  const name = serverName === "" ? host : serverName;
  const secured = connectTls({
    socket,
    ca: authorities === undefined ? undefined : [...authorities],
    rejectUnauthorized: !skipVerify,
    ALPNProtocols: [...protocols],
    checkServerIdentity: (_host, certificate) => checkServerIdentity(name, certificate),
    // Addresses are not sent as a name (RFC 6066 §3).
    ...(isIP(name) === 0 ? { servername: name } : {}),
  });
  secured.on("error", () => undefined);
  await once(secured, "secureConnect");
  return secured;
}

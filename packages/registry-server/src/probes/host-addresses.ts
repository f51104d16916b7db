/**
 * The addresses of this member's host. A client that connects from one of them is local, and its checks may use any
 * of them.
 */

import { isLoopback } from "@quorate/foundation/loopback";
import type { MemberClock, MemberInfo } from "@quorate/member";
import { isLocalhost } from "@quorate/registry";
import { nodeInterfaceAddresses } from "@quorate/server";
import { canonicalAddress } from "./address-policy.ts";

/** Reading the interfaces is a system call, and they rarely change. */
const cacheMs = 5000;

/** The seams of {@link HostAddresses}. */
export type HostAddressSeams = {
  readonly clock: Pick<MemberClock, "now">;
  /** Returns the addresses of the host's network interfaces. */
  readonly interfaceAddresses: () => readonly string[];
};

/** Recognizes the addresses of this host. */
export class HostAddresses {
  private readonly seams: HostAddressSeams;
  private readonly member: () => Pick<MemberInfo, "addresses" | "clientUrls"> | undefined;
  private known = new Set<string | null>();
  private readAtMs = Number.NEGATIVE_INFINITY;

  /** @param member this member's entry in the cluster's member list */
  constructor(
    member: () => Pick<MemberInfo, "addresses" | "clientUrls"> | undefined,
    seams: HostAddressSeams = { clock: performance, interfaceAddresses: nodeInterfaceAddresses },
  ) {
    this.member = member;
    this.seams = seams;
  }

  /**
   * Whether an address is 127.0.0.1, 127.0.1.1, ::1, that of a network interface, or one that the member advertises to its peers. The rest of
   * 127.0.0.0/8 counts only where the member uses it. The empty address is that of a Unix socket's client.
   */
  has(address: string): boolean {
    if (address === "" || isLocalhost(address)) return true;
    if (this.seams.clock.now() - this.readAtMs > cacheMs) this.read();
    return this.known.has(canonicalAddress(address));
  }

  private read(): void {
    const { addresses = [], clientUrls = [] } = this.member() ?? {};
    const hosts = [
      // Debian and Ubuntu resolve the host's own name to this address.
      "127.0.1.1",
      ...this.seams.interfaceAddresses(),
      ...addresses.map((address) => address.replace(/:\d+$/, "")),
      // Any other client URL that no interface has may be a load balancer's.
      ...clientUrls.map((url) => URL.parse(url)?.hostname ?? "").filter(isLoopback),
    ];
    this.known = new Set(hosts.map(canonicalAddress));
    this.known.delete(null);
    this.readAtMs = this.seams.clock.now();
  }
}

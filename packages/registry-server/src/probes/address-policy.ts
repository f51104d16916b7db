/**
 * Decides which addresses health checks may connect to. Clients choose the addresses that a member probes, so a check
 * may reach only the client's own host and the networks that the operator has allowed.
 */

import { BlockList, isIP, SocketAddress } from "node:net";

/** The flag that sets the allowed networks, for messages. */
export const networksSetting = "--registry-check-networks";

type Family = "ipv4" | "ipv6";

/**
 * Link-local networks, where cloud metadata services hold credentials: RFC 3927, RFC 4291 §2.5.6, and the former
 * behind a NAT64 (RFC 6052 §2.1).
 */
const linkLocalNetworks = ["169.254.0.0/16", "fe80::/10", "64:ff9b::169.254.0.0/112"];
/** Parsed on first use, because the first IPv6 address costs Node 12 ms. */
let linkLocal: Networks | undefined;

/** Decides which addresses are allowed. It resolves no names and opens no connections. */
export class AddressPolicy {
  private readonly allowed: Networks;

  /**
   * Accepts addresses and networks: `10.1.2.3`, `10.0.0.0/8`, `fd00::/8`.
   * @throws Error that names an invalid entry
   */
  constructor(allowedNetworks: readonly string[]) {
    this.allowed = networks(allowedNetworks);
  }

  /**
   * Returns why a check may not connect to an address, or null. `registeredFrom` is the address of the client that
   * registered the instance, if known.
   */
  refusal(address: string, registeredFrom: string | undefined): string | null {
    const to = parse(address);
    if (to === null) return `${address} is not an IP address`;
    linkLocal ??= networks(linkLocalNetworks);
    if (has(linkLocal, to)) return `${address} is a link-local address, which health checks may never use`;
    if (has(this.allowed, to)) return null;
    const from = registeredFrom === undefined ? null : canonicalAddress(registeredFrom);
    if (from === to.address) return null;
    const owner = from === null ? "" : `not the address that registered the instance (${from}), and `;
    return `${address} is not allowed: it is ${owner}in no network of ${networksSetting}`;
  }
}

/**
 * Validates a list of IP addresses and CIDR networks.
 * @throws Error that names an invalid entry
 */
export function checkNetworks(texts: readonly string[]): void {
  networks(texts);
}

/** Returns the canonical form of an IP address, or null if the text is not one. */
export function canonicalAddress(text: string): string | null {
  // The addresses of IPv6 clients come in brackets.
  return parse(text.replace(/^\[(.*)\]$/, "$1"))?.address ?? null;
}

type Address = { readonly address: string; readonly family: Family };
/** One list per family: in a shared list, `::/0` would also match all IPv4 addresses. */
type Networks = Readonly<Record<Family, BlockList>>;

function has(list: Networks, { address, family }: Address): boolean {
  return list[family].check(address, family);
}

/** Parses an address into canonical form: IPv4-mapped addresses become IPv4, and the zone is dropped. */
function parse(text: string): Address | null {
  const version = isIP(text);
  if (version === 0) return null;
  const { address } = new SocketAddress({ address: text, family: version === 4 ? "ipv4" : "ipv6" });
  const mapped = /^::ffff:([\d.]+)$/.exec(address)?.[1];
  if (mapped !== undefined) return { address: mapped, family: "ipv4" };
  return { address, family: version === 4 ? "ipv4" : "ipv6" };
}

function networks(texts: readonly string[]): Networks {
  const lists = { ipv4: new BlockList(), ipv6: new BlockList() };
  for (const text of texts) {
    const [, start = "", length] = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text.trim()) ?? [];
    const first = parse(start);
    const bits = first?.family === "ipv4" ? 32 : 128;
    // An IPv4 network that is written as IPv6 has 96 bits more in front.
    const written = bits === 32 && start.includes(":") ? 128 : bits;
    const prefix = Number(length ?? written) - (written - bits);
    if (first === null || prefix < 0 || prefix > bits)
      throw new Error(
        `"${text}" is not a valid network; give an IP address, or a CIDR range such as 10.0.0.0/8`,
      );
    lists[first.family].addSubnet(first.address, prefix, first.family);
  }
  return lists;
}

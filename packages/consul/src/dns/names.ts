/**
 * Parses and builds DNS names by Consul's rules.
 *
 * Names have no trailing dot. DNS ignores case, so parsed names are returned in lower case.
 */

import { isIPv4, isIPv6 } from "node:net";

/** The suffixes of served names. */
export type Zone = {
  /** `consul`, and perhaps a second one. */
  readonly domains: readonly string[];
  readonly datacenter: string;
};

/** What a queried name refers to. Addresses are hexadecimal: 8 digits for IPv4, 32 for IPv6. */
export type QueryTarget =
  /** The name is outside our domains. */
  | { readonly kind: "foreign" }
  /** The name is in our domains, and cannot exist. */
  | { readonly kind: "nothing" }
  /** An empty non-terminal: the name has no records, but names below it may. */
  | { readonly kind: "branch" }
  | { readonly kind: "domain" }
  /** The name servers together. */
  | { readonly kind: "servers" }
  | {
      readonly kind: "service";
      readonly namespace: string;
      readonly service: string;
      /** Null matches any tags. */
      readonly tag: string | null;
      /** The name of a port; absent: the default one. */
      readonly port?: string;
    }
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "address"; readonly address: string }
  /** A reverse lookup. */
  | { readonly kind: "owner"; readonly address: string };

/** A parsed name, and the domain in which it was queried. */
export type ParsedName = { readonly domain: string; readonly asked: QueryTarget };

const foreign: QueryTarget = { kind: "foreign" };
const nothing: QueryTarget = { kind: "nothing" };
const branch: QueryTarget = { kind: "branch" };

/** Labels that give the kind of what precedes them. */
const kinds: ReadonlySet<string> = new Set(["service", "node", "addr"]);
/** Labels that follow a namespace, a data center, an admin partition and a port's name. */
const scopes: ReadonlySet<string> = new Set(["ns", "dc", "ap", "port"]);

/** Parses a name. Of two domains that it ends with, the longer one counts. */
export function readName(name: string, zone: Zone): ParsedName {
  const text = name.toLowerCase();
  let domain = "";
  for (const each of zone.domains)
    if (each.length > domain.length && (text === each || text.endsWith(`.${each}`))) domain = each;
  if (domain === "") return { domain, asked: readReverse(text) };
  if (text === domain) return { domain, asked: { kind: "domain" } };
  const labels = text.slice(0, -domain.length - 1).split(".");
  return { domain, asked: readLabels(labels, zone.datacenter.toLowerCase()) };
}

/** Reads from the right: `DC` or pairs such as `NAMESPACE.ns.DC.dc`, both optional, and then the kind. */
function readLabels(labels: string[], datacenter: string): QueryTarget {
  if (labels.length === 1 && labels[0] === "ns") return { kind: "servers" };
  // A data center that is named like a keyword is taken for one only after a kind.
  const isKeyword = kinds.has(datacenter) || scopes.has(datacenter);
  if (labels.at(-1) === datacenter && (!isKeyword || (labels.length > 2 && kinds.has(labels.at(-2) ?? ""))))
    return readKind(labels.slice(0, -1), "default");
  let namespace = "default";
  let port: string | null = null;
  while (scopes.has(labels.at(-1) ?? "")) {
    const [scope, value] = [labels.pop(), labels.pop()];
    if (value === undefined) return branch;
    if (scope === "ns") namespace = value;
    else if (scope === "port") port = value;
    else if (value !== (scope === "dc" ? datacenter : "default")) return nothing;
  }
  const asked = readKind(labels, namespace);
  return port !== null && asked.kind === "service" ? { ...asked, port } : asked;
}

function readKind(labels: readonly string[], namespace: string): QueryTarget {
  const kind = labels.at(-1);
  if (kind === undefined) return branch;
  if (!kinds.has(kind)) {
    // RFC 2782 has no label for the kind: `_web._tcp`.
    const isService = labels.length <= 2 && labels.every((label) => label.startsWith("_"));
    return isService ? readService(labels, namespace) : nothing;
  }
  const before = labels.slice(0, -1);
  if (before.length === 0) return branch;
  if (kind === "service") return readService(before, namespace);
  const text = before.join(".");
  if (kind === "node") return { kind: "node", node: text };
  return /^(?:[0-9a-f]{8}|[0-9a-f]{32})$/.test(text) ? { kind: "address", address: text } : nothing;
}

function readService(labels: readonly string[], namespace: string): QueryTarget {
  const service = labels.at(-1) ?? "";
  const [first = "", second = ""] = labels;
  if (labels.length === 2 && first.startsWith("_") && second.startsWith("_")) {
    const tag = second === "_tcp" || second === "_udp" ? null : second.slice(1);
    return { kind: "service", namespace, service: first.slice(1), tag };
  }
  // `_tcp.service` is the parent of `_web._tcp.service`, and a resolver that gets NXDOMAIN for it stops there.
  if (labels.length === 1 && service.startsWith("_")) return branch;
  return { kind: "service", namespace, service, tag: labels.slice(0, -1).join(".") || null };
}

/** An address as names have it for `PTR`: its parts from right to left. */
function readReverse(name: string): QueryTarget {
  const [, digits = "", family] = /^(.+)\.(in-addr|ip6)\.arpa$/.exec(name) ?? [];
  const parts = digits.split(".").toReversed();
  if (family === "ip6" && parts.length === 32 && parts.every((part) => /^[0-9a-f]$/.test(part)))
    return { kind: "owner", address: parts.join("") };
  const address = family === "in-addr" ? hexOf(parts.join(".")) : null;
  return address === null ? foreign : { kind: "owner", address };
}

/** An IP address in hexadecimal digits; null if the text is not an address. */
export function hexOf(address: string): string | null {
  if (isIPv4(address)) {
    const number = address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);
    return number.toString(16).padStart(8, "0");
  }
  if (!isIPv6(address)) return null;
  // The URL parser normalizes the notation, and removes dotted parts.
  const { hostname } = new URL(`http://[${address.replace(/%.*/s, "")}]`);
  const [head = [], tail = []] = hostname
    .slice(1, -1)
    .split("::")
    .map((half) => half.split(":").filter((group) => group !== ""));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => "0");
  return [...head, ...zeros, ...tail].map((group) => group.padStart(4, "0")).join("");
}

/** An address as it is written, from its digits. */
export function addressOf(hex: string): string {
  if (hex.length === 8) return [...Buffer.from(hex, "hex")].join(".");
  return (hex.match(/.{4}/g) ?? []).join(":");
}

/** Whether a name without a final dot is valid in a response: 255 bytes on the wire, 63 in a label. */
export function isHostName(text: string): boolean {
  return text.length <= 253 && /^[\w-]{1,63}(?:\.[\w-]{1,63})*$/.test(text);
}

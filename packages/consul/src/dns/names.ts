/**
 * What a name asks for, by Consul's rules, and how names are made.
 *
 * Names are without the dot at their end. Case means nothing in DNS; what is returned of a name is in small letters.
 */

import { isIPv4, isIPv6 } from "node:net";

/** Where names end. */
export type Zone = {
  /** `consul`, and perhaps a second one. */
  readonly domains: readonly string[];
  readonly datacenter: string;
};

/** What a name asks for. Addresses are in hexadecimal digits: 8 of IPv4, 32 of IPv6. */
export type Asked =
  /** It is not ours. */
  | { readonly kind: "foreign" }
  /** It is ours, and there can be no such name. */
  | { readonly kind: "nothing" }
  /** It has nothing itself, but names below it may. */
  | { readonly kind: "branch" }
  | { readonly kind: "domain" }
  /** The name servers together. */
  | { readonly kind: "servers" }
  | {
      readonly kind: "service";
      readonly namespace: string;
      readonly service: string;
      /** Null: whatever its tags. */
      readonly tag: string | null;
    }
  | { readonly kind: "node"; readonly node: string }
  | { readonly kind: "address"; readonly address: string }
  /** Who has the address. */
  | { readonly kind: "owner"; readonly address: string };

/** A name that was understood, and the domain under which it was asked for. */
export type AskedName = { readonly domain: string; readonly asked: Asked };

const foreign: Asked = { kind: "foreign" };
const nothing: Asked = { kind: "nothing" };
const branch: Asked = { kind: "branch" };

/** Labels that say what stands before them. The last one in a name counts, so a service may be called like one. */
const kinds: ReadonlySet<string> = new Set(["service", "node", "addr"]);

/** Says what a name asks for. */
export function readName(name: string, zone: Zone): AskedName {
  const text = name.toLowerCase();
  const domain = zone.domains.find((each) => text === each || text.endsWith(`.${each}`));
  if (domain === undefined) return { domain: "", asked: readReverse(text) };
  const labels = text.slice(0, -domain.length - 1).split(".");
  return { domain, asked: text === domain ? { kind: "domain" } : readLabels(labels, zone.datacenter) };
}

function readLabels(labels: readonly string[], datacenter: string): Asked {
  if (labels.join(".") === "ns") return { kind: "servers" };
  const at = labels.findLastIndex((label) => kinds.has(label));
  if (at < 0) {
    // RFC 2782 has no label for the kind: `_web._tcp`.
    const end = labels.findLastIndex((label) => label.startsWith("_")) + 1;
    const namespace = readPlace(labels.slice(end), datacenter);
    if (namespace === null || end > 2) return nothing;
    return end === 2 ? readService(labels.slice(0, end), namespace) : branch;
  }
  const namespace = readPlace(labels.slice(at + 1), datacenter);
  if (namespace === null) return nothing;
  const before = labels.slice(0, at);
  if (before.length === 0) return branch;
  if (labels[at] === "service") return readService(before, namespace);
  const text = before.join(".");
  if (labels[at] === "node") return { kind: "node", node: text };
  return /^(?:[0-9a-f]{8}|[0-9a-f]{32})$/.test(text) ? { kind: "address", address: text } : nothing;
}

function readService(labels: readonly string[], namespace: string): Asked {
  const service = labels.at(-1) ?? "";
  const [first = "", second = ""] = labels;
  if (labels.length === 2 && first.startsWith("_") && second.startsWith("_")) {
    const tag = second === "_tcp" || second === "_udp" ? null : second.slice(1);
    return { kind: "service", namespace, service: first.slice(1), tag };
  }
  // `_tcp.service` is above `_web._tcp.service`: who is told that it does not exist asks no further.
  if (labels.length === 1 && service.startsWith("_")) return branch;
  return { kind: "service", namespace, service, tag: labels.slice(0, -1).join(".") || null };
}

/** The namespace that the end of a name means: nothing, `DC`, or pairs such as `NAMESPACE.ns.DC.dc`. Null: it is elsewhere. */
function readPlace(labels: readonly string[], datacenter: string): string | null {
  if (labels.length === 1) return labels[0] === datacenter.toLowerCase() ? "default" : null;
  let namespace = "default";
  for (let at = 0; at < labels.length; at += 2) {
    const [value = "", kind] = labels.slice(at, at + 2);
    if (kind === "ns") namespace = value;
    else if (kind === "dc" && value === datacenter.toLowerCase()) continue;
    else if (kind !== "ap" || value !== "default") return null;
  }
  return namespace;
}

/** An address as names have it for `PTR`: its parts from right to left. */
function readReverse(name: string): Asked {
  const [, digits = "", family] = /^(.+)\.(in-addr|ip6)\.arpa$/.exec(name) ?? [];
  const parts = digits.split(".").toReversed();
  if (family === "ip6" && parts.length === 32 && parts.every((part) => /^[0-9a-f]$/.test(part)))
    return { kind: "owner", address: parts.join("") };
  const address = family === "in-addr" ? hexOf(parts.join(".")) : null;
  return address === null ? foreign : { kind: "owner", address };
}

/** An IP address in hexadecimal digits; null if it is none. */
export function hexOf(address: string): string | null {
  if (isIPv4(address)) {
    const number = address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);
    return number.toString(16).padStart(8, "0");
  }
  if (!isIPv6(address)) return null;
  // The parser of URLs turns the ways to write it into one, without dots.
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

/** Whether a text can stand in an answer as the name of a host. */
export function isHostName(text: string): boolean {
  return text.length <= 253 && /^[\w-]{1,63}(?:\.[\w-]{1,63})*\.?$/.test(text);
}

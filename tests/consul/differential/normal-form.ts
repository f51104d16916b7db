/**
 * Responses as values that can be compared: without indexes, which each side counts for itself, and with lists in one order.
 */

import type { DecodedPacket, Answer as DnsRecord } from "dns-packet";

export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json };

/** The status and body of an HTTP response. The texts of errors are not compared. */
export function normalizeHttp(path: string, status: number, text: string): Json {
  if (!/^(?:[[{]|null|true|false)/.test(text)) return { status, body: status === 200 ? text : null };
  const isOrdered = /^\/v1\/(?:kv|txn)/.test(path);
  const body = JSON.parse(text, (key, value: Json) => {
    if (/^(?:CreateIndex|ModifyIndex|ContentHash|What)$/.test(key)) return undefined;
    if (!Array.isArray(value) || isOrdered || key.endsWith("Tags")) return value;
    return (value as readonly Json[]).toSorted((one, other) => (identity(one) < identity(other) ? -1 : 1));
  }) as Json;
  return { status, body };
}

/** The key that identifies an element of a list. */
function identity(value: Json | undefined): string {
  if (typeof value !== "object" || value === null) return String(value);
  const fields = new Map(Object.entries(value));
  const names = ["Node", "Service", "ServiceID", "CheckID", "ID"];
  return names.map((name) => identity(fields.get(name))).join(" ");
}

/** The code and sections of a DNS response. */
export function normalizeDns({ flags = 0, answers, authorities, additionals }: DecodedPacket): Json {
  const lines = (records: readonly DnsRecord[] = []): string =>
    [...new Set(records.map(lineOf))].sort().join("; ");
  return {
    code: flags & 0xf,
    answers: lines(answers),
    authorities: lines(authorities),
    // Consul adds the metadata of nodes, unless it is configured not to.
    additionals: lines(additionals?.filter(({ type }) => type !== "TXT")),
  };
}

function lineOf(record: DnsRecord): string {
  if (record.type === "OPT") return "OPT";
  const data = record.type === "SOA" ? { ...record.data, serial: 0 } : record.data;
  return `${record.name} ${record.ttl} ${record.type} ${typeof data === "string" ? data : Object.values(data).join(" ")}`;
}

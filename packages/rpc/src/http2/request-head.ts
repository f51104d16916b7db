/**
 * Validates a request's header fields (RFC 9113 §8.3.1) and extracts those that calls need.
 *
 * Unlike the RFC, it accepts any `:authority`, because grpc-go puts a whole URL there when it dials one.
 */

import type { HeaderField } from "./header-table.ts";

/** The head of a request. Shared by all requests with the same block: not to be changed. */
export type RequestHead = {
  readonly method: string;
  /** Empty for CONNECT. */
  readonly path: string;
  readonly contentType: string | null;
  /** `grpc-timeout` and `grpc-encoding`. */
  readonly timeout: string | null;
  readonly encoding: string | null;
  /** −1 if absent. */
  readonly contentLength: number;
  /** Alternating names and values in arrival order, including pseudo-headers. */
  readonly rawHeaders: readonly string[];
};

const connectionHeaders: ReadonlySet<string> = new Set([
  "connection",
  "keep-alive",
  "proxy-connection",
  "transfer-encoding",
  "upgrade",
]);

/** `application/grpc`, with a subtype (`+proto`) or parameters or without; not `application/grpc-web`. */
export function isGrpc(contentType: string): boolean {
  if (!contentType.startsWith("application/grpc")) return false;
  const next = contentType.charAt("application/grpc".length);
  return next === "" || next === "+" || next === ";";
}

/** Returns the request head, or a description of why the fields are invalid. */
export function makeRequestHead(fields: readonly HeaderField[]): RequestHead | string {
  const found = new Map<string, string>();
  const rawHeaders: string[] = [];
  let isRegular = false;
  for (const { name, value, isValid } of fields) {
    if (!isValid) return `header ${JSON.stringify(name)} has invalid characters`;
    rawHeaders.push(name, value);
    if (name.charCodeAt(0) === 0x3a) {
      if (isRegular) return `${name} after other headers`;
      if (!isPseudo(name)) return `${name} in a request`;
      if (found.has(name)) return `${name} twice`;
    } else {
      isRegular = true;
      if (connectionHeaders.has(name)) return `${name} is only valid in HTTP/1.1`;
      if (name === "te" && value !== "trailers") return "te other than trailers";
      if (name === "content-length" && found.has(name) && found.get(name) !== value) return `${name} twice`;
    }
    if (!found.has(name)) found.set(name, value);
  }
  const problem = problemOf(found);
  if (problem !== null) return problem;
  return {
    method: found.get(":method") ?? "",
    path: found.get(":path") ?? "",
    contentType: found.get("content-type") ?? null,
    timeout: found.get("grpc-timeout") ?? null,
    encoding: found.get("grpc-encoding") ?? null,
    contentLength: Number(found.get("content-length") ?? -1),
    rawHeaders,
  };
}

/** Returns the problem with a request's trailers, or null. */
export function problemOfTrailers(fields: readonly HeaderField[]): string | null {
  for (const { name, isValid } of fields) {
    if (!isValid) return `trailer ${JSON.stringify(name)} has invalid characters`;
    if (name.startsWith(":") || connectionHeaders.has(name)) return `${name} in trailers`;
  }
  return null;
}

function isPseudo(name: string): boolean {
  return name === ":method" || name === ":path" || name === ":scheme" || name === ":authority";
}

function problemOf(found: ReadonlyMap<string, string>): string | null {
  const method = found.get(":method");
  if (method === undefined || method === "") return "no :method";
  if (method === "CONNECT") {
    if (found.has(":path") || found.has(":scheme")) return "CONNECT with :path or :scheme";
    return (found.get(":authority") ?? "") === "" ? "CONNECT without :authority" : null;
  }
  if ((found.get(":path") ?? "") === "") return "no :path";
  if ((found.get(":scheme") ?? "") === "") return "no :scheme";
  const length = found.get("content-length");
  return length === undefined || /^\d{1,15}$/.test(length) ? null : "content-length is not a number";
}

/** The number of cached blocks per connection, and their maximum length. */
const slotCount = 4;
const blockBytesMax = 128;

type Slot = { readonly block: Buffer; readonly generation: number; readonly head: RequestHead };

/**
 * Caches a connection's request heads by header block. A repeated call sends the same few index bytes, which have the
 * same meaning while the HPACK table is unchanged.
 */
export class HeadCache {
  private readonly slots: (Slot | null)[] = [null, null, null, null];
  private next = 0;

  /** The head of a block under this generation of the table, or null. */
  find(bytes: Buffer, start: number, end: number, generation: number): RequestHead | null {
    for (const slot of this.slots) {
      if (slot !== null && slot.generation === generation && isSame(slot.block, bytes, start, end)) {
        return slot.head;
      }
    }
    return null;
  }

  /** Keeps the head of a block that did not change the table. */
  keep(bytes: Buffer, start: number, end: number, generation: number, head: RequestHead): void {
    if (end - start > blockBytesMax) return;
    const block = Buffer.from(bytes.subarray(start, end));
    this.slots[this.next] = { block, generation, head };
    this.next = (this.next + 1) % slotCount;
  }
}

function isSame(block: Buffer, bytes: Buffer, start: number, end: number): boolean {
  if (block.length !== end - start) return false;
  // From the end: blocks of one client differ there, if at all.
  for (let at = block.length - 1; at >= 0; at--) {
    if (block[at] !== bytes[start + at]) return false;
  }
  return true;
}

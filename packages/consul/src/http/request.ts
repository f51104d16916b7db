/**
 * A request as routes see it, with the parameters that all of them have in common.
 */

import type { CallAccount, MemoryBudget } from "@quorate/budget";
import { parseDurationMs } from "@quorate/foundation";
import { parseBody } from "./fields.ts";
import { badRequest } from "./response.ts";
import { findUnknownFields, type KnownFields } from "./unknown-fields.ts";

/** A request before its body has arrived. */
export type RequestHead = {
  /** `GET` for `HEAD`, too. */
  readonly method: string;
  /** As it was sent, with its query. */
  readonly url: string;
  /** By names in lower case. */
  readonly headers: Readonly<NodeJS.Dict<string | string[]>>;
  /** `address:port` of the client. */
  readonly peer: string;
  /** Whether the client has a verified certificate. @internal */
  readonly isTrusted?: boolean;
  /** The same for all requests of one connection. */
  readonly connection: object;
  /** The address at which the request arrived. A Unix socket has none. @internal */
  readonly localAddress?: string | undefined;
  /** Calls back when the client disconnects. */
  readonly onClose: (callback: () => void) => void;
  /** The request's part of the memory budget. @internal */
  readonly account?: CallAccount;
  /** Opens another account for the same client, for a read that may outlive the request. @internal */
  readonly openAccount?: () => CallAccount;
  /** The member's memory. @internal */
  readonly pool?: MemoryBudget["pool"];
};

/** The required consistency. `default` and `consistent` are linearizable; `stale` is this member's current state. */
export type Consistency = "default" | "consistent" | "stale";

/** What a blocking query waits for. */
export type Blocking = {
  /** The index that the client knows; 0 requests an immediate response. */
  readonly after: number;
  readonly waitMs: number;
};

/** An integer, or a large one as Lua writes it: `1.7e+15`. A plus sign that was not escaped arrives as a space. */
const indexPattern = /^(-?\d{1,20}|\d(\.\d{1,20})?e[+ ]?0?1\d)$/i;
const waitDefaultMs = 5 * 60_000;
const waitMsMax = 10 * 60_000;

/** One request. */
export class ConsulRequest {
  readonly head: RequestHead;
  /** Without the query, as it was sent. */
  readonly path: string;
  /** The decoded last part of the route's path, such as a key or an ID. Empty if the route has none. */
  readonly name: string;
  readonly body: Uint8Array;
  /**
   * The paths of the fields that {@link json} has ignored.
   * @internal
   */
  unknownFields: readonly string[] = [];
  private readonly query: URLSearchParams;

  /** @throws ConsulError 400 if the name is not encoded as names in URLs are */
  constructor(head: RequestHead, name: string, body: Uint8Array) {
    this.head = head;
    this.body = body;
    const { path, query } = splitUrl(head.url);
    this.path = path;
    this.query = query;
    try {
      this.name = decodeURIComponent(name);
    } catch {
      throw badRequest("Invalid URL path: a % must be followed by a UTF-8 byte as two hexadecimal digits");
    }
  }

  /**
   * Parses the body, which should have only the `known` fields. Returns null for an empty one.
   * @throws ConsulError 400
   * @internal
   */
  json(known: KnownFields): unknown {
    const value = parseBody(this.body);
    this.unknownFields = findUnknownFields(value, known);
    return value;
  }

  /** Whether a parameter is present, which enables a flag whatever its value. */
  has(parameter: string): boolean {
    return this.query.has(parameter);
  }

  /** The first value of a parameter; null without it. */
  text(parameter: string): string | null {
    return this.query.get(parameter);
  }

  /** All values of a parameter that may be repeated. */
  texts(parameter: string): readonly string[] {
    return this.query.getAll(parameter);
  }

  /** A whole number of up to 64 bits; null without the parameter. @throws ConsulError 400 */
  whole(parameter: string): bigint | null {
    const text = this.query.get(parameter);
    if (text === null) return null;
    if (!/^\d{1,20}$/.test(text) || BigInt(text) >= 2n ** 64n)
      throw badRequest(`Invalid ${parameter}: "${text}" must be a whole number of at most 64 bits`);
    return BigInt(text);
  }

  /** Whether JSON is to be written for people. */
  get isPretty(): boolean {
    return this.query.has("pretty");
  }

  /** @throws ConsulError 400 for both at once */
  get consistency(): Consistency {
    const [isStale, isConsistent] = [this.query.has("stale"), this.query.has("consistent")];
    if (isStale && isConsistent)
      throw badRequest("Cannot specify ?stale with ?consistent, conflicting semantics.");
    return isStale ? "stale" : isConsistent ? "consistent" : "default";
  }

  /** @throws ConsulError 400 */
  get blocking(): Blocking {
    const index = this.query.get("index") ?? "";
    if (index !== "" && !indexPattern.test(index)) throw badRequest("Invalid index");
    const wait = this.query.get("wait") ?? "";
    const waitMs = wait === "" ? waitDefaultMs : parseDurationMs(wait.replace(/^[+-]/, ""));
    if (waitMs === null) throw badRequest("Invalid wait time");
    // Some clients begin with -1.
    const after = Math.max(0, Math.floor(Number(index.replace(" ", "+"))));
    return {
      after,
      waitMs: waitMs === 0 || wait.startsWith("-") ? waitDefaultMs : Math.min(waitMs, waitMsMax),
    };
  }

  /** The client's token or `name:password`. Must never be logged or stored. */
  get credentials(): string | null {
    const { "x-consul-token": header, authorization } = this.head.headers;
    const [, scheme = "", value = ""] = /^(\w+) +(\S+) *$/.exec(String(authorization ?? "")) ?? [];
    const shown = [
      this.query.get("token") ?? "",
      String(header ?? ""),
      /^bearer$/i.test(scheme) ? value : "",
      /^basic$/i.test(scheme) ? Buffer.from(value, "base64").toString("utf8") : "",
    ];
    return shown.find((text) => text !== "") ?? null;
  }
}

/** A URL as it is sent, taken apart. */
export function splitUrl(url: string): { readonly path: string; readonly query: URLSearchParams } {
  const mark = url.indexOf("?");
  if (mark < 0) return { path: url, query: new URLSearchParams() };
  return { path: url.slice(0, mark), query: new URLSearchParams(url.slice(mark + 1)) };
}

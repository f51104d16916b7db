/**
 * The key layout in the store and the format of records, which is JSON so that people and etcd clients can read them.
 */

import { decodeText, encodeText, prefixEnd } from "@quorate/foundation/bytes";
import { Fields } from "../http/fields.ts";
import { jsonNumber, parseJson, toJson } from "../http/json.ts";

const root = "consul/";
const values = `${root}kv/`;
const metas = `${root}kv-meta/`;
const sessions = `${root}session/`;
const delays = `${root}session-delay/`;

/** Keys of the store: one, or all with a beginning. */
export type Place = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

const one = (text: string): Place => ({ key: encodeText(text), rangeEnd: new Uint8Array() });

/** All keys with a prefix. */
function below(text: string): Place {
  const key = encodeText(text);
  return { key, rangeEnd: prefixEnd(key) as Uint8Array };
}

/** Everything of Consul's API. */
export const everything: Place = below(root);

/** The value of a key, and of all keys that begin so. */
export const valueAt = (key: string): Place => one(values + key);
export const valuesBelow = (prefix: string): Place => below(values + prefix);

/** The key of an entry's metadata. */
export const metaAt = (key: string): Place => one(metas + key);
export const metasBelow = (prefix: string): Place => below(metas + prefix);

/** The key that exists during a key's lock-delay. */
export const delayAt = (key: string): Place => one(delays + key);

export const sessionAt = (id: string): Place => one(sessions + id);
export const allSessions: Place = below(sessions);

/** Consul's name for a store key, without its prefix; null if it is not text. */
export function nameIn(place: "values" | "metas" | "sessions", key: Uint8Array): string | null {
  const text = decodeText(key);
  const prefix = { values, metas, sessions }[place];
  return text?.startsWith(prefix) === true ? text.slice(prefix.length) : null;
}

/** What happens to a session's locks when it ends. */
export type Behavior = "release" | "delete";

/** A lock's holder, and what happens to the lock when that session ends, by which time the session's record is gone. */
export type Holder = {
  readonly session: string;
  readonly behavior: Behavior;
  readonly lockDelayMs: number;
};

/** An entry's metadata. */
export type Meta = {
  readonly flags: bigint;
  /** How often the lock was acquired. */
  readonly lockIndex: number;
  readonly holder: Holder | null;
};

/** The metadata of a key that has only a value. */
export const noMeta: Meta = { flags: 0n, lockIndex: 0, holder: null };

export function encodeMeta({ flags, lockIndex, holder }: Meta): Uint8Array {
  const held =
    holder === null
      ? {}
      : { Session: holder.session, Behavior: holder.behavior, LockDelay: holder.lockDelayMs * 1e6 };
  return encodeText(toJson({ Flags: jsonNumber(flags), LockIndex: lockIndex, ...held }, false));
}

/** Decodes a metadata record; null if another program wrote something else there. */
export function decodeMeta(bytes: Uint8Array): Meta | null {
  return reading(bytes, (fields) => {
    const session = fields.text("Session");
    return {
      flags: fields.whole("Flags") ?? 0n,
      lockIndex: Number(fields.whole("LockIndex") ?? 0n),
      holder:
        session === null
          ? null
          : {
              session,
              behavior: fields.text("Behavior") === "delete" ? "delete" : "release",
              lockDelayMs: fields.durationMs("LockDelay") ?? 0,
            },
    };
  });
}

/** A session, as its record has it. */
export type Session = {
  readonly id: string;
  readonly name: string;
  readonly node: string;
  readonly lockDelayMs: number;
  readonly behavior: Behavior;
  /** As it was given: `15s`; empty: the session lives as long as its node. */
  readonly ttl: string;
  readonly nodeChecks: readonly string[];
  readonly serviceChecks: readonly string[];
  /** The node that monitors the session's health, and renews it if it has no TTL. */
  readonly keeper: string;
  /** The host that created the session, if it registered one of the checks. Other hosts may use the same check IDs. */
  readonly origin?: string | undefined;
};

/** In Consul's words, for its record and for clients. Service checks are null without any, as Consul has it. */
export function describeSession(session: Session): object {
  return {
    ID: session.id,
    Name: session.name,
    Node: session.node,
    LockDelay: session.lockDelayMs * 1e6,
    Behavior: session.behavior,
    TTL: session.ttl,
    NodeChecks: session.nodeChecks,
    ServiceChecks:
      session.serviceChecks.length === 0 ? null : session.serviceChecks.map((ID) => ({ ID, Namespace: "" })),
  };
}

export function encodeSession(session: Session): Uint8Array {
  const origin = session.origin === undefined ? {} : { Origin: session.origin };
  return encodeText(toJson({ ...describeSession(session), Keeper: session.keeper, ...origin }, false));
}

/** Decodes a session record; null if the bytes are not one. */
export function decodeSession(bytes: Uint8Array): Session | null {
  return reading(bytes, (fields) => ({
    id: fields.text("ID") ?? "",
    name: fields.text("Name") ?? "",
    node: fields.text("Node") ?? "",
    lockDelayMs: fields.durationMs("LockDelay") ?? 0,
    behavior: fields.text("Behavior") === "delete" ? "delete" : "release",
    ttl: fields.text("TTL") ?? "",
    nodeChecks: fields.texts("NodeChecks") ?? [],
    serviceChecks: (fields.objects("ServiceChecks") ?? []).map((check) => check.text("ID") ?? ""),
    origin: fields.text("Origin") ?? undefined,
    keeper: fields.text("Keeper") ?? fields.text("Node") ?? "",
  }));
}

function reading<Value>(bytes: Uint8Array, read: (fields: Fields) => Value): Value | null {
  try {
    return read(new Fields(parseJson(decodeText(bytes) ?? "")));
  } catch {
    return null;
  }
}

/**
 * Key-value calls: their inputs and outputs, their execution on a store member as the server would do it, and a model of
 * one key.
 */

import { MemberError, type Session } from "@quorate/member";
import {
  type Command,
  type Compare,
  CompareResult,
  CompareTarget,
  compare,
  deleteRangeRequest,
  type KeyValue,
  type Outcome,
  type Principal,
  putRequest,
  type RangeResponse,
  type Response,
  type Result,
  rangeRequest,
  txnRequest,
} from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { RandomStream } from "@quorate/testkit/random";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { Model, Operation } from "../linearizability/history.ts";
import type { CallFate } from "./workload.ts";

/** A client's request. Values are unique in a run, so a value identifies its writer. */
export type KvInput =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly inSession: boolean }
  | { readonly kind: "get"; readonly key: string; readonly isSerializable: boolean }
  /** Puts `value` if the key has `expected` (null: if it is absent); says what it has otherwise. */
  | { readonly kind: "cas"; readonly key: string; readonly expected: string | null; readonly value: string }
  /** The nonce tells one deletion from another. */
  | { readonly kind: "delete"; readonly key: string; readonly nonce: string }
  /** Reads all keys at once. */
  | { readonly kind: "scan" };

/** A version of a key; null where it is absent. */
export type KvVersion = {
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
};

/** A client's response. Every response includes the store's revision. */
export type KvOutput =
  | { readonly kind: "put"; readonly revision: number }
  | { readonly kind: "get"; readonly revision: number; readonly found: KvVersion | null }
  | {
      readonly kind: "cas";
      readonly revision: number;
      readonly succeeded: boolean;
      /** What it has, if it failed. */
      readonly found: KvVersion | null;
    }
  | { readonly kind: "delete"; readonly revision: number; readonly deleted: number }
  | { readonly kind: "scan"; readonly revision: number; readonly found: ReadonlyMap<string, KvVersion> };

/** One call of one client. Times are microseconds. */
export type KvCall = {
  readonly number: number;
  readonly client: number;
  readonly input: KvInput;
  readonly calledAtUs: number;
  fate: CallFate;
  output: KvOutput | null;
  /** Infinity while there is no answer. */
  returnedAtUs: number;
};

/** The value of one key with how often it was written since it came into being; null where it is absent. */
type KeyState = { readonly value: string; readonly version: number } | null;

/** One key, without revisions: what the search for a linearization goes by. */
export const kvModel: Model<KeyState, KvInput, KvOutput> = {
  name: "key",
  initial: null,
  step(state, input, output) {
    switch (input.kind) {
      case "put":
        return { value: input.value, version: (state?.version ?? 0) + 1 };
      case "get":
        return output?.kind !== "get" || isAsFound(state, output.found) ? state : undefined;
      case "cas": {
        const matches = (state?.value ?? null) === input.expected;
        if (output?.kind === "cas" && output.succeeded !== matches) return undefined;
        if (output?.kind === "cas" && !matches && !isAsFound(state, output.found)) return undefined;
        return matches ? { value: input.value, version: (state?.version ?? 0) + 1 } : state;
      }
      case "delete":
        if (output?.kind === "delete" && output.deleted !== (state === null ? 0 : 1)) return undefined;
        return null;
      case "scan":
        return state;
    }
  },
  key: (state) => (state === null ? "" : `${state.version} ${state.value}`),
  part: (input) => (input.kind === "scan" ? "" : input.key),
  describe(input, output) {
    const key = input.kind === "scan" ? "all" : input.key;
    const value = input.kind === "put" || input.kind === "cas" ? ` ${input.value}` : "";
    return `${input.kind} ${key}${value} → ${output === null ? "?" : `revision ${output.revision}`}`;
  },
};

function isAsFound(state: KeyState, found: KvVersion | null): boolean {
  return state === null
    ? found === null
    : found !== null && found.value === state.value && found.version === state.version;
}

/** Calls as a history of single keys: without scans, serializable reads, and what certainly did not happen. */
export function keyHistory(calls: readonly KvCall[]): readonly Operation<KvInput, KvOutput>[] {
  return calls
    .filter(({ input, fate }) => {
      if (fate === "refused" || input.kind === "scan") return false;
      return input.kind !== "get" || (fate === "answered" && !input.isSerializable);
    })
    .map(({ client, input, output, calledAtUs, returnedAtUs, fate }) => ({
      client,
      input,
      output,
      calledAt: calledAtUs,
      returnedAt: fate === "answered" ? returnedAtUs : Number.POSITIVE_INFINITY,
    }));
}

/** Keys of these clients begin so; those of leases do not. */
export const keyPrefix = "k/";

/** A rejection by the store, which changed nothing. The message is the error code. */
class Rejection extends Error {}

/** Why the store refused, if it did. */
export function rejectionOf(error: unknown): string | null {
  return error instanceof Rejection ? error.message : null;
}

/** Whether an error says that the call certainly had no effect. */
export function isDefinite(error: unknown): boolean {
  return error instanceof Rejection || (error instanceof MemberError && error.definite);
}

/** The command of a call that writes; no two of a run are equal. Null: it only reads. */
export function commandOf(input: KvInput): Command | null {
  switch (input.kind) {
    case "put":
      return putRequest({ key: bytesOf(input.key), value: bytesOf(input.value) });
    case "delete":
      return txnRequest({
        compare: [isAbsent(bytesOf(`x/${input.nonce}`))],
        success: [deleteRangeRequest({ key: bytesOf(input.key) })],
      });
    case "cas": {
      const key = bytesOf(input.key);
      const condition =
        input.expected === null
          ? isAbsent(key)
          : compare({ key, target: CompareTarget.value, value: bytesOf(input.expected) });
      return txnRequest({
        compare: [condition],
        success: [putRequest({ key, value: bytesOf(input.value) })],
        failure: [rangeRequest({ key })],
      });
    }
    default:
      return null;
  }
}

function isAbsent(key: Uint8Array): Compare {
  return compare({ key, target: CompareTarget.version, result: CompareResult.equal, number: 0 });
}

/** How a call is made. */
type RequestOptions = {
  readonly session: Session<Outcome> | null;
  readonly timeoutMs: number;
  readonly principal: Principal | null;
};

/** Carries out a call that writes. @throws MemberError, Refusal */
export function requestWrite(
  storeMember: StoreMember,
  command: Command,
  options: RequestOptions,
): Promise<Response> {
  const { session, principal } = options;
  const outcome =
    session === null
      ? storeMember.execute(command, options)
      : session.propose(storeMember.auth.encode(command, principal), options);
  return outcome.then(responseOf);
}

/** What became of a write. */
export function writtenBy(input: KvInput, response: Response): KvOutput {
  const { revision } = response;
  if (input.kind === "put") return { kind: "put", revision };
  if (response.kind !== "txn") throw new TypeError(`a transaction got a response of kind ${response.kind}`);
  const inner = response.responses[0];
  if (input.kind === "delete")
    return { kind: "delete", revision, deleted: inner?.kind === "delete-range" ? inner.deleted : 0 };
  const found = inner?.kind === "range" ? versionOf(inner.kvs[0]) : null;
  return { kind: "cas", revision, succeeded: response.succeeded, found };
}

/** The range that a call reads. */
export function rangeAskedBy(input: KvInput): { readonly key: string; readonly rangeEnd: string } {
  return input.kind === "scan" ? { key: keyPrefix, rangeEnd: "k0" } : { key: input.key, rangeEnd: "" };
}

/** Carries out a call that only reads. @throws MemberError */
export function requestRead(
  storeMember: StoreMember,
  input: KvInput,
  options: RequestOptions,
): Promise<Result<RangeResponse>> {
  const { key, rangeEnd } = rangeAskedBy(input);
  const wanted = rangeRequest({ key: bytesOf(key), rangeEnd: bytesOf(rangeEnd) });
  const isSerializable = input.kind === "get" && input.isSerializable;
  return storeMember.range(wanted, isSerializable ? "serializable" : "linearizable", options);
}

/** What a read found. @throws Refusal */
export function foundBy(input: KvInput, result: Result<RangeResponse>): KvOutput {
  if (!result.ok) throw new Rejection(result.code);
  const { revision, kvs } = result.response;
  if (input.kind === "get") return { kind: "get", revision, found: versionOf(kvs[0]) };
  const found = new Map<string, KvVersion>();
  for (const kv of kvs) found.set(textOf(kv.key), versionOf(kv) as KvVersion);
  return { kind: "scan", revision, found };
}

/** The response of an outcome. @throws Refusal */
export function responseOf(outcome: Outcome): Response {
  if (!outcome.ok) throw new Rejection(outcome.code);
  return outcome.response;
}

/** A version as clients read it. */
function versionOf(kv: KeyValue | undefined): KvVersion | null {
  if (kv === undefined) return null;
  const { value, createRevision, modRevision, version } = kv;
  return { value: textOf(value), createRevision, modRevision, version };
}

/** As requests say it: an empty end is the one key, a zero byte all behind. */
export type TextRange = { readonly key: string; readonly rangeEnd: string };

/**
 * Draws one, for permissions and for requests alike, from the same few places, so that they touch, overlap and fall short of
 * each other by one key. Now and then there is no key in it, or one of leases.
 */
export function drawRange(random: RandomStream, keys: number): TextRange {
  const from = random.below(keys);
  const key = `${keyPrefix}${from}`;
  const kind = random.below(20);
  if (kind < 7) return { key, rangeEnd: "" };
  if (kind < 13) return { key, rangeEnd: `${keyPrefix}${random.between(from + 1, keys)}` };
  if (kind < 14) return { key, rangeEnd: `${key}\0` };
  if (kind < 17) return { key: keyPrefix, rangeEnd: "k0" };
  if (kind < 18) return { key: keyPrefix, rangeEnd: `${keyPrefix}${random.below(keys)}` };
  return random.pick<TextRange>([
    { key, rangeEnd: "\0" },
    { key: "l/", rangeEnd: "l0" },
    { key, rangeEnd: `${keyPrefix}${random.below(keys)}` },
  ]);
}

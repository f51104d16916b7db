/**
 * ID look-up: a member that was added by its addresses alone asks the others for its ID.
 *
 * It has no identity yet, so it uses a connection that permits nothing else (see the transport's inquiries). The peer
 * responds from a linearizable read. The look-up decides nothing: with its ID the caller starts like any member, and
 * must still verify that it has not participated before and lost its disk.
 */

import { errorMessage, pause } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { decodeText, FormatError } from "@quorate/foundation/record-reader";
import type { ConfState, NodeId } from "@quorate/raft";
import type { MemberClock } from "../clock.ts";
import { addressKey } from "../loop/address-book.ts";
import { describeMember, type MemberInfo } from "../replica/roster.ts";
import { throwIfAborted } from "../start-signal.ts";

/** A member as a look-up reports it. */
export type FoundMember = MemberInfo & { readonly role: "voter" | "learner" };

/** The result of a look-up. A joining member can use `members` as its `peers`. */
export type LookedUp = { readonly id: NodeId; readonly members: readonly FoundMember[] };

/** The response from one address, or the reason why the request failed. */
export type Inquired =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | { readonly ok: false; readonly isOtherCluster: boolean; readonly text: string };

/** The parameters of a look-up. */
export type LookUpQuestion = {
  /** The members to query, as `host:port`. The caller's own addresses are skipped. */
  readonly addresses: readonly string[];
  /** This member's addresses, as they were given when it was added. */
  readonly self: readonly string[];
  /** How long to retry, for members that have not started yet and for the caller's own addition. */
  readonly timeoutMs: number;
  readonly ask: (address: string, question: Uint8Array) => Promise<Inquired>;
  readonly clock: MemberClock;
  /** Ends the retries with MemberError `aborted`. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the reason when a round of queries finds nothing. */
  readonly onWaiting?: (reason: MemberError) => void;
};

type Question = { readonly addresses: readonly string[] };
type Answer = { readonly ids: readonly NodeId[]; readonly members: readonly FoundMember[] };

const askEveryMs = 250;
const addressesMax = 16;

/**
 * Retries until a member responds with the ID.
 * @throws MemberError `member-not-found` (these addresses were not added); `wrong-cluster` (all responders belong to
 * another cluster); `unreachable`, with the error of each address; `invalid` (the addresses belong to several members)
 */
export async function lookUp(question: LookUpQuestion): Promise<LookedUp> {
  const { clock, self } = question;
  const own = new Set(self.map(addressKey));
  const addresses = question.addresses.filter((address) => !own.has(addressKey(address)));
  if (self.length === 0 || addresses.length === 0) {
    throw definiteError(
      "invalid",
      "to look up its ID, a member needs its own addresses and that of at least one other member",
    );
  }
  const bytes = encodeText(JSON.stringify({ addresses: self.slice(0, addressesMax) } satisfies Question));
  const deadlineMs = clock.now() + question.timeoutMs;
  for (;;) {
    const round = await Promise.all(
      addresses.map(async (address) => read(address, await question.ask(address, bytes))),
    );
    const found = round.find((one) => one.kind === "found");
    if (found !== undefined) return { id: found.id, members: found.members };
    const reason = explain(round, self);
    if (reason.code === "wrong-cluster" || reason.code === "invalid" || clock.now() >= deadlineMs)
      throw reason;
    throwIfAborted(question.signal, reason.message);
    question.onWaiting?.(reason);
    await pause(clock, askEveryMs);
  }
}

type Verdict =
  | { readonly kind: "found"; readonly id: NodeId; readonly members: readonly FoundMember[] }
  | { readonly kind: "ambiguous"; readonly address: string; readonly members: readonly FoundMember[] }
  | { readonly kind: "absent"; readonly address: string; readonly members: readonly FoundMember[] }
  | { readonly kind: "other-cluster"; readonly address: string; readonly text: string }
  | { readonly kind: "silent"; readonly address: string; readonly text: string };

function read(address: string, inquired: Inquired): Verdict {
  if (!inquired.ok) {
    const { isOtherCluster, text } = inquired;
    return isOtherCluster ? { kind: "other-cluster", address, text } : { kind: "silent", address, text };
  }
  try {
    const { ids, members } = decodeLookUpAnswer(inquired.bytes);
    const [id] = ids;
    if (id === undefined) return { kind: "absent", address, members };
    return ids.length > 1 ? { kind: "ambiguous", address, members } : { kind: "found", id, members };
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    return { kind: "silent", address, text: error.message };
  }
}

/** Turns a round's responses into the error that helps the operator most. */
function explain(round: readonly Verdict[], self: readonly string[]): MemberError {
  const mine = self.join(", ");
  const ambiguous = round.find((one) => one.kind === "ambiguous");
  if (ambiguous !== undefined) {
    return definiteError(
      "invalid",
      `${mine} are the addresses of more than one member: ${listMembers(ambiguous.members)}; give each its own`,
    );
  }
  const absent = round.find((one) => one.kind === "absent");
  if (absent !== undefined) {
    return definiteError(
      "member-not-found",
      `the member at ${absent.address} has no member at ${mine}; its members are ${listMembers(absent.members)}. Add this member first, with exactly the addresses that it advertises`,
    );
  }
  const others = round.filter((one) => one.kind === "other-cluster");
  if (others.length > 0 && others.length === round.length) {
    return definiteError(
      "wrong-cluster",
      `${others.map(({ address, text }) => `${address}: ${text}`).join("; ")}. Compare the cluster tokens and the addresses`,
    );
  }
  const heard = round.flatMap((one) => ("text" in one ? [`${one.address}: ${one.text}`] : []));
  return definiteError("unreachable", `no member could look up this member's ID: ${heard.join("; ")}`);
}

function listMembers(members: readonly FoundMember[]): string {
  return members.map((member) => `${describeMember(member)} at ${member.addresses.join(" ")}`).join(", ");
}

/** Builds the response to a look-up from the roster. */
export function answerLookUp(
  { addresses }: Question,
  members: readonly MemberInfo[],
  config: ConfState,
): Answer {
  const keys = new Set(addresses.map(addressKey));
  const isAsker = (member: MemberInfo): boolean =>
    member.addresses.some((address) => keys.has(addressKey(address)));
  return {
    ids: members.filter(isAsker).map(({ id }) => id),
    members: members.map((member) => ({
      ...member,
      role: config.voters.includes(member.id) ? "voter" : "learner",
    })),
  };
}

export function encodeLookUpAnswer(answer: Answer): Uint8Array {
  return encodeText(JSON.stringify(answer));
}

/** @throws FormatError if the response does not list the members. */
export function decodeLookUpAnswer(bytes: Uint8Array): Answer {
  const { ids, members } = parseObject(bytes, "the look-up response");
  if (!Array.isArray(ids) || !ids.every(isId) || !Array.isArray(members) || !members.every(isFoundMember))
    throw new FormatError("the look-up response does not list the members");
  return { ids, members };
}

/** @throws FormatError if the bytes are not a look-up request, or are too long. */
export function decodeLookUpQuestion(bytes: Uint8Array): Question {
  const { addresses } = parseObject(bytes, "a look-up request");
  if (!isTexts(addresses) || addresses.length === 0 || addresses.length > addressesMax)
    throw new FormatError(`a look-up request needs 1 to ${addressesMax} addresses`);
  return { addresses };
}

function parseObject(bytes: Uint8Array, what: string): Readonly<Record<string, unknown>> {
  let value: unknown;
  try {
    value = JSON.parse(decodeText(bytes));
  } catch (error) {
    throw new FormatError(`${what} cannot be read: ${errorMessage(error)}`);
  }
  if (typeof value !== "object" || value === null) throw new FormatError(`${what} is not an object`);
  return value as Readonly<Record<string, unknown>>;
}

function isId(value: unknown): value is NodeId {
  return Number.isSafeInteger(value) && (value as number) > 0;
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((each) => typeof each === "string");
}

function isFoundMember(value: unknown): value is FoundMember {
  if (typeof value !== "object" || value === null) return false;
  const { id, name, addresses, clientUrls, awaitsVote, role } = value as Readonly<Record<string, unknown>>;
  return (
    isId(id) &&
    typeof name === "string" &&
    isTexts(addresses) &&
    isTexts(clientUrls) &&
    typeof awaitsVote === "boolean" &&
    (role === "voter" || role === "learner")
  );
}

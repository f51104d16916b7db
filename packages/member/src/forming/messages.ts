/**
 * The inquiries with which nodes find each other, form a cluster and join it, and the contents of the join record. All are JSON.
 */

import { encodeText } from "@quorate/bytes";
import type { NodeId } from "@quorate/raft";
import { isAddress } from "@quorate/transport";
import { decodeText, FormatError } from "../format.ts";
import type { Candidate } from "../replica/roster.ts";
import type { Ballot, Founding, Vote } from "./agreement.ts";

/** The most members that a cluster admits by itself, and the most addresses that a node polls. */
export const membersMax = 32;
export const addressesPolledMax = 128;
export const votersMax = 9;

/** Earlier releases take an inquiry with a field `addresses` for a look-up, and reject all others. */
export type Question =
  | { readonly ask: "status"; readonly id: NodeId; readonly at: readonly string[] }
  | { readonly ask: "join"; readonly candidate: Candidate };

/** The status of a node that has no data. */
export type NewcomerStatus = {
  readonly stage: "newcomer";
  readonly node: Candidate;
  /** The number of founders that it waits for; 0 if it only joins. */
  readonly expect: number;
  readonly vote: Vote;
  /** Whether a member has responded to it since it started. */
  readonly hasSeenCluster: boolean;
  /** Other nodes that it is in contact with. */
  readonly contacts: readonly string[];
};

/** The status of a member, with or without a leader. */
export type MemberStatusResponse = {
  readonly stage: "member";
  readonly node: Pick<Candidate, "id" | "addresses">;
  /** Set if the requester is one of the cluster's founders. */
  readonly founding: Founding | null;
  /** Whether the requester was removed from the cluster. */
  readonly isRemoved: boolean;
  readonly contacts: readonly string[];
};

export type Status = NewcomerStatus | MemberStatusResponse;

/** The response to a join: the requester is in the member list. */
export type Admitted = {
  readonly incarnation: number;
  readonly members: readonly Pick<Candidate, "id" | "addresses">[];
};

/** What a node keeps in its join record. */
export type Promises = { readonly id: NodeId; readonly vote: Vote };

export function encodeMessage(message: Question | Status | Admitted | Promises): Uint8Array {
  return encodeText(JSON.stringify(message));
}

/** Null for any other kind of inquiry. @throws FormatError */
export function decodeQuestion(bytes: Uint8Array): Question | null {
  const fields = parse(bytes);
  if (fields.ask === undefined) return null;
  if (fields.ask === "join") return { ask: "join", candidate: candidateOf(fields.candidate) };
  check(fields.ask === "status", "question");
  return { ask: "status", id: idOf(fields.id), at: addressesOf(fields.at) };
}

/** @throws FormatError */
export function decodeStatus(bytes: Uint8Array): Status {
  const { stage, node, contacts, founding, isRemoved, expect, vote, hasSeenCluster } = parse(bytes);
  const common = { contacts: addressesOf(contacts) };
  if (stage === "member") {
    const own = founding === null ? null : foundingOf(founding);
    return { ...common, stage, node: locationOf(node), founding: own, isRemoved: isRemoved === true };
  }
  check(stage === "newcomer", "stage");
  const state = { expect: wholeOf(expect), vote: voteOf(vote), hasSeenCluster: hasSeenCluster === true };
  return { ...common, ...state, stage: "newcomer", node: candidateOf(node) };
}

/** @throws FormatError */
export function decodeAdmitted(bytes: Uint8Array): Admitted {
  const { incarnation, members } = parse(bytes);
  return { incarnation: wholeOf(incarnation), members: listOf(members, locationOf) };
}

/** @throws FormatError */
export function decodePromises(bytes: Uint8Array): Promises {
  const { id, vote } = parse(bytes);
  return { id: idOf(id), vote: voteOf(vote) };
}

type Fields = Readonly<Record<string, unknown>>;

function parse(bytes: Uint8Array): Fields {
  try {
    return fieldsOf(JSON.parse(decodeText(bytes)));
  } catch (error) {
    throw error instanceof SyntaxError ? new FormatError("the message is not JSON") : error;
  }
}

function voteOf(value: unknown): Vote {
  const { promised, accepted } = fieldsOf(value);
  if (accepted === null) return { promised: ballotOf(promised), accepted };
  const { ballot, founding } = fieldsOf(accepted);
  return {
    promised: ballotOf(promised),
    accepted: { ballot: ballotOf(ballot), founding: foundingOf(founding) },
  };
}

function ballotOf(value: unknown): Ballot {
  const { round, leader } = fieldsOf(value);
  return { round: wholeOf(round), leader: wholeOf(leader) };
}

function foundingOf(value: unknown): Founding {
  const { founders, incarnation } = fieldsOf(value);
  return { founders: listOf(founders, candidateOf), incarnation: wholeOf(incarnation) };
}

function candidateOf(value: unknown): Candidate {
  const { name, placement } = fieldsOf(value);
  const { zone, leaderPriority } = fieldsOf(placement);
  check(typeof name === "string" && name !== "" && typeof zone === "string", "name or zone");
  return { ...locationOf(value), name, placement: { zone, leaderPriority: wholeOf(leaderPriority) } };
}

function locationOf(value: unknown): Pick<Candidate, "id" | "addresses"> {
  const { id, addresses } = fieldsOf(value);
  return { id: idOf(id), addresses: addressesOf(addresses) };
}

function addressesOf(value: unknown): readonly string[] {
  return listOf(value, (address) => {
    check(typeof address === "string" && isAddress(address), "address");
    return address;
  });
}

function listOf<Item>(value: unknown, read: (item: unknown) => Item): readonly Item[] {
  check(Array.isArray(value) && value.length <= addressesPolledMax, "list");
  return value.map(read);
}

function idOf(value: unknown): NodeId {
  check(value !== 0, "ID");
  return wholeOf(value);
}

function wholeOf(value: unknown): number {
  check(typeof value === "number" && Number.isSafeInteger(value) && value >= 0, "number");
  return value;
}

function fieldsOf(value: unknown): Fields {
  check(typeof value === "object" && value !== null, "object");
  return value as Fields;
}

function check(isValid: boolean, what: string): asserts isValid {
  if (!isValid) throw new FormatError(`the message has an invalid ${what}`);
}

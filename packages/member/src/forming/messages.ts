/**
 * The inquiries with which nodes find each other, form a cluster and join it, and the contents of the join record. All are JSON.
 */

import { encodeText } from "@quorate/bytes";
import type { NodeId } from "@quorate/raft";
import { isAddress } from "@quorate/transport";
import { decodeText, FormatError } from "../format.ts";
import type { Candidate, ClientWhen } from "../replica/roster.ts";
import type { Ballot, Founding, Vote } from "./agreement.ts";

/** The most members that a cluster admits automatically, and the most addresses that a node polls. */
export const membersMax = 32;
export const addressesPolledMax = 128;
export const votersMax = 9;

/** Earlier releases take an inquiry with a field `addresses` for a look-up, and reject all others. */
export type Question =
  | StatusQuestion
  | { readonly ask: "join"; readonly candidate: Candidate; readonly asClient?: ClientWhen };

/** A cluster without a quorum needs this many of these silent voters. */
export type Shortage = {
  readonly needed: number;
  readonly names: readonly string[];
  /** Whether too few of them have disks. */
  readonly areTemporary: boolean;
  /** A member that has a disk, and so can continue alone; empty if there is none. */
  readonly withDisk: string;
  /** What happens without an operator, if anything. */
  readonly outlook?: string | undefined;
};

/** What shows that a silent member is gone: nothing, another process at its address, or also its absence from the name. */
export type Loss = "never" | "address" | "name";

/** How a cluster's members may be given up: after how long, and on what evidence for all of them. @internal */
export type Terms = { readonly graceMs: number; readonly loss: Loss; readonly trustsName: boolean };

/** How long ago a node has heard each member. The ID 0 stands for any member that had a leader. */
export type Heard = readonly { readonly id: NodeId; readonly ageMs: number }[];

/** In {@link Heard}, the ID that stands for any member that has a leader. */
export const anyLeader = 0;

/** Here and in the statuses, earlier releases omit the optional fields. */
export type StatusQuestion = {
  readonly ask: "status";
  readonly id: NodeId;
  /** Where the requester wants to be polled in return. Empty if its names to join have not led it here. */
  readonly at: readonly string[];
  /** Its first address, for messages. */
  readonly from?: readonly string[];
  /** The requester's cluster incarnation, and the random number of its process. */
  readonly incarnation?: number;
  readonly process?: number;
  /** The index of the requester's latest configuration, if that includes it. */
  readonly memberAt?: number;
  /** The requester's cluster gives way to an older one, once that has passed this revision. */
  readonly yieldsAbove?: number;
  readonly hasLeader?: boolean;
};

/** What decides between two clusters of one deployment. */
export type Standing = {
  /** Since when the cluster is known to exist, in microseconds since 1970, and how long ago that is by the responder's clock. */
  readonly sinceUs: number;
  readonly ageMs: number;
  /** Whether `sinceUs` is its founding time, and all its members are temporary. */
  readonly isTemporary: boolean;
  readonly revision: number;
};

/** A hash of a node's names to join, and the addresses that they stand for. */
export type Scope = { readonly names: string; readonly addresses: readonly string[] };

/** A member's applied index, and its latest configuration changes with the times at which they were proposed. */
export type Lineage = {
  readonly applied: number;
  readonly changes: readonly { readonly index: number; readonly atMs: number }[];
};

/** Whether a process uses its ID, is still checking that no other does, or has found one that does. */
export type Claim = "held" | "pending" | "copy";

/** The status of a node that has no data. */
export type NewcomerStatus = {
  readonly stage: "newcomer";
  readonly node: Candidate;
  /** The number of founders that it waits for; 0 if it only joins. */
  readonly expect: number;
  readonly vote: Vote;
  /** Whether it knows of a cluster that may still exist. */
  readonly hasSeenCluster: boolean;
  /** Whether it acts as a client. Its contacts are then the members. */
  readonly isClient?: boolean;
  /** Other nodes that it is in contact with. */
  readonly contacts: readonly string[];
  readonly scope?: Scope;
  readonly heard?: Heard;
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
  /** Absent for a static member. */
  readonly scope?: Scope;
  readonly incarnation?: number;
  readonly process?: number;
  readonly claim?: Claim;
  readonly hasLeader?: boolean;
  readonly commit?: number;
  readonly lineage?: Lineage;
  readonly standing?: Standing;
  readonly shortage?: Shortage | null;
  /** This and the next four are sent only by replicas that allow a recovery from a lost majority. */
  readonly heard?: Heard;
  readonly terms?: Terms;
  /** For how long it may serve; see `Tenure`. */
  readonly tenureMs?: number;
  /** The members whose processes it has seen end. */
  readonly ended?: readonly NodeId[];
  /** The survivor with the highest rank continues: cluster incarnation, last term, last index and ID. */
  readonly rank?: readonly number[];
  /** Whether its cluster has begun in that way. */
  readonly isSuccessor?: boolean;
  /** Whether it has had no leader since it resumed its directory, and may give that up; see `Leftover`. */
  readonly isLeftover?: boolean;
  /** Whether it was restored from a snapshot as the only member, and has never led. */
  readonly isRestoredAlone?: boolean;
  /** Whether it is a temporary replica that has not served its application yet. */
  readonly isStarting?: boolean;
  /** The member with the requester's ID, or else with its address. Only a leader knows the last index that it has `acknowledged`. */
  readonly requester?: Pick<Candidate, "name" | "addresses"> & { readonly acknowledged: number };
};

export type Status = NewcomerStatus | MemberStatusResponse;

/** The response to a join: the requester is in the member list, unless it is to act as a client. */
export type Admitted = {
  readonly isClient?: boolean;
  /** As in a member's status. */
  readonly tenureMs?: number | undefined;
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
  if (fields.ask === "join") {
    const { candidate, asClient } = fields;
    return {
      ask: "join",
      candidate: candidateOf(candidate),
      ...((asClient === "enough" || asClient === "full") && { asClient }),
    };
  }
  check(fields.ask === "status", "question");
  return {
    ask: "status",
    id: idOf(fields.id),
    at: addressesOf(fields.at),
    from: addressesOf(fields.from ?? []),
    ...processOf(fields),
    ...(fields.memberAt !== undefined && { memberAt: wholeOf(fields.memberAt) }),
    ...(fields.hasLeader !== undefined && { hasLeader: fields.hasLeader === true }),
    ...(fields.yieldsAbove !== undefined && { yieldsAbove: wholeOf(fields.yieldsAbove) }),
  };
}

/** @throws FormatError */
export function decodeStatus(bytes: Uint8Array): Status {
  const fields = parse(bytes);
  const { stage, node, contacts, scope, expect, vote, hasSeenCluster } = fields;
  const common = {
    contacts: addressesOf(contacts),
    ...(scope !== undefined && { scope: scopeOf(scope) }),
    ...(fields.heard !== undefined && { heard: heardOf(fields.heard) }),
  };
  if (stage === "member") {
    const { founding, isRemoved, hasLeader, commit = 0, lineage, claim = "held", requester } = fields;
    check(claim === "held" || claim === "pending" || claim === "copy", "claim");
    return {
      ...{ ...common, ...processOf(fields), stage, claim, node: locationOf(node) },
      ...(requester !== undefined && { requester: requesterOf(requester) }),
      founding: founding === null ? null : foundingOf(founding),
      isRemoved: isRemoved === true,
      hasLeader: hasLeader === true,
      commit: wholeOf(commit),
      ...(lineage !== undefined && { lineage: lineageOf(lineage) }),
      ...(fields.standing !== undefined && { standing: standingIn(fields.standing) }),
      ...(fields.terms !== undefined && { terms: termsIn(fields.terms) }),
      ...(fields.tenureMs !== undefined && { tenureMs: wholeOf(fields.tenureMs) }),
      ...(fields.ended !== undefined && { ended: listOf(fields.ended, wholeOf) }),
      ...(fields.rank !== undefined && { rank: listOf(fields.rank, wholeOf) }),
      ...(fields.isRestoredAlone === true && { isRestoredAlone: true }),
      ...(fields.isLeftover === true && { isLeftover: true }),
      ...(fields.isStarting === true && { isStarting: true }),
      ...(fields.isSuccessor === true && { isSuccessor: true }),
      ...((fields.shortage ?? null) !== null && { shortage: shortageOf(fields.shortage) }),
    };
  }
  check(stage === "newcomer", "stage");
  const state = { expect: wholeOf(expect), vote: voteOf(vote), hasSeenCluster: hasSeenCluster === true };
  return {
    ...common,
    ...state,
    stage: "newcomer",
    node: candidateOf(node),
    ...(fields.isClient === true && { isClient: true }),
  };
}

/** @throws FormatError */
export function decodeAdmitted(bytes: Uint8Array): Admitted {
  const { incarnation, members, isClient, tenureMs } = parse(bytes);
  return {
    incarnation: wholeOf(incarnation),
    members: listOf(members, locationOf),
    ...(isClient === true && { isClient }),
    ...(tenureMs !== undefined && { tenureMs: wholeOf(tenureMs) }),
  };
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

function processOf({ incarnation, process }: Fields): Pick<StatusQuestion, "incarnation" | "process"> {
  return {
    ...(incarnation !== undefined && { incarnation: wholeOf(incarnation) }),
    ...(process !== undefined && { process: wholeOf(process) }),
  };
}

function lineageOf(value: unknown): Lineage {
  const { applied, changes } = fieldsOf(value);
  return {
    applied: wholeOf(applied),
    changes: listOf(changes, fieldsOf).map(({ index, atMs }) => ({
      index: wholeOf(index),
      atMs: wholeOf(atMs),
    })),
  };
}

function standingIn(value: unknown): Standing {
  const { sinceUs, ageMs, isTemporary, revision } = fieldsOf(value);
  return {
    sinceUs: wholeOf(sinceUs),
    ageMs: wholeOf(ageMs),
    isTemporary: isTemporary === true,
    revision: wholeOf(revision),
  };
}

function heardOf(value: unknown): Heard {
  return listOf(value, fieldsOf).map(({ id, ageMs }) => ({ id: wholeOf(id), ageMs: wholeOf(ageMs) }));
}

function termsIn(value: unknown): Terms {
  const { graceMs, loss, trustsName } = fieldsOf(value);
  return {
    graceMs: wholeOf(graceMs),
    loss: loss === "name" || loss === "address" ? loss : "never",
    trustsName: trustsName === true,
  };
}

function shortageOf(value: unknown): Shortage {
  const { needed, names, areTemporary, withDisk, outlook } = fieldsOf(value);
  check(typeof withDisk === "string", "member with a disk");
  return {
    needed: wholeOf(needed),
    names: listOf(names, String),
    areTemporary: areTemporary === true,
    withDisk,
    ...(typeof outlook === "string" && { outlook }),
  };
}

function scopeOf(value: unknown): Scope {
  const { names, addresses } = fieldsOf(value);
  check(typeof names === "string", "scope");
  return { names, addresses: addressesOf(addresses) };
}

function requesterOf(value: unknown): NonNullable<MemberStatusResponse["requester"]> {
  const { name, addresses, acknowledged } = fieldsOf(value);
  check(typeof name === "string", "name");
  return { name, addresses: addressesOf(addresses), acknowledged: wholeOf(acknowledged) };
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
  const { zone, leaderPriority, expect, isTemporary, names, recoverAfterMs, trustsName, isListed, isBound } =
    fieldsOf(placement);
  check(typeof name === "string" && name !== "" && typeof zone === "string", "name or zone");
  return {
    ...locationOf(value),
    name,
    placement: {
      zone,
      leaderPriority: wholeOf(leaderPriority),
      ...(expect !== undefined && { expect: Math.min(wholeOf(expect), votersMax) }),
      ...(isTemporary === true && { isTemporary }),
      ...(typeof names === "string" && { names }),
      ...(recoverAfterMs !== undefined && { recoverAfterMs: wholeOf(recoverAfterMs) }),
      ...(trustsName === true && { trustsName }),
      ...(isListed === true && { isListed }),
      ...(isBound === true && { isBound }),
    },
  };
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

/** Why a leader does not admit a node whose name a running member has. */
export function namesakeText(addresses: readonly string[], name: string): string {
  return `the member at ${addresses.join(", ")} is running under the name ${name}; give each its own`;
}

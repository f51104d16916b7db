/**
 * The inquiries with which nodes find each other, form a cluster and join it, and the contents of the join record. All are JSON.
 */

import { encodeText } from "@quorate/foundation/bytes";
import { decodeText, FormatError } from "@quorate/foundation/record-reader";
import type { NodeId } from "@quorate/raft";
import { isAddress } from "@quorate/transport";
import type { Claim } from "../life-cycle/identity-verdicts.ts";
import type { Candidate, ClientWhen } from "../replica/roster.ts";

/** The most members that a cluster admits automatically, and the most addresses that a node polls. */
export const membersMax = 32;
export const addressesPolledMax = 128;
export const votersMax = 9;

/** The field `ask` distinguishes these from the other kinds of inquiry, such as a look-up. */
export type Question =
  StatusQuestion | { readonly ask: "join"; readonly candidate: Candidate; readonly asClient?: ClientWhen };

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

/** A request for a node's status. */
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

/** What the founders agree on: the first voters, the cluster incarnation, and whether the first state is locked. */
export type Founding = {
  readonly founders: readonly Candidate[];
  readonly incarnation: number;
  readonly isLocked?: boolean;
};

/** No two nodes use the same ballot, because an ID belongs to one disk. */
export type Ballot = { readonly round: number; readonly leader: NodeId };

/** What a node has promised and accepted. It must be durable before another node can read it. */
export type Vote = {
  readonly promised: Ballot;
  readonly accepted: { readonly ballot: Ballot; readonly founding: Founding } | null;
};

/** The status of a node that has no data. */
export type NewcomerStatus = {
  readonly stage: "newcomer";
  readonly node: Candidate;
  /** The number of founders with which it founds a cluster unasked; 0 if it does not. */
  readonly expect: number;
  /** The same number, if it needs an order. A node that does not know this field thus never counts it as a founder. */
  readonly expectOnOrder?: number;
  /** Whether its cluster would begin locked. It founds none with a node that lacks this field. */
  readonly foundsLocked?: boolean;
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
  /** Its name in its own member list. */
  readonly name?: string | undefined;
  readonly claim?: Claim;
  readonly hasLeader?: boolean;
  readonly commit?: number;
  readonly lineage?: Lineage;
  readonly standing?: Standing;
  readonly shortage?: Shortage | null;
  /** This and the next four are sent only by replicas that allow a recovery from a lost majority. */
  readonly heard?: Heard;
  readonly terms?: Terms;
  /** For how long it may serve; see `ServingLease`. */
  readonly tenureMs?: number;
  /** The members whose processes it has seen end. */
  readonly ended?: readonly NodeId[];
  /** The survivor with the highest rank continues: cluster incarnation, last term, last index and ID. */
  readonly rank?: readonly number[];
  /** Whether its cluster has begun in that way. */
  readonly isSuccessor?: boolean;
  /** Whether it has had no leader since it resumed its directory, and may give that up; see `ResumedDirectory`. */
  readonly isLeftover?: boolean;
  /** Whether it was restored from a snapshot as the only member, and has never led. */
  readonly isRestoredAlone?: boolean;
  /** Whether it is a temporary replica that has not served its application yet. */
  readonly isStarting?: boolean;
  /** The member with the requester's ID, or else with its address. */
  readonly requester?: Pick<Candidate, "name" | "addresses"> & {
    /** The last index that it has acknowledged, which only a leader knows. */
    readonly acknowledged: number;
    /** The index since which its departure is on record, if it is. */
    readonly departedAt?: number | undefined;
  };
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
  return fields.ask === "join" ? joinQuestion(fields) : statusQuestion(fields);
}

/** @throws FormatError */
export function decodeStatus(bytes: Uint8Array): Status {
  const fields = parse(bytes);
  return fields.stage === "member" ? memberStatus(fields) : newcomerStatus(fields);
}

/** @throws FormatError */
export function decodeAdmitted(bytes: Uint8Array): Admitted {
  return admitted(parse(bytes));
}

/** @throws FormatError */
export function decodePromises(bytes: Uint8Array): Promises {
  return shape<Promises>({ id, vote })(parse(bytes));
}

/** Returns a field's value, or undefined to omit it. @throws FormatError */
type Reader<Value> = (value: unknown) => Value;

function checked<Value>(what: string, isValid: (value: unknown) => boolean): Reader<Value> {
  return (value) => {
    if (!isValid(value)) throw new FormatError(`the message has an invalid ${what}`);
    return value as Value;
  };
}

/** Unknown fields are dropped. The others come in the order of `readers`, on which the founders' first state depends. */
function shape<Value>(
  readers: { readonly [Key in keyof Required<Value>]: Reader<Value[Key] | undefined> },
): Reader<Value> {
  const entries = Object.entries<Reader<unknown>>(readers);
  return (value) => {
    const fields = object(value);
    const read = entries.map(([key, reader]) => [key, reader(fields[key])]);
    return Object.fromEntries(read.filter(([, one]) => one !== undefined)) as Value;
  };
}

function optional<Value>(read: Reader<Value>, fallback?: Value): Reader<Value | undefined> {
  return (value) => (value === undefined ? fallback : read(value));
}

function nullable<Value>(read: Reader<Value>): Reader<Value | null> {
  return (value) => (value === null ? null : read(value));
}

function list<Item>(read: Reader<Item>): Reader<readonly Item[]> {
  const items = checked<unknown[]>(
    "list",
    (value) => Array.isArray(value) && value.length <= addressesPolledMax,
  );
  return (value) => items(value).map(read);
}

function oneOf<const Value extends string>(what: string, ...values: Value[]): Reader<Value> {
  return checked(what, (value) => values.includes(value as Value));
}

const object = checked<Readonly<Record<string, unknown>>>(
  "object",
  (value) => typeof value === "object" && value !== null,
);
const text = checked<string>("text", (value) => typeof value === "string");
const whole = checked<number>("number", (value) => Number.isSafeInteger(value) && (value as number) >= 0);
const id = checked<NodeId>("ID", (value) => whole(value) !== 0);
const addresses = list(checked<string>("address", (value) => typeof value === "string" && isAddress(value)));
const truth: Reader<boolean> = (value) => value === true;
const flag: Reader<true | undefined> = (value) => value === true || undefined;
const anyText: Reader<string | undefined> = (value) => (typeof value === "string" ? value : undefined);
const [maybeWhole, maybeWholes] = [optional(whole), optional(list(whole))];

const location = shape<MemberStatusResponse["node"]>({ id, addresses });
const candidate = shape<Candidate>({
  ...{ id, addresses, name: checked("name", (value) => text(value) !== "") },
  placement: shape<Omit<Candidate["placement"], "departure" | "formerName">>({
    ...{ zone: text, leaderPriority: whole, expect: optional((value) => Math.min(whole(value), votersMax)) },
    ...{
      isTemporary: flag,
      names: anyText,
      recoverAfterMs: maybeWhole,
      trustsName: flag,
      isListed: flag,
      isBound: flag,
    },
  }),
});
const founding = shape<Founding>({ founders: list(candidate), incarnation: whole, isLocked: flag });
const ballot = shape<Ballot>({ round: whole, leader: whole });
const vote = shape<Vote>({ promised: ballot, accepted: nullable(shape({ ballot, founding })) });
const shortage = shape<Shortage>({
  needed: whole,
  names: list(String),
  areTemporary: truth,
  withDisk: text,
  outlook: anyText,
});
const ofAnyNode = {
  contacts: addresses,
  scope: optional(shape<Scope>({ names: text, addresses })),
  heard: optional(list(shape<Heard[number]>({ id: whole, ageMs: whole }))),
};

const joinQuestion = shape<Exclude<Question, StatusQuestion>>({
  ...{ ask: () => "join", candidate },
  asClient: (value) => (value === "enough" || value === "full" ? value : undefined),
});
const statusQuestion = shape<StatusQuestion>({
  ...{ ask: oneOf("question", "status"), id, at: addresses, from: (value) => addresses(value ?? []) },
  ...{
    incarnation: maybeWhole,
    process: maybeWhole,
    memberAt: maybeWhole,
    yieldsAbove: maybeWhole,
    hasLeader: optional(truth),
  },
});
const newcomerStatus = shape<NewcomerStatus>({
  ...{ ...ofAnyNode, stage: oneOf("stage", "newcomer"), node: candidate },
  ...{
    expect: whole,
    expectOnOrder: maybeWhole,
    foundsLocked: flag,
    vote,
    hasSeenCluster: truth,
    isClient: flag,
  },
});
const memberStatus = shape<MemberStatusResponse>({
  ...{ ...ofAnyNode, stage: () => "member", node: location, founding: nullable(founding), isRemoved: truth },
  ...{ incarnation: maybeWhole, process: maybeWhole, hasLeader: truth, commit: optional(whole, 0) },
  name: anyText,
  claim: optional(oneOf("claim", "held", "pending", "copy"), "held"),
  requester: optional(shape({ name: text, addresses, acknowledged: whole, departedAt: maybeWhole })),
  lineage: optional(shape<Lineage>({ applied: whole, changes: list(shape({ index: whole, atMs: whole })) })),
  standing: optional(shape<Standing>({ sinceUs: whole, ageMs: whole, isTemporary: truth, revision: whole })),
  shortage: (value) => optional(shortage)(value ?? undefined),
  terms: optional(
    shape<Terms>({
      graceMs: whole,
      trustsName: truth,
      loss: (value) => (value === "name" || value === "address" ? value : "never"),
    }),
  ),
  ...{ tenureMs: maybeWhole, ended: maybeWholes, rank: maybeWholes },
  ...{ isRestoredAlone: flag, isLeftover: flag, isStarting: flag, isSuccessor: flag },
});
const admitted = shape<Admitted>({
  incarnation: whole,
  members: list(location),
  isClient: flag,
  tenureMs: maybeWhole,
});

function parse(bytes: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    return object(JSON.parse(decodeText(bytes)));
  } catch (error) {
    throw error instanceof SyntaxError ? new FormatError("the message is not JSON") : error;
  }
}

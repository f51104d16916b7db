/**
 * Admission: whether a peer's connection is accepted, and if not, why. A pure function; the most informative cause is checked first.
 */

import type { NodeId } from "@quorate/raft";
import {
  type Hello,
  type Inquiry,
  negotiateVersion,
  type Refused,
  type VersionRange,
} from "../wire/handshake.ts";

/** Causes. The numbers are sent to the refused peer. */
export const RefusalCause = {
  /** The peer belongs to another cluster. */
  wrongCluster: 1,
  /** The peer meant another member. */
  wrongTarget: 2,
  /** The peer has this member's own ID. */
  ownId: 3,
  /** The peer's ID was removed from the cluster. */
  removed: 4,
  /** No protocol version in common. */
  noCommonVersion: 5,
  /** This member is isolated by its operator. */
  isolated: 6,
  /** Too many unannounced members are connected. */
  crowded: 7,
  /** The certificate's name is not allowed. */
  certificateName: 8,
  /** The member is not ready for peers, has too many inquiries, or lacks the information for one. */
  notNow: 9,
  /** The certificate is missing, or not good. */
  certificate: 10,
  /** Another process has the peer's ID, or the peer is not where its ID is known to be. */
  identity: 11,
} as const;
export type RefusalCause = (typeof RefusalCause)[keyof typeof RefusalCause];
export type RefusalCauseName = keyof typeof RefusalCause;

const causeNames = Object.keys(RefusalCause) as RefusalCauseName[];

/** The number that travels for a cause. */
export function causeNumber(cause: RefusalCauseName): number {
  return RefusalCause[cause];
}

/** A cause's name; null for a number of a later version. */
export function refusalCauseName(cause: number): RefusalCauseName | null {
  return causeNames[cause - 1] ?? null;
}

const remedies: Readonly<Record<RefusalCauseName, string>> = {
  wrongCluster:
    "Compare the cluster IDs and the peer addresses: an address points into another cluster, or a data directory was made for one.",
  wrongTarget: "Correct the peer addresses: this address belongs to a member with another ID.",
  ownId: "Give each member its own ID, and check that no peer address points to the member itself.",
  removed:
    "A removed member cannot come back under its old ID. Stop it, wipe its data directory and add it as a new member.",
  noCommonVersion:
    "If the older member runs a release before 0.8.0, upgrade it to 0.8.0 first, one member and one release at a time, or stop all members and upgrade them together if they have disks.",
  isolated: "An operator isolated the member; end the isolation there when it is healthy again.",
  crowded: "Add this member to the remote member's peers (setPeers), or raise provisionalPeersMax.",
  certificateName:
    "Use a certificate whose common name or DNS name is in the list of allowed names, or extend the list.",
  notNow: "Retry later, or try another member.",
  certificate:
    "Give this member a certificate that is signed by a CA the other members trust and is valid for client authentication.",
  identity:
    "If the process runs on a copy of a data directory, stop it. If the member has moved, update its address (member update), or check its names to join.",
};

/** What an operator can do about a refused connection. */
export function remedyOf(cause: RefusalCauseName): string {
  return remedies[cause];
}

/** The text of a refusal for a reader that does not get this release's remedy otherwise: an older dialer, or the sender of an inquiry. */
export function withUpgradePath(cause: RefusalCauseName | null, detail: string): string {
  const remedy = remedies.noCommonVersion;
  return cause === "noCommonVersion" && !detail.includes(remedy) ? `${detail}. ${remedy}` : detail;
}

/** The state machine that a member replicates. */
export type MachineCheck = {
  /** At most 80 bytes, which are sent in the handshake. */
  readonly identity: string;
  /** Why a peer with that identity does not belong to this cluster; null if it may. */
  conflictWith(other: string): string | null;
};

/** What the decision depends on. */
export type AdmissionPolicy = {
  readonly clusterId: bigint;
  readonly machine?: MachineCheck | undefined;
  readonly self: NodeId;
  readonly versions: VersionRange;
  readonly isolated: boolean;
  /** Whether this cluster took the place of another one. */
  isFormer(clusterId: bigint): boolean;
  isRemoved(id: NodeId): boolean;
  /** Whether there is room for this member, if it is unannounced. */
  hasRoomFor(id: NodeId): boolean;
  /** Why this process may not act as that member now; null if it may. */
  objectionTo?(hello: Hello): Admission | null;
  /** Whether the peer's certificate has an allowed name; true without TLS. */
  isNameAllowed(): boolean;
};

/** The decision. */
export type Admission =
  { readonly admitted: true; readonly version: number } | ({ readonly admitted: false } & Objection);

export type Objection = Pick<Refused, "detail" | "code"> & { readonly cause: RefusalCauseName };

/** Decides about a hello. */
export function admit(hello: Hello, policy: AdmissionPolicy): Admission {
  const { self } = policy;
  const stranger = refusePending(hello, policy);
  if (stranger !== null) return stranger;
  if (hello.from === self || hello.from === 0)
    return refuse("ownId", `the dialer claims to be member ${hello.from}; this is member ${self}`);
  if (policy.isRemoved(hello.from))
    return refuse("removed", `member ${hello.from} was removed from the cluster`);
  if (hello.to !== self) return refuse("wrongTarget", `this is member ${self}, not ${hello.to}`);
  const admission = agree(hello.versions, policy);
  if (!admission.admitted) return admission;
  if (policy.hasRoomFor(hello.from)) return policy.objectionTo?.(hello) ?? admission;
  return refuse("crowded", `member ${hello.from} is unknown here`);
}

/** The checks that also apply to peers without an identity. */
export type InquiryPolicy = Omit<AdmissionPolicy, "isRemoved" | "hasRoomFor" | "objectionTo">;

/** Decides about an inquiry. */
export function admitInquiry(inquiry: Inquiry, policy: InquiryPolicy): Admission {
  return refusePending(inquiry, policy) ?? agree(inquiry.versions, policy);
}

function refusePending({ clusterId, machine }: Hello | Inquiry, policy: InquiryPolicy): Admission | null {
  if (!policy.isNameAllowed()) return refuse("certificateName", "the certificate's name is not allowed");
  if (clusterId === policy.clusterId) {
    const conflict = machine && policy.machine?.conflictWith(machine);
    return conflict ? refuse("wrongCluster", `the peer replicates ${conflict}`) : null;
  }
  if (policy.isFormer(clusterId)) {
    const detail = `cluster ${hex(clusterId)} lost its majority, and continues as cluster ${hex(policy.clusterId)} without its other members`;
    return refuse("removed", detail);
  }
  const own = hex(policy.clusterId);
  return refuse("wrongCluster", `cluster ${hex(clusterId)} is not ${own}`, own);
}

function agree(versions: VersionRange, policy: InquiryPolicy): Admission {
  const version = negotiateVersion(policy.versions, versions);
  if (version === null)
    return refuse("noCommonVersion", `versions ${range(versions)} and ${range(policy.versions)}`);
  if (policy.isolated) return refuse("isolated", `member ${policy.self} is isolated`);
  return { admitted: true, version };
}

export function refuse(cause: RefusalCauseName, detail: string, code?: string): Admission {
  return { admitted: false, cause, detail, ...(code && { code }) };
}

function range(versions: VersionRange): string {
  return `${versions.min}-${versions.max}`;
}

function hex(clusterId: bigint): string {
  return clusterId.toString(16);
}

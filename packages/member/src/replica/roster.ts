/**
 * The roster: the current members, and every configuration that has been in effect.
 *
 * It is part of the replicated state. The core knows members only by ID. Names and addresses travel in the context of
 * membership changes, along with the requester and the time (by the proposer's wall clock, for display only).
 */

import { errorMessage } from "@quorate/foundation";
import { encodeText } from "@quorate/foundation/bytes";
import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { decodeText, FormatError } from "@quorate/foundation/record-reader";
import {
  asV2,
  type ConfState,
  decodeConfChange,
  decodeConfChangeV2,
  type Entry,
  EntryType,
  type NodeId,
} from "@quorate/raft";
import { lockedOrigin, voterListId } from "../ids.ts";
import { isRescueRequester } from "../migrations.ts";
import { describeMember } from "../terms.ts";

/** What the autopilot knows of a member that it manages. Every release stores the fields that it does not know unchanged. */
export type Placement = {
  /** Empty if it has none. */
  readonly zone: string;
  readonly leaderPriority: number;
  /** The name that this member had until a node without data joined under it. */
  readonly formerName?: string;
  /** The number of voters that the member is configured for; 0 for any. Migration: release 0.3.0 stored none. */
  readonly expect?: number;
  /** Set if the member's data may end with its process. */
  readonly isTemporary?: boolean;
  /** A hash of a replica's names to join, and whether they have ever stood for its address. @internal */
  readonly names?: string;
  /** @internal */
  readonly isListed?: boolean;
  /** Set if the replica allows a recovery from a lost majority: the grace period. @internal */
  readonly recoverAfterMs?: number;
  /** Whether the application has set that period. Only then is a silent member given up on the evidence of the name alone. @internal */
  readonly trustsName?: boolean;
  /** Whether it takes its names for a list of all replicas, and so stops serving when they omit it. @internal */
  readonly isBound?: boolean;
  /** Set from when the member announces that it stops, until it is back. */
  readonly departure?: Departure;
};

/** Whether a member that stops will return with its data. */
export type Departure = "restart" | "permanent";

/** The autopilot's replicated settings. */
export type AutopilotState = {
  /** The wanted number of voters. Further members are standbys. */
  readonly voters: number;
  /** While it is paused, nodes still join and move, but votes change and members are removed only when a temporary one leaves. */
  readonly isPaused: boolean;
  /** Whether `voters` stays as it is when the members expect another number, because an operator has set it. */
  readonly isPinned?: boolean;
  /** Whether there may be replicas that act as clients, and can become members. */
  readonly hasClients?: boolean;
  /** The hash of names to join that have listed enough replicas for all votes, and so are not mere seeds. @internal */
  readonly listedBy?: string;
  /** The latest cluster incarnation that a survivor has begun by itself, and when, in milliseconds since 1970. @internal */
  readonly continued?: { readonly incarnation: number; readonly atMs: number };
};

/** A member's data. */
export type MemberInfo = {
  readonly id: NodeId;
  /** Unique, or empty for a member that was added without a name and has never run. */
  readonly name: string;
  /** `host:port` for other members; the first that works is used. No two members have one in common. */
  readonly addresses: readonly string[];
  /** The client URLs that the member has published; empty until then. */
  readonly clientUrls: readonly string[];
  /** A learner that the leader promotes as soon as it has caught up. */
  readonly awaitsVote: boolean;
  /** Present if the autopilot manages the member. Such a learner is a *standby*, and serves clients. */
  readonly placement?: Placement;
};

/** A member to add. One without a name publishes its name when it runs. */
export type NewMember = Pick<MemberInfo, "id" | "addresses"> &
  Partial<Pick<MemberInfo, "name" | "clientUrls" | "placement">>;

/** A node as it describes itself. */
export type Candidate = {
  readonly id: NodeId;
  readonly name: string;
  readonly addresses: readonly string[];
  readonly placement: Placement;
};

/** When a node would rather act as a client: if the cluster has enough temporary members, or only if its member list is full. */
export type ClientWhen = "enough" | "full";

export { describeMember };

/** The data that accompanies a membership change. */
export type ChangeContext = {
  /** The data of members that the change adds or updates. Omitted fields stay unchanged. */
  readonly members: readonly NewMember[];
  /** Learners among them that are to become voters when they have caught up. */
  readonly awaitingVote?: readonly NodeId[];
  /** The autopilot's new settings, if they change. */
  readonly autopilot?: AutopilotState;
  /** The requester: a member's name, or a text that an operator gave. */
  readonly by: string;
  /** Milliseconds since 1970 at the proposer. */
  readonly atMs: number;
  /** Identifies the proposal, so that its caller gets the result; see `Origin`. */
  readonly origin: { readonly member: NodeId; readonly nonce: number; readonly serial: number };
};

/** In the configuration history, the requester of the autopilot's decisions is this, followed by the reason. @internal */
export const autopilotRequester = "autopilot: ";

/** A configuration that took effect. */
export type ConfigVersion = {
  /** 1 for the first configuration, rising by one. */
  readonly version: number;
  /** Where in the log it was committed. */
  readonly index: number;
  readonly term: number;
  readonly config: ConfState;
  readonly members: readonly MemberInfo[];
  readonly by: string;
  readonly proposedAtMs: number;
};

/** Migration: format 1, of release 0.1.0, has members without `clientUrls` and `awaitsVote`. Format 3 is written only once there is an autopilot. */
type RosterState = {
  readonly format: 1 | 2 | 3;
  readonly autopilot?: AutopilotState;
  /** The cluster incarnation; absent in clusters that have none. */
  readonly birth?: number;
  /** Only of clusters that were restored from a backup. */
  readonly origin?: string;
  /** The IDs of the clusters that this one replaced, if any, in hexadecimal. */
  readonly formerClusters?: readonly string[];
  readonly members: readonly MemberInfo[];
  readonly removed: readonly NodeId[];
  readonly active: readonly NodeId[];
  readonly versions: readonly ConfigVersion[];
};

const versionsKeptMax = 1000;
/** What is kept beside temporary members, which change with every deploy, and in the largest clusters. */
const versionsKeptMin = 200;
/** Each configuration lists all members, and each change makes every member write the whole history. So a large cluster keeps fewer. */
const historyEntriesMax = 7000;
/** With an autopilot, older removed IDs are forgotten; see {@link Roster.provesRemoval}. */
const removedKeptMax = 256;

/** Encodes a change's context. */
export function encodeChangeContext(context: ChangeContext): Uint8Array {
  return encodeText(JSON.stringify(context));
}

/** Decodes a change's context; null for a change that the core proposed itself. @throws FormatError */
export function decodeChangeContext(bytes: Uint8Array): ChangeContext | null {
  if (bytes.length === 0) return null;
  return parse(bytes, "a membership change's context") as ChangeContext;
}

/** {@link decodeChangeContext} for the entry of a membership change. */
export function contextOfChange({ type, data }: Entry): ChangeContext | null {
  return decodeChangeContext(
    asV2(type === EntryType.confChange ? decodeConfChange(data) : decodeConfChangeV2(data)).context,
  );
}

/** The members of one cluster. */
export class Roster {
  /** Null in a static cluster. */
  autopilot: AutopilotState | null = null;
  private members = new Map<NodeId, MemberInfo>();
  private removedIds = new Set<NodeId>();
  private activeIds = new Set<NodeId>();
  private versions: ConfigVersion[] = [];
  private incarnationNumber = 0;
  /** Identifies the first state: a snapshot, or {@link lockedOrigin}. Empty for an empty state. @internal */
  origin = "";
  private former: readonly bigint[] = [];

  /**
   * The cluster incarnation, which distinguishes this cluster from others that started with the same members; 0 if
   * none.
   */
  get incarnation(): number {
    return this.incarnationNumber;
  }

  /** Whether the cluster began with a snapshot. @internal */
  get isRestored(): boolean {
    return this.origin !== "" && this.origin !== lockedOrigin;
  }

  /** Clusters whose place this one took when their majority was lost. */
  get formerClusters(): readonly bigint[] {
    return this.former;
  }

  /**
   * Starts a new incarnation from a survivor, so that messages of the former members are rejected. `former`: the
   * cluster that it leaves, if it gets a new one.
   */
  beginAnew(incarnation: number, former: bigint | null): void {
    this.incarnationNumber = incarnation;
    if (former !== null) this.former = [...this.former.filter((id) => id !== former), former];
  }

  /** Sets the first configuration. */
  begin(
    config: ConfState,
    members: readonly NewMember[],
    { index, term }: { readonly index: number; readonly term: number },
    incarnation = 0,
    origin = "",
  ): void {
    this.incarnationNumber = incarnation;
    this.origin = origin;
    for (const member of members) this.learn(member);
    if (members.some(({ placement }) => placement !== undefined))
      this.autopilot = { voters: config.voters.length, isPaused: false };
    this.versions = [
      { version: 1, index, term, config, members: this.list(), by: "bootstrap", proposedAtMs: 0 },
    ];
  }

  /** Records that a change took effect. */
  change(index: number, term: number, config: ConfState, context: ChangeContext | null): void {
    this.autopilot = context?.autopilot ?? this.autopilot;
    for (const member of context?.members ?? []) this.learn(member);
    for (const id of context?.awaitingVote ?? []) this.setAwaitsVote(id, true);
    for (const id of config.voters) this.setAwaitsVote(id, false);
    const present = new Set([...config.voters, ...config.votersOutgoing, ...config.learners]);
    for (const id of this.members.keys()) {
      if (present.has(id)) continue;
      this.members.delete(id);
      this.removedIds.add(id);
    }
    for (const id of this.removedIds) {
      if (this.autopilot === null || this.removedIds.size <= removedKeptMax) break;
      this.removedIds.delete(id);
      this.activeIds.delete(id);
    }
    const previous = this.versions.at(-1);
    this.versions.push({
      version: (previous?.version ?? 0) + 1,
      index,
      term,
      config,
      members: this.list(),
      by: context?.by ?? "leader",
      proposedAtMs: context?.atMs ?? 0,
    });
    const hasTemporaries = this.list().some(({ placement }) => placement?.isTemporary === true);
    const fitting = hasTemporaries ? 0 : Math.floor(historyEntriesMax / this.members.size);
    const kept = Math.min(versionsKeptMax, Math.max(versionsKeptMin, fitting));
    this.versions.splice(0, this.versions.length - kept);
  }

  /**
   * Whether `list` (see {@link voterListId}) was ever the list of voters, or of all members. A member that joins a
   * restored cluster late and without the backup also matches: it receives everything in a snapshot.
   */
  hadVoters(list: number): boolean {
    // Without the oldest configurations, the result is unknown.
    if (this.versions[0]?.version !== 1) return true;
    const origins = this.isRestored ? [this.origin, "", lockedOrigin] : [this.origin];
    return this.versions.some(({ config: { voters, learners } }) =>
      [voters, [...voters, ...learners]].some((ids) =>
        origins.some((origin) => voterListId(ids, origin) === list),
      ),
    );
  }

  /** Records a member's data outside a membership change. Omitted fields stay unchanged. */
  learn(member: NewMember): void {
    const known = this.members.get(member.id);
    const placement = member.placement ?? known?.placement;
    this.members.set(member.id, {
      id: member.id,
      name: member.name ?? known?.name ?? "",
      addresses: [...member.addresses],
      clientUrls: [...(member.clientUrls ?? known?.clientUrls ?? [])],
      awaitsVote: known?.awaitsVote ?? false,
      ...(placement === undefined ? {} : { placement }),
    });
  }

  /** Whether a member's entry has this name, these addresses and this placement. */
  isCurrent({ id, name, addresses, placement }: NewMember): boolean {
    const known = this.members.get(id);
    return (
      known !== undefined &&
      known.name === name &&
      known.addresses.join() === addresses.join() &&
      known.placement?.zone === placement?.zone &&
      known.placement?.leaderPriority === placement?.leaderPriority &&
      known.placement?.expect === placement?.expect &&
      known.placement?.isTemporary === placement?.isTemporary &&
      known.placement?.names === placement?.names &&
      known.placement?.recoverAfterMs === placement?.recoverAfterMs &&
      known.placement?.trustsName === placement?.trustsName &&
      known.placement?.isListed === placement?.isListed &&
      known.placement?.isBound === placement?.isBound &&
      known.placement?.formerName === undefined
    );
  }

  private setAwaitsVote(id: NodeId, awaitsVote: boolean): void {
    const known = this.members.get(id);
    if (known !== undefined && known.awaitsVote !== awaitsVote)
      this.members.set(id, { ...known, awaitsVote });
  }

  /** Records what a member publishes. Returns null if accepted, otherwise the error. Deterministic on every member. */
  publish(id: NodeId, name: string, clientUrls: readonly string[]): MemberError | null {
    const known = this.members.get(id);
    if (known === undefined) return definiteError("member-not-found", `there is no member ${id}`);
    const other = name === "" ? undefined : this.byName(name);
    if (other !== undefined && other.id !== id) {
      return definiteError(
        "name-exists",
        `member ${other.id} is already named ${name}; start this member under another name`,
      );
    }
    this.members.set(id, { ...known, name, clientUrls: [...clientUrls] });
    return null;
  }

  /** Learners that wait for their vote. */
  awaitingVote(): readonly NodeId[] {
    return [...this.members.values()].filter(({ awaitsVote }) => awaitsVote).map(({ id }) => id);
  }

  /** Records that a leader has had contact with a member. */
  activate(id: NodeId): void {
    this.activeIds.add(id);
  }

  /** Whether a leader has had contact with a member, which then cannot join with an empty disk. */
  isActive(id: NodeId): boolean {
    return this.activeIds.has(id);
  }

  /** Members of the configuration in force, by rising id. */
  list(): readonly MemberInfo[] {
    return [...this.members.values()].sort((one, other) => one.id - other.id);
  }

  get(id: NodeId): MemberInfo | undefined {
    return this.members.get(id);
  }

  byName(name: string): MemberInfo | undefined {
    return this.list().find((member) => member.name === name);
  }

  /** IDs that must never be used again. */
  removed(): readonly NodeId[] {
    return [...this.removedIds];
  }

  isRemoved(id: NodeId): boolean {
    return this.removedIds.has(id);
  }

  /** Whether a member was removed, even if its ID is forgotten. `memberAt`: the index of a configuration that includes it, if known. */
  provesRemoval(id: NodeId, memberAt = Number.POSITIVE_INFINITY): boolean {
    const mayBeForgotten = this.removedIds.size >= removedKeptMax && !this.members.has(id);
    return this.isRemoved(id) || (mayBeForgotten && memberAt < (this.versions.at(-1)?.index ?? 0));
  }

  /**
   * Whether a log with this roster may continue a state that has the other: both are of one cluster incarnation, or this one was
   * forced in place from the state's.
   * @internal
   */
  continues(state: Roster): boolean {
    const last = state.versions.at(-1);
    if (this.incarnation === state.incarnation || last === undefined) return true;
    const at = this.versions.findIndex(({ index, term }) => index === last.index && term === last.term);
    return at >= 0 && this.versions.slice(at + 1).some(({ by }) => isRescueRequester(by));
  }

  /** Configurations, oldest first; the last is in force. */
  history(): readonly ConfigVersion[] {
    return this.versions;
  }

  encode(): Uint8Array {
    const { incarnation, origin, former, autopilot } = this;
    const state: RosterState = {
      ...(autopilot === null ? { format: 2 } : { format: 3, autopilot }),
      ...(incarnation === 0 ? {} : { birth: incarnation }),
      ...(origin === "" ? {} : { origin }),
      ...(former.length === 0 ? {} : { formerClusters: former.map((id) => id.toString(16)) }),
      members: this.list(),
      removed: [...this.removedIds],
      active: [...this.activeIds],
      versions: this.versions,
    };
    return encodeText(JSON.stringify(state));
  }

  /** Replaces everything. @throws FormatError */
  decode(bytes: Uint8Array): void {
    const state = parse(bytes, "the roster in a snapshot") as RosterState | null;
    if (state?.format !== 1 && state?.format !== 2 && state?.format !== 3)
      throw new FormatError(
        `the roster has format ${String(state?.format)}, but this member supports only 1 to 3`,
      );
    const { birth = 0, origin = "", formerClusters = [] } = state;
    if (!Number.isSafeInteger(birth) || birth < 0)
      throw new FormatError(`the roster's cluster incarnation is not a number: ${String(birth)}`);
    try {
      const members = new Map(state.members.map((member) => [member.id, completeInfo(member)]));
      const removed = new Set(state.removed);
      const active = new Set(state.active);
      const former = formerClusters.map((id) => BigInt(`0x${id}`));
      this.versions = state.versions.map((version) => ({
        ...version,
        members: version.members.map(completeInfo),
      }));
      this.members = members;
      this.removedIds = removed;
      this.activeIds = active;
      this.incarnationNumber = birth;
      this.origin = origin;
      this.former = former;
      this.autopilot = state.autopilot ?? null;
    } catch (error) {
      throw new FormatError(`the roster in a snapshot is incomplete: ${String(error)}`);
    }
  }
}

/** Decodes a roster. @throws FormatError @internal */
export function rosterOf(bytes: Uint8Array): Roster {
  const roster = new Roster();
  roster.decode(bytes);
  return roster;
}

/** A member as any format has it. */
function completeInfo({
  id,
  name,
  addresses,
  clientUrls,
  awaitsVote,
  placement,
}: NewMember & Partial<MemberInfo>): MemberInfo {
  const info = {
    id,
    name: name ?? "",
    addresses,
    clientUrls: clientUrls ?? [],
    awaitsVote: awaitsVote ?? false,
  };
  return placement === undefined ? info : { ...info, placement };
}

function parse(bytes: Uint8Array, what: string): unknown {
  try {
    return JSON.parse(decodeText(bytes));
  } catch (error) {
    throw new FormatError(`${what} cannot be read: ${errorMessage(error)}`);
  }
}

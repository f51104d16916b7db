/**
 * Observations: one record for each event that crosses a seam, in order.
 */

import type { MemberEvent, TickTiming } from "@quorate/member";
import type {
  ConfState,
  Entry,
  HardState,
  Message,
  NodeId,
  RaftEvent,
  SnapshotMetadata,
} from "@quorate/raft";
import type { BeatVerdict, Instance, RegistryEvent, RegistryRecord } from "@quorate/registry";
import type {
  Command,
  Outcome,
  RangeRequest,
  RangeResponse,
  Result,
  StoreEvent,
  TxnRequest,
  TxnResponse,
} from "@quorate/store";
import type { GroupSeen, RowSeen, UsersQuery } from "@quorate/testkit/models";

/** What a member writes to its log in one go. */
export type LogWriteSeen = { readonly hardState: HardState | null; readonly entries: readonly Entry[] };

/** What became of a process. */
export type LifecycleEvent =
  | "started"
  | "running"
  /** It ended by itself, or did not get as far as running; `detail` says why. */
  | "ended"
  | "killed"
  /** The power failed: what was not synced is gone, or some of it. */
  | "crashed"
  | "paused"
  | "resumed"
  /** Its disk is gone for good, and so is the member. */
  | "wiped";

/** The content of an observation; `Observation` adds the time and the member. */
export type Seen =
  /** Observations of clients and the runner; that type documents who emits each and when. */
  | ClientSeen
  /** What a state machine did that is not the store. */
  | MachineSeen
  /** What members' registries hold and show, and what really became of the instances in them. */
  | RegistrySeen
  /** The member's events, except those about single messages, which `sent` and `received` cover in more detail. */
  | { readonly kind: "raft"; readonly event: RaftEvent }
  | { readonly kind: "member"; readonly event: MemberEvent }
  | { readonly kind: "store"; readonly event: StoreEvent }
  /** The core put entries into its log; they are not written yet. Follows the event of the core that says so. */
  | { readonly kind: "appended"; readonly entries: readonly Entry[] }
  /** A configuration came into force after the entry at `index`: when it was applied, with a snapshot, or at a start. */
  | {
      readonly kind: "config";
      readonly index: number;
      readonly config: ConfState;
      readonly by: "entry" | "snapshot" | "start";
    }
  /** A message as its sender handed it to its transport, and as its receiver's transport handed it on. */
  | { readonly kind: "sent"; readonly message: Message }
  | { readonly kind: "received"; readonly message: Message }
  /** A log write was submitted, and later reported as durable, possibly falsely. */
  | { readonly kind: "log-writing"; readonly write: LogWriteSeen }
  | {
      readonly kind: "log-durable";
      readonly write: LogWriteSeen;
      /** Whether it is so: a power failure would leave it, unless a sync lied. */
      readonly isOnPlatter: boolean;
    }
  /** A snapshot file is durable; the log is to be compacted up to an index; the leader's snapshot replaced the log. */
  | {
      readonly kind: "snapshot-durable";
      readonly metadata: SnapshotMetadata;
      /** As of `log-durable`. */
      readonly isOnPlatter: boolean;
    }
  | { readonly kind: "log-compacted"; readonly upTo: number }
  /** The log continues in a new, empty segment. */
  | { readonly kind: "log-rolled"; readonly segment: number }
  | {
      readonly kind: "snapshot-installed";
      readonly metadata: SnapshotMetadata;
      readonly hardState: HardState;
    }
  /** What the log gave to the core. */
  | { readonly kind: "log-read"; readonly entries: readonly Entry[] }
  /** The log was opened: what a restart found, all entries that it keeps among it. */
  | {
      readonly kind: "recovered";
      readonly hardState: HardState;
      readonly confState: ConfState;
      readonly firstIndex: number;
      readonly lastIndex: number;
      readonly entries: readonly Entry[];
      readonly snapshot: SnapshotMetadata | null;
      /** The disk has lost or corrupted data, so the member may fail to restart or restart without some data. */
      readonly isCharged: boolean;
      /** Something was lost without any sign of it: that it is missing is not the member's fault. */
      readonly mayLack: boolean;
    }
  /** An entry was applied; the digest is that of the state machine after it; empty: it was not taken here. */
  | { readonly kind: "applied"; readonly entry: AppliedEntry; readonly digest: string }
  /** The state machine took a snapshot's state, or what its own disk had at a start. */
  | {
      readonly kind: "restored";
      readonly index: number;
      readonly digest: string;
      readonly by: "snapshot" | "start";
    }
  | {
      readonly kind: "life";
      readonly what: LifecycleEvent;
      readonly detail: string;
      /** Whether something that the world did to it explains why it ended. */
      readonly isCharged: boolean;
    }
  /** After some dozens of writes to the log: the longest round trip to a peer, with four deviations, as the transport has it. */
  | { readonly kind: "links-measured"; readonly slowestMs: number }
  | { readonly kind: "fault"; readonly id: string; readonly what: string; readonly on: boolean }
  /** The fault that just began found a target; `whom` names the members or links, for people. It is not hashed. */
  | { readonly kind: "fault-hit"; readonly id: string; readonly what: string; readonly whom: string }
  /** A fault of any kind begins or ends on links between members. */
  | {
      readonly kind: "ways";
      readonly ways: readonly DirectedLink[];
      readonly on: boolean;
      /** Whether nothing gets through. Default false. */
      readonly isCut?: boolean;
    };

/** From whom to whom. */
export type DirectedLink = readonly [from: NodeId, to: NodeId];

/** An entry as the state machine got it, and what it made of it. */
export type AppliedEntry = {
  readonly index: number;
  readonly term: number;
  readonly data: Uint8Array;
  /** Null: the state machine is not the store. */
  readonly outcome: Outcome | null;
};

/** An observed event, with its time and member; `node` is 0 if it concerns no member. */
export type Observation = { readonly atUs: number; readonly node: NodeId } & Seen;

/** Takes observations; must neither change anything nor throw. */
export type Observer = (observation: Observation) => void;

/** The consistency that a read requested. With lease reads, linearizable reads are served from the lease. */
export type ReadKind = "linearizable" | "lease" | "serializable";

/**
 * Observations of the clients and the runner, used by the invariants of reads, commands, watches, leases and liveness. They
 * are plain data; keys and values are strings (ASCII in all workloads).
 *
 * Callers emit them with `witness.see(node, …)`, where the node is the called member, or 0 if that does not matter. The
 * numbers of calls, watches and probes are unique in a run. Each comment names who emits the observation, and when.
 */
export type ClientSeen =
  /**
   * The runner, at the start: whether lease reads are enabled, the maximum clock drift, and how many sessions members keep
   * (default: all).
   */
  | {
      readonly kind: "setup";
      readonly leaseReads: boolean;
      readonly driftPpm: number;
      readonly sessionsMax?: number;
      readonly timing?: TickTiming;
    }

  // --- reads and commands
  /** A client, before the call. `at`: the requested revision; 0: the current one. */
  | { readonly kind: "read-called"; readonly call: number; readonly read: ReadKind; readonly at: number }
  /** The client, on the response: the revision of its header, and the rows. */
  | {
      readonly kind: "read-answered";
      readonly call: number;
      readonly revision: number;
      readonly rows: readonly RowSeen[];
    }
  /** The client, when it got an error, or gave up. */
  | { readonly kind: "read-failed"; readonly call: number }
  /** A client, before it calls. `data`: the encoded command, which differs from every other one of the run. */
  | { readonly kind: "command-called"; readonly call: number; readonly data: Uint8Array }
  /** The client, when the call finished; `revision` is that of the response, or 0 without one. */
  | {
      readonly kind: "command-answered";
      readonly call: number;
      readonly fate: "answered" | "unknown" | "refused";
      readonly revision: number;
    }
  /** A client of the whole grammar, before it calls. `data`: the encoded command, which need not be the only one of its kind. */
  | {
      readonly kind: "outcome-asked";
      readonly call: number;
      readonly command: Command;
      readonly data: Uint8Array;
    }
  /** The same client, when the call finished; null: the outcome is unknown. */
  | { readonly kind: "outcome-told"; readonly call: number; readonly outcome: Outcome | null }
  /**
   * A grammar client, when the member serves its read. The revision was `since` when the read arrived, and is `until` now.
   */
  | {
      readonly kind: "read-told";
      readonly call: number;
      readonly request: RangeRequest | TxnRequest;
      readonly result: Result<RangeResponse | TxnResponse>;
      readonly since: number;
      readonly until: number;
    }
  /** A client, when its compaction succeeded: versions before `revision` are no longer readable. */
  | { readonly kind: "compaction-answered"; readonly revision: number }

  // --- users and permissions
  /**
   * An authenticated client, when its read reaches the member, before authorization: the caller and the requested keys.
   * `authRevision` is the auth revision at which the caller was authenticated; without `user` the caller is anonymous.
   */
  | {
      readonly kind: "permission-asked";
      readonly call: number;
      readonly user: string | null;
      readonly authRevision: number;
      readonly read: ReadKind;
      readonly ranges: readonly { readonly key: string; readonly rangeEnd: string }[];
    }
  /**
   * The same client, in the event-loop iteration of the response: `code` is the error, or empty with the revision if
   * permitted.
   */
  | {
      readonly kind: "permission-told";
      readonly call: number;
      readonly code: string;
      readonly revision: number;
    }
  /** The same of a question about users, which is always as fresh as `read` says. `name`: which user or role; else empty. */
  | {
      readonly kind: "users-asked";
      readonly call: number;
      readonly user: string | null;
      readonly authRevision: number;
      readonly read: ReadKind;
      readonly query: UsersQuery;
      readonly name: string;
    }
  /** `code` is the error; if it is empty, `shown` is the result in the format of {@link UsersQuery}. */
  | { readonly kind: "users-told"; readonly call: number; readonly code: string; readonly shown: string }
  /**
   * An authenticated client, on the response to a command: the error code, or empty. `data`: the encoded command without
   * the caller, unique in the run.
   */
  | {
      readonly kind: "command-told";
      readonly call: number;
      readonly data: Uint8Array;
      readonly code: string;
    }
  /**
   * The machine, just before it reports an entry that changed users or roles, or a restored state that has any: their
   * digest.
   */
  | { readonly kind: "auth-state"; readonly digest: number }

  // --- watches
  /**
   * A client, when its watch was created at a member. `startRevision`: the first revision watched (for "from now on", the
   * member's revision plus one). `resumes`: the watch that it continues, or 0.
   */
  | {
      readonly kind: "watch-opened";
      readonly watch: number;
      readonly key: string;
      /** Empty: the one key; "\0": all from `key` on; else the first key behind the range. */
      readonly rangeEnd: string;
      readonly startRevision: number;
      readonly noPut: boolean;
      readonly noDelete: boolean;
      /** Whether versions before are to come along. */
      readonly prevKv?: boolean;
      readonly resumes: number;
    }
  /** The client, for each batch that a poll handed out. */
  | {
      readonly kind: "watch-delivered";
      readonly watch: number;
      readonly groups: readonly GroupSeen[];
      /** Everything that matches up to here has been handed out. */
      readonly throughRevision: number;
    }
  /** The client, on a progress notification. */
  | { readonly kind: "watch-progress"; readonly watch: number; readonly revision: number }
  /** The client, when the watch is over; `compactRevision` is 0 unless the member ended it for a compaction. */
  | { readonly kind: "watch-ended"; readonly watch: number; readonly compactRevision: number }

  // --- leases
  /** A client, when its grant or keep-alive returned that TTL; `sentAtUs`: the true time of the request. */
  | {
      readonly kind: "lease-granted" | "lease-kept";
      readonly lease: bigint;
      readonly ttlMs: number;
      readonly sentAtUs: number;
    }
  /** A client, before it revokes a lease, which may then be removed at any time. */
  | { readonly kind: "lease-revoke-called"; readonly lease: bigint }
  /** A client, on the result of a lease query: the granted TTL (0: the lease does not exist), and the keys if requested. */
  | {
      readonly kind: "lease-told";
      readonly lease: bigint;
      readonly calledAtUs: number;
      readonly ttlSeconds: number;
      readonly revision: number;
      readonly keys: readonly string[] | null;
    }
  /** A client, in the turn in which a member that has applied `index` lists the leases. */
  | { readonly kind: "leases-listed"; readonly leases: readonly bigint[]; readonly index: number }

  // --- what is replicated
  /**
   * The machine, of a member's `digest()`, that is of state, sessions and members together: at its event `snapshot-begun`
   * (`made`), at `snapshot-restored` (`restored`), and when it begins to run (`start`).
   */
  | {
      readonly kind: "replicated";
      readonly index: number;
      readonly digest: string;
      readonly by: "made" | "restored" | "start";
      /** The member's cluster incarnation. */
      readonly incarnation?: number;
    }

  // --- liveness
  /** The runner, when a majority is permanently healed: its members, and the deadline for electing a leader. */
  | {
      readonly kind: "liveness-begun";
      /** The healed members whose removal has been requested. */
      readonly leaving?: readonly NodeId[];
      readonly core: readonly NodeId[];
      readonly electWithinMs: number;
    }
  /** The runner, if too much was permanently lost for any majority to recover; liveness is not checked. */
  | { readonly kind: "liveness-impossible" }
  /** The runner, before it sends a write to a healed member (`node`), and on the response. */
  | { readonly kind: "probe-called" | "probe-answered"; readonly probe: number }
  /** The runner, when the healed members are stable or their time has run out. */
  | {
      readonly kind: "liveness-ended";
      /** Those of the core that still wait for the vote that they were promised. */
      readonly awaitingVote?: readonly NodeId[];
    };

/**
 * Observations of a custom state machine, used by D1 to D5 and K1. Results are strings that are equal if and only if the
 * results' bytes are.
 */
export type MachineSeen =
  /** The wrapper of the machine, for each command: what came of it. Follows the `applied` of its entry. */
  | {
      readonly kind: "machine-result";
      readonly index: number;
      readonly data: Uint8Array;
      readonly result: string;
      /** The result itself, for the model. */
      readonly output: unknown;
    }
  /**
   * The wrapper: the machine used a nondeterministic input, such as `Math.random`, while applying a batch. It precedes the
   * `applied` of the batch's first entry, `index`.
   */
  | { readonly kind: "machine-strayed"; readonly index: number; readonly what: string }
  /**
   * The wrapper, when a snapshot was taken: the digests of the state and of a new machine restored from the snapshot.
   * `index`: the last command; 0 if this incarnation has applied none.
   */
  | {
      readonly kind: "machine-snapshot";
      readonly index: number;
      readonly digest: string;
      readonly restored: string;
    }
  /** The wrapper: the machine threw; `index` as above. */
  | {
      readonly kind: "machine-threw";
      readonly what: "create" | "apply" | "results.encode" | "query" | "snapshot" | "restore" | "digest";
      readonly index: number;
      readonly message: string;
    }
  /** A client, on the response to its command; precedes `command-answered`. */
  | { readonly kind: "machine-answered"; readonly call: number; readonly result: string };

/** What became of the process behind an instance. */
export type InstanceEvent =
  | "started"
  /** It ended without a word. */
  | "died"
  /** It said that it goes, and went. */
  | "left"
  /** SIGSTOP and SIGCONT. */
  | "stopped"
  | "continued"
  /** Nothing gets through any more between it and some members, at least; or again between it and all. */
  | "cut"
  | "mended";

/** The request of an explicit operation. `version` is the metadata entry of that name, or empty. */
export type RegistryChange =
  | { readonly what: "register"; readonly address: string; readonly version: string }
  | { readonly what: "deregister" }
  | { readonly what: "maintenance"; readonly reason: string | null };

/**
 * The observations that the registry's invariants use. Instance processes have numbers that are unique in a run, and `key`
 * identifies the instance. The node is the member that was called, or that hosts the registry.
 */
export type RegistrySeen =
  // --- members
  /** The host, when a member's registry begins: what its journal had. */
  | { readonly kind: "registry-began"; readonly records: readonly RegistryRecord[] }
  /** The host, when a member's map accepted a record from any source. */
  | { readonly kind: "registry-kept"; readonly record: RegistryRecord }
  | { readonly kind: "registry"; readonly event: RegistryEvent }
  /** A fault, when it has erased a member's journal. */
  | { readonly kind: "registry-journal-lost" }
  /** A member, when an explicit operation in the AP namespace begins and ends. `operation` counts within one of its processes. */
  | {
      readonly kind: "registry-operation";
      readonly operation: number;
      readonly key: string;
      readonly change: RegistryChange;
      readonly phase: "called" | "acknowledged" | "unknown-instance" | "failed";
      /** The member's wall clock. */
      readonly wallUs: number;
    }
  /** The runner, several times a second, of each member whose registry runs: what it shows, and how much it holds. */
  | {
      readonly kind: "registry-shown";
      readonly instances: readonly Instance[];
      readonly held: { readonly instances: number; readonly removals: number; readonly owned: number };
      /** The maximum number of removals that it may remember. */
      readonly removalsMax: number;
    }

  // --- instances
  | {
      readonly kind: "instance";
      readonly what: InstanceEvent;
      readonly key: string;
      readonly process: number;
      /** The member whose machine it runs on. */
      readonly home: NodeId;
    }
  /**
   * A process that registers, just before its member decides. `isAutomatic`: it found its instance removed and registers
   * again by itself.
   */
  | { readonly kind: "registration-asked"; readonly key: string; readonly isAutomatic: boolean }
  /** The same process, if it is rejected because of a manual removal. */
  | { readonly kind: "registration-refused"; readonly key: string }
  /** A member that responds to a registration; `calledAtUs`: when the request arrived. `process` 0: the caller is a script. */
  | {
      readonly kind: "instance-registered";
      readonly key: string;
      readonly process: number;
      readonly fence: number;
      readonly calledAtUs: number;
    }
  /** The same for a heartbeat. */
  | {
      readonly kind: "instance-reported";
      readonly key: string;
      readonly process: number;
      readonly fence: number | null;
      readonly verdict: BeatVerdict;
      readonly calledAtUs: number;
    }

  /** A host-bound instance, before it is registered; the node is the member of its host. */
  | { readonly kind: "instance-bound"; readonly key: string }
  /** A member at which the heartbeat stream of an instance has broken. */
  | { readonly kind: "instance-disconnected"; readonly key: string }
  /** A member that runs a health check. */
  | { readonly kind: "instance-probed"; readonly key: string }
  /** A member that has updated an instance: what it showed before, and its response. */
  | {
      readonly kind: "instance-updated";
      readonly formerFence: number;
      readonly before: Instance | null;
      readonly after: Instance;
    }
  /** A process that begins to drain. `address` is its own; null if the request carries no fence. */
  | { readonly kind: "drain-asked"; readonly key: string; readonly address: string | null }

  // --- the consistent namespace
  /** The runner, several times a second, for each member whose store has the CP namespace. */
  | {
      readonly kind: "cp-namespace-shown";
      readonly isKnown: boolean;
      readonly instances: readonly Instance[];
    }
  /** A contender that begins or ends its work as the primary. Work that outlasts its aborted signal and its TTL counts as ended. */
  | {
      readonly kind: "primary";
      readonly contender: number;
      readonly fence: number;
      readonly isActing: boolean;
    }
  /** A process that registered as the only holder of a role, on the response. */
  | {
      readonly kind: "role-won";
      readonly id: string;
      readonly contender: number;
      readonly fence: number;
      readonly calledAtUs: number;
    }
  /** The same process, when a heartbeat with its fence was accepted. */
  | {
      readonly kind: "role-held";
      readonly id: string;
      readonly contender: number;
      readonly fence: number;
      readonly calledAtUs: number;
    }

  // --- operators and watchers
  /** A caller that removes an instance permanently, just before the removal. */
  | { readonly kind: "removal-asked"; readonly key: string; readonly by: "client" | "operator" }
  /** An operator who asks that the AP namespace be offered failing instances, right before the first attempt. */
  | { readonly kind: "failing-asked" }
  /** An operator who releases protected instances of a service, right before it happens. */
  | { readonly kind: "release-asked"; readonly service: string }
  /** A caller that drained an instance, on the response: who may still send calls to it. */
  | {
      readonly kind: "instance-drained";
      readonly key: string;
      readonly fence: number;
      readonly unconfirmed: readonly string[];
    }
  /** A watcher of a service, when it receives the service's state. */
  | {
      readonly kind: "service-told";
      readonly follower: number;
      readonly service: string;
      readonly index: number;
      readonly instances: readonly Instance[];
    }
  /** The same watcher, when it detects that updates have stopped. */
  | { readonly kind: "follower-lost"; readonly follower: number };

// --- what is seen most often
//
// Made with room for the time and the member, which the witness fills in: to add fields to an object that has no room for them
// costs more than to make it.

export function sentSeen(message: Message): Observation {
  return { atUs: 0, node: 0, kind: "sent", message };
}

export function receivedSeen(message: Message): Observation {
  return { atUs: 0, node: 0, kind: "received", message };
}

export function raftSeen(event: RaftEvent): Observation {
  return { atUs: 0, node: 0, kind: "raft", event };
}

export function memberSeen(event: MemberEvent): Observation {
  return { atUs: 0, node: 0, kind: "member", event };
}

export function appendedSeen(entries: readonly Entry[]): Observation {
  return { atUs: 0, node: 0, kind: "appended", entries };
}

export function logReadSeen(entries: readonly Entry[]): Observation {
  return { atUs: 0, node: 0, kind: "log-read", entries };
}

export function logWritingSeen(write: LogWriteSeen): Observation {
  return { atUs: 0, node: 0, kind: "log-writing", write };
}

export function logDurableSeen(write: LogWriteSeen, isOnPlatter: boolean): Observation {
  return { atUs: 0, node: 0, kind: "log-durable", write, isOnPlatter };
}

export function appliedSeen(entry: AppliedEntry, digest: string): Observation {
  return { atUs: 0, node: 0, kind: "applied", entry, digest };
}

/**
 * Assembles a store member from its seams, identically in production and in simulation.
 */

import type { MemoryShares } from "@quorate/budget";
import { backoffMs } from "@quorate/foundation";
import {
  assembleMember,
  closeLinks,
  type Member,
  type MemberSeams,
  type MemberSettings,
  memberLimitsDefault,
  type StateMachine,
  tickMs,
} from "@quorate/member";
import { Volume } from "@quorate/storage";
import {
  type Backend,
  type Hasher,
  migrateTuned,
  type Outcome,
  type StorageTuning,
  Store,
  type StoreEvent,
  StoreMachine,
  type WatchLimits,
  waitingBackend,
} from "@quorate/store";
import type { AutoCompaction } from "./auto-compaction.ts";
import { beginCluster } from "./begin-cluster.ts";
import { type EncryptionSettings, noKeys } from "./encryption/value-encryption.ts";
import { tuningWithin } from "./memory-limits.ts";
import { QuotaWatch } from "./quota-watch.ts";
import { StoreMember } from "./store-member.ts";
import type { WorkSink } from "./store-status.ts";

/** The settings of a store member that are independent of its runtime. */
export type StoreMemberSettings = Omit<MemberSettings<Outcome>, "stateMachine"> & {
  /** Bytes in use at which writes are rejected; 0 disables the quota. Default 2 GiB, as in etcd. */
  readonly quotaBytes?: number;
  /** Entries in the write buffer at which a commit starts automatically. Default 10,000. */
  readonly flushEntriesMax?: number;
  /** The shares of a server's memory budget, from which buffers and caches get their default sizes. @internal */
  readonly memory?: MemoryShares;
  readonly watchLimits?: Partial<WatchLimits>;
  /**
   * Rows of a range that are read before yielding to the event loop; fewer if they are long. Default 4000, on the order
   * of ten milliseconds.
   */
  readonly rangePageRows?: number;
  /** Default off. */
  readonly autoCompaction?: AutoCompaction;
  /** How often the leader compares all members' data; 0: never. Default 1 h for `startStoreMember`, otherwise 0. */
  readonly corruptCheckMs?: number;
  /** Whether the leader also compares after each compaction. Default false. */
  readonly compactHashCheck?: boolean;
  /** Whether this member compares its data with its peers' before it serves. Default false. */
  readonly initialCorruptCheck?: boolean;
  /** How often the remaining time of long leases is logged even if they are renewed; 0: never, the default. That of the others always is. */
  readonly leaseCheckpointMs?: number;
  /** Revokes leases right at their deadlines, and adds no election timeout to them after an election. Default false, as in etcd. */
  readonly promptLeaseExpiry?: boolean;
  /** Keys and prefixes of encrypted values. Default: none; a member without keys cannot hold a state that has such values. */
  readonly encryption?: EncryptionSettings;
  /** Makes SHA-256 hashers for snapshots. Default: plain JavaScript. */
  readonly sha256?: () => Hasher;
  /** Receives the durations of the store's work. Default: nothing is measured. */
  readonly onWork?: WorkSink;
  /** Receives the store's events. */
  readonly onStoreEvent?: (event: StoreEvent) => void;
};

/** The opened dependencies of a store member: those of a member, and the backend. */
export type StoreMemberSeams = MemberSeams & {
  readonly backend: Backend;
  /** The account of the backend's volume. Default: one of its own, if the backend reports its free space. @internal */
  readonly volume?: Volume;
  /** Whether this is a member of `join()`. A server begins a new cluster at revision 1, as etcd does. @internal */
  readonly isReplica?: boolean;
  /** For the simulator. @internal */
  readonly storageTuning?: Partial<StorageTuning>;
  /** Wraps the state machine in an observer, which must behave like the machine. Default: none. */
  readonly observeMachine?: (machine: StateMachine<Outcome>) => StateMachine<Outcome>;
  /** Receives the member as soon as it participates, before it has compared its data and starts to serve. */
  readonly onMember?: (member: Member<Outcome>) => void;
  /** Closes the backend; called last of all. Default: nothing. */
  readonly closeBackend?: () => Promise<void>;
};

/** Pinned views may keep as much memory as the write buffer, and at least this. */
const pinnedBytesMin = 4 * 1024 * 1024;
/** A replica shares its application's disk, whose limit the free space may not show. */
const replicaLimits = { unneededLogBytesMax: 32 * 1024 * 1024 };
/** The wait between two attempts at a commit. Its unit is one poll of the volume, not a millisecond. */
const commitBackoff = { firstMs: 1, maxMs: 32 };

/**
 * Starts a store member with the given dependencies and takes ownership of them.
 * @throws MemberError, StoreError; nothing is left running
 */
export async function assembleStoreMember(
  settings: StoreMemberSettings,
  seams: StoreMemberSeams,
): Promise<StoreMember> {
  const closeBackend = seams.closeBackend ?? (() => Promise.resolve());
  let member: Member<Outcome> | null = null;
  let storeMember: StoreMember | null = null;
  let quotaWatch: QuotaWatch | null = null;
  const { bufferedBytesMax = memberLimitsDefault.bufferedBytesMax } = settings.limits ?? {};
  const pinnedBytes = Math.max(pinnedBytesMin, bufferedBytesMax);
  const tuning = { pinnedBytes, ...tuningWithin(settings.memory), ...seams.storageTuning };
  const measure = () => ({ device: "", totalBytes: Infinity, freeBytes: Infinity });
  const volume = seams.volume ?? Volume.of({ measure }, "");
  try {
    const backend = waitingBackend(
      seams.backend,
      (failures, resume) => void untilWorthRetrying(volume, failures).then(resume),
    );
    backend.spareBytes = () => volume.availableBytes() - volume.reserveBytes();
    await new Promise<void>((resolve, reject) => {
      const sink = settings.onStoreEvent ?? (() => undefined);
      migrateTuned(backend, tuning, sink, (error) => (error === null ? resolve() : reject(error)));
    });
    const store = new Store({
      backend,
      volume,
      sink: (event) => {
        settings.onStoreEvent?.(event);
        storeMember?.noteStore(event);
        quotaWatch?.note(event);
      },
      onWatchReady: () => storeMember?.noteWatches(),
      valueKeys: settings.encryption?.keys ?? noKeys,
      ...(settings.quotaBytes === undefined ? {} : { quotaBytes: settings.quotaBytes }),
      ...(settings.flushEntriesMax === undefined ? {} : { flushEntriesMax: settings.flushEntriesMax }),
      watchLimits: {
        ...(settings.memory && { totalBytesMax: settings.memory.eventBytes }),
        ...settings.watchLimits,
      },
      tuning,
      ...(settings.sha256 === undefined ? {} : { sha256: settings.sha256 }),
    });
    const { onWork } = settings;
    const timer = onWork === undefined ? null : { now: () => seams.clock.now(), applied: onWork };
    const machine = new StoreMachine(store, timer);
    const stateMachine = seams.observeMachine?.(machine) ?? machine;
    // Revisions are fencing tokens, and must be above those of earlier clusters, of which no data is left.
    const onFounding = (foundedAtUs: number | null, isLocked: boolean): void => {
      if (isLocked) store.beginLocked();
      if (foundedAtUs !== null) beginCluster(store, { skip: foundedAtUs }, "everything");
      else if (seams.isReplica === true) beginCluster(store, "clock", "everything");
    };
    const limits = { ...(seams.isReplica === true && replicaLimits), ...settings.limits };
    member = await assembleMember<Outcome>(
      { ...settings, stateMachine, limits },
      { ...seams, volume, onFounding },
    );
    seams.onMember?.(member);
    const { electionTicks, electionSpreadTicks } = member.timing;
    storeMember = new StoreMember({
      member,
      store,
      clock: seams.clock,
      wallNow: seams.wallNow,
      isReplica: seams.isReplica === true,
      random: seams.random,
      electionMinMs: electionTicks * tickMs,
      electionMaxMs: (electionTicks + electionSpreadTicks) * tickMs,
      requestTimeoutMs: member.limits.requestTimeoutMs,
      leaseReads: settings.leaseReads ?? false,
      rangePageRows: settings.rangePageRows ?? 4000,
      leaseCheckpointMs: settings.leaseCheckpointMs ?? 0,
      promptLeaseExpiry: settings.promptLeaseExpiry ?? false,
      autoCompaction: settings.autoCompaction ?? { mode: "off" },
      corruptCheckMs: settings.corruptCheckMs ?? 0,
      compactHashCheck: settings.compactHashCheck ?? false,
      onWork: onWork ?? (() => undefined),
      encryption: settings.encryption ?? null,
      closeBackend,
      volume,
    });
    quotaWatch = new QuotaWatch(storeMember, seams.clock);
    if (settings.initialCorruptCheck === true && !member.isIsolated) await storeMember.checkAtStart();
    return storeMember;
  } catch (error) {
    if (storeMember !== null) {
      await storeMember.stop();
    } else {
      await (member?.stop() ?? closeLinks(seams));
      await closeBackend();
    }
    throw error;
  }
}

/** Waits until the free space has grown, or for a backoff: a commit may also lack space under a quota, or because a reader holds free pages. */
async function untilWorthRetrying(volume: Volume, failures: number): Promise<boolean> {
  const { freeBytes } = volume.measure();
  for (let polls = backoffMs(failures, commitBackoff); polls > 0; polls--) {
    if (!(await volume.untilRetry())) return false;
    if (volume.measure().freeBytes > freeBytes) break;
  }
  return true;
}

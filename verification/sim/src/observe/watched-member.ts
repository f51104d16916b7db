/**
 * A member with observers at its seams: its events, its sent and received messages, its log writes, and its state machine.
 * The wrappers only report and change nothing.
 */

import {
  type Command,
  decodeRemovalNotice,
  type Member,
  type MemberLog,
  type PacedWriter,
  requestKind,
  type SourcedEvent,
  type StateMachine,
} from "@quorate/member";
import {
  type ConfState,
  type CoreView,
  type Entry,
  type NodeId,
  noEntries,
  none,
  type RaftEvent,
  type Role,
  type SnapshotMetadata,
  type Storage,
} from "@quorate/raft";
import type { LogStore } from "@quorate/storage";
import { type Outcome, StoreMachine } from "@quorate/store";
import type { Transport, TransportHandlers } from "@quorate/transport";
import {
  appendedSeen,
  appliedSeen,
  logDurableSeen,
  logReadSeen,
  logWritingSeen,
  memberSeen,
  raftSeen,
  receivedSeen,
  sentSeen,
} from "./observation.ts";
import type { See } from "./witness.ts";

/**
 * A sink that turns the events of one incarnation into observations. Two of the core's events get extra data: the appended
 * entries, and the index after which a configuration is in effect. `view`: the running member's view, or null before it
 * runs.
 */
export function watchEvents(see: See, view: () => CoreView | null): (event: SourcedEvent) => void {
  // Of the core's start, and of a snapshot that it takes, the configuration is told before the index.
  let early: ConfState | null = null;
  let restoring = 0;
  const seeConfig = (event: Extract<RaftEvent, { kind: "config-switched" }>): void => {
    const { config } = event;
    const running = view();
    if (restoring > 0) see({ kind: "config", index: restoring, config, by: "snapshot" });
    else if (running === null) early = config;
    else see({ kind: "config", index: running.applied, config, by: "entry" });
  };
  return ({ source, event }) => {
    if (source === "member") {
      see(memberSeen(event));
      return;
    }
    if (source !== "raft" || event.kind === "message-queued" || event.kind === "message-received") return;
    see(raftSeen(event));
    switch (event.kind) {
      case "entries-appended": {
        const entries = view()?.entries(event.firstIndex, event.lastIndex + 1) ?? [];
        see(appendedSeen(entries));
        break;
      }
      case "config-switched":
        seeConfig(event);
        break;
      case "started":
        if (early !== null) see({ kind: "config", index: event.applied, config: early, by: "start" });
        early = null;
        break;
      case "log-restoring":
        restoring = event.snapshot.index;
        break;
      case "log-restored":
        restoring = 0;
        break;
      default:
        break;
    }
  };
}

/** Wraps a member's end of the network: every message that is handed to it, and every one that it hands on. */
export function watchTransport(inner: Transport, see: See): Transport {
  return {
    deliversClusterIncarnation: inner.deliversClusterIncarnation === true,
    start: (handlers) => inner.start(watchHandlers(handlers, see)),
    send(messages) {
      for (const message of messages) see(sentSeen(message));
      inner.send(messages);
    },
    note: (peer, type, bytes) => inner.note(peer, type, bytes),
    setPeers: (peers) => inner.setPeers(peers),
    addressesOf: (peer) => inner.addressesOf(peer),
    renounce: (clusterId) => inner.renounce(clusterId),
    tombstone: (peer) => inner.tombstone(peer),
    request: (peer, kind, bytes, options) => inner.request(peer, kind, bytes, options),
    peers: () => inner.peers(),
    stats: (peer) => inner.stats(peer),
    rest: (timers) => inner.rest(timers),
    isolate: (on) => inner.isolate(on),
    close: () => inner.close(),
  };
}

function watchHandlers(handlers: TransportHandlers, see: See): TransportHandlers {
  return {
    ...handlers,
    onMessage(message) {
      see(receivedSeen(message));
      handlers.onMessage(message);
    },
    onRequest(peer, kind, bytes, ...rest) {
      if (kind === requestKind.removal) see(receivedSeen(decodeRemovalNotice(peer, none, bytes).message));
      return handlers.onRequest(peer, kind, bytes, ...rest);
    },
  };
}

/** How a watched log is connected with its machine. */
type LogWatch = {
  readonly see: See;
  /** Settles with `call`, or rejects when the process dies. */
  readonly orDeath: <Value>(call: Promise<Value>) => Promise<Value>;
  /** Whether the disk was made to lose something, or to rot. */
  readonly isCharged: () => boolean;
  /** Whether it was made to lose something without any sign of it. */
  readonly mayLack: () => boolean;
  /** Whether a power failure would leave all that was written to the log before this moment. */
  readonly isOnPlatter: () => boolean;
  /** The same of a snapshot's file, and of its name. */
  readonly isSnapshotOnPlatter: (metadata: SnapshotMetadata) => boolean;
  /** Told which index is being written, and 0 after that. */
  readonly onWriting: (lastIndex: number) => void;
};

/**
 * Wraps a newly opened log and reports its contents, writes, syncs, reads, compactions and installed snapshots.
 *
 * Its snapshot transfers fail when the process dies, as a connection would. Otherwise a request to the dead disk would
 * never complete, and the peer would wait forever.
 */
export function watchLog(log: LogStore, watch: LogWatch): MemberLog {
  const { see } = watch;
  tellRecovered(log, watch);
  return {
    storage: watchReads(log.storage, see),
    get error() {
      return log.error;
    },
    warnings: log.warnings,
    async append(write) {
      const seen = { hardState: write.hardState, entries: write.entries };
      see(logWritingSeen(seen));
      watch.onWriting(write.entries.at(-1)?.index ?? 0);
      await log.append(write);
      watch.onWriting(0);
      see(logDurableSeen(seen, watch.isOnPlatter()));
    },
    confirm: () => log.confirm(),
    compact(index) {
      see({ kind: "log-compacted", upTo: index });
      return log.compact(index);
    },
    bytesFrom: (index) => log.bytesFrom(index),
    volume: log.volume,
    // Only whole-stack runs scrub the log.
    scrub: () => [],
    measure: () => log.measure(),
    removableBytes: (index) => log.removableBytes(index),
    shrink: () => log.shrink(),
    snapshotBytes: (place, part) => log.snapshotBytes(place, part),
    keepSpare: () => log.keepSpare(),
    pruneSnapshots: (spared) => log.pruneSnapshots(spared),
    async beginSnapshot(metadata) {
      const draft = await log.beginSnapshot(metadata);
      return {
        write: (chunk) => draft.write(chunk),
        async commit() {
          const snapshot = await draft.commit();
          see({ kind: "snapshot-durable", metadata, isOnPlatter: watch.isSnapshotOnPlatter(metadata) });
          return snapshot;
        },
        abort: () => draft.abort(),
      };
    },
    async install(snapshot, hardState) {
      await log.install(snapshot, hardState);
      const settled = log.storage.initialState().hardState;
      see({ kind: "snapshot-installed", metadata: snapshot.metadata, hardState: settled });
    },
    read: (snapshot) => log.read(snapshot),
    close: () => log.close(),
    ...watchTransfers(log, watch),
  };
}

function watchTransfers(
  log: LogStore,
  { see, orDeath, isSnapshotOnPlatter }: LogWatch,
): Pick<MemberLog, "openSnapshot" | "receiveSnapshot"> {
  return {
    async openSnapshot(snapshot) {
      const reader = await orDeath(log.openSnapshot(snapshot));
      return {
        ...reader,
        read: (offset, bytesMax) => orDeath(reader.read(offset, bytesMax)),
        close: () => orDeath(reader.close()),
      };
    },
    async receiveSnapshot(offer) {
      const receiver = await orDeath(log.receiveSnapshot(offer));
      return {
        receivedBytes: receiver.receivedBytes,
        write: (bytes) => orDeath(receiver.write(bytes)),
        async finish() {
          await orDeath(receiver.finish());
          const { metadata } = offer.snapshot;
          see({ kind: "snapshot-durable", metadata, isOnPlatter: isSnapshotOnPlatter(metadata) });
        },
        close: () => orDeath(receiver.close()),
      };
    },
  };
}

function tellRecovered({ storage }: LogStore, { see, isCharged, mayLack }: LogWatch): void {
  const { hardState, confState } = storage.initialState();
  const firstIndex = storage.firstIndex();
  const lastIndex = storage.lastIndex();
  const found = storage.snapshot();
  const hasSnapshot = typeof found !== "string" && found.metadata.index > 0;
  see({
    kind: "recovered",
    hardState,
    confState,
    firstIndex,
    lastIndex,
    entries: readAll(storage, firstIndex, lastIndex),
    snapshot: hasSnapshot ? found.metadata : null,
    isCharged: isCharged(),
    mayLack: mayLack(),
  });
}

function readAll(storage: Storage, firstIndex: number, lastIndex: number): readonly Entry[] {
  if (lastIndex < firstIndex) return noEntries;
  const entries = storage.entries(firstIndex, lastIndex + 1, Number.MAX_SAFE_INTEGER);
  return typeof entries === "string" ? noEntries : entries;
}

function watchReads(storage: Storage, see: See): Storage {
  return {
    initialState: () => storage.initialState(),
    entries(lo, hi, maxBytes) {
      const entries = storage.entries(lo, hi, maxBytes);
      if (typeof entries !== "string") see(logReadSeen(entries));
      return entries;
    },
    term: (index) => storage.term(index),
    firstIndex: () => storage.firstIndex(),
    lastIndex: () => storage.lastIndex(),
    snapshot: () => storage.snapshot(),
  };
}

/**
 * Wraps a store's machine, and tells where it begins. Entries are applied one by one, each with what came of it and the digest
 * after it. Users and roles have a digest of their own, which goes by what they are and not by how they came about.
 */
export function watchMachine(machine: StateMachine<Outcome>, see: See): StateMachine<Outcome> {
  const digest = (): string => machine.digest?.() ?? "";
  const seeAuth = watchAuth(machine, see);
  const begins = machine.durable?.appliedIndex ?? 0;
  if (begins > 0) seeAuth();
  if (begins > 0) see({ kind: "restored", index: begins, digest: digest(), by: "start" });
  const applyOne = (command: Command): Outcome => {
    const [outcome] = machine.apply([command]);
    if (outcome === undefined) throw new Error(`no outcome for entry ${command.index}`);
    const { index, term, data } = command;
    seeAuth();
    see(appliedSeen({ index, term, data, outcome }, digest()));
    return outcome;
  };
  return {
    apply: (commands) => commands.map(applyOne),
    snapshot: (purpose) => machine.snapshot(purpose),
    restore() {
      const writer: PacedWriter = machine.restore();
      const paced: PacedWriter = {
        write: (chunk) => writer.write(chunk),
        makeRoom: (bytes, done) =>
          writer.makeRoom === undefined ? done(null) : writer.makeRoom(bytes, done),
        settle(isLast, done) {
          if (writer.settle === undefined) done(null);
          else writer.settle(isLast, done);
        },
        finish(sidecars) {
          writer.finish(sidecars);
          const index = machine.durable?.appliedIndex ?? 0;
          seeAuth(true);
          see({ kind: "restored", index, digest: digest(), by: "snapshot" });
        },
        abort: () => writer.abort(),
      };
      return paced;
    },
    digest,
    ...(machine.results === undefined ? {} : { results: machine.results }),
    durable: machine.durable ?? null,
  };
}

/** Tells of users and roles when they changed since it last looked; `anew`: also if they are the same, but came anew. */
function watchAuth(machine: StateMachine<Outcome>, see: See): (anew?: boolean) => void {
  if (!(machine instanceof StoreMachine)) return () => {};
  const { auth } = machine.store;
  let { enabled, revision } = blank;
  return (anew = false) => {
    const wasEnabled = enabled;
    const revisionBefore = revision;
    enabled = auth.enabled;
    revision = auth.revision;
    const isSame = enabled === wasEnabled && revision === revisionBefore;
    const isBlank = !enabled && revision === blank.revision;
    if (!isSame || (anew && !isBlank)) see({ kind: "auth-state", digest: auth.digest() });
  };
}

/** A store that never heard of a user. */
const blank = { enabled: false, revision: 1 };

/** The view of a running member. Its `applied` is what the state machine has, which the core hears of a little later. */
export function viewMember(member: Member<unknown>): CoreView {
  return new MemberView(member);
}

/** A class, since objects with accessors of their own share no shape: it is asked at every observation. */
class MemberView implements CoreView {
  readonly id: NodeId;
  private readonly member: Member<unknown>;
  private readonly core: CoreView;

  constructor(member: Member<unknown>) {
    this.member = member;
    this.core = member.inspect();
    this.id = this.core.id;
  }

  get term(): number {
    return this.core.term;
  }

  get role(): Role {
    return this.core.role;
  }

  get lead(): NodeId {
    return this.core.lead;
  }

  get commit(): number {
    return this.core.commit;
  }

  get applied(): number {
    return this.member.appliedIndex;
  }

  get firstIndex(): number {
    return this.core.firstIndex;
  }

  get lastIndex(): number {
    return this.core.lastIndex;
  }

  get config(): ConfState {
    return this.core.config;
  }

  get ticks(): number {
    return this.core.ticks;
  }

  ticksToEvent(): number {
    return this.core.ticksToEvent();
  }

  entries(lo: number, hi: number): readonly Entry[] {
    return this.core.entries(lo, hi);
  }
}

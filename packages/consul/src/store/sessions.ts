/**
 * Sessions: keys on leases. See "Sessions and locks" in the README.
 */

import { type MemberClock, MemberError } from "@quorate/member";
import type { Caller, FillRandom } from "@quorate/server";
import {
  deleteRangeRequest,
  EventType,
  type KeyValue,
  putRequest,
  rangeRequest,
  systemPrincipal,
} from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { Changes } from "./changes.ts";
import { EntryReader, rowsOf } from "./entry.ts";
import { demandLeader } from "./kv-store.ts";
import {
  allSessions,
  decodeSession,
  encodeSession,
  nameIn,
  type Place,
  type Session,
  sessionAt,
} from "./layout.ts";
import type { LockRelease } from "./lock-release.ts";

/** The dependencies of {@link Sessions}. */
export type SessionsDeps = {
  readonly storeMember: StoreMember;
  readonly changes: Changes;
  readonly locks: LockRelease;
  readonly clock: MemberClock;
  readonly health: SessionHealth;
  /** The source of session IDs. */
  readonly fillRandom: FillRandom;
};

/** The checks that a session depends on besides its TTL. */
export type SessionChecks = Pick<Session, "node" | "nodeChecks" | "serviceChecks" | "origin">;

/** What sessions need to know of nodes and checks. */
export type SessionHealth = {
  /** The node of this member. */
  readonly name: string;
  /** Whether a node is a member of the cluster. */
  hasMember(node: string): boolean;
  /** The registered name of a node that a client may spell in another case. */
  spelling(node: string): string;
  /** Whether the member of a node is unreachable from here, or has left the cluster. */
  isDown(node: string): boolean;
  /** The `origin` of a session that a client at this address creates. */
  originOf?(checks: SessionChecks, from: string): string | undefined;
  /** Whether one of the checks is not being run, because it is bound to a lost host. */
  isUnchecked(checks: SessionChecks): boolean;
  /** Why a session cannot be, or not any longer: a check that does not exist, or is critical. Null: it can. */
  problem(checks: SessionChecks): string | null;
  /** Calls back when the health may have changed. Returns a function that unsubscribes. */
  watch(wake: () => void): () => void;
};

/** A session with the revision at which it was made. */
export type SessionEntry = { readonly session: Session; readonly createIndex: number };

/** Sessions as of one revision. */
export type SessionEntries = {
  readonly index: number;
  readonly newest: number;
  readonly entries: readonly SessionEntry[];
};

/** The definition of a new session. */
export type NewSession = Omit<Session, "id" | "keeper"> & {
  /** With 0, the session lasts while its node and checks are healthy, or, without checks, until it is destroyed. */
  readonly ttlMs: number;
};

/** The check that reports whether a node is alive. */
export const nodeCheck = "serfHealth";

/** A lease lasts so many times the TTL, as sessions of Consul's do: clients may renew in the last moment. */
const ttlShare = 2;
/** How long a node may be away before its sessions end: a restart is quicker. */
const nodeLeaseSeconds = 15;
const renewEveryMs = (nodeLeaseSeconds * 1000) / 3;
/** A member that has just started may not have heard of all checks yet. */
const graceMs = 10_000;
/** Runs a request with the cluster's own permissions. */
const asCluster = { principal: systemPrincipal };

/** All sessions. */
export class Sessions {
  private readonly deps: SessionsDeps;
  private readonly reader: EntryReader;
  /** The sessions that this member maintains. */
  private readonly kept = new Map<string, { readonly session: Session; readonly lease: bigint }>();
  /** Sessions on checks that other members keep. The leader examines them while their keeper is down. */
  private readonly others = new Map<string, { readonly session: Session; uncheckedSinceMs: number | null }>();
  /** Sessions that were created here during the grace period: this member had their checks then. */
  private readonly verified = new Set<string>();
  private readonly endings: readonly (() => void)[];
  private readonly beganAtMs: number;
  private isStopped = false;

  constructor(deps: SessionsDeps) {
    this.deps = deps;
    this.reader = new EntryReader(deps.storeMember.store);
    this.beganAtMs = deps.clock.now();
    this.endings = [
      deps.changes.subscribe({
        changed: ({ type, kv }) => {
          if (type === EventType.put) this.note(kv);
          else for (const known of [this.kept, this.others]) known.delete(nameIn("sessions", kv.key) ?? "");
        },
        missed: () => this.survey(),
      }),
      deps.health.watch(() => this.examine()),
    ];
    this.survey();
    this.renewLater();
  }

  stop(): void {
    this.isStopped = true;
    for (const end of this.endings) end();
  }

  /** Creates a session and returns its ID. @throws RpcError; MemberError */
  async create(caller: Caller, { ttlMs, ...wanted }: NewSession): Promise<string> {
    const { storeMember, health } = this.deps;
    demandLeader(storeMember);
    const keeper = health.hasMember(wanted.node) ? wanted.node : health.name;
    const session: Session = { id: randomUuid(this.deps.fillRandom), ...wanted, keeper };
    if (this.isInGrace) this.verified.add(session.id);
    const unrenewed = hasChecks(session) ? nodeLeaseSeconds : 0;
    const seconds = ttlMs > 0 ? Math.ceil((ttlMs * ttlShare) / 1000) : unrenewed;
    let lease = 0n;
    if (seconds > 0) {
      const granted = await caller.ask((options) => storeMember.grantLease(0n, seconds, options));
      if (granted.kind === "lease-grant") lease = granted.id;
    }
    const command = putRequest({ key: sessionAt(session.id).key, value: encodeSession(session), lease });
    await caller.ask((options) => storeMember.execute(command, options));
    // A check may have failed while the session was being written.
    this.deps.changes.catchUp();
    if (this.kept.has(session.id)) this.endIfFailed(session);
    return session.id;
  }

  /** Ends a session, if there is one, and releases its locks. @throws RpcError; MemberError */
  async destroy(caller: Caller, id: string): Promise<void> {
    const { storeMember, locks } = this.deps;
    demandLeader(storeMember);
    const command = deleteRangeRequest({ ...sessionAt(id), prevKv: true });
    const response = await caller.ask((options) => storeMember.execute(command, options));
    const lease = response.kind === "delete-range" ? (response.prevKvs[0]?.lease ?? 0n) : 0n;
    try {
      await locks.releaseEnded(id);
      if (lease !== 0n) await storeMember.execute({ kind: "lease-revoke", id: lease }, asCluster);
    } catch (error) {
      // The session has ended; the clean-up continues when there is a leader again.
      if (!(error instanceof MemberError)) throw error;
    }
  }

  /** Renews a session for its TTL; null if it no longer exists. @throws RpcError; MemberError */
  async renew(caller: Caller, id: string): Promise<SessionEntry | null> {
    const { storeMember } = this.deps;
    demandLeader(storeMember);
    const place = sessionAt(id);
    if (this.reader.row(place) === null) await storeMember.confirm();
    const row = this.reader.row(place);
    if (row === null) return null;
    await caller.ask(async ({ principal = null }) => {
      const code = storeMember.auth.view.authorizeRange(principal, place.key, place.rangeEnd, "write");
      return code === null ? { ok: true, response: null } : { ok: false, code };
    });
    if (row.lease !== 0n) {
      const { ttlSeconds } = await storeMember.keepLeaseAlive(row.lease);
      if (ttlSeconds === 0) return null;
    }
    return entryOf(row);
  }

  /** One session, or all, as this member has them. @throws RpcError; MemberError */
  async entries(caller: Caller, id: string | null): Promise<SessionEntries> {
    const { storeMember, changes } = this.deps;
    const place = placeOf(id);
    const request = rangeRequest(place);
    const { kvs, revision } = await caller.ask((options) =>
      storeMember.range(request, "serializable", options),
    );
    const index = kvs.reduce(
      (last, { modRevision }) => Math.max(last, modRevision),
      changes.deletedAt(place, revision),
    );
    return { index, newest: revision, entries: kvs.flatMap((row) => entryOf(row) ?? []) };
  }

  /** Calls back when a session, or any session, is created or ends. Returns a function that unsubscribes. */
  watch(id: string | null, wake: () => void): () => void {
    return this.deps.changes.wakeFor(placeOf(id), wake);
  }

  // --- sessions that this member maintains

  private get isInGrace(): boolean {
    return this.deps.clock.now() - this.beganAtMs < graceMs;
  }

  private survey(): void {
    this.kept.clear();
    this.others.clear();
    // A member must be able to start during a CORRUPT alarm, or nobody could disarm it.
    const sessions = this.deps.storeMember.store.range(rangeRequest(allSessions), { ignoresAlarm: true });
    for (const row of rowsOf(sessions)) this.note(row);
  }

  private note(row: KeyValue): void {
    if (nameIn("sessions", row.key) === null) return;
    const session = decodeSession(row.value);
    if (session === null || !hasChecks(session)) return;
    if (session.keeper === this.deps.health.name) this.kept.set(session.id, { session, lease: row.lease });
    // One without a TTL expires when its keeper stops renewing it.
    else if (session.ttl !== "" && !isForMember(session))
      this.others.set(session.id, { session, uncheckedSinceMs: null });
  }

  /** Ends the sessions whose checks are critical, or gone. */
  private examine(): void {
    const { isInGrace } = this;
    if (!isInGrace) this.verified.clear();
    for (const { session } of this.kept.values())
      if (!isInGrace || this.verified.has(session.id)) this.endIfFailed(session);
    if (!isInGrace) this.examineOthers();
  }

  /**
   * Only the leader stands in for another member: a partitioned member considers all others down, and has stale checks.
   */
  private examineOthers(): void {
    const { storeMember, health, clock } = this.deps;
    for (const other of this.others.values()) {
      const { session } = other;
      if (!storeMember.member.isLeader || !health.isDown(session.keeper)) {
        other.uncheckedSinceMs = null;
        continue;
      }
      // Its client renews it at another member, so the loss of the member alone does not end it.
      const checks = { ...session, nodeChecks: session.nodeChecks.filter((check) => check !== nodeCheck) };
      other.uncheckedSinceMs = health.isUnchecked(checks) ? (other.uncheckedSinceMs ?? clock.now()) : null;
      const uncheckedMs = clock.now() - (other.uncheckedSinceMs ?? clock.now());
      if (uncheckedMs >= nodeLeaseSeconds * 1000 || health.problem(checks) !== null) this.end(session);
    }
  }

  private endIfFailed(session: Session): void {
    if (!isForMember(session) && this.deps.health.problem(session) !== null) this.end(session);
  }

  private end({ id }: Session): void {
    // Without a leader it stays, and is examined again.
    this.deps.storeMember.execute(deleteRangeRequest(sessionAt(id)), asCluster).catch(() => undefined);
  }

  private renewLater(): void {
    this.deps.clock.setTimer(() => {
      if (this.isStopped) return;
      // First, so that a failure below does not end the renewals.
      this.renewLater();
      for (const { session, lease } of this.kept.values()) {
        // Without a leader nothing expires, and the next one gives every lease its full time.
        if (session.ttl === "") this.deps.storeMember.keepLeaseAlive(lease).catch(() => undefined);
      }
      this.examine();
    }, renewEveryMs);
  }
}

function hasChecks({ nodeChecks, serviceChecks }: SessionChecks): boolean {
  return nodeChecks.length + serviceChecks.length > 0;
}

/** Whether a session depends only on its member, and so lasts while that member renews it. */
function isForMember({ nodeChecks, serviceChecks }: SessionChecks): boolean {
  return serviceChecks.length === 0 && nodeChecks.every((check) => check === nodeCheck);
}

function placeOf(id: string | null): Place {
  return id === null ? allSessions : sessionAt(id);
}

function entryOf(row: KeyValue): SessionEntry | null {
  const session = decodeSession(row.value);
  return session === null ? null : { session, createIndex: row.createRevision };
}

/** Returns a version 4 UUID (RFC 9562, section 5.4). */
function randomUuid(fillRandom: FillRandom): string {
  const bytes = Buffer.from(fillRandom(new Uint8Array(16)));
  bytes.writeUInt8(0x40 | (bytes.readUInt8(6) & 0x0f), 6);
  bytes.writeUInt8(0x80 | (bytes.readUInt8(8) & 0x3f), 8);
  return bytes.toString("hex").replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

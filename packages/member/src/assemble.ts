/**
 * Assembles a member from its seams, identically in production and in simulation.
 */

import { definiteError } from "@quorate/foundation/member-error";
import type { StateMachine } from "@quorate/foundation/state-machine";
import type { NodeId, Random } from "@quorate/raft";
import type { IsolationMark, RecordFile, Volume } from "@quorate/storage";
import { TransportError, type TransportHandlers } from "@quorate/transport";
import { type SelfForming, SelfManagement } from "./autopilot/self-management.ts";
import { type Entrance, Newcomer } from "./bootstrap/newcomer.ts";
import { type MemberClock, nextIteration } from "./clock.ts";
import {
  Bootstrap,
  decodeBootstrapRequest,
  encodeBootstrapResponse,
  foundingTimeOf,
  unnumbered,
} from "./cluster/bootstrap.ts";
import { forgetfulMark, inquireNobody } from "./cluster/isolation.ts";
import type { Inquired } from "./cluster/look-up.ts";
import { PeerServer } from "./cluster/peer-server.ts";
import { publish } from "./cluster/publisher.ts";
import { sendRemovalNotice } from "./cluster/removal-notice.ts";
import { type CustomTransport, completeLog, completeTransport } from "./custom-seams.ts";
import type { SourcedEvent } from "./event.ts";
import type { IdentityGuard } from "./identity/identity-guard.ts";
import { memberIdOf, voterListId } from "./ids.ts";
import { untilMayFound, whileEmpty } from "./life-cycle/entrance.ts";
import type { Decision, LifeCycle } from "./life-cycle/life-cycle.ts";
import { type MemberOutcome, RestartRequest } from "./life-cycle/outcome.ts";
import { waitingForRoom } from "./loop/disk-space/wait-at-start.ts";
import { Engine } from "./loop/engine.ts";
import { LinkErrors } from "./loop/link-errors.ts";
import { Scrubber } from "./loop/scrubber.ts";
import type { LostMajorityPlugIn } from "./lost-majority-plug-in.ts";
import { Member } from "./member.ts";
import type { CompleteLog, LogPlace, MemberLog } from "./member-log.ts";
import { completeLimits, type MemberLimits } from "./options.ts";
import { decodePromises, decodeQuestion, encodeMessage } from "./peer-discovery/messages.ts";
import { type FormingSettings, namesToJoin } from "./peer-discovery/settings.ts";
import { requestKind } from "./peer-requests.ts";
import { DamageWatch, type RepairSeams } from "./repair/damage-watch.ts";
import { answerRepairRequest } from "./repair/repair-source.ts";
import { type ClusterOrigin, checkOrigin, type FirstMember, makeFirstState } from "./replica/first-state.ts";
import { Replica } from "./replica/replica.ts";
import { describeMember } from "./replica/roster.ts";
import { checkNewMember, latestSnapshot, loadReplica } from "./replica/state-loading.ts";
import { type StartLimits, throwIfAborted, withStartSignal } from "./start-signal.ts";
import { encodeTail, noTail } from "./tail-survey.ts";
import { resolveTiming, restMs, type Timing, type TimingProfile, tickMs } from "./timing.ts";
import type { MemberTracer } from "./tracer.ts";

/** A rest delays the news of a lost peer. The serving lease of a shorter grace period has no margin for that. */
const restGraceMsMin = 14_000;

/** A peer as it is named in a member's settings. */
export type PeerSpec = {
  /** Default: derived from token and name; see `memberIdOf`. */
  readonly id?: NodeId;
  /** May be empty if `id` is given, for a member that was added without a name and has not started yet. */
  readonly name: string;
  /** `host:port`; the first that works is used. */
  readonly addresses: readonly string[];
  /** A joining member does not wait for a learner's response. Default `voter`. */
  readonly role?: "voter" | "learner";
};

/** The settings of a member that are independent of its runtime. */
export type MemberSettings<Result> = FormingSettings &
  StartLimits & {
    /** Unique in the cluster, and never reusable if the ID is derived from it. */
    readonly name: string;
    /** This member's ID, if it is not derived from token and name: see `newMemberId`, `lookUp`. */
    readonly id?: NodeId;
    /** Same for all members; keeps clusters apart. Default `quorate`. */
    readonly token?: string;
    /**
     * `host:port` of every member of a new cluster, this one included, or of some members of the one to join. Required unless `join`
     * has names.
     */
    readonly peers?: Readonly<Record<string, string>> | readonly PeerSpec[];
    /** The URLs at which clients reach this member, published to the others after its start. Default: none. */
    readonly clientUrls?: readonly string[];
    /** Rejects additions and removals that would leave no quorum of started, reachable members. Default true. */
    readonly strictReconfig?: boolean;
    /**
     * Names of the other nodes, as `HOST` or `HOST:PORT`; each stands for all its A, AAAA or SRV records. A member without data then
     * joins their cluster or bootstraps one with them (see `bootstrapExpect`), and the autopilot manages it. `true` means that this
     * member was added to a running cluster with `addMember`. Default false.
     */
    readonly join?: boolean | string | readonly string[];
    /**
     * The initial state that each durable state machine of a new cluster already holds; the same on all members. Default:
     * empty. Ignored after bootstrap.
     */
    readonly origin?: ClusterOrigin;
    readonly stateMachine: StateMachine<Result>;
    /** Default `default`: elections after 150–300 ms, heartbeats every 50 ms. */
    readonly profile?: TimingProfile;
    readonly timing?: Partial<Timing>;
    readonly limits?: Partial<MemberLimits>;
    /** Whether reads may rely on the leader's lease; the same on all members. Default false. */
    readonly leaseReads?: boolean;
    /**
     * Whether an idle cluster sends only two heartbeats a second, once all its members have this setting. A silent failure of an idle
     * cluster's member is then noticed about half a second later. Default false.
     */
    readonly restWhenIdle?: boolean;
    /** Records traces; see `MemberTracer`. Default: none. */
    readonly tracer?: MemberTracer;
    /** Receives every event from the start. */
    readonly onEvent?: (event: SourcedEvent) => void;
    /**
     * Also emits an event for each message that the core receives or queues. These are the bulk of all events. Default
     * true.
     */
    readonly messageEvents?: boolean;
  };

/** The opened dependencies of a member, such as its clock, random source, transport and log. */
export type MemberSeams = {
  /** The member that the links and log belong to, if the seams know that better than the settings. */
  readonly id?: NodeId;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly random: Random;
  /** A transport that has not been started. */
  readonly transport: CustomTransport;
  readonly logPlace: LogPlace;
  /** Receives from the owner of the links why members are unreachable. Default: none. */
  readonly troubles?: LinkErrors;
  /** The addresses that the links advertise for this member. */
  readonly advertised?: readonly string[];
  /** Whether the system chose the port in `advertised`, so that it differs at every start. @internal */
  readonly isPortChosen?: boolean;
  /** Persists that an operator isolated this member. Default: a restart ends the isolation. */
  readonly isolationMark?: IsolationMark;
  /**
   * Sends an anonymous inquiry to an address, which is the only way to reach an isolated member. Default: unavailable.
   */
  readonly inquire?: (address: string, question: Uint8Array) => Promise<Inquired>;
  /** Required if `join` has names. @internal */
  readonly forming?: SelfForming & { readonly record: RecordFile; readonly close?: () => void };
  /** Absent if the member has no data directory. Required if `join` has names. @internal */
  readonly life?: LifeCycle;
  /** Absent if the transport cannot reach other clusters. @internal */
  readonly guard?: IdentityGuard;
  /**
   * Called on every founder of an empty cluster, before the first state is captured. Temporary members all get the same time in
   * microseconds, and others null. All get the same `isLocked`: whether the state is to admit no client until it has been set up.
   * @internal
   */
  readonly onFounding?: (foundedAtUs: number | null, isLocked: boolean) => void;
  /** Absent if lost members are never given up without an operator. @internal */
  readonly lostMajority?: LostMajorityPlugIn | undefined;
  /** The account of the volume of a durable state. Default: that of the log. @internal */
  readonly volume?: Volume;
  /** Absent if the member does not repair itself. @internal */
  readonly repairs?: RepairSeams | undefined;
};

/**
 * Starts a member with the given dependencies and takes ownership of them.
 * @throws MemberError `refused` if its disk is empty but the cluster knows it; `invalid` for invalid settings.
 */
export async function assembleMember<Result>(
  settings: MemberSettings<Result>,
  seams: MemberSeams,
): Promise<Member<Result>> {
  try {
    return await withStartSignal(seams.clock, settings, (signal) => assemble({ ...settings, signal }, seams));
  } catch (error) {
    await closeLinks(seams);
    throw error;
  }
}

/** Closes the network seams. @internal */
export async function closeLinks({ transport, guard, forming }: MemberSeams): Promise<void> {
  forming?.close?.();
  guard?.close();
  await transport.close();
}

async function assemble<Result>(
  settings: MemberSettings<Result>,
  seams: MemberSeams,
): Promise<Member<Result>> {
  const { forming = null, life } = seams;
  const transport = completeTransport(seams.transport);
  const token = settings.token ?? "quorate";
  const derivedId = memberIdOf(token, settings.name);
  const id = seams.id ?? settings.id ?? derivedId;
  const listeners = new Set<(event: SourcedEvent) => void>();
  if (settings.onEvent !== undefined) listeners.add(settings.onEvent);
  const { tracer = null } = settings;
  if (tracer !== null) listeners.add((event) => tracer.note(event));
  const emit = (event: SourcedEvent): void => {
    for (const listener of listeners) listener(event);
  };
  const gate = new Gate();
  const { promise: failed, resolve: reportFailure } = Promise.withResolvers<Error>();
  const outcome = Promise.withResolvers<MemberOutcome>();
  transport.start(gate.handlers());
  let log: CompleteLog | null = null;
  try {
    throwIfAborted(settings.signal, "it had not begun");
    if (forming === null && namesToJoin(settings.join) !== null)
      throw definiteError(
        "invalid",
        "joining by name needs real sockets and a data directory; use startMember",
      );
    const limits = completeLimits(settings.limits ?? {});
    const timing = resolveTiming(settings.profile ?? "default", settings.timing);
    // The members of a restored cluster are given.
    const isSelfForming = forming !== null && life !== undefined && settings.origin === undefined;
    const needsPortRecorded = forming === null && seams.isPortChosen === true;
    const infos = isSelfForming
      ? []
      : initialMembers(settings, token, id).map((info) =>
          needsPortRecorded && info.id === id ? { ...info, addresses: seams.advertised ?? [] } : info,
        );
    const mark = seams.isolationMark ?? forgetfulMark();
    const isIsolated = await mark.isSet();
    // Before it can be taken for one of them.
    if (isIsolated) transport.isolate(true);
    transport.setPeers(addressesOf(infos, id));
    const nonce = seams.random.below(Number.MAX_SAFE_INTEGER);
    const { foundsLocked = false, foundingRefusal: refusal = null } = settings;
    const bootstrap = new Bootstrap({
      self: id,
      transport,
      clock: seams.clock,
      nonce,
      listed: infos,
      origin: settings.origin?.content ?? "",
      foundsLocked,
      life,
      isJoining: settings.join === true,
      signal: settings.signal,
      removal: () => seams.troubles?.removal ?? null,
      onWaiting: (event) => emit({ source: "member", event }),
    });
    const onWaiting = ({ reason: cause, text }: Decision): void =>
      emit({
        source: "member",
        event:
          cause === "ambiguous-cluster"
            ? { kind: "membership", step: "identity-conflict", message: text, cause }
            : { kind: "join-waiting", reason: text, cause },
      });
    const { clock, random, wallNow } = seams;
    const opened = isSelfForming
      ? await openOrEnter(
          seams,
          settings,
          new Newcomer({
            ...forming,
            isIdGiven: settings.id !== undefined,
            foundsLocked,
            refusal: forming.expect === 0 ? null : refusal,
            life,
            clock,
            random,
            wallNow,
            signal: settings.signal,
            expiry: seams.lostMajority?.forNewcomer(forming.self) ?? null,
            onWaiting,
            emit: (event) => emit({ source: "member", event }),
          }),
          gate,
        )
      : {
          ...(await openLog(seams, settings, bootstrap, gate, onWaiting)),
          founders: settings.join === true ? null : infos,
          isLocked: foundsLocked,
        };
    log = opened.log;
    for (const { kind, file, offset, what } of log.warnings) {
      const message = `${file}${offset === null ? "" : ` at byte ${offset}`}: ${what}`;
      emit({ source: "member", event: { kind: "recovered", message, repair: kind } });
    }
    const replica = new Replica<Result>(settings.stateMachine, limits.sessionsMax);
    const origin = opened.isNew ? (settings.origin ?? null) : null;
    const isOld =
      origin === null &&
      (await loadReplica(
        replica,
        log,
        () => nextIteration(seams.clock),
        (restore) =>
          waitingForRoom(
            seams.volume ?? opened.log.volume,
            {
              clock: seams.clock,
              signal: settings.signal,
              emit: (event) => emit({ source: "member", event }),
            },
            restore,
          ),
      ));
    if (!isOld && opened.founders !== null) {
      const incarnation = opened.incarnation ?? unnumbered;
      const foundedAtUs = foundingTimeOf(incarnation);
      if (origin === null) seams.onFounding?.(foundedAtUs, opened.isLocked);
      if (foundedAtUs !== null) emit({ source: "member", event: { kind: "started-empty" } });
      await makeFirstState(replica, log, opened.founders, incarnation, origin, opened.isLocked);
    }
    const graceMs = forming?.placement.recoverAfterMs ?? Number.POSITIVE_INFINITY;
    const mayRest = settings.restWhenIdle === true && timing.heartbeatTicks * tickMs < restMs;
    // Before the member takes part: a record that outlived the log would give its ID to an empty disk.
    await forming?.record.remove();
    const engine: Engine = new Engine({
      id,
      clock: seams.clock,
      random: seams.random,
      nonce,
      transport,
      log,
      linkErrors: seams.troubles ?? new LinkErrors(),
      advertised: seams.advertised ?? null,
      followsMoves: forming !== null || needsPortRecorded,
      replica,
      limits,
      timing,
      restTicks: mayRest && graceMs >= restGraceMsMin ? restMs / tickMs : 0,
      leaseReads: settings.leaseReads ?? false,
      tracer,
      incarnation: opened.incarnation,
      isRestarted: !opened.isNew,
      events: emit,
      messageEvents: settings.messageEvents ?? true,
      markUnused:
        ownsAllData(life) && namesAllVoters(infos, replica)
          ? () => life.directory.writeNote({ action: "discard" })
          : null,
      onFailure: (error) => {
        damage.noteFailure(error, (isRepairable) => {
          outcome.resolve({
            kind: isRepairable || error.cause instanceof RestartRequest ? "restart" : "failed",
            error,
          });
          reportFailure(error);
        });
        void closeLinks(seams);
      },
    });
    const damage = new DamageWatch(engine, seams.repairs ?? null);
    void engine.conditions.removal.promise
      .then(() => sendRemovalNotice(engine))
      .then(() => outcome.resolve({ kind: "removed" }));
    const { guard = null, lostMajority } = seams;
    const recovery =
      (forming &&
        life &&
        guard &&
        lostMajority?.forMember({
          engine,
          life,
          forming,
          wallNow,
          isNew: guard.isNew,
          ended: guard.ended,
        })) ??
      null;
    life?.noteRunning({
      isIsolated: () => engine.conditions.isIsolated,
      isDamaged: () => damage.isStopping,
      holds: recovery,
    });
    tracer?.attach(id, (peer, type, bytes) => transport.note(peer, type, bytes));
    const server = new PeerServer(
      engine,
      seams.wallNow,
      settings.strictReconfig ?? true,
      {
        mark,
        inquire: seams.inquire ?? inquireNobody,
      },
      (deps) => new SelfManagement(deps, forming, guard, recovery),
      (request) => answerRepairRequest(engine, request),
    );
    const scrubber = new Scrubber(engine, (cause) => damage.stopFor(cause));
    engine.conditions.polled.push(scrubber);
    if (isIsolated) engine.conditions.isolate(true);
    if (replica.applied > 0) engine.links.follow();
    gate.open(server);
    engine.start();
    announce(engine, settings, id === derivedId);
    const close = async (): Promise<void> => {
      await closeLinks(seams);
      await scrubber.stop();
      await damage.idle();
      await opened.log.close();
    };
    return new Member({
      name: settings.name,
      engine,
      server,
      damage,
      listeners,
      close,
      failed,
      outcome: outcome.promise,
      life: life ?? null,
      needsPortRecorded,
    });
  } catch (error) {
    await closeLinks(seams);
    await log?.close();
    throw error;
  }
}

/**
 * Opens the log. A new log is created only when the other members agree that this member never had one, which also
 * yields the cluster incarnation. The same applies to an existing log that was never written to.
 */
async function openLog<Result>(
  seams: MemberSeams,
  { stateMachine, join, origin, signal, foundingRefusal }: MemberSettings<Result>,
  bootstrap: Bootstrap,
  gate: Gate,
  onWaiting: (step: Decision) => void,
): Promise<{ readonly log: CompleteLog; readonly incarnation: number | null; readonly isNew: boolean }> {
  const { logPlace: place, life } = seams;
  const log = await place.open();
  if (log !== null && (join === true || !isUntouched(log)))
    return { log: completeLog(log), incarnation: null, isNew: false };
  try {
    if (origin === undefined) checkNewMember(stateMachine);
    else checkOrigin(stateMachine.durable ?? null, origin);
    const empty = origin === undefined ? life : undefined;
    const refusal = empty === undefined || join === true ? undefined : foundingRefusal;
    // Only the archive could still show that a cluster exists.
    if (refusal !== undefined && empty?.settings.autoRecover !== true)
      throw definiteError("refused", refusal);
    const found = await whileEmpty(empty, signal, async () => {
      gate.noteEmpty(bootstrap);
      const incarnation = await bootstrap.find();
      if (empty !== undefined && join !== true)
        await untilMayFound(empty, incarnation, seams, onWaiting, signal);
      if (refusal !== undefined && empty?.next().kind === "found") throw definiteError("refused", refusal);
      return incarnation;
    });
    return { log: completeLog(log ?? (await place.create())), incarnation: found, isNew: true };
  } catch (error) {
    await log?.close();
    throw error;
  }
}

type OpenedLog = Awaited<ReturnType<typeof openLog>> & {
  /** The first members, if this one has to create the cluster's first state. */
  readonly founders: readonly FirstMember[] | null;
  readonly isLocked: boolean;
};

/** Opens the log of a self-forming member. A node that has never taken part first founds a cluster or joins one. */
async function openOrEnter<Result>(
  { id, logPlace, transport, forming, life }: MemberSeams,
  { stateMachine, signal }: MemberSettings<Result>,
  newcomer: Newcomer,
  gate: Gate,
): Promise<OpenedLog> {
  const promises = await forming?.record.read();
  const log = await logPlace.open();
  const isEntering = promises && decodePromises(promises).id === id;
  if (log !== null && !(isEntering && isUntouched(log)))
    return { log: completeLog(log), incarnation: null, isNew: false, founders: null, isLocked: false };
  await log?.close();
  checkNewMember(stateMachine);
  gate.noteNewcomer(newcomer);
  const entrance: Entrance = await whileEmpty(life, signal, () => newcomer.run());
  const members = "founders" in entrance ? entrance.founders : entrance.members;
  transport.setPeers(new Map(members.map((member) => [member.id, member.addresses])));
  return {
    log: completeLog((await logPlace.open()) ?? (await logPlace.create())),
    incarnation: entrance.incarnation,
    isNew: true,
    founders:
      "founders" in entrance ? entrance.founders.map((founder) => ({ ...founder, isVoter: true })) : null,
    isLocked: "founders" in entrance && entrance.isLocked === true,
  };
}

/** Whether this is a static member with a store. An application keeps the state of its own machine elsewhere. */
function ownsAllData(life: LifeCycle | undefined): life is LifeCycle {
  return life?.settings.isStatic === true && life.directory.paths.dataDir !== life.directory.paths.logDir;
}

/** A member with data may be started with an incomplete list. Without its data, it would bootstrap another cluster from that list. */
function namesAllVoters<Result>(infos: readonly FirstMember[], { roster }: Replica<Result>): boolean {
  const voters = infos.flatMap(({ id, isVoter }) => (isVoter ? [id] : []));
  return roster.hadVoters(voterListId(voters, roster.origin));
}

/** Whether a member stopped between making its log and its first state. */
function isUntouched(log: MemberLog): boolean {
  return log.storage.lastIndex() === 0 && latestSnapshot(log).metadata.index === 0;
}

/** Nothing was done, so the caller may retry. */
function starting(): TransportError {
  return new TransportError("refused", "this member is starting", false);
}

/** Serves only bootstrap requests until the engine runs. @internal */
export class Gate {
  private inner: ReturnType<PeerServer["handlers"]> | null = null;
  private snapshotter: PeerServer["snapshotter"] | null = null;
  private bootstrap: Bootstrap | null = null;
  private newcomer: Newcomer | null = null;

  noteNewcomer(newcomer: Newcomer): void {
    this.newcomer = newcomer;
  }

  /** This member has no data, so it knows no other member. */
  noteEmpty(bootstrap: Bootstrap): void {
    this.bootstrap = bootstrap;
  }

  open(server: PeerServer): void {
    this.inner = server.handlers();
    this.snapshotter = server.snapshotter;
  }

  handlers(): TransportHandlers {
    return {
      onMessage: (message) => this.inner?.onMessage(message),
      onNote: (peer, bytes) => this.inner?.onNote(peer, bytes),
      onUnreachable: (peer) => this.inner?.onUnreachable(peer),
      onSnapshotResult: (peer, ok) => this.inner?.onSnapshotResult(peer, ok),
      onSnapshotProgress: (peer, stored, total) => this.inner?.onSnapshotProgress(peer, stored, total),
      onRequest: async (peer, kind, bytes, ...rest) => {
        if (this.inner !== null) return this.inner.onRequest(peer, kind, bytes, ...rest);
        // This member's state is unknown until its log is open, so the requester must retry.
        if (kind === requestKind.freshness && this.bootstrap !== null)
          return encodeBootstrapResponse(this.bootstrap.answer(peer, decodeBootstrapRequest(bytes)));
        if (kind === requestKind.tail && this.bootstrap !== null) return encodeTail(noTail, null);
        throw starting();
      },
      onInquiry: async (bytes) => {
        if (this.inner !== null) return this.inner.onInquiry(bytes);
        const question = this.newcomer && decodeQuestion(bytes);
        const status = question && this.newcomer?.answer(question);
        if (!status) throw starting();
        return encodeMessage(status);
      },
      onIsolatedInquiry: async (bytes) => {
        if (this.inner === null) throw starting();
        return this.inner.onIsolatedInquiry(bytes);
      },
      snapshotSource: { open: (peer, snapshot) => this.needSnapshotter().open(peer, snapshot) },
      snapshotSink: { begin: (_peer, offer) => this.needSnapshotter().receive(offer) },
    };
  }

  private needSnapshotter(): PeerServer["snapshotter"] {
    if (this.snapshotter === null) throw definiteError("stopped", "this member is starting");
    return this.snapshotter;
  }
}

/** The members that the settings name. @throws MemberError `invalid` */
function initialMembers<Result>(
  settings: MemberSettings<Result>,
  token: string,
  self: NodeId,
): readonly FirstMember[] {
  const infos = peerSpecs(settings.peers).map(({ id, name, addresses, role }): FirstMember => {
    if (id === undefined && name === "")
      throw definiteError("invalid", `the peer at ${addresses.join(", ")} needs a name or an id`);
    const derived = name === settings.name ? self : memberIdOf(token, name);
    return { id: id ?? derived, name, addresses, isVoter: role !== "learner" };
  });
  if (settings.join !== true && !infos.some(({ id }) => id === self)) {
    throw definiteError(
      "invalid",
      `peers must name this member (${settings.name}) too, or join must be true or have names; peers are ${infos.map(describeMember).join(", ") || "none"}`,
    );
  }
  const byId = new Map<NodeId, string>();
  for (const { id, name } of infos) {
    const other = byId.get(id);
    if (other !== undefined)
      throw definiteError(
        "invalid",
        `the names ${other} and ${name} produce the same ID; rename one of them`,
      );
    byId.set(id, name);
  }
  return infos;
}

/** Normalizes both forms of the `peers` setting. */
export function peerSpecs(peers: MemberSettings<unknown>["peers"] = []): readonly PeerSpec[] {
  if (isList(peers)) return peers;
  return Object.entries(peers).map(([name, address]) => ({ name, addresses: [address] }));
}

function isList(peers: MemberSettings<unknown>["peers"]): peers is readonly PeerSpec[] {
  return Array.isArray(peers);
}

/**
 * Publishes the member's name and client URLs, unless the roster has them: a named member's ID derives from its name.
 */
function announce<Result>(
  engine: Engine,
  { name, clientUrls }: MemberSettings<Result>,
  isNameKnown: boolean,
): void {
  if (isNameKnown && clientUrls === undefined) return;
  publish(engine, { name, clientUrls: clientUrls ?? null }).catch((error: unknown) =>
    engine.fail("this member could not publish its name", error),
  );
}

function addressesOf(infos: readonly FirstMember[], self: NodeId): ReadonlyMap<NodeId, readonly string[]> {
  return new Map(infos.filter(({ id }) => id !== self).map(({ id, addresses }) => [id, addresses]));
}

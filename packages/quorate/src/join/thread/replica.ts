/**
 * The replica that owns a data directory. It runs servers under the supervisor, and routes the application's calls to them. While the
 * cluster needs no further member, the start waits, and calls go through another replica. Time and servers are passed in, so that the
 * simulator runs this too.
 */

import type { Server } from "@quorate/daemon";
import { type Ending, supervise, untilCurrent } from "@quorate/daemon/embedded";
import { type Clock, pause } from "@quorate/foundation";
import { InitHandler, type Member, type ReplicaRole, type SourcedEvent } from "@quorate/member";
import type { ServerOptions } from "@quorate/server";
import type { Note, Report } from "../calls/call-link.ts";
import type { CallRouter } from "../calls/call-router.ts";
import { LocalCalls } from "../calls/local-calls.ts";
import { findRoute, type RelayDeps } from "../calls/operator-relay.ts";
import { ServedLinks } from "../calls/served-links.ts";
import type { RunRecord } from "../directory/data-fate.ts";
import { type EndedProcess, freeHolds } from "../holds/free-holds.ts";
import { HoldTimeout } from "../holds/hold-timeout.ts";
import { isTag } from "../holds/process-leases.ts";
import { type ClusterStatus, stateOf, statusOf, withoutMember } from "../protocol/cluster-status.ts";
import { ClientRole } from "./client-role.ts";
import { findUnreported } from "./unreported-schedules.ts";

export type ReplicaDeps = Pick<ReplicaRole, "isTemporary" | "asClient"> & {
  readonly name: string;
  /** Whether it founds a cluster only on an order. Default false. */
  readonly awaitsInit?: boolean;
  readonly clock: Clock;
  readonly router: CallRouter;
  /** The replica keeps it up to date. */
  readonly record: RunRecord;
  /** Starts a server that does not exit on failure. */
  readonly start: (
    options: Required<
      Pick<ServerOptions, "signal" | "onEvent" | "onMember" | "replica" | "awaitsInit" | "init">
    >,
  ) => Promise<Server>;
  /** Lists the processes of this directory that are proven to have ended. `forget` is called when they have no lease left. Never rejects. */
  readonly findEnded: () => Promise<readonly (EndedProcess & { readonly forget: () => void })[]>;
  /** Called once, with the client URLs, when calls are served. */
  readonly onReady: (urls: readonly string[]) => void;
  /** Called with every change. */
  readonly onStatus: (status: ClusterStatus) => void;
  /** Called every second while a stop hands over, or waits for the work of other processes. That wait has no limit. */
  readonly onStaying?: () => void;
};

const refreshEveryMs = 1000;
/** How long a start waits for holds to be freed, and a stop for the remaining times of the leases to be recorded. */
const leasesWaitMs = 1000;
/** How long an exit waits for that, and for the calls of other processes. */
const exitWaitMs = 200;
/** Far less than any raise. While an entry is applied, the revision may be slightly ahead of the index. */
const skipMin = 1000;

/** The record of a replica that has not started. */
export function newRunRecord(): RunRecord {
  return { wasReady: false, hasVote: true, hadGuests: false, isStranded: false, cluster: "waits" };
}

export class Replica {
  readonly links: ServedLinks;
  /** Takes the orders of `quorate init`. */
  readonly init: InitHandler;
  private isExiting = false;
  private isClosing = false;
  private isStaying = false;
  private readonly deps: ReplicaDeps;
  private readonly stopping = new AbortController();
  /** The member while it serves this process. */
  private member: Member<unknown> | null = null;
  private server: Server | null = null;
  /** Whether that member has caught up. */
  private isCurrent = false;
  /** Null until the replica is about to stop; then whether it leaves for good. */
  private isLeaving: boolean | null = null;
  private client: ClientRole | null = null;
  private published = "";
  private cancelRefresh = (): void => undefined;
  private isRefreshDue = false;
  private handoverFailure: string | null = null;
  private checkpointLeases = (): Promise<void> => Promise.resolve();
  private readTokenFloor = (): number => 0;
  private tokenFloor = 0;
  private readonly holdTimeout: HoldTimeout;
  private status = withoutMember("this replica is starting");
  /** See {@link freeHolds}. Null unless the member is current. */
  private freeHolds: ((ended: EndedProcess) => Promise<boolean>) | null = null;
  private checkpointing = Promise.resolve();

  constructor(deps: ReplicaDeps) {
    this.deps = deps;
    this.init = new InitHandler(deps.clock);
    this.holdTimeout = new HoldTimeout(deps.clock, (status) => this.publish(status, []));
    this.links = new ServedLinks(deps.router, deps.clock);
    this.links.publish({ name: deps.name });
    this.links.onReport = (report) => this.report(report);
    this.links.onGuest = () => void this.freeEnded();
  }

  /** Connects the command line to the members from now on. */
  serveCommands(
    place: Pick<Note, "peers" | "folder" | "prefix">,
    explainStart: () => string,
    openTunnel: RelayDeps["openTunnel"],
  ): void {
    const deps: RelayDeps = {
      ...{ name: this.deps.name, openTunnel },
      server: () => this.server,
      knownMembers: () => this.client?.members ?? [],
      explain: () => {
        const [state, start] = [this.status.message || "no member responds", explainStart()];
        return start === "" || start.endsWith(state) ? state : `${state}; ${start}`;
      },
    };
    this.links.publish(place);
    this.links.findRoute = (note) => findRoute(deps, note);
  }

  /** Takes a report of this process's application, or of a process that it serves. */
  report({ sample, meter, endedTag }: Report): void {
    if (isTag(endedTag)) void this.free({ tag: endedTag });
    const { server } = this;
    if (server === null && (sample ?? meter) !== undefined)
      this.client?.report({ ...(sample && { sample }), ...(meter && { meter }) });
    if (sample !== undefined) server?.schedules.note(sample);
    if (meter === undefined) return;
    server?.locks.note(meter);
    server?.shards.note(meter);
  }

  /** Updates the metric of the schedules on which no process reports. Never rejects. */
  async checkSchedules(wallMs: number): Promise<void> {
    const { server } = this;
    if (server === null || !this.isCurrent) return;
    const found = [...server.schedules.prefixes].map((prefix) =>
      findUnreported(server, prefix, wallMs).catch(() => []),
    );
    server.schedules.setUnreported((await Promise.all(found)).flat());
  }

  /** Runs until {@link stop}. Resolves to null, or to why the member has kept its vote. Rejects if a start or the member fails. */
  async run(): Promise<string | null> {
    const result = await supervise({
      start: (options) => this.start(options),
      serve: (server, ending) => this.serve(server, ending),
      ...{ rejoins: true, signal: this.stopping.signal },
    });
    this.holdTimeout.cancel();
    // The application may outlive its member, and start another.
    if (result.kind === "failed") await result.server.stop().catch(() => undefined);
    if ("error" in result) throw result.error;
    await this.links.dismiss();
    this.deps.record.isStranded ||= this.handoverFailure !== null;
    return this.handoverFailure;
  }

  /**
   * Does what a kill would prevent: begins the handover, and has the archive brought up to date. Calls are served until {@link stop},
   * however late that comes. A member that other processes share leaves only if they all do.
   */
  depart(isPermanent: boolean): void {
    this.isClosing = true;
    this.server?.flushArchive();
    this.deps.record.isStranded = this.status.state === "unavailable";
    this.beginDeparture(isPermanent);
  }

  private beginDeparture(isPermanent: boolean): void {
    if (this.isLeaving === null) this.checkpointing = this.checkpointLeases();
    this.isLeaving ??= isPermanent;
    this.client?.announceClose();
    this.beginHandover(this.member);
  }

  /** With guests, the departure becomes permanent only at the stop. */
  private beginHandover(member: Replica["member"]): void {
    const { isLeaving } = this;
    if (isLeaving !== null) member?.handover?.begin(isLeaving && !this.links.has("guest"));
  }

  /** Like {@link stop}, for a process that exits and may be restarted: the handover is short, and the member stays listed. */
  exit(): void {
    this.isExiting = true;
    this.member?.handover?.exit();
    this.stop();
  }

  stop(): void {
    this.deps.record.hadGuests = this.links.has("guest");
    this.beginDeparture(false);
    this.stopping.abort();
    this.client?.end();
  }

  private async start(options: Required<Pick<ServerOptions, "signal" | "onMember">>): Promise<Server> {
    const { clock, router, isTemporary, asClient, awaitsInit = false } = this.deps;
    const client = new ClientRole(router, clock, (status) => this.followMember(status));
    const replica: ReplicaRole = {
      ...{ isTemporary, asClient },
      serve: (tunnel, keep) => this.links.accept(tunnel, this.isCurrent ? "client" : null, keep),
      hasClosingClients: () => this.links.hasClosingClients(),
      isClosing: () => this.isClosing,
      actAsClient: (members, openTunnel) => client.act(members, openTunnel),
      knownMembers: () => client.members,
      knownTerms: () => this.holdTimeout.terms,
    };
    const onEvent = (sourced: SourcedEvent): void => {
      const { kind } = sourced.event;
      if (sourced.source === "member" && /^(?:membership|leader-changed|peer-|quorum-|isolated)/.test(kind))
        this.refreshSoon();
      if (sourced.source !== "member" || sourced.event.kind !== "join-waiting") return;
      const { cause, reason } = sourced.event;
      if (cause === "awaits-init") this.publish({ ...withoutMember(reason), reason: cause }, []);
      else if (this.status.reason === "awaits-init") this.publish(withoutMember(reason), []);
    };
    this.client = client;
    if (this.isLeaving !== null) client.announceClose();
    const started = new AbortController();
    let isRemoved = false;
    const onMember: typeof options.onMember = (member) => {
      void member.outcome.then(({ kind }) => (isRemoved = kind === "removed"));
      options.onMember(member);
      void this.watchStart(member, started.signal);
    };
    try {
      return await this.deps.start({ ...options, onEvent, onMember, replica, awaitsInit, init: this.init });
    } catch (error) {
      client.end();
      // Until a peer confirms the removal, every start ends like this one.
      if (isRemoved) await pause(clock, refreshEveryMs, this.stopping.signal);
      throw error;
    } finally {
      started.abort();
    }
  }

  /** A start waits for a leader for several elections. Meanwhile, this reports which members it needs. */
  private async watchStart(member: Member<unknown>, signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await pause(this.deps.clock, refreshEveryMs, signal))
      if (member.describeOutage() !== null) this.publish(statusOf(member), []);
  }

  /** Serves calls until the member fails, is removed, or has handed over for a stop. */
  private async serve(server: Server, ending: Promise<Ending>): Promise<void> {
    const { clock, router } = this.deps;
    const { storeMember } = server;
    const { member } = storeMember;
    const { signal } = this.stopping;
    const calls = new LocalCalls(server, (response) => {
      // The notice must arrive before any response that could grant a lower token, or a slot that has run.
      const isOutdated =
        !this.isCurrent || (this.status.holds?.hasLapsed === true && member.logAccess.fenceReason() === null);
      if (isOutdated || this.readTokenFloor() > this.tokenFloor) this.refresh();
      router.respond(response);
    });
    const [over, stopped] = [new AbortController(), new AbortController()];
    this.member = member;
    this.server = server;
    this.links.publish({ memberId: member.id.toString(16) });
    this.readTokenFloor = () => 0;
    this.checkpointLeases = () => storeMember.checkpointLeases();
    if (this.isExiting) member.handover?.exit();
    this.beginHandover(member);
    router.route(calls);
    this.client?.end();
    this.refresh();
    const current = untilCurrent(storeMember, over.signal, clock).then(() =>
      over.signal.aborted ? undefined : member.life?.beforeServing(),
    );
    if ((await Promise.race([ending, current])) === undefined) {
      this.isCurrent = true;
      // An earlier skip may be that of a recovery, which holds survive.
      this.readTokenFloor = followTokenFloor(storeMember.store);
      this.freeHolds = (ended) => freeHolds(storeMember, ended, clock, stopped.signal);
      this.refresh();
      const prepared = this.waitFor(this.freeEnded(), leasesWaitMs);
      if ((await Promise.race([ending, prepared])) === undefined) this.reportReady(server.urls);
    }
    await ending;
    over.abort();
    if (signal.aborted) {
      this.isStaying = true;
      // Guests that close at the same time must be known before the handover decides whether this member stays for them.
      if (!this.isExiting)
        member.handover?.begin((await this.links.untilGuestsLeave()) && this.isLeaving === true);
      this.handoverFailure = (await member.handover?.complete()) ?? null;
      this.isStaying = false;
      const { voters, votersOutgoing } = member.status().config;
      this.deps.record.hasVote = [...voters, ...votersOutgoing].includes(member.id);
      await this.links.dismiss(this.isExiting ? exitWaitMs : undefined);
      await this.waitFor(this.checkpointing, this.isExiting ? exitWaitMs : leasesWaitMs);
    } else if (member.life?.peers === "older-cluster") {
      const status = withoutMember(member.life.explain("older-cluster"));
      this.publish({ ...status, reason: "older-cluster", holds: { hasYielded: true } }, []);
    } else {
      const holds = { hasYielded: member.life?.contents.verdict === "outdated" };
      this.publish({ ...withoutMember("this replica's member is restarting"), holds }, []);
    }
    stopped.abort();
    this.freeHolds = null;
    this.member = null;
    this.server = null;
    this.isCurrent = false;
    this.cancelRefresh();
    router.drop(calls);
  }

  /** Frees the holds of the processes that have used this directory, and have ended. Never rejects. */
  async freeEnded(): Promise<void> {
    await Promise.all(
      (await this.deps.findEnded()).map(async (ended) => (await this.free(ended)) && ended.forget()),
    );
  }

  /** Resolves to false if nobody serves this replica. A client does not learn the result, so after a failure the holds expire. */
  private async free(ended: EndedProcess): Promise<boolean> {
    if (this.freeHolds !== null) return this.freeHolds(ended);
    if (this.member !== null || this.status.state === "unavailable" || !("tag" in ended)) return false;
    this.client?.report({ endedTag: ended.tag });
    return true;
  }

  private async waitFor(work: Promise<unknown>, timeoutMs: number): Promise<void> {
    const done = new AbortController();
    void work.then(() => done.abort());
    await pause(this.deps.clock, timeoutMs, done.signal);
  }

  private followMember(status: ClusterStatus): void {
    if (this.member !== null) return;
    const wasServed = this.status.state !== "unavailable";
    this.publish(status, []);
    if (status.state === "unavailable") return;
    if (!wasServed) void this.freeEnded();
    this.reportReady([]);
  }

  private reportReady(urls: readonly string[]): void {
    this.init.noteServing();
    if (this.deps.record.wasReady) return;
    this.deps.record.wasReady = true;
    this.links.publish({ urls });
    this.deps.onReady(urls);
  }

  /** An event's listener must not call the member. */
  private refreshSoon(): void {
    if (this.isRefreshDue || this.member === null) return;
    this.isRefreshDue = true;
    this.cancelRefresh();
    this.cancelRefresh = this.deps.clock.setTimer(() => this.refresh(), 0);
  }

  private refresh(): void {
    const { member, links } = this;
    this.cancelRefresh();
    this.isRefreshDue = false;
    if (member === null) return;
    this.cancelRefresh = member.periodicTimers.setTimer(() => this.refresh(), refreshEveryMs);
    if (this.isStaying) this.deps.onStaying?.();
    this.tokenFloor = this.readTokenFloor();
    const prospects = member.life?.prospects();
    const origin = prospects?.origin;
    this.publish(
      {
        ...statusOf(member, this.server?.storeMember.store.alarms, this.server?.portsProblem),
        ...(origin && { origin }),
        holds: {
          tokenFloor: this.tokenFloor,
          resumedAtMs: member.life?.resumedAtMs(),
          ...prospects,
        },
      },
      addressesOf(member),
    );
    if (links.has("client") && member.hasRoom()) links.invite();
  }

  private publish(status: ClusterStatus, members: readonly string[]): void {
    const text = JSON.stringify([status, members]);
    if (text === this.published) return;
    this.published = text;
    this.status = status;
    if (status.members.some(({ isTemporary }) => !isTemporary)) this.deps.record.cluster = "has-disks";
    else if (status.members.length > 0)
      this.deps.record.cluster = status.holds?.terms === undefined ? "waits" : "recovers";
    this.holdTimeout.note(status);
    this.links.publish(members.length === 0 ? { status } : { status, members });
    this.deps.onStatus(status);
  }
}

/** One address of each member that may be running, in the order in which to try them. */
function addressesOf(member: Member<unknown>): string[] {
  const order = ["running", "stopping", "unreachable"];
  return member
    .status()
    .peers.filter((peer) => order.includes(stateOf(peer)))
    .toSorted((one, other) => order.indexOf(stateOf(one)) - order.indexOf(stateOf(other)))
    .flatMap(({ addresses }) => addresses.slice(0, 1));
}

/**
 * Returns a function that gives a revision within the store's latest skip from now on, or 0. An entry adds at most one revision unless
 * it skips some, so this also notices a skip that has arrived in a snapshot.
 */
function followTokenFloor(store: Server["storeMember"]["store"]): () => number {
  let [floor, lastRevision, lastIndex] = [0, store.revision, store.appliedIndex];
  return () => {
    const { revision, appliedIndex } = store;
    const unexplained = revision - (appliedIndex - lastIndex);
    if (unexplained > lastRevision + skipMin) floor = unexplained;
    [lastRevision, lastIndex] = [revision, appliedIndex];
    return floor;
  };
}

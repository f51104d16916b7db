/**
 * Heartbeats for all instances of this process, over one stream to one member.
 *
 * An incarnation's TTL counts from when its last acknowledged heartbeat was sent, by this process's monotonic clock,
 * because the member cannot have received it earlier. Heartbeats are due every third of the TTL. An unacknowledged one
 * is repeated, and after three the client fails over, which leaves time for two more members before the incarnation can
 * expire. An instance that needs time to stop gives up earlier, and sends twice as many heartbeats so that it still
 * outlasts an election.
 */

import { ClientError, type Random, type SessionStream, type StreamSession } from "@quorate/client";
import {
  type RegisteredInstance,
  ReportRequest,
  type ReportResponse,
  registryService,
} from "@quorate/etcd-api";
import { StallRecord } from "@quorate/etcd-client/stall";
import { type Clock, deadlineClock, pause } from "@quorate/foundation";
import type { Health } from "@quorate/registry";
import type { Context } from "../settings.ts";
import type { Application, Incarnation } from "./backend.ts";

/** The stream to the member that receives this process's heartbeats. */
export type Place = SessionStream<ReportRequest>;

/** The TTL check that removes an instance whose heartbeats stop. */
export const lifeCheck = "ttl";
/** The check for the state that it reports. */
export const stateCheck = "state";

/** The number of unacknowledged heartbeats after which another member is tried. */
const missesMax = 3;
/** A response may take this fraction of the TTL … */
const patienceShare = 1 / 12;
/** … but no less than this … */
const patienceMsMin = 50;
/** … and no more. */
const patienceMsMax = 5_000;

/** All incarnations of this process, and the stream that they share. */
export class Heartbeats {
  private readonly context: Context;
  private readonly hasStateCheck: boolean;
  private readonly incarnations = new Map<string, ReportedIncarnation>();
  private session: StreamSession<ReportRequest, ReportResponse> | null = null;
  private stream: Place | null = null;
  /** The stream that has had a response. Instances that are registered at its member send their heartbeats there. */
  private place = Promise.withResolvers<Place>();
  private isPlaced = false;
  private trouble: ClientError | null = null;
  private readonly closing = new AbortController();

  /** `hasStateCheck`: instances have {@link stateCheck} besides {@link lifeCheck}. */
  constructor(context: Context, hasStateCheck: boolean) {
    this.context = context;
    this.hasStateCheck = hasStateCheck;
  }

  /** The member that receives this process's heartbeats. Throws ClientError `unavailable` if none is found in time. */
  async found(timeoutMs: number): Promise<Place> {
    this.session ??= this.open();
    const over = new AbortController();
    const late = pause(
      deadlineClock(this.context.clock),
      timeoutMs,
      AbortSignal.any([over.signal, this.closing.signal]),
    );
    const place = await Promise.race([this.place.promise, late]);
    over.abort();
    if (place !== undefined) return place;
    if (this.closing.signal.aborted) throw new ClientError("closed", "the registry is closed");
    throw (
      this.trouble ??
      new ClientError("unavailable", "no member of the registry responds", { isTransient: true })
    );
  }

  /**
   * Starts the heartbeats. Resolves when the member has received the first; from then on it probes the instance if this
   * process disconnects. `sentMs`: when the registration was sent.
   */
  async begin(
    application: Application,
    record: RegisteredInstance | null,
    sentMs: number,
  ): Promise<Incarnation> {
    if (this.closing.signal.aborted)
      throw new ClientError("closed", "the registry is closed", { outcome: "unknown" });
    const { clock, random } = this.context;
    const { id } = application.registration;
    const incarnation = new ReportedIncarnation({ application, record, sentMs, clock, random }, this);
    this.incarnations.get(id)?.lose(`${id} was registered again by this process`);
    this.incarnations.set(id, incarnation);
    incarnation.beat();
    await incarnation.heard;
    return incarnation;
  }

  /**
   * Sends a heartbeat if a stream is open, and returns the number of responses to expect. Called only by incarnations.
   */
  send({ id, fence, usesOwnTtlChecks }: ReportedIncarnation, status: Health, output: string): number {
    const { stream, context } = this;
    if (stream === null) return 0;
    const report = { namespace: context.namespace, id, fence };
    if (status === "passing" || !this.hasStateCheck || usesOwnTtlChecks) {
      stream.send(ReportRequest.create({ ...report, status, output }));
      return 1;
    }
    // The heartbeat shows that the instance is alive, whatever its health. Only silent instances are removed.
    stream.send(ReportRequest.create({ ...report, check: lifeCheck }));
    stream.send(ReportRequest.create({ ...report, check: stateCheck, status, output }));
    return 2;
  }

  /** The member does not respond. Called only by incarnations. */
  giveUp(): void {
    this.stream?.leave("does not respond to heartbeats");
  }

  /** An incarnation has ended. Called only by incarnations. */
  forget(incarnation: ReportedIncarnation): void {
    if (this.incarnations.get(incarnation.id) === incarnation) this.incarnations.delete(incarnation.id);
  }

  close(): void {
    this.closing.abort();
    for (const incarnation of this.incarnations.values()) incarnation.end();
    this.session?.close();
    this.stream = null;
  }

  private open(): StreamSession<ReportRequest, ReportResponse> {
    return this.context.client.rpcSession(
      registryService.methods.report,
      {
        onOpen: (stream) => {
          this.stream = stream;
          // An empty report tests whether the member responds.
          stream.send(ReportRequest.create({ namespace: this.context.namespace }));
          for (const incarnation of this.incarnations.values()) incarnation.beat();
        },
        onMessage: (response) => this.receive(response),
        onInterrupted: (error) => this.interrupt(error),
      },
      { prefersLeader: true },
    );
  }

  private interrupt(trouble: ClientError): void {
    this.stream = null;
    this.trouble = trouble;
    if (this.isPlaced) this.place = Promise.withResolvers();
    this.isPlaced = false;
    for (const incarnation of this.incarnations.values()) incarnation.interrupted();
  }

  private receive({ id, fence, verdict }: ReportResponse): void {
    if (this.stream !== null && !this.isPlaced) {
      this.isPlaced = true;
      this.place.resolve(this.stream);
    }
    const incarnation = this.incarnations.get(id);
    // A late response may be about the previous incarnation.
    if (fence === incarnation?.fence) incarnation.answered(verdict);
  }
}

/** The dependencies of a {@link ReportedIncarnation}. */
type IncarnationDeps = {
  readonly application: Application;
  readonly record: RegisteredInstance | null;
  readonly sentMs: number;
  readonly clock: Clock;
  readonly random: Random;
};

/** One incarnation that is kept alive by heartbeats. */
class ReportedIncarnation implements Incarnation {
  readonly id: string;
  readonly fence: number;
  readonly record: RegisteredInstance | null;
  readonly usesOwnTtlChecks: boolean;
  readonly signal: AbortSignal;
  /** Resolves when the first heartbeat is accepted or the incarnation ends. */
  readonly heard: Promise<void>;
  private readonly noteHeard: () => void;
  private readonly ttlMs: number;
  /** How long the incarnation lasts without a response. */
  private readonly holdMs: number;
  private readonly intervalMs: number;
  private readonly clock: Clock;
  private readonly heartbeats: Heartbeats;
  private readonly stalls = new StallRecord();
  private readonly controller = new AbortController();
  private status: Health;
  private output: string;
  /** When the last acknowledged heartbeat was sent. */
  private heldSinceMs: number;
  private dueMs = Number.POSITIVE_INFINITY;
  /** Until the second report. Processes that were started together do not report together. */
  private nextMs: number;
  /** When the unacknowledged heartbeats were sent, oldest first. */
  private sentMs: number[] = [];
  /** Heartbeats since the last response. */
  private misses = 0;
  /** Consecutive responses from members that do not know the instance. */
  private strangers = 0;
  private cancelTimer: () => void = () => undefined;

  constructor({ application, record, sentMs, clock, random }: IncarnationDeps, heartbeats: Heartbeats) {
    const { ttlMs, stopMs } = application;
    this.id = application.registration.id;
    this.fence = record?.fence ?? 0;
    this.record = record;
    this.usesOwnTtlChecks = application.usesOwnTtlChecks;
    this.status = application.health;
    this.output = application.output;
    this.ttlMs = ttlMs;
    this.holdMs = ttlMs - stopMs;
    this.intervalMs = this.holdMs / (stopMs > 0 ? 6 : 3);
    this.clock = clock;
    this.heartbeats = heartbeats;
    this.signal = this.controller.signal;
    ({ promise: this.heard, resolve: this.noteHeard } = Promise.withResolvers<void>());
    this.heldSinceMs = sentMs;
    this.nextMs = this.intervalMs * random();
  }

  get expiresAtMs(): number {
    return this.heldSinceMs + this.ttlMs;
  }

  report(status: Health, output: string): void {
    this.status = status;
    this.output = output;
    this.beat();
  }

  end(): void {
    this.cancelTimer();
    this.heartbeats.forget(this);
    this.noteHeard();
    if (!this.signal.aborted)
      this.controller.abort(new ClientError("closed", `${this.id} has stopped reporting`));
  }

  /** Reports, if there is a member to report to. */
  beat(): void {
    if (this.isOver()) return;
    const nowMs = this.clock.now();
    const answers = this.heartbeats.send(this, this.status, this.output);
    if (answers > 0) this.misses += 1;
    for (let at = 0; at < answers; at++) this.sentMs.push(nowMs);
    this.arm();
  }

  /** The outstanding heartbeats will get no response. */
  interrupted(): void {
    // After a process pause, a new timer would run behind those of the application.
    if (this.isOver()) return;
    this.sentMs = [];
    this.misses = 0;
    this.dueMs = Number.POSITIVE_INFINITY;
    this.arm();
  }

  /** Handles a member's response to a heartbeat. */
  answered(verdict: string): void {
    const sentMs = this.sentMs.shift();
    this.misses = 0;
    // After a process pause, late responses may confirm a period that is already over.
    if (sentMs === undefined || this.isOver()) return;
    if (verdict === "taken") {
      this.noteHeard();
      this.heldSinceMs = sentMs;
      this.strangers = 0;
      this.dueMs = sentMs + this.nextMs;
      this.nextMs = this.intervalMs;
    } else if (verdict === "unknown-instance" && this.strangers + 1 < missesMax) {
      // The registration may not have reached this member yet.
      this.strangers += 1;
      this.dueMs = this.clock.now() + this.patienceMs;
    } else {
      this.lose(`${this.id} is gone from the registry`);
      return;
    }
    this.arm();
  }

  /** Whether the incarnation may have expired. Reads the clock, because timers do not run while a process is paused. */
  private isOver(): boolean {
    if (this.signal.aborted) return true;
    if (this.clock.now() < this.heldSinceMs + this.holdMs) return false;
    const stall = this.stalls.explain(this.clock.now(), this.heldSinceMs, this.holdMs);
    const why = stall === null ? "" : `, because ${stall}`;
    this.lose(
      `${this.id} may be gone from the registry: no report was acknowledged for ${Math.round(this.holdMs)} ms${why}`,
    );
    return true;
  }

  lose(why: string): void {
    this.cancelTimer();
    this.heartbeats.forget(this);
    this.noteHeard();
    this.controller.abort(new ClientError("lease-lost", why));
  }

  private get patienceMs(): number {
    return Math.min(patienceMsMax, Math.max(patienceMsMin, this.ttlMs * patienceShare));
  }

  private arm(): void {
    this.cancelTimer();
    const lastSentMs = this.sentMs.at(-1);
    const nextMs = lastSentMs === undefined ? this.dueMs : lastSentMs + this.patienceMs;
    const waitMs = Math.min(nextMs, this.heldSinceMs + this.holdMs) - this.clock.now();
    this.stalls.noteTimer(this.clock.now(), this.clock.now() + waitMs, this.heldSinceMs);
    this.cancelTimer = this.clock.setTimer(() => this.tick(), Math.max(0, waitMs));
  }

  private tick(): void {
    if (this.isOver()) return;
    if (this.misses >= missesMax) this.heartbeats.giveUp();
    else this.beat();
  }
}

/**
 * One process of the ownership protocol as a value, for the exploration. Its steps run the real `Ownership` against a `MemoryBucket`: they
 * replay the operation in progress from its start, and are computed only once.
 */

import assert from "node:assert/strict";
import { type BucketLink, lostRequest, MemoryBucket } from "@quorate/testkit/memory-bucket";
import { ceilingsAbove, emptyHead, type Head } from "../src/format/head.ts";
import { Objects } from "../src/format/objects.ts";
import { ArchiveError, type Bucket, type StoredObject } from "../src/index.ts";
import { Ownership } from "../src/ownership.ts";

export type Operation = "read" | "renew" | "release" | "disarm" | "claim";

export type Rules = {
  /** In units of the explored time. */
  readonly leaseMs: number;
  readonly ignoresConditions?: boolean;
  readonly claimsAtOnce?: boolean;
};

/** A content of the head. */
export type Version = {
  readonly id: number;
  readonly stored: StoredObject | null;
  readonly head: Head | null;
};

/** What a process has allowed a cluster: to serve until a time, and to issue revisions and terms in `[lo, hi)`. */
export type Grant = {
  readonly untilMs: number;
  readonly revisions: readonly [number, number];
  readonly terms: readonly [number, number];
};

/** `on` is the version against which the request was executed; null if the process gets an error. */
type Response = { readonly on: number | null; readonly atMs: number };

type ProcessState = {
  readonly name: string;
  readonly cluster: string;
  readonly mayClaim: boolean;
  /** The fields of its `Ownership` before the operation in progress. */
  readonly fields: object;
  /** The write ID of a head that it has seen expire. Like the recovery note, it survives a crash. */
  readonly expired: string | null;
  readonly writes: number;
  readonly grants: Readonly<Record<string, Grant>>;
  /** The clusters whose claims have returned true, and false. */
  readonly won: readonly string[];
  readonly lost: readonly string[];
  readonly running: {
    readonly operation: Operation;
    readonly atMs: number;
    readonly responses: readonly Response[];
  } | null;
};

export type Process = ProcessState & { readonly id: number };

/** A request that waits for the bucket. */
type Held = { readonly apply: () => unknown; readonly settle: (isExecuted: boolean) => void };

export class Processes {
  readonly none: Version = { id: 0, stored: null, head: null };
  private readonly rules: Rules;
  private readonly versions: Version[] = [this.none];
  private readonly states = new Map<string, Process>();
  private readonly steps = new Map<string, Process>();
  private readonly effects = new Map<string, Version>();

  constructor(rules: Rules) {
    this.rules = rules;
  }

  create(name: string, cluster: string, mayClaim: boolean): Process {
    return this.intern({
      name,
      cluster,
      mayClaim,
      fields: {},
      expired: null,
      writes: 0,
      grants: {},
      won: [],
      lost: [],
      running: null,
    });
  }

  /** The operations that production may begin in this state. */
  enabled({ fields, cluster, mayClaim, expired, running }: Process): readonly Operation[] {
    if (running !== null) return [];
    const { head } = fields as Partial<Ownership>;
    if (head === undefined) return ["read"];
    const operations: Operation[] = ["read"];
    if (head === null || head.cluster === cluster) operations.push("renew", "release");
    if (head?.cluster === cluster && head.leaseMs > 0) operations.push("disarm");
    if (mayClaim && head !== null && (head.writeId === expired || this.rules.claimsAtOnce === true))
      operations.push("claim");
    return operations;
  }

  begin(process: Process, operation: Operation, atMs: number): Process | Promise<Process> {
    return this.step(`${process.id} ${operation} ${atMs}`, () => ({
      ...process,
      writes: process.writes + Number(operation !== "read"),
      running: { operation, atMs, responses: [] },
    }));
  }

  respond(process: Process, on: Version | null, atMs: number): Process | Promise<Process> {
    const running = process.running ?? assert.fail();
    return this.step(`${process.id} ${on?.id} ${atMs}`, () => ({
      ...process,
      running: { ...running, responses: [...running.responses, { on: on?.id ?? null, atMs }] },
    }));
  }

  /** The leases stay in the grants, because the other members may have shared them. */
  crash(process: Process): Process {
    const key = `${process.id}`;
    if (!this.steps.has(key)) this.steps.set(key, this.intern({ ...process, fields: {}, running: null }));
    return this.steps.get(key) as Process;
  }

  /** The head after the bucket has executed the request that `process` waits for. */
  execute(process: Process, before: Version): Version | Promise<Version> {
    const key = `${process.id} ${before.id}`;
    return (
      this.effects.get(key) ??
      this.replay(process).then(({ held, bucket, objects }) => {
        this.load(bucket, before);
        held?.apply();
        const stored = bucket.objects.get("head") ?? null;
        let after = this.versions.find((one) => one.stored?.etag === stored?.etag);
        if (after === undefined) {
          const body = objects.decode("head", (stored as StoredObject).bytes);
          after = {
            id: this.versions.length,
            stored,
            head: JSON.parse(Buffer.from(body).toString()) as Head,
          };
          this.versions.push(after);
        }
        this.effects.set(key, after);
        return after;
      })
    );
  }

  private step(key: string, next: () => ProcessState): Process | Promise<Process> {
    return (
      this.steps.get(key) ??
      this.replay(next()).then(({ state }) => {
        const process = this.intern(state);
        this.steps.set(key, process);
        return process;
      })
    );
  }

  private intern(state: ProcessState): Process {
    const key = JSON.stringify({ ...state, id: 0 });
    if (!this.states.has(key)) this.states.set(key, { ...state, id: this.states.size });
    return this.states.get(key) as Process;
  }

  private load(bucket: MemoryBucket, { stored }: Version): void {
    bucket.objects.clear();
    if (stored !== null) bucket.objects.set("head", stored);
  }

  /** Runs the operation until it ends, or sends a request that has no response yet. */
  private async replay(state: ProcessState) {
    const { operation, atMs, responses } = state.running ?? assert.fail();
    let nowMs = atMs;
    let next = Promise.withResolvers<Held>();
    const link: BucketLink = (_request, apply) =>
      new Promise((resolve, reject) =>
        next.resolve({
          apply,
          settle: (isExecuted) => (isExecuted ? resolve(apply()) : reject(lostRequest())),
        }),
      );
    const bucket = new MemoryBucket();
    const client = bucket.client(link);
    const careless: Bucket = { ...client, put: (key, bytes) => client.put(key, bytes) };
    // Time passes between the steps, so a timer may as well fire at once.
    const setTimer = (callback: () => void): (() => void) => {
      queueMicrotask(callback);
      return () => undefined;
    };
    const host = {
      clock: { now: () => nowMs, setTimer, defer: queueMicrotask },
      wallNow: () => 0,
      random: { below: () => (state.name.codePointAt(0) ?? 0) * 256 + state.writes },
    };
    const objects = new Objects(host, this.rules.ignoresConditions === true ? careless : client, []);
    const ownership = Object.assign(new Ownership(objects), state.fields);
    const ended = this.perform(state, operation, ownership);
    let reached = await Promise.race([next.promise, ended]);
    for (const response of responses) {
      assert.ok("settle" in reached);
      nowMs = response.atMs;
      next = Promise.withResolvers();
      this.load(bucket, this.versions[response.on ?? 0] as Version);
      reached.settle(response.on !== null);
      reached = await Promise.race([next.promise, ended]);
    }
    if (!("settle" in reached)) return { state: reached, held: null, bucket, objects };
    // A release gives the lease up before its request is sent.
    const grants = operation === "release" ? withLease(state, ownership.servesUntilMs) : state.grants;
    return { state: { ...state, grants }, held: reached, bucket, objects };
  }

  private async perform(
    state: ProcessState,
    operation: Operation,
    ownership: Ownership,
  ): Promise<ProcessState> {
    const { cluster } = state;
    const { leaseMs } = this.rules;
    const head = ownership.head ?? emptyHead(cluster);
    let { grants, expired, lost } = state;
    try {
      if (operation === "read") {
        await ownership.readAsOwner(cluster, leaseMs, ownership.remainingMs > 0);
        if (state.mayClaim && ownership.isExpired()) expired = ownership.head?.writeId ?? null;
      } else if (operation === "claim") {
        const successor = `${state.name}${state.writes}`;
        if (
          await ownership.claim(head, {
            cluster: successor,
            members: [],
            place: "",
            leaseMs,
            keptRevision: 0,
          })
        ) {
          const { revisionCeiling, termCeiling } = ceilingsAbove(
            head.revisionCeiling,
            head.termCeiling,
            leaseMs,
          );
          const grant: Grant = {
            untilMs: Number.NEGATIVE_INFINITY,
            revisions: [head.revisionCeiling, revisionCeiling],
            terms: [head.termCeiling, termCeiling],
          };
          grants = { ...grants, [successor]: grant };
          return {
            ...state,
            cluster: successor,
            fields: {},
            running: null,
            grants,
            won: [...state.won, successor],
          };
        }
        lost = [...lost, successor];
      } else if (operation === "disarm") await ownership.write({ ...head, leaseMs: 0, isReleased: false });
      else {
        // The owner has used up all that its ceilings allow.
        const ceilings = ceilingsAbove(head.revisionCeiling, head.termCeiling, leaseMs);
        const tip = { ...head.tip, cluster };
        const { revisions = [0], terms = [0] } = grants[cluster] ?? {};
        if (
          await ownership.renew(
            { ...head, ...ceilings, tip, leaseMs, isReleased: operation === "release" },
            leaseMs,
          )
        ) {
          const grant: Grant = {
            untilMs: leaseOf(state),
            revisions: [revisions[0], ceilings.revisionCeiling],
            terms: [terms[0], ceilings.termCeiling],
          };
          grants = { ...grants, [cluster]: grant };
        }
      }
    } catch (error) {
      if (!(error instanceof ArchiveError)) throw error;
    }
    // The times of its reads matter only for a claim.
    const omitted = state.mayClaim ? ["objects"] : ["objects", "sameSinceMs", "readAtMs"];
    const fields = Object.fromEntries(Object.entries(ownership).filter(([name]) => !omitted.includes(name)));
    grants = withLease({ ...state, grants }, Math.max(leaseOf(state), ownership.servesUntilMs));
    return { ...state, fields, grants, expired, lost, running: null };
  }
}

function leaseOf({ grants, cluster }: ProcessState): number {
  return grants[cluster]?.untilMs ?? Number.NEGATIVE_INFINITY;
}

function withLease({ grants, cluster }: ProcessState, untilMs: number): ProcessState["grants"] {
  return { ...grants, [cluster]: { revisions: [0, 0], terms: [0, 0], ...grants[cluster], untilMs } };
}

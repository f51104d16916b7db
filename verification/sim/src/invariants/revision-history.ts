/**
 * The store's expected history: every applied command, executed once and in log order by a model that shares no code with
 * the store. Responses, reads, watches and leases are compared with it.
 */

import {
  type AttributedCommand,
  type Command,
  decodeAttributed,
  encodeCommand,
  type Outcome,
  type Principal,
} from "@quorate/store";
import type { EventSeen, GroupSeen } from "@quorate/testkit/models";
import { type Due, denials, type ModelLease, StoreModel } from "@quorate/testkit/models";
import { hashOfBytes } from "../observe/log-chain.ts";
import type { Observation } from "../observe/observation.ts";
import { onePerRun, type SharedMemory } from "./checker.ts";

/** From when to when a lease was there. */
export type LeaseSpan = {
  readonly ttlSeconds: number;
  readonly fromUs: number;
  readonly fromIndex: number;
  /** Infinity while it is. */
  untilUs: number;
  untilIndex: number;
};

/** A lease when it was revoked. */
type RevokedLease = ModelLease & { readonly grantedAtUs: number };

/** What an entry did that was just applied for the first time. */
export type Step = {
  readonly index: number;
  readonly term: number;
  readonly command: Command;
  /** The hash of the command's bytes, without the caller. */
  readonly hash: number;
  /** The caller; null: an anonymous client. */
  readonly principal: Principal | null;
  readonly outcome: Outcome;
  /** Keys that it changed. */
  readonly events: readonly EventSeen[];
  /** Of a revocation: the lease as it was. */
  readonly revoked: RevokedLease | null;
};

const noEvents: readonly EventSeen[] = [];

export class RevisionHistory {
  readonly model = new StoreModel();
  /** Of each revision from 2 on, the entry that made it. */
  readonly indexes: number[] = [];
  /** The expected results of entries, by index; null if the model does not know. */
  private readonly dues: (Due | null | undefined)[] = [];
  private readonly lives = new Map<bigint, LeaseSpan[]>();
  private lastIndex = 0;
  private lastSeen: Observation | null = null;
  private lastStep: Step | null = null;

  /** Changes by revision, without gaps from revision 2 on. */
  get groups(): readonly GroupSeen[] {
    return this.model.groups;
  }

  /** The revision after the last step. */
  get revision(): number {
    return this.model.revision;
  }

  get compactRevision(): number {
    return this.model.compactRevision;
  }

  /**
   * Records an entry; null if it was already known or has no command. Repeating the call for the same observation returns
   * the same result.
   */
  take(observation: Observation & { readonly kind: "applied" }): Step | null {
    if (observation === this.lastSeen) return this.lastStep;
    this.lastSeen = observation;
    this.lastStep = this.takeNew(observation);
    return this.lastStep;
  }

  /** An entry's expected result on every member; null if unknown. */
  dueAt(index: number): Due | null {
    return this.dues[index] ?? null;
  }

  /** When a lease of this id was there. */
  livesOf(lease: bigint): readonly LeaseSpan[] {
    return this.lives.get(lease) ?? noLives;
  }

  /** Leases that are there behind an entry. */
  leasesAt(index: number): readonly bigint[] {
    const isThere = ({ fromIndex, untilIndex }: LeaseSpan): boolean =>
      fromIndex <= index && index < untilIndex;
    return [...this.lives].filter(([, lives]) => lives.some(isThere)).map(([id]) => id);
  }

  private takeNew({ entry, atUs }: Observation & { readonly kind: "applied" }): Step | null {
    const { index, term, data, outcome } = entry;
    if (index <= this.lastIndex) return null;
    this.lastIndex = index;
    const read = readCommand(data);
    if (read === null || outcome === null) return null;
    const { command, principal } = read;
    const { model } = this;
    const before = model.revision;
    const lease = command.kind === "lease-revoke" ? model.leases.get(command.id) : undefined;
    // Permissions are judged by themselves; here who is denied something changes nothing.
    const due = model.apply(command, !outcome.ok && denials.has(outcome.code) ? outcome.code : "");
    this.dues[index] = due;
    const isNew = model.revision > before;
    if (isNew) this.indexes.push(index);
    const events = isNew ? (model.groups.at(-1)?.events ?? noEvents) : noEvents;
    const isDone = due !== null && typeof due !== "string";
    if (isDone && command.kind === "lease-grant") this.begin(command.id, index, atUs);
    const revoked =
      isDone && command.kind === "lease-revoke" ? this.end(command.id, index, atUs, lease) : null;
    const hash = hashOfBytes(principal === null ? data : encodeCommand(command));
    return { index, term, command, hash, principal, outcome, events, revoked };
  }

  private begin(id: bigint, fromIndex: number, fromUs: number): void {
    const ttlSeconds = this.model.leases.get(id)?.ttlSeconds ?? 0;
    const open = Number.POSITIVE_INFINITY;
    const life = { ttlSeconds, fromUs, fromIndex, untilUs: open, untilIndex: open };
    const known = this.lives.get(id);
    if (known === undefined) this.lives.set(id, [life]);
    else known.push(life);
  }

  private end(id: bigint, index: number, atUs: number, lease: ModelLease | undefined): RevokedLease | null {
    const life = this.lives.get(id)?.at(-1);
    if (life === undefined || lease === undefined) return null;
    life.untilUs = atUs;
    life.untilIndex = index;
    return { ...lease, grantedAtUs: life.fromUs };
  }

  /** Position of the first group of a revision or later; O(1), since revisions have no gaps. */
  positionOf(revision: number): number {
    const first = this.groups[0]?.revision ?? 0;
    return Math.min(Math.max(0, revision - first), this.groups.length);
  }
}

const noLives: readonly LeaseSpan[] = [];

function readCommand(data: Uint8Array): AttributedCommand | null {
  if (data.length === 0) return null;
  try {
    return decodeAttributed(data);
  } catch {
    // A command that the store rejects as malformed changes nothing.
    return null;
  }
}

/** The history of a run. Its users share {@link historyMemory}, or pass the applied entries to it themselves. */
export const historyOf = onePerRun(() => new RevisionHistory());

/** Fills it. */
export const historyMemory: SharedMemory = {
  kinds: ["applied"],
  take(observation, ghost) {
    if (observation.kind === "applied") historyOf(ghost).take(observation);
  },
};

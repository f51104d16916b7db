/**
 * The IDs of effects, which providers use as idempotency keys. After a restore, a timer that fires again must repeat the IDs of its
 * effects, and no other effect may repeat one.
 *
 * So each timer has a seed. A proposed command derives it from its batch, which no restore repeats. A timer's command derives the seeds of
 * its timers, and the IDs of its effects, from its own timer's seed. The seed follows the encoded input, where release 0.8.0 ignores and
 * keeps it. Seeds and IDs are stored, so the rules here must not change.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { inputDigest, type Sha256 } from "../input-checksum.ts";
import { readValue } from "../value-codec.ts";
import type { Task } from "./task.ts";

/** What the IDs and seeds of one batch are made from. */
export type IdSource = {
  /** Differs between any two batches, also across a restore. */
  readonly batch: string;
  /** The prefix of the machine's keys, and the ID of its head. */
  readonly path: string;
  readonly headId: string;
  readonly sha256: Sha256;
};

/** 128 bits. As hexadecimal digits they fit wherever a UUID does. */
const idBytes = 16;

/** Names the tasks of one run of a command. */
export class TaskIds {
  private readonly source: IdSource;
  private readonly index: number;
  private readonly timer: Task | null;
  private seed: string | null = null;
  /** How many effects it has emitted, by what makes them equal. */
  private counts: Map<string, number> | null = null;

  /** `timer` is the one that has started the command, if any. */
  constructor(source: IdSource, index: number, timer: Task | null) {
    this.source = source;
    this.index = index;
    this.timer = timer;
  }

  /** The ID of the next effect. */
  ofEffect(name: string, input: Uint8Array): string {
    const { source, timer } = this;
    const content = timer === null ? "" : inputDigest(input, source.sha256) + name;
    const count = this.counts?.get(content) ?? 0;
    (this.counts ??= new Map()).set(content, count + 1);
    return hash(source, "effect", this.ownSeed(), source.path, content, count);
  }

  /** The seed of a timer. Its input and delay do not count, because they often depend on the time of the run. */
  ofTimer(key: string, command: string): Uint8Array {
    return bytesOf(hash(this.source, "timer", this.ownSeed(), key, command));
  }

  private ownSeed(): string {
    const { source, index, timer } = this;
    return (this.seed ??=
      timer === null ? `${source.batch} ${index}` : (storedSeedOf(timer) ?? deriveSeed(source, timer)));
  }
}

/** Migration: a timer of release 0.8.0 gets its seed stored before a failure changes its due time. Any other is returned as it is. */
export function withSeed(source: IdSource, timer: Task): Task {
  if (timer.attempts > 0 || storedSeedOf(timer) !== null) return timer;
  const seed = bytesOf(deriveSeed(source, timer));
  return { ...timer, input: new ByteWriter().raw(timer.input).raw(seed).copy() };
}

function storedSeedOf({ input }: Task): string | null {
  const reader = new ByteReader(input);
  readValue(reader);
  return reader.remaining < idBytes
    ? null
    : Array.from(reader.view(idBytes), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Migration: release 0.8.0 stores no seed. The due time tells its timer from one that was set at the same index before a restore, or in
 * another cluster. A failure there has overwritten that time, and the head then tells at least the machines apart.
 */
function deriveSeed(source: IdSource, { key, name, input, index, dueMs, attempts }: Task): string {
  const origin = attempts === 0 ? dueMs : source.headId;
  return hash(source, "former timer", key, name, source.sha256(input), index, origin);
}

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from({ length: idBytes }, (_, at) => Number.parseInt(hex.slice(2 * at, 2 * at + 2), 16));
}

function hash({ sha256 }: IdSource, ...parts: readonly (string | number)[]): string {
  return sha256(JSON.stringify(parts)).slice(0, 2 * idBytes);
}

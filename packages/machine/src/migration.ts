/**
 * Migrates a typed machine's state in steps, while commands may continue to change it.
 *
 * `migrate` gets a copy, because it may change its argument and then fail. Its result is copied too, which rejects what a snapshot could
 * not hold and leaves no reference to anything outside the state. Nothing is written to disk: after a crash, the log repeats the switch.
 */

import { crc32, crc32c } from "@quorate/foundation/bytes";
import { insideCommand } from "@quorate/foundation/command-scope";
import { classOf, type MachineVersion, versionsOf } from "./define-machine.ts";
import { StateDecoder, StateEncoder, type VersionedState } from "./machine-format.ts";

/** The elements that one step encodes: a few milliseconds of work. */
export const stepSizeMax = 8192;
/** A generator's work between two yields counts as so many elements. */
const yieldSize = 64;

/** Returns the size of each next step. Small first steps let a simulation pause even in a tiny state. */
export function stepSizes(first: number): () => number {
  let size = first;
  return () => {
    const step = size;
    size = Math.min(stepSizeMax, Math.ceil(size * 1.25));
    return step;
  };
}

type Migrate = (state: never) => unknown;
export type Prepare = (state: object) => void;

/** The functions that convert a state of a version to that of `machine`, in order. */
export function migrationsOf(from: number, machine: MachineVersion): readonly Migrate[] {
  return versionsOf(machine).flatMap(({ version, origin }) =>
    version > from && "migrate" in origin && origin.migrate !== null ? [origin.migrate] : [],
  );
}

/** A migrated state, its digest, and its sizes when encoded and in memory. Without any `migrate`, the state shares its value with the original. */
export type Migrated = Measures & { readonly state: VersionedState };

type Measures = { readonly digest: string; readonly bytes: number; readonly heapBytes: number };

type Steps<Result> = Generator<void, Result, undefined>;

/** One migration of the state as it was when this was created. */
export class Migration {
  /** Reads the original state, so it must learn of every change to it. */
  readonly source: StateEncoder;
  /** Identifies the original state. */
  readonly changeCount: number;
  private readonly nextSize: () => number;
  private readonly steps: Steps<Migrated>;
  private migrated: Migrated | null = null;
  private failure: { readonly error: unknown } | null = null;

  /** `prepare` changes the copy before the first `migrate` gets it. */
  constructor(
    state: VersionedState,
    changeCount: number,
    machine: MachineVersion,
    firstStepSize: number,
    prepare?: Prepare,
  ) {
    const renumbered = { version: Math.max(state.version, machine.version), value: state.value };
    this.source = new StateEncoder(renumbered, "the state");
    this.changeCount = changeCount;
    this.nextSize = stepSizes(firstStepSize);
    this.steps = this.run(renumbered, migrationsOf(state.version, machine), prepare);
  }

  get isDone(): boolean {
    return this.migrated !== null;
  }

  get hasFailed(): boolean {
    return this.failure !== null;
  }

  /** Does one step. Returns the result, or null while there are more. @throws what a migration throws */
  step(): Migrated | null {
    if (this.failure !== null) throw this.failure.error;
    try {
      this.migrated ??= insideCommand(() => this.steps.next()).value ?? null;
    } catch (error) {
      this.failure = { error };
      this.source.close();
      throw error;
    }
    return this.migrated;
  }

  /** Does all remaining steps. @throws what a migration throws */
  finish(): Migrated {
    for (;;) {
      const migrated = this.step();
      if (migrated !== null) return migrated;
    }
  }

  private *run(state: VersionedState, migrations: readonly Migrate[], prepare?: Prepare): Steps<Migrated> {
    if (migrations.length === 0) return { state, ...(yield* this.pipe(this.source, null)) };
    let copy = yield* this.copy(this.source);
    prepare?.(copy.state.value);
    for (const migrate of migrations) {
      const value = yield* this.call(migrate, copy.state.value);
      copy = yield* this.copy(new StateEncoder({ version: state.version, value }, "the migrated state"));
    }
    return copy;
  }

  private *call(migrate: Migrate, value: object): Steps<object> {
    let result = migrate(value as never);
    // The copy rejects a promise. Its own failure must not end the process.
    if (result instanceof Promise) result.catch(() => undefined);
    if (classOf(result) === "Generator") result = yield* this.resume(result as Generator);
    if (typeof result !== "object" || result === null)
      throw new TypeError(`migrate must return the new state as an object, not ${String(result)}`);
    yield;
    return result;
  }

  private *resume(generator: Generator<unknown, unknown>): Steps<unknown> {
    for (;;) {
      for (let left = this.nextSize(); left > 0; left -= yieldSize) {
        const next = generator.next();
        if (next.done === true) return next.value;
      }
      yield;
    }
  }

  private *copy(encoder: StateEncoder): Steps<Migrated> {
    const decoder = new StateDecoder("state");
    const measures = yield* this.pipe(encoder, decoder);
    return { state: decoder.finish().state, ...measures };
  }

  private *pipe(encoder: StateEncoder, decoder: StateDecoder | null): Steps<Measures> {
    const digest = new Digest();
    for (let chunk = encoder.next(this.nextSize()); chunk !== null; chunk = encoder.next(this.nextSize())) {
      digest.add(chunk);
      decoder?.write(chunk);
      yield;
    }
    return { digest: digest.text, bytes: encoder.bytes, heapBytes: encoder.heapBytes };
  }
}

/** The digest of an encoded state. Members of different releases compare it, so it must not change. */
export class Digest {
  private length = 0;
  private ieee = 0;
  private castagnoli = 0;

  add(chunk: Uint8Array): this {
    this.length += chunk.length;
    this.ieee = crc32(chunk, this.ieee);
    this.castagnoli = crc32c(chunk, this.castagnoli);
    return this;
  }

  get text(): string {
    return [this.length, this.ieee, this.castagnoli].map((part) => part.toString(16)).join("-");
  }
}

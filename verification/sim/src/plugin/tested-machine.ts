/**
 * Wraps a custom state machine inside a member: forwards each batch to it and reports what it does.
 *
 * The wrapper stresses the machine in three ways. Batch sizes vary with the run, which exposes a dependence on how commands
 * are grouped. Snapshot chunks are split anywhere and their buffers are reused, as the interface allows. Every snapshot is
 * immediately restored into a new machine.
 */

import { bytesToHex } from "@noble/hashes/utils.js";
import { errorMessage } from "@quorate/foundation";
import { decodeEntry, type MachineOutcome } from "@quorate/machine";
import type { Command, SnapshotReader, SnapshotWriter, StateMachine } from "@quorate/member";
import type { MachineSeen } from "../observe/observation.ts";
import { RunningHash } from "../observe/observation-hash.ts";
import type { See } from "../observe/witness.ts";
import type { SimulatedMachine } from "./simulated-machine.ts";
import { StrayInputs, type StraySources } from "./stray-inputs.ts";

/** Without `digest()` a look at the state takes a snapshot: a large one is taken after indexes that this divides. */
const largeEvery = 8;
const largeBytes = 4096;

type Threw = Extract<MachineSeen, { readonly kind: "machine-threw" }>["what"];

export class TestedMachine {
  /** What the member gets. */
  readonly stateMachine: StateMachine;
  private readonly definition: SimulatedMachine;
  readonly machine: StateMachine;
  private readonly see: See;
  private readonly stray: StrayInputs;
  /** The last command; 0 if there was none since the member started. */
  private lastIndex = 0;
  private isLarge = false;

  /** @throws what `create()` throws */
  constructor(definition: SimulatedMachine, see: See, sources: StraySources) {
    this.definition = definition;
    this.see = see;
    this.stray = new StrayInputs(sources);
    this.machine = this.guard("create", () => definition.create());
    const { machine } = this;
    const { results } = machine;
    this.stateMachine = {
      apply: (commands) => this.apply(commands),
      ...(definition.typed === undefined ? {} : { applySome: (commands) => this.apply(commands, true) }),
      snapshot: () => this.snapshot(),
      restore: () => this.restore(),
      digest: () => this.digest(),
      ...(results === undefined ? {} : { results }),
      checkCommand: (command) => machine.checkCommand?.(command),
      compareAs: (member) => machine.compareAs?.(member),
    };
  }

  /** Runs a query on it. */
  ask(query: (machine: StateMachine) => unknown): unknown {
    return this.guard("query", () => query(this.machine));
  }

  /** The member says of which index the snapshot was that it restored. */
  restoredAt(index: number): void {
    this.lastIndex = index;
    const digest = this.digest();
    this.see({ kind: "restored", index, digest, by: "snapshot" });
  }

  private apply(given: readonly Command[], mayStop = false): readonly unknown[] {
    const { machine } = this;
    const first = given[0];
    if (first === undefined) return [];
    this.stray.asked.clear();
    const results = this.guard(
      "apply",
      () => (mayStop ? machine.applySome?.(given) : null) ?? machine.apply(given),
      first.index,
    );
    for (const what of this.stray.asked) this.see({ kind: "machine-strayed", index: first.index, what });
    const commands = mayStop ? given.slice(0, results.length) : given;
    const last = commands.at(-1);
    if (last === undefined) return results;
    this.lastIndex = last.index;
    // The member will say what is wrong with it.
    if (results.length !== commands.length) return results;
    const digest = this.isLarge && last.index % largeEvery !== 0 ? "" : this.digest();
    for (const { index, term, data } of commands) {
      const entry = { index, term, data, outcome: null };
      this.see({ kind: "applied", entry, digest: index === last.index ? digest : "" });
    }
    for (const [position, { index, data }] of commands.entries()) {
      // The members propose switches, marks and reports themselves, so no client expects their results.
      if (this.definition.typed !== undefined && decodeEntry(data).request.kind !== "command") continue;
      const output = results[position];
      if (this.definition.typed !== undefined) this.rejectTasks(output as MachineOutcome, index);
      const result = this.guard("results.encode", () => resultText(this.machine, output), index);
      this.see({ kind: "machine-result", index, data, result, output });
    }
    return results;
  }

  /** Any other error only rejects its command. With this one, a run would pass without having tested the command. */
  private rejectTasks(outcome: MachineOutcome, index: number): void {
    const name =
      outcome.kind === "threw" && /^\w+(?= works only in cluster\.machine)/.exec(outcome.message)?.[0];
    if (typeof name !== "string") return;
    const message = `${name} works only in cluster.machine; add --host cluster`;
    this.see({ kind: "machine-threw", what: "apply", index, message });
  }

  private snapshot(): Uint8Array | SnapshotReader {
    const digest = this.digest();
    const copy = this.guard("snapshot", () => snapshotBytes(this.machine.snapshot()));
    const index = this.lastIndex;
    this.checkSnapshot(copy, index, digest);
    // Another one than was looked at: it is read bit by bit while the machine goes on.
    const snapshot = this.guard("snapshot", () => this.machine.snapshot());
    if (this.definition.typed === undefined || snapshot instanceof Uint8Array) return snapshot;
    const written: Uint8Array[] = [];
    let isPaused = false;
    return {
      next: () => {
        // An empty chunk ends the event-loop iteration.
        isPaused = !isPaused;
        const chunk = isPaused ? new Uint8Array(0) : this.guard("snapshot", () => snapshot.next());
        if (chunk === null) this.checkSnapshot(joinChunks(written), index, digest);
        else written.push(chunk.slice());
        return chunk;
      },
      close: () => snapshot.close(),
    };
  }

  private checkSnapshot(bytes: Uint8Array, index: number, digest: string): void {
    const fresh = this.guard("create", () => this.definition.create());
    const restored = this.guard("restore", () => {
      const writer = fresh.restore();
      writeInPieces(writer, bytes);
      writer.finish();
      return fingerprint(contentOf(fresh));
    });
    this.see({ kind: "machine-snapshot", index, digest, restored });
  }

  private restore(): SnapshotWriter {
    const writer = this.guard("restore", () => this.machine.restore());
    return {
      write: (chunk) => this.guard("restore", () => writeInPieces(writer, chunk)),
      finish: () => {
        this.guard("restore", () => writer.finish());
        this.lastIndex = 0;
      },
      abort: () => this.guard("restore", () => writer.abort()),
    };
  }

  /** The digest of the state; that of the snapshot's bytes if the machine has none. */
  private digest(): string {
    return this.guard("digest", () => {
      const content = contentOf(this.machine);
      this.isLarge = content instanceof Uint8Array && content.length > largeBytes;
      return fingerprint(content);
    });
  }

  private guard<Value>(what: Threw, callback: () => Value, index = this.lastIndex): Value {
    try {
      return this.stray.run(callback);
    } catch (error) {
      const message = errorMessage(error);
      this.see({ kind: "machine-threw", what, index, message });
      throw error;
    }
  }
}

/** A value that identifies a state, for comparisons. */
function contentOf(machine: StateMachine): string | Uint8Array {
  return machine.digest?.() ?? snapshotBytes(machine.snapshot());
}

function snapshotBytes(snapshot: Uint8Array | SnapshotReader): Uint8Array {
  if (snapshot instanceof Uint8Array) return snapshot.slice();
  const chunks: Uint8Array[] = [];
  for (let chunk = snapshot.next(); chunk !== null; chunk = snapshot.next()) chunks.push(chunk.slice());
  snapshot.close();
  return joinChunks(chunks);
}

function joinChunks(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/** Two pieces, from memory that means something else afterwards. */
function writeInPieces(writer: SnapshotWriter, bytes: Uint8Array): void {
  const half = bytes.length >>> 1;
  for (const piece of [bytes.subarray(0, half), bytes.subarray(half)]) {
    if (piece.length === 0) continue;
    const lent = piece.slice();
    writer.write(lent);
    lent.fill(0xaa);
  }
}

// --- states and results as short texts: equal where they are equal, and readable where that is possible

/** A digest of any text or bytes, in hexadecimal. 53 bits. */
function fingerprint(content: string | Uint8Array): string {
  const hash = new RunningHash();
  if (typeof content === "string") hash.text(content);
  else hash.bytes(content);
  return hash.value.toString(16).padStart(14, "0");
}

/** A result as the text that observations carry: as a session keeps it. */
export function resultText({ results }: StateMachine, result: unknown): string {
  if (results !== undefined) return bytesToHex(results.encode(result));
  if (result instanceof Uint8Array) return bytesToHex(result);
  return JSON.stringify(result) ?? "null";
}

const shownMax = 120;

/** A value for people. */
export function shown(value: unknown): string {
  const text = typeof value === "string" ? value : textOf(value);
  return text.length <= shownMax ? text : `${text.slice(0, shownMax)}…`;
}

function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return bytesToHex(value);
  try {
    return JSON.stringify(value) ?? String(value);
  } catch {
    // A bigint, or something that contains itself.
    return String(value);
  }
}

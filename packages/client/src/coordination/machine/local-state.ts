/**
 * One replica's state of a shared machine: a checkpoint, and the batches after it. It does no I/O.
 */

import { joinBytes } from "@quorate/foundation/bytes";
import {
  type AppliedBatch,
  applyBatch,
  type Batch,
  Digest,
  decodeBatch,
  MachineRunner,
  MigrationQueue,
} from "@quorate/machine";
import { versionsOf } from "@quorate/machine/define";
import { conflictOf } from "@quorate/machine/identity";
import type { KeyValue } from "../../keys/key-value.ts";
import type { MachineContext } from "./machine-context.ts";
import { type MachineHead, readHead, stateBytesMax } from "./machine-layout.ts";

/** A checkpoint before it is stored. */
export type EncodedState = {
  readonly chunks: readonly Uint8Array[];
  readonly bytes: number;
  readonly stateBytes: number;
  readonly digest: string;
};

/** The end of an epoch whose checkpoint is not stored yet. `encoded` is null until this replica has encoded its state there. */
export type Seal = {
  /** The epoch that begins. */
  readonly epoch: number;
  readonly batches: number;
  /** The weight of the log before it. */
  readonly logBytes: number;
  readonly done: Promise<EncodedState>;
  encoded: EncodedState | null;
};

const chunkBytes = 512 * 1024;
/** A key costs the store and an opening replica about as much as this many bytes. */
const keyOverheadBytes = 256;
const epochBytesMin = 256 * 1024;
/** The log may exceed two epochs by this much while a checkpoint is made. */
const spareLogBytes = 8 * 1024 * 1024;

/** A state of small objects takes about this many times its encoded size on the heap. */
const heapFactor = 5;

/** See the top of this file. */
export class LocalState {
  readonly runner: MachineRunner;
  readonly migrations: MigrationQueue;
  head: MachineHead;
  /** The head's key, as the store has it. */
  storedHead: KeyValue;
  /** The key of the latest batch after the checkpoint that was loaded. */
  lastBatch: KeyValue | null = null;
  /** How many batches the machine has applied since its creation. */
  batches: number;
  seal: Seal | null = null;
  private readonly context: MachineContext;
  /** The weight of this epoch: the size of its batches, or of what they have added to the state. */
  private logBytes = 0;
  /** What this epoch has removed from a full state. */
  private freedBytes = 0;
  /** An upper bound of the growth since the load, and its value at the start of this epoch. */
  private grownBytes = 0;
  private grownAtEpochBytes = 0;
  /** The latest measured size of the state, less the growth until then. */
  private baseBytes: number;

  /** The caller restores the runner from the checkpoint. Throws ClientError `machine-stopped`. */
  constructor(context: MachineContext, storedHead: KeyValue) {
    this.context = context;
    this.storedHead = storedHead;
    this.head = parseHead(context, storedHead);
    this.batches = this.head.checkpoint.batches;
    this.baseBytes = this.head.checkpoint.stateBytes;
    this.runner = new MachineRunner(context.definition);
    const owner = { isRunning: () => !context.serving.aborted, nextIteration: () => context.nextIteration() };
    this.migrations = new MigrationQueue(owner, this.runner, context.coordinator.clock);
  }

  get isFull(): boolean {
    return this.head.checkpoint.stateBytes > stateBytesMax;
  }

  /** Charges the state and the IDs to the memory budget. Until they are restored, pass their encoded size. Throws ClientError `machine-stopped`. */
  charge(ledgerBytes = 0): void {
    const stateBytes = Math.max(0, this.baseBytes + this.grownBytes);
    this.context.chargeState(heapFactor * (stateBytes + ledgerBytes) + this.runner.ledger.heapBytes);
  }

  /** Whether the epoch should end. A full state is measured again as soon as it may have room. */
  get isCheckpointDue(): boolean {
    // The estimate counts rewrites as growth, so it must not keep a state from growing for long.
    if (this.grownBytes - this.grownAtEpochBytes >= this.epochBytes / 4 && !this.context.hasMemory)
      return true;
    const excessBytes = this.head.checkpoint.stateBytes - stateBytesMax;
    return this.logBytes >= this.epochBytes || (this.isFull && this.freedBytes >= excessBytes);
  }

  /** Whether commands must wait for a checkpoint. */
  get isLogFull(): boolean {
    const { stateBytes } = this.head.checkpoint;
    const roomBytes = Math.min(2 * this.epochBytes, Math.max(this.epochBytes, stateBytesMax - stateBytes));
    return this.logBytes + (this.seal?.logBytes ?? 0) >= roomBytes + spareLogBytes;
  }

  /** In proportion to the checkpoint, so that its cost per command is constant. Near the limit, the state is measured more often. */
  private get epochBytes(): number {
    const { bytes, stateBytes } = this.head.checkpoint;
    return Math.max(epochBytesMin, bytes / 8, Math.min(bytes, (stateBytesMax - stateBytes) / 2));
  }

  /** Applies the next batch. Throws ClientError `machine-stopped`, before any of its commands has run. */
  apply(stored: KeyValue): { readonly batch: Batch; readonly applied: AppliedBatch | null } {
    const { runner, context } = this;
    const batch = decodeStored(context, `the key ${stored.keyText()}`, () => decodeBatch(stored.value));
    const lacking = batch.commands.find(({ name }) => !runner.has(name));
    if (lacking !== undefined)
      throw context.stoppedError(
        `another replica has run the command ${lacking.name}, which version ${runner.activeVersion} of this code lacks`,
        "deploy the code that has it",
        "missing-command",
      );
    const applied = applyBatch(runner, batch, stored.modRevision);
    const grownBytes = applied?.grownBytes ?? 0;
    this.logBytes += Math.max(stored.value.length + keyOverheadBytes, grownBytes);
    this.freedBytes -= Math.min(0, grownBytes);
    this.lastBatch = stored;
    this.batches++;
    this.grownBytes += grownBytes;
    return { batch, applied };
  }

  /** Begins to encode the present state as that at the start of an epoch. */
  beginEpoch(epoch: number): void {
    const done = encodeState(this.context, this.runner);
    const seal: Seal = { epoch, batches: this.batches, logBytes: this.logBytes, done, encoded: null };
    this.seal = seal;
    this.logBytes = 0;
    this.freedBytes = 0;
    const { grownBytes } = this;
    this.grownAtEpochBytes = grownBytes;
    const finish = (encoded: EncodedState): void => {
      seal.encoded = encoded;
      this.baseBytes = encoded.stateBytes - grownBytes;
      this.context.notify();
    };
    done.then(finish, (cause: unknown) =>
      this.context.stop(
        this.context.stoppedError(`its state cannot be encoded: ${String(cause)}`, "restart it"),
      ),
    );
  }

  /** Follows a write of the head. Returns false if the state must be loaded from the new checkpoint instead. */
  follow(storedHead: KeyValue): boolean {
    const { context, seal } = this;
    const head = parseHead(context, storedHead);
    const { checkpoint } = head;
    if (head.id !== this.head.id || head.version !== this.head.version) return false;
    if (checkpoint.id !== this.head.checkpoint.id) {
      if (seal?.epoch !== checkpoint.epoch) return false;
      this.seal = null;
      const compare = ({ digest }: EncodedState): void => {
        if (digest !== checkpoint.digest)
          context.stop(
            context.stoppedError(
              "its state differs from that of the majority at a checkpoint",
              divergenceRemedy,
              "diverged",
            ),
          );
      };
      if (seal.encoded === null) seal.done.then(compare, () => undefined);
      else compare(seal.encoded);
    }
    if (head.epoch > (this.seal ?? checkpoint).epoch) this.beginEpoch(head.epoch);
    this.head = head;
    this.storedHead = storedHead;
    return true;
  }
}

export const divergenceRemedy =
  "make the commands deterministic and the same on all replicas, and restart the replica";

/** Encodes a runner's state as it is at the call, one step in each event-loop iteration. Throws the reason for the end of `serving`. */
export async function encodeState(context: MachineContext, runner: MachineRunner): Promise<EncodedState> {
  const { ledger, state } = runner.snapshotParts();
  const digest = new Digest();
  const chunks: Uint8Array[] = [];
  let rest: Uint8Array = new Uint8Array(0);
  let [bytes, stateBytes] = [0, 0];
  try {
    for (;;) {
      const ofLedger = ledger.next().value;
      const piece = ofLedger ?? state.next();
      if (piece === null) break;
      bytes += piece.length;
      if (ofLedger === undefined) {
        stateBytes += piece.length;
        digest.add(piece);
      }
      for (rest = joinBytes(rest, piece); rest.length > chunkBytes; rest = rest.subarray(chunkBytes))
        chunks.push(rest.subarray(0, chunkBytes));
      await context.nextIteration();
      context.serving.throwIfAborted();
    }
  } finally {
    state.close();
  }
  return { chunks: [...chunks, rest], bytes, stateBytes, digest: digest.text };
}

/** Runs a decoder of stored bytes. Throws ClientError `machine-stopped`. */
export function decodeStored<Value>(context: MachineContext, what: string, decode: () => Value): Value {
  try {
    return decode();
  } catch (cause) {
    const remedy =
      "upgrade Quorate on this replica; if another program has changed the key, restore a backup";
    throw context.stoppedError(`${what} cannot be read: ${(cause as Error).message}`, remedy);
  }
}

function parseHead(context: MachineContext, stored: KeyValue): MachineHead {
  const head = decodeStored(context, `the key ${stored.keyText()}`, () => {
    const read = readHead(stored.text());
    if (read === null) throw new Error("it has an unknown format");
    return read;
  });
  const conflict = conflictOf(context.identity, head.identity);
  if (conflict !== null)
    throw context.stoppedError(
      `the store has ${conflict}`,
      "open each machine under its own name, or change a machine with upgrade()",
    );
  const { version } = head;
  const [oldest, newest] = [versionsOf(context.definition)[0].version, context.definition.version];
  if (version > newest)
    throw context.stoppedError(
      `version ${version} is active, but this code ends at version ${newest}`,
      "deploy the newer code, because a switch cannot be rolled back",
      "wrong-version",
    );
  if (version < oldest)
    throw context.stoppedError(
      `version ${version} is active, but this code begins at version ${oldest}`,
      `deploy code that still has version ${version} and upgrades from it`,
      "wrong-version",
    );
  return head;
}

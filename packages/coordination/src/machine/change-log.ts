/**
 * A state that is read from the log of changes. It needs no definition, so the command line uses it too.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import {
  ChangeState,
  type DecodedEntry,
  decodeChangeEntry,
  decodeOutcomes,
  readValue,
} from "@quorate/machine";
import type { Effect } from "./applied-entry.ts";
import type { MachineKeys } from "./machine-keys.ts";
import {
  type ChangeHead,
  endOf,
  entryName,
  type LogTotals,
  machineKeys,
  partKey,
  positionOf,
  positionPrefix,
} from "./machine-layout.ts";
import { ChunkWriter, chunkBytes, type PendingWrite, readCheckpoint } from "./stored-chunks.ts";

/** A key costs the store and an opening replica about as much as this many bytes. */
const keyOverheadBytes = 256;

/** An entry, with its name and its size. */
export type StoredEntry = { readonly name: string; readonly bytes: number; readonly entry: DecodedEntry };

/**
 * Loads a machine's checkpoint, and applies the entries of changes that follow it. Its methods throw ClientError, which is `machine-
 * stopped` for damaged keys.
 */
export class ChangeLog {
  readonly state: ChangeState;
  /** Of the latest entry. */
  tip: string;
  position: number;
  nowMs: number;
  totals: LogTotals;
  private readonly keys: MachineKeys;

  /** Loads the checkpoint alone. */
  static async restore(keys: MachineKeys, { checkpoint }: ChangeHead, revision: number): Promise<ChangeLog> {
    const { result, digest } = await readCheckpoint(keys, checkpoint, revision, ChangeState.restore());
    if (digest !== checkpoint.digest) throw keys.damagedError();
    return new ChangeLog(keys, checkpoint, result);
  }

  private constructor(
    keys: MachineKeys,
    { tip, nowMs, totals }: ChangeHead["checkpoint"],
    state: ChangeState,
  ) {
    this.keys = keys;
    this.state = state;
    [this.tip, this.position, this.nowMs, this.totals] = [tip, positionOf(tip), nowMs, totals];
  }

  /** Applies the entries up to a tip, which the store has at a revision. */
  async catchUp(
    tip: KeyValue | null,
    revision: number,
    onEntry: (entry: DecodedEntry) => void,
  ): Promise<void> {
    if (tip?.text() === this.tip) return;
    for await (const stored of readEntries(this.keys, this.position + 1, revision)) {
      this.apply(stored);
      onEntry(stored.entry);
      if (this.keys.isIterationLong) await this.keys.nextIteration();
    }
    if (tip?.text() !== this.tip) throw this.keys.damagedError();
  }

  apply({ name, bytes, entry }: StoredEntry): void {
    if (name !== entryName(this.position + 1, entry.proposer, entry.serial)) throw this.keys.damagedError();
    this.keys.decode(`its entry ${name}`, () => this.state.apply(entry));
    const { logBytes, heapBytes, freedBytes } = this.totals;
    this.totals = {
      logBytes: logBytes + bytes + keyOverheadBytes,
      heapBytes: heapBytes + entry.heapBytes,
      freedBytes: freedBytes + entry.freedBytes,
    };
    [this.tip, this.nowMs] = [name, entry.nowMs];
    this.position++;
  }

  /** Stores the parts of the next entry, if it needs any. Resolves to null if the log has moved on. */
  upload(proposer: string, serial: number, bytes: Uint8Array): Promise<PendingWrite | null> {
    const { keys } = this;
    const { prefix } = keys;
    const name = entryName(this.position + 1, proposer, serial);
    const guards = [compare.value(prefix + machineKeys.tip).equals(this.tip)];
    const puts = (value: Uint8Array) => [
      op.put(prefix + machineKeys.log + name, value),
      op.put(prefix + machineKeys.tip, name),
    ];
    if (bytes.length <= chunkBytes) return Promise.resolve({ guards, operations: puts(bytes) });
    const [parts, own] = [prefix + machineKeys.parts, prefix + partKey(name)];
    // While the tip is unchanged, no entry has any parts from this position on.
    const operations = [
      op.delete({ from: parts + positionPrefix(this.position + 1), to: own }),
      op.delete({ from: endOf(own), to: endOf(parts) }),
    ];
    const writer = new ChunkWriter(keys, (number) => prefix + partKey(name, number), { guards, operations });
    return writer.write(bytes).then((isWritten) => {
      if (!isWritten) return null;
      const last = writer.finish();
      const pointer = new ByteWriter().u8(0).varint(writer.count).view();
      return { guards: last.guards, operations: [...last.operations, ...puts(pointer)] };
    });
  }
}

/** The entries from a position on, as the store has them at a revision. */
export async function* readEntries(
  keys: MachineKeys,
  position: number,
  revision: number,
): AsyncGenerator<StoredEntry, void, undefined> {
  const log = keys.prefix + machineKeys.log;
  for await (const stored of keys.read(
    { from: log + positionPrefix(position), to: endOf(log) },
    { revision },
  ))
    yield await readEntry(keys, stored, revision);
}

/** Decodes a key of the log, with its parts at a revision. */
export async function readEntry(keys: MachineKeys, stored: KeyValue, revision: number): Promise<StoredEntry> {
  const name = stored.keyText().slice(keys.prefix.length + machineKeys.log.length);
  let bytes = stored.value;
  if (bytes[0] === 0) {
    const parts: Uint8Array[] = [];
    for await (const { value } of keys.read({ prefix: keys.prefix + partKey(name) }, { revision }))
      parts.push(value);
    if (parts.length !== keys.decode(`its entry ${name}`, () => new ByteReader(stored.value, 1).varint()))
      throw keys.damagedError();
    bytes = Buffer.concat(parts);
  }
  return {
    name,
    bytes: bytes.length,
    entry: keys.decode(`its entry ${name}`, () => decodeChangeEntry(bytes)),
  };
}

/** The commands of an entry that have taken effect. */
export function* effectsOf({
  commands,
  firstIndex,
  nowMs,
}: DecodedEntry): Generator<Effect, void, undefined> {
  for (const [at, { name, input, outcome }] of commands.entries()) {
    const [returned] = input === null ? [] : decodeOutcomes(outcome);
    if (input !== null && returned?.kind === "returned")
      yield {
        command: name,
        input: readValue(new ByteReader(input)),
        result: returned.value,
        index: firstIndex + at,
        nowMs,
      };
  }
}

/**
 * Imports the buckets of an etcd database into a store: keys with their history, leases, users, roles, alarms.
 *
 * ```
 * key        revision (8) · "_" · number within it (8) · "t" if it is a deletion   → mvccpb.KeyValue
 * meta       consistent_index, term; scheduledCompactRev, finishedCompactRev as revisions
 * lease      id (8)                                                                → leasepb.Lease
 * auth       authEnabled, authRevision; authUsers, authRoles by name               → authpb.User, authpb.Role
 * alarm      etcdserverpb.AlarmMember                                              → nothing
 * ```
 *
 * Buckets about the old cluster's members are left out: a restored cluster has its own.
 */

import { decodeText, noBytes, readU64be } from "@quorate/foundation/bytes";
import { type Alarm, type Backend, HistoryImport, type KeyValue, type Permission } from "@quorate/store";
import type { BoltElement, BoltFile } from "./bolt-file.ts";

const revisionBytes = 17;
const deletionMark = 0x74;

/** The number of records between two checks for a flush. */
const portion = 1000;

/**
 * Fills an empty backend from an etcd's file. `leastIndex`: the place in the log that it gets at least.
 * @throws RangeError where the file makes no sense; StoreError
 */
export async function importEtcd(
  bolt: BoltFile,
  backend: Backend,
  leastIndex: number,
  onRead: (bytes: number) => void,
): Promise<void> {
  const buckets = new Map<string, BoltElement>();
  for (const element of bolt.elements()) buckets.set(element.key.toString(), element);
  const entries = (name: string): Iterable<BoltElement> => {
    const bucket = buckets.get(name);
    return bucket === undefined ? [] : bolt.elements(bucket);
  };
  const meta = new Map([...entries("meta")].map(({ key, value }) => [key.toString(), value]));
  const auth = new Map([...entries("auth")].map(({ key, value }) => [key.toString(), value]));
  const compactRevision = Math.max(
    ...["scheduledCompactRev", "finishedCompactRev"].map((name) => {
      const value = meta.get(name);
      return value === undefined ? -1 : numberAt(value, 0);
    }),
  );
  const target = new HistoryImport(backend, compactRevision);
  for (const { value } of entries("lease")) {
    const fields = new Fields(value);
    const id = BigInt.asIntN(64, fields.integer(1));
    target.lease({ id, ttlSeconds: fields.number(2), remainingTtlSeconds: fields.number(3) });
  }
  for (const { value } of entries("authUsers")) {
    const fields = new Fields(value);
    const roles = fields.all(3).map(textOf);
    const noPassword = new Fields(fields.bytes(4)).number(1) !== 0;
    target.user({ name: textOf(fields.bytes(1)), noPassword, passwordHash: fields.bytes(2), roles });
  }
  for (const { value } of entries("authRoles")) {
    const fields = new Fields(value);
    target.role({ name: textOf(fields.bytes(1)), permissions: fields.all(2).map(readPermission) });
  }
  const revision = await importKeys(entries("key"), target, () => onRead(bolt.readBytes));
  const place = {
    revision: Math.max(1, revision, compactRevision),
    appliedIndex: Math.max(leastIndex, numberOf(meta.get("consistent_index"))),
    appliedTerm: Math.max(1, numberOf(meta.get("term"))),
    alarms: [...entries("alarm")].map(({ key }) => readAlarm(key)),
    auth: {
      enabled: auth.get("authEnabled")?.[0] === 1,
      revision: Math.max(1, numberOf(auth.get("authRevision"))),
    },
  };
  await landed((done) => target.finish(place, done));
}

/** Resolves when `write` calls its callback. */
function landed(write: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => write((error) => (error === null ? resolve() : reject(error))));
}

/** Returns the last revision. */
async function importKeys(
  entries: Iterable<BoltElement>,
  target: HistoryImport,
  onPortion: () => void,
): Promise<number> {
  let revision = 0;
  let count = 0;
  for (const { key, value } of entries) {
    if (key.length < revisionBytes) throw new RangeError("a revision is shorter than it must be");
    const main = numberAt(key, 0);
    if (main < revision) throw new RangeError(`revision ${main} comes after revision ${revision}`);
    revision = main;
    // A record without a value only marks the revisions up to here as omitted.
    if (value.length > 0) take(target, main, numberAt(key, 9), key[revisionBytes] === deletionMark, value);
    if (++count % portion !== 0) continue;
    await landed((done) => target.settle(done));
    onPortion();
  }
  onPortion();
  return revision;
}

function take(
  target: HistoryImport,
  revision: number,
  number: number,
  isDeletion: boolean,
  value: Buffer,
): void {
  const fields = new Fields(value);
  // Copies: the page is not kept for them.
  const key = new Uint8Array(fields.bytes(1));
  if (key.length === 0) throw new RangeError(`revision ${revision} has no key`);
  if (isDeletion) {
    target.delete(key, revision, number);
    return;
  }
  const kv: KeyValue = {
    key,
    createRevision: fields.number(2),
    modRevision: fields.number(3),
    version: fields.number(4),
    value: fields.bytes(5),
    lease: BigInt.asIntN(64, fields.integer(6)),
  };
  if (kv.modRevision !== revision)
    throw new RangeError(`a key of revision ${revision} has the modification revision ${kv.modRevision}`);
  target.put(kv, number);
}

function readPermission(bytes: Uint8Array): Permission {
  const fields = new Fields(bytes);
  const type = fields.number(1);
  if (type !== 0 && type !== 1 && type !== 2) throw new RangeError(`a permission has the type ${type}`);
  return { type, key: new Uint8Array(fields.bytes(2)), rangeEnd: new Uint8Array(fields.bytes(3)) };
}

function readAlarm(bytes: Uint8Array): Alarm {
  const fields = new Fields(bytes);
  return { memberId: fields.integer(1), alarm: fields.number(2) };
}

/** A big-endian number of 8 bytes; 0 if there is none. */
function numberOf(bytes: Buffer | undefined): number {
  return bytes === undefined || bytes.length < 8 ? 0 : numberAt(bytes, 0);
}

function numberAt(bytes: Uint8Array, at: number): number {
  if (at + 8 > bytes.length) throw new RangeError("a number ends too early");
  return safe(readU64be(bytes, at));
}

function safe(value: bigint): number {
  if (value > BigInt(Number.MAX_SAFE_INTEGER)) throw new RangeError(`the number ${value} is too large`);
  return Number(value);
}

function textOf(bytes: Uint8Array): string {
  const text = decodeText(bytes);
  if (text === null) throw new RangeError("a name is not UTF-8");
  return text;
}

/** The fields of a protobuf message, by number. */
class Fields {
  private readonly integers = new Map<number, bigint>();
  private readonly blocks = new Map<number, Uint8Array[]>();
  private readonly message: Uint8Array;
  private position = 0;

  constructor(message: Uint8Array) {
    this.message = message;
    while (this.position < message.length) {
      const tag = Number(this.varint());
      const field = tag >>> 3;
      const wire = tag & 7;
      if (wire === 0) this.integers.set(field, this.varint());
      else if (wire === 2) this.addBlock(field, this.block());
      else throw new RangeError(`a message has a field of the unknown kind ${wire}`);
    }
  }

  /** An integer, as its 64 bits; 0 if it is left out. */
  integer(field: number): bigint {
    return this.integers.get(field) ?? 0n;
  }

  number(field: number): number {
    return safe(this.integer(field));
  }

  /** A view of the message; empty if the field is left out. */
  bytes(field: number): Uint8Array {
    return this.blocks.get(field)?.at(-1) ?? noBytes;
  }

  all(field: number): readonly Uint8Array[] {
    return this.blocks.get(field) ?? [];
  }

  private addBlock(field: number, block: Uint8Array): void {
    const known = this.blocks.get(field);
    if (known === undefined) this.blocks.set(field, [block]);
    else known.push(block);
  }

  private block(): Uint8Array {
    const end = Number(this.varint()) + this.position;
    if (end > this.message.length) throw new RangeError("a field goes beyond its message");
    const block = this.message.subarray(this.position, end);
    this.position = end;
    return block;
  }

  private varint(): bigint {
    // Most numbers are small, and bigints are slow.
    let low = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.byte();
      low |= (byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt(low);
    }
    let value = BigInt(low);
    for (let shift = 28n; shift < 70n; shift += 7n) {
      const byte = this.byte();
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return BigInt.asUintN(64, value);
    }
    throw new RangeError("a varint in a message is too long");
  }

  private byte(): number {
    const byte = this.message[this.position++];
    if (byte === undefined) throw new RangeError("a message ends within a field");
    return byte;
  }
}

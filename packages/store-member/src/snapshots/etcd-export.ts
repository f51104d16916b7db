/**
 * Exports a store's state in etcd's database layout. `etcd-import.ts` describes the buckets.
 */

import { ByteWriter, encodeText, noBytes, writeU64be } from "@quorate/foundation/bytes";
import { definiteError } from "@quorate/member";
import type { ExportedVersion, HistoryExport } from "@quorate/store";
import { type BoltWriter, boltKeyBytesMax } from "./bolt-writer.ts";

type Entry = { readonly key: Uint8Array; readonly value: Uint8Array };

const separator = 0x5f;
const deletionMark = 0x74;

/**
 * Writes everything that etcd has a place for. `onVersion` is called for each version.
 * @throws MemberError `invalid` if a value is encrypted, or a name is too long for etcd
 */
export async function exportEtcd(
  source: HistoryExport,
  target: BoltWriter,
  onVersion: () => void,
): Promise<void> {
  const { alarms, auth, appliedIndex, appliedTerm, compactRevision } = source.place;
  const compacted = compactRevision < 0 ? [] : [compactRevision];
  const alarm = alarms.map(({ memberId, alarm: type }) => ({
    key: new Message().integer(1, memberId).integer(2, type).bytes(),
    value: noBytes,
  }));
  // The store's order is not bbolt's: a negative lease ID, for one, comes last there.
  const sorted = (name: string, entries: readonly Entry[]): Promise<void> =>
    target.bucket(
      name,
      entries.toSorted((one, other) => Buffer.compare(one.key, other.key)),
    );
  await sorted("alarm", alarm);
  await target.bucket("auth", [
    named("authEnabled", Uint8Array.of(auth.enabled ? 1 : 0)),
    named("authRevision", numberBytes(auth.revision)),
  ]);
  await sorted(
    "authRoles",
    source.roles.map(({ name, permissions }) => {
      const role = new Message().block(1, encodeText(name));
      for (const { type, key, rangeEnd } of permissions)
        role.block(2, new Message().integer(1, type).block(2, key).block(3, rangeEnd).bytes());
      return named(name, role.bytes());
    }),
  );
  await sorted(
    "authUsers",
    source.users.map(({ name, passwordHash, roles, noPassword }) => {
      const user = new Message().block(1, encodeText(name)).block(2, passwordHash);
      for (const role of roles) user.block(3, encodeText(role));
      return named(name, user.block(4, new Message().integer(1, noPassword ? 1 : 0).bytes(), true).bytes());
    }),
  );
  await target.bucket("cluster", []);
  await target.bucket("key", versionsOf(source, onVersion));
  await sorted(
    "lease",
    source.leases.map(({ id, ttlSeconds, remainingTtlSeconds }) => {
      const lease = new Message().integer(1, id).integer(2, ttlSeconds).integer(3, remainingTtlSeconds);
      return { key: numberBytes(id), value: lease.bytes() };
    }),
  );
  await target.bucket("members", []);
  await target.bucket("members_removed", []);
  await target.bucket("meta", [
    named("consistent_index", numberBytes(appliedIndex)),
    ...compacted.map((revision) => named("finishedCompactRev", revisionBytes(revision, 0))),
    ...compacted.map((revision) => named("scheduledCompactRev", revisionBytes(revision, 0))),
    named("term", numberBytes(appliedTerm)),
  ]);
}

function* versionsOf(source: HistoryExport, onVersion: () => void): Generator<Entry, void, void> {
  const { revision, compactRevision } = source.place;
  let last = Math.max(1, compactRevision);
  for (const version of source.versions()) {
    yield entryOf(version);
    last = Math.max(last, version.revision);
    onVersion();
  }
  // etcd takes its revision from the last record. A record without a value keeps a skip that no write has followed, as in etcdutl's bump.
  if (revision > last) yield { key: revisionBytes(revision, 0), value: noBytes };
}

function entryOf({ revision, number, isDeletion, kv }: ExportedVersion): Entry {
  if (kv.sealed === true) {
    throw definiteError(
      "invalid",
      "the snapshot has encrypted values, which etcd cannot read: copy the keys of a running cluster instead, with quorate export --plain",
    );
  }
  const key = revisionBytes(revision, number);
  if (isDeletion)
    return {
      key: Buffer.concat([key, Uint8Array.of(deletionMark)]),
      value: new Message().block(1, kv.key).bytes(),
    };
  const value = new Message()
    .block(1, kv.key)
    .integer(2, kv.createRevision)
    .integer(3, kv.modRevision)
    .integer(4, kv.version)
    .block(5, kv.value)
    .integer(6, kv.lease);
  return { key, value: value.bytes() };
}

function named(name: string, value: Uint8Array): Entry {
  const key = encodeText(name);
  if (key.length <= boltKeyBytesMax) return { key, value };
  throw definiteError(
    "invalid",
    `the user or role name "${name.slice(0, 20)}…" has ${key.length} bytes, and etcd stores at most ${boltKeyBytesMax}: delete it and save a new snapshot`,
  );
}

function numberBytes(value: number | bigint): Uint8Array {
  const bytes = new Uint8Array(8);
  writeU64be(bytes, 0, BigInt.asUintN(64, BigInt(value)));
  return bytes;
}

function revisionBytes(revision: number, number: number): Uint8Array {
  return Buffer.concat([numberBytes(revision), Uint8Array.of(separator), numberBytes(number)]);
}

/** Writes a protobuf message, omitting zero and empty fields. */
class Message {
  private readonly writer = new ByteWriter({ capacityBytes: 64 });

  integer(field: number, value: number | bigint): this {
    if (value === 0 || value === 0n) return this;
    this.writer.varint(field << 3);
    if (typeof value === "number") this.writer.varint(value);
    else this.long(BigInt.asUintN(64, value));
    return this;
  }

  block(field: number, value: Uint8Array, isKept = false): this {
    if (value.length > 0 || isKept) this.writer.varint((field << 3) | 2).block(value);
    return this;
  }

  bytes(): Uint8Array {
    return this.writer.copy();
  }

  private long(value: bigint): void {
    let rest = value;
    for (; rest >= 0x80n; rest >>= 7n) this.writer.u8(Number(rest & 0x7fn) | 0x80);
    this.writer.u8(Number(rest));
  }
}

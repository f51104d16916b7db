/** Members that have applied different parts of one random history, and rebuilding their states from damaged copies. */

import assert from "node:assert/strict";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { randomStream } from "@quorate/testkit/random";
import {
  type Backend,
  type Command,
  DamagedCopy,
  type DamagedView,
  deleteRangeRequest,
  encryptValue,
  MemoryBackend,
  putRequest,
  Rebuilder,
  type RebuildResult,
  rangeRequest,
  type StorageTuning,
  Store,
  txnRequest,
  type ValueKeys,
} from "../src/index.ts";
import { finish } from "../src/steps.ts";
import { feed, snapshotBytes } from "./harness.ts";

export type Below = (bound: number) => number;

export function seeded(seed: number): Below {
  const random = randomStream(seed);
  return (bound) => random.below(Math.max(1, bound));
}

export function pick<Item>(below: Below, items: readonly Item[]): Item {
  return items[below(items.length)] ?? assert.fail("there is nothing to pick");
}

const valueKeys: ValueKeys = {
  names: [{ id: "k", check: b("k") }],
  former: [],
  seal: (_id, _key, value) => value,
  open: (_id, _key, sealed) => sealed,
};

function randomCommand(below: Below, store: Store, keyCount: number, valueBytesMax: number): Command {
  const keyOf = (number: number): Uint8Array => b(`key/${String(number).padStart(4, "0")}`);
  const id = BigInt(1 + below(6));
  const name = `name${below(3)}`;
  const put = (key: Uint8Array) => {
    const value = b(`${store.appliedIndex}`.padEnd(below(below(8) === 0 ? valueBytesMax : 30), "xyz"));
    return putRequest({ key, value, lease: below(4) === 0 && store.leases.lease(id) !== null ? id : 0n });
  };
  const first = below(keyCount);
  const roll = below(200);
  if (roll < 130) return put(keyOf(below(4) === 0 ? below(3) : first));
  if (roll < 145)
    return txnRequest({ success: Array.from({ length: below(9) }, (_, at) => put(keyOf(first + 9 - at))) });
  if (roll < 160) return deleteRangeRequest({ key: keyOf(first), rangeEnd: keyOf(first + 1 + below(4)) });
  if (roll < 161) return deleteRangeRequest({ key: keyOf(first), rangeEnd: keyOf(first + below(keyCount)) });
  if (roll < 165) return { kind: "compaction", revision: store.revision - below(2) * below(60) };
  if (roll < 175) return { kind: "lease-grant", id, ttlSeconds: 10 + below(5) };
  if (roll < 179) return { kind: "lease-revoke", id };
  if (roll < 183) return { kind: "lease-checkpoint", checkpoints: [{ id, remainingTtlSeconds: below(9) }] };
  if (roll < 185) return { kind: "auth-user-add", name, passwordHash: b(`hash${first}`), noPassword: false };
  if (roll < 187) return { kind: "auth-role-add", name };
  if (roll < 189) return { kind: "auth-user-grant-role", name, role: `name${below(3)}` };
  if (roll < 191) return { kind: below(2) === 0 ? "auth-user-delete" : "auth-role-delete", name };
  if (roll < 194) return { kind: "alarm", action: 0, memberId: 0n, alarm: 0 };
  if (store.encryption === null) {
    const keys = [{ id: "k", check: b("k"), isNeeded: true }];
    return { kind: "encryption-set", version: 0, prefixes: [b("key/9")], keys, isSwept: false };
  }
  const key = keyOf(first);
  const found = store.range(rangeRequest({ key }));
  const modRevision = (found.ok ? found.response.kvs[0]?.modRevision : undefined) ?? 1;
  const value = encryptValue(valueKeys, "k", key, b(`resealed at ${store.appliedIndex}`));
  return { kind: "reseal", values: [{ key, modRevision, value }] };
}

export function randomHistory(
  below: Below,
  length: number,
  keyCount: number,
  valueBytesMax: number,
): Command[] {
  const store = new Store({ backend: new MemoryBackend() });
  return Array.from({ length }, (_, at) => {
    const command = randomCommand(below, store, keyCount, valueBytesMax);
    store.applyEntry({ index: at + 1, term: 1, command });
    return command;
  });
}

/** Applies the rest of a history. With `below`, the member compacts and restores snapshots at random. */
export function applyHistory(store: Store, history: readonly Command[], below: Below | null = null): void {
  for (let index = store.appliedIndex + 1; index <= history.length; index++) {
    store.applyEntry({ index, term: 1, command: history[index - 1] ?? null });
    if (index % 150 === 1) store.setSidecar("roster", b(`roster ${index}`));
    if (index % 7 === 1) store.setSidecar("sessions", b(`sessions ${index}`));
    if (below === null) continue;
    if (below(10) === 0) for (let left = below(40); left > 0; left--) store.compactStep(1 + below(50));
    if (below(400) === 0) feed(store, snapshotBytes(store, below(3) === 0), 10_000);
  }
}

/** Rebuilds one member's state. `replies` decides whether a peer replies to a message. */
export function rebuild(
  copies: readonly (DamagedCopy | null)[],
  own: number,
  target: Backend,
  tuning: Partial<StorageTuning> = {},
  replies: () => boolean = () => true,
): RebuildResult {
  const copy = copies[own] ?? null;
  if (copy === null) return { ok: false, reason: "the meta record is lost" };
  return exchange(new Rebuilder(copy, tuning), copies.toSpliced(own, 1), target, replies);
}

export function exchange(
  rebuilder: Rebuilder,
  peers: readonly (DamagedCopy | null)[],
  target: Backend,
  replies: () => boolean = () => true,
): RebuildResult {
  const steps = rebuilder.rebuild(target, peers.length);
  for (let reply: Uint8Array | null = null; ;) {
    const step = steps.next(reply);
    if (step.done === true) return step.value;
    const { value } = step;
    reply = value !== undefined && replies() ? (peers[value.peer]?.answer(value.message) ?? null) : null;
    assert.ok(Math.max(value?.message.length ?? 0, reply?.length ?? 0) <= 1024 * 1024);
  }
}

export function openCopy(view: DamagedView): DamagedCopy | null {
  return finish(DamagedCopy.open(view));
}

/** The portable snapshot ends with a SHA-256 of everything that is visible. */
export function fingerprint(store: Store): string {
  return Buffer.from(snapshotBytes(store).subarray(-32)).toString("hex");
}

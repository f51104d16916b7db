/**
 * `snapshot convert` over seeded random states: real etcd restores the file, reads it, compacts it and writes to it.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createClient } from "@quorate/client";
import {
  AuthRoleGetRequest,
  AuthUserGetRequest,
  authService,
  CompactionRequest,
  DefragmentRequest,
  DeleteRangeRequest,
  kvService,
  LeaseRevokeRequest,
  leaseService,
  maintenanceService,
  PutRequest,
  RangeRequest,
} from "@quorate/etcd-api";
import {
  type Command,
  deleteRangeRequest,
  type KeyValue,
  MemoryBackend,
  putRequest,
  rangeRequest,
  Store,
  txnRequest,
} from "@quorate/store";
import { snapshotBlobs } from "@quorate/store-member/node";
import { scratch } from "@quorate/testkit";
import { etcdIsAbsent, runEtcdctl, startEtcd, twins } from "@quorate/testkit/fixtures/etcd";
import { isDrill } from "../support/drill.ts";
import { runCommand } from "../support/run-client-command.ts";

const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
const leaseIds = [1n, 255n, 256n, 2n ** 32n, 2n ** 63n - 2n, -1n, -77n, -(2n ** 63n)];
/** Their order in UTF-16 differs from their order in UTF-8, and some are longer than a page. */
const names = ["a", "B", "é", "\uffee", "😀", ...["w", "x", "y", "z"].map((letter) => letter.repeat(4200))];

function storeOf(commands: readonly Command[], store = new Store({ backend: new MemoryBackend() })): Store {
  for (const command of commands) store.applyEntry({ index: store.appliedIndex + 1, term: 1, command });
  return store;
}

/** `count` versions of one key; three of them fill a page. */
function versions(count: number): Store {
  const put = putRequest({ key: Buffer.from("k"), value: Buffer.alloc(1200, "v") });
  return storeOf(Array.from({ length: count }, () => put));
}

function randomStore(seed: number): Store {
  let draws = 0;
  const below = (bound: number): number =>
    createHash("md5").update(`${seed}/${draws++}`).digest().readUInt32BE() % bound;
  const pick = <Item>(items: readonly Item[]): Item => items[below(items.length)] as Item;
  const keys = [
    ...[[0], [0, 0], [255], [255, 255, 0], [0x74], [0xc3]].map((bytes) => Buffer.from(bytes)),
    Buffer.alloc(5000, "long"),
    ...Array.from({ length: pick([1, 20, 400]) }, (_unused, at) => Buffer.from(`key/${at}`)),
  ];
  const put = () =>
    putRequest({
      key: pick(keys),
      value: Buffer.alloc(below(50) === 0 ? 70_000 : pick([0, 1, 100, 1200, 4000, 4100]), below(256)),
      lease: below(4) === 0 ? pick(leaseIds) : 0n,
    });
  const store = storeOf([
    ...leaseIds.map((id): Command => ({ kind: "lease-grant", id, ttlSeconds: 1000 + below(1e6) })),
    ...names.flatMap((name): Command[] => [
      { kind: "auth-role-add", name },
      {
        kind: "auth-role-grant-permission",
        name,
        permission: { type: below(3), key: pick(keys), rangeEnd: new Uint8Array() },
      },
      { kind: "auth-user-add", name, passwordHash: new Uint8Array(), noPassword: true },
      { kind: "auth-user-grant-role", name, role: name },
    ]),
  ]);
  const steps = 1 + below(pick([10, 300, 1500]));
  const forgetsAt = below(2 * steps);
  for (let step = 0; step < steps; step++) {
    const remove = deleteRangeRequest({ key: pick(keys) });
    storeOf([pick([put(), put(), put(), remove, txnRequest({ success: [put(), remove, put()] })])], store);
    if (step !== forgetsAt) continue;
    if (below(3) === 0) store.leap(1e9);
    else
      storeOf([{ kind: "compaction", revision: store.revision - pick([0, below(store.revision)]) }], store);
  }
  return store;
}

async function save(store: Store, path: string): Promise<void> {
  async function* state(): AsyncGenerator<Uint8Array> {
    const reader = store.snapshot();
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) yield chunk;
  }
  await writeFile(path, snapshotBlobs(state()));
}

async function converted(dir: string, store: Store): Promise<string> {
  const [own, target] = [join(dir, "own.db"), join(dir, "etcd.db")];
  await save(store, own);
  const { code, stderr } = await runCommand(["snapshot", "convert", own, target]);
  assert.equal(code, 0, stderr);
  return target;
}

/** The number of children of each branch page. The writer leaves no page unused, so pages can be read in sequence. */
function branchSizes(file: Buffer): number[] {
  const sizes: number[] = [];
  for (let at = 0; at + 4096 <= file.length; at += 4096 * (1 + file.readUInt32LE(at + 12)))
    if (file.readUInt16LE(at + 8) === 1) sizes.push(file.readUInt16LE(at + 10));
  return sizes;
}

function described(kvs: readonly Omit<KeyValue, "sealed">[]): string[] {
  return kvs.map(({ key, value, createRevision, modRevision, version, lease }) => {
    const digest = createHash("md5").update(key).update("=").update(value).digest("hex");
    return [digest, createRevision, modRevision, version, lease].join(" ");
  });
}

/** `middle` is a past revision to read, for a store that has skipped some. */
async function runsOnEtcd(context: TestContext, store: Store, middle?: number): Promise<void> {
  const dir = scratch(context);
  const dataDir = join(dir, "etcd");
  const restored = await runEtcdctl("127.0.0.1:1", [
    ...["snapshot", "restore", await converted(dir, store), "--data-dir", dataDir, "--name", twins.name],
    ...[
      "--initial-cluster",
      `${twins.name}=${twins.peerUrl}`,
      "--initial-advertise-peer-urls",
      twins.peerUrl,
    ],
  ]);
  assert.equal(restored.code, 0, restored.stderr);
  const etcd = await startEtcd(twins, dataDir);
  const client = createClient({ endpoints: [etcd.hosts] });
  context.after(() => client.close().then(() => etcd.stop()));
  const { range, put, compact, deleteRange } = kvService.methods;
  const compare = async (revision: number): Promise<void> => {
    const theirs = await client.rpc(range, RangeRequest.create({ ...everything, revision }));
    const ours = store.range(rangeRequest({ ...everything, revision }));
    assert.ok(ours.ok);
    assert.equal(theirs.header?.revision, store.revision);
    assert.deepEqual(described(theirs.kvs), described(ours.response.kvs), `at revision ${revision}`);
  };
  const oldest = Math.max(1, store.compactRevision);
  for (const revision of [oldest, middle ?? Math.ceil((oldest + store.revision) / 2), 0])
    await compare(revision);
  for (const name of store.leases.size === 0 ? [] : names) {
    const user = await client.rpc(authService.methods.userGet, AuthUserGetRequest.create({ name }));
    const role = await client.rpc(authService.methods.roleGet, AuthRoleGetRequest.create({ role: name }));
    assert.deepEqual([user.roles, role.perm.length], [[name], 1]);
  }
  if (store.revision > store.compactRevision)
    await client.rpc(compact, CompactionRequest.create({ revision: store.revision, physical: true }));
  // etcd 3.4 does not load leases with negative IDs, from its own files either.
  for (const { id } of store.leases.leases().filter((lease) => lease.id > 0n)) {
    await client.rpc(leaseService.methods.leaseRevoke, LeaseRevokeRequest.create({ id }));
    storeOf([{ kind: "lease-revoke", id }], store);
  }
  const written = { key: Buffer.from("written"), value: Buffer.from("by etcd") };
  await client.rpc(put, PutRequest.create(written));
  await compare(storeOf([putRequest(written)], store).revision);
  await client.rpc(deleteRange, DeleteRangeRequest.create(everything));
  storeOf([deleteRangeRequest(everything)], store);
  await client.rpc(compact, CompactionRequest.create({ revision: store.revision, physical: true }));
  await client.rpc(maintenanceService.methods.defragment, DefragmentRequest.create());
  await compare(0);
}

const limits = { skip: etcdIsAbsent, timeout: 60_000 };

test("etcd compacts a file with one more leaf than a branch page holds", limits, (context) =>
  runsOnEtcd(context, versions(372)),
);

test("etcd continues above a restore's jump that no write has followed", limits, (context) => {
  const jump = { kind: "compaction", revision: 1.8e15, raises: true, keepsHistory: true } as const;
  return runsOnEtcd(context, storeOf([jump], versions(4)), 3);
});

for (let seed = 1; seed <= (isDrill ? 60 : 4); seed++)
  test(`etcd restores, compacts and writes to random state ${seed}`, limits, (context) =>
    runsOnEtcd(context, randomStore(seed)),
  );

test("no branch page has fewer than two children", { timeout: 60_000 }, async (context) => {
  const dir = scratch(context);
  for (const store of [...[4, 369, 372, 375, 741].map(versions), randomStore(1)]) {
    const sizes = branchSizes(readFileSync(await converted(dir, store)));
    assert.ok(sizes.length > 0 && sizes.every((size) => size >= 2), sizes.join(" "));
  }
});

test("a name that etcd cannot store is an error, and the old file stays", {
  timeout: 60_000,
}, async (context) => {
  const dir = scratch(context);
  const [own, target] = [join(dir, "own.db"), join(dir, "etcd.db")];
  await save(storeOf([{ kind: "auth-role-add", name: "r".repeat(40_000) }]), own);
  writeFileSync(target, "yesterday's");
  const { code, stderr } = await runCommand(["snapshot", "convert", own, target]);
  assert.equal(code, 1);
  assert.match(stderr, /"r{20}…" has 40000 bytes, and etcd stores at most 32768/);
  assert.deepEqual([readFileSync(target, "utf8"), readdirSync(dir)], ["yesterday's", ["etcd.db", "own.db"]]);
});

test("overlapping conversions to one file each produce a whole file", {
  timeout: 60_000,
}, async (context) => {
  const dir = scratch(context);
  const sources = [join(dir, "a.db"), join(dir, "b.db")];
  for (const [at, source] of sources.entries()) await save(versions(300 + at), source);
  const target = join(dir, "etcd.db");
  const results = await Promise.all(
    sources.map((source) => runCommand(["snapshot", "convert", source, target])),
  );
  for (const { code, stderr } of results) assert.equal(code, 0, stderr);
  assert.match((await runCommand(["snapshot", "status", target])).stdout, /^\w+, 30[12], /);
  assert.deepEqual(readdirSync(dir), ["a.db", "b.db", "etcd.db"]);
});

test("a bbolt file of another program is not taken for an empty cluster", {
  timeout: 60_000,
}, async (context) => {
  const dir = scratch(context);
  const bytes = readFileSync(await converted(dir, versions(1))).subarray(0, -32);
  // The name of the bucket with the keys, in the root page.
  bytes.write("kez", bytes.lastIndexOf("key"));
  const foreign = join(dir, "foreign.db");
  for (const digest of [Buffer.alloc(0), createHash("sha256").update(bytes).digest()]) {
    writeFileSync(foreign, Buffer.concat([bytes, digest]));
    const restore = ["restore", foreign, "--data-dir", join(dir, "r")];
    for (const args of [["status", foreign], restore, [...restore, "--skip-hash-check"]]) {
      const { code, stderr } = await runCommand(["snapshot", ...args]);
      assert.equal(code, 1);
      assert.match(stderr, /foreign\.db: .*a bbolt file, but not a snapshot of etcd: it has no bucket "key"/);
      assert.equal(existsSync(join(dir, "r")), false);
    }
  }
});

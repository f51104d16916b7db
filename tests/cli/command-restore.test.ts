/**
 * `snapshot restore`, from a file to a cluster that serves: Quorate's own snapshots, and those of Debian's etcd.
 */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { Server } from "@quorate/daemon";
import { freePorts, scratch } from "@quorate/testkit";
import { etcdIsAbsent, runEtcdctl, startEtcd, twins } from "@quorate/testkit/fixtures/etcd";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const ready = /ready to serve client requests/;

type Call = (...args: string[]) => Promise<string>;

/** Runs client commands at one endpoint, which must succeed. */
function caller(endpoint: string): Call {
  return async (...args) => {
    const { stdout, stderr, code } = await runCommand([...args, "--endpoints", endpoint]);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  };
}

const backups = scratch();
let backup: Promise<string> | null = null;

/** A snapshot of a single member with some history, shared by all tests. */
function savedSnapshot(context: TestContext): Promise<string> {
  backup ??= saveSnapshot(context);
  return backup;
}

async function saveSnapshot(context: TestContext): Promise<string> {
  const { flags, client } = await onlyMember(backups);
  const member = await serveHere(context, flags);
  const call = caller(client);
  const lease = /lease (\S+) granted/.exec(await call("lease", "grant", "300"))?.[1] ?? "";
  for (const value of ["one", "two", "three"]) await call("put", "k", value);
  await call("put", "gone", "soon");
  await call("del", "gone");
  await call("put", "leased", "v", `--lease=${lease}`);
  const file = join(backups, "backup.db");
  await call("snapshot", "save", file);
  await call("put", "later", "than the backup");
  await member.stop();
  return file;
}

const names = ["a", "b", "c"];

test("three members restored from one snapshot form a cluster with its data", async (context) => {
  const dir = scratch(context);
  const file = await savedSnapshot(context);
  const ports = await freePorts(6);
  const peerOf = (at: number): string => `http://127.0.0.1:${ports[at + 3]}`;
  const cluster = names.map((name, at) => `${name}=${peerOf(at)}`).join(",");
  const dataDirOf = (name: string): string => join(dir, `restored-${name}`);
  // As in etcd's guide, the restore's flags need not be repeated at startup.
  const start = (name: string, at: number): Promise<Server> => {
    const client = `http://127.0.0.1:${ports[at]}`;
    return serveHere(context, [
      ...["--name", name, "--data-dir", dataDirOf(name), "--listen-peer-urls", peerOf(at)],
      ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ]);
  };
  for (const [at, name] of names.entries()) {
    const dataDir = dataDirOf(name);
    const restored = await runCommand([
      ...["snapshot", "restore", file, "--name", name, "--data-dir", dataDir, "--initial-cluster", cluster],
      ...["--initial-advertise-peer-urls", peerOf(at), "--initial-cluster-token", "second"],
    ]);
    assert.equal(restored.code, 0, restored.stderr);
    assert.match(
      restored.stdout,
      /^Restored \S+: member [abc] of cluster [0-9a-f]+, revision 7\nrevisions: continue above the time .*\n$/,
    );
  }
  const members = await Promise.all(names.map(start));
  for (const port of ports.slice(0, 3)) {
    const call = caller(`127.0.0.1:${port}`);
    assert.equal(await call("get", "", "--prefix", "--keys-only"), "k\n\nleased\n\n");
    assert.equal(await call("get", "k", "--rev", "3", "--print-value-only"), "two\n");
  }
  const call = caller(`127.0.0.1:${ports[0]}`);
  assert.match(await call("lease", "list"), /found 1 leases/);
  assert.match(await call("put", "new", "one", "-w", "json"), /"revision":\d{13}001,/);
  assert.equal((await call("member", "list")).trim().split("\n").length, 3);
  await Promise.all(members.map((member) => member.stop()));
  await Promise.all(names.map(start));
  assert.equal(await call("get", "new", "--print-value-only"), "one\n");
});

test("a member's own backup is restored as any other snapshot", async (context) => {
  const dir = scratch(context);
  const { flags, client, peer } = await onlyMember(dir);
  const target = join(dir, "backups");
  const first = quorate(context, ["serve", ...flags]);
  await first.line(ready);
  await caller(client)("put", "k", "v");
  await first.stop("SIGTERM");
  const member = quorate(context, ["serve", ...flags, "--backup-dir", target]);
  const { path, revision } = JSON.parse(await member.line(/"event":"backup-saved"/)) as {
    path: string;
    revision: number;
  };
  assert.match(path, /quorate-a-[\dT-]+Z-revision-2\.db$/);
  assert.equal(revision, 2);
  await member.stop("SIGTERM");
  const restored = await runCommand([
    ...["snapshot", "restore", path, "--data-dir", join(dir, "r"), "--name", "a"],
    ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
  ]);
  assert.equal(restored.code, 0, restored.stderr);
  await serveHere(context, [...flags, "--data-dir", join(dir, "r")]);
  assert.equal(await caller(client)("get", "k", "--print-value-only"), "v\n");
});

test("restored values stay encrypted, need the key, and are not converted for etcd", async (context) => {
  const dir = scratch(context);
  const { flags, client, peer } = await onlyMember(dir);
  const keys = join(dir, "keys");
  assert.equal((await runCommand(["encryption", "new-key", "--file", keys])).code, 0);
  const sealing = ["--encryption-keys-file", keys, "--encrypted-prefixes", "/secrets/"];
  const member = await serveHere(context, [...flags, ...sealing]);
  const call = caller(client);
  await call("put", "/secrets/a", "nobody may know");
  const file = join(dir, "sealed.db");
  await call("snapshot", "save", file);
  await member.stop();
  const converted = await runCommand(["snapshot", "convert", file, join(dir, "etcd.db")]);
  assert.match(converted.stderr, /has encrypted values, which etcd cannot read: .*quorate export --plain/);
  assert.equal(existsSync(join(dir, "etcd.db")), false);
  const dataDir = join(dir, "r");
  const restored = await runCommand([
    ...["snapshot", "restore", file, "--data-dir", dataDir, "--name", "a"],
    ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
  ]);
  assert.equal(restored.code, 0, restored.stderr);
  const there = [...flags, "--data-dir", dataDir];
  await assert.rejects(serveHere(context, there), /which this member does not have/);
  await serveHere(context, [...there, ...sealing.slice(0, 2)]);
  assert.equal(await call("get", "/secrets/a", "--print-value-only"), "nobody may know\n");
});

test("restore can bump the revision and mark the history as compacted", async (context) => {
  const dir = scratch(context);
  const file = await savedSnapshot(context);
  const { flags, client, peer } = await onlyMember(dir);
  const restore = (...args: string[]) =>
    runCommand([
      ...["snapshot", "restore", file, "--data-dir", join(dir, "r"), "--name", "a"],
      ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer, ...args],
    ]);
  assert.match((await restore("--bump-revision", "1000")).stderr, /given together, or neither/);
  const restored = await restore("--bump-revision", "1000", "--mark-compacted");
  assert.match(restored.stdout, /revision 1007\nrevisions: bumped by 1000 .*\n$/, restored.stderr);
  await serveHere(context, [...flags, "--data-dir", join(dir, "r")]);
  const call = caller(client);
  assert.equal(await call("get", "k", "--print-value-only"), "three\n");
  const past = await runCommand(["get", "k", "--rev", "5", "--endpoints", client]);
  assert.match(past.stderr, /required revision has been compacted/);
  assert.match(await call("put", "k", "four", "-w", "json"), /"revision":1008,/);
});

test("restore rejects a damaged file, a directory in use and invalid flags, and creates nothing", async (context) => {
  const dir = scratch(context);
  const file = await savedSnapshot(context);
  const target = join(dir, "r");
  const bytes = readFileSync(file);
  const damaged = join(dir, "damaged.db");
  const restore = (path: string, ...args: string[]) =>
    runCommand(["snapshot", "restore", path, "--data-dir", target, ...args]);
  for (const at of [10, 200, bytes.length - 1]) {
    const copy = Buffer.from(bytes);
    copy[at] = (copy[at] ?? 0) ^ 1;
    writeFileSync(damaged, copy);
    const refused = await restore(damaged);
    assert.equal(refused.code, 1);
    assert.match(
      refused.stderr,
      /damaged\.db: invalid database: .* do not match the SHA-256.*another snapshot/,
    );
    assert.equal(existsSync(join(target, "state")), false);
  }
  // The internal checksums are always verified.
  const copy = Buffer.from(bytes);
  copy[200] = (copy[200] ?? 0) ^ 1;
  writeFileSync(damaged, copy);
  assert.match((await restore(damaged, "--skip-hash-check")).stderr, /damaged\.db: invalid database: /);
  writeFileSync(damaged, bytes.subarray(0, bytes.length - 100));
  assert.match((await restore(damaged, "--skip-hash-check")).stderr, /truncated/);
  assert.equal(existsSync(target), false);

  assert.match((await restore(file, "--name", "x")).stderr, /does not have this member, --name x/);
  assert.match((await restore(join(dir, "none"))).stderr, /none: .*no such file/);
  mkdirSync(target);
  writeFileSync(join(target, "precious"), "data");
  assert.match((await restore(file)).stderr, /r is not empty/);
  assert.deepEqual(readdirSync(target), ["precious"]);

  // A member does not start from an interrupted restore, which can be repeated.
  const broken = join(dir, "broken");
  mkdirSync(join(broken, "draft", "state"), { recursive: true });
  const { flags } = await onlyMember(dir);
  const starting = serveHere(context, [...flags, "--data-dir", broken]);
  await assert.rejects(starting, /was being restored.*interrupted: run it again/);
  const again = await runCommand(["snapshot", "restore", file, "--data-dir", broken]);
  assert.equal(again.code, 0, again.stderr);
});

/** A response without its cluster-specific fields. */
function plain(json: string): unknown {
  const { header, ...rest } = JSON.parse(json) as { header: { revision: number } };
  return { revision: header.revision, ...rest };
}

test("an etcd snapshot is restored as a Quorate cluster with all its data", {
  skip: etcdIsAbsent,
}, async (context) => {
  const dir = scratch(context);
  const etcd = await startEtcd();
  context.after(() => etcd.stop());
  const file = join(dir, "etcd.db");
  const etcdctl = async (...args: string[]): Promise<string> => {
    const { stdout, stderr, code } = await runEtcdctl(etcd.hosts, args);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  const leases: string[] = [];
  for (const ttl of ["500", "700"])
    leases.push(/lease (\S+) granted/.exec(await etcdctl("lease", "grant", ttl))?.[1] ?? "");
  for (let at = 0; at < 30; at++) {
    await etcdctl("put", `k${at % 7}`, `value ${at}`, ...(at % 5 === 0 ? [`--lease=${leases[0]}`] : []));
    if (at === 12) await etcdctl("del", "k3");
    if (at === 20) await etcdctl("compaction", "15");
  }
  await runEtcdctl(etcd.hosts, ["txn"], { stdin: "\nput t1 a\nput t2 b\ndel k5\n\n\n\n" });
  await etcdctl("put", "long", "x".repeat(100_000));
  await etcdctl("del", "t2");
  await etcdctl("user", "add", "root:secret");
  await etcdctl("user", "add", "ann:pass");
  await etcdctl("role", "add", "reader");
  await etcdctl("role", "grant-permission", "reader", "--prefix=true", "read", "k");
  await etcdctl("role", "grant-permission", "reader", "write", "own");
  await etcdctl("user", "grant-role", "ann", "reader");
  await etcdctl("user", "grant-role", "root", "root");
  await etcdctl("auth", "enable");
  const root = ["--user", "root:secret"];
  await etcdctl("snapshot", "save", file, ...root);

  const { flags, client, peer } = await onlyMember(dir);
  const dataDir = join(dir, "r");
  const restored = await runCommand([
    ...["snapshot", "restore", file, "--data-dir", dataDir, "--name", "a"],
    ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
    // Even the revisions in the headers then equal etcd's.
    ...["--bump-revision", "0"],
  ]);
  assert.equal(restored.code, 0, restored.stderr);
  await serveHere(context, [...flags, "--data-dir", dataDir]);
  const ours = client.slice("http://".length);
  const both = async (...args: string[]): Promise<readonly [string, string]> => {
    const [theirs, mine] = [
      await runEtcdctl(etcd.hosts, [...args, ...root]),
      await runEtcdctl(ours, [...args, ...root]),
    ];
    assert.equal(mine.code, theirs.code, `${args.join(" ")}: ${mine.stderr}`);
    return [theirs.stdout, mine.stdout];
  };
  const compare = async (...args: string[]): Promise<void> => {
    const [theirs, mine] = await both(...args, "-w", "json");
    assert.deepEqual(plain(mine), plain(theirs), args.join(" "));
  };
  await compare("get", "", "--prefix");
  const last = (plain((await both("get", "x", "-w", "json"))[0]) as { revision: number }).revision;
  for (let revision = 15; revision <= last; revision += 5)
    await compare("get", "", "--prefix", "--rev", String(revision));
  await compare("user", "get", "ann");
  await compare("role", "get", "reader");
  const [theirLeases, ourLeases] = await both("lease", "list");
  assert.equal(ourLeases, theirLeases);
  for (const lease of leases) {
    const [theirs, mine] = await both("lease", "timetolive", lease, "--keys");
    const shape = (text: string): string => text.replace(/remaining\(\d+s\)/, "");
    assert.equal(shape(mine), shape(theirs));
  }

  /** Events from a revision on, as a watch sees them. */
  const watch = async (endpoint: string): Promise<string> => {
    const args = ["watch", "", "--prefix", "--rev", "15", "--prev-kv", ...root];
    const { stdout } = await runEtcdctl(endpoint, args, {
      onOutput: (text, end) => {
        // etcdctl writes each line by itself, and the event's last one is empty.
        if (text.includes("DELETE\nt2\nb\nt2\n\n")) end();
      },
    });
    return stdout;
  };
  assert.equal(await watch(ours), await watch(etcd.hosts));

  // Users keep their passwords and permissions.
  const ann = ["--user", "ann:pass"];
  assert.match((await runEtcdctl(ours, ["get", "k1", ...ann])).stdout, /^k1\n/);
  assert.match((await runEtcdctl(ours, ["put", "k1", "no", ...ann])).stderr, /permission denied/);
  assert.equal((await runEtcdctl(ours, ["put", "own", "yes", ...ann])).stdout, "OK\n");
  assert.match((await runEtcdctl(ours, ["get", "k1"])).stderr, /user name is empty|permission|auth/);
  assert.match((await runEtcdctl(ours, ["lease", "revoke", leases[0] ?? "", ...root])).stdout, /revoked/);

  // The reverse direction: a third etcd starts from the member's current data.
  const back = join(dir, "back.db");
  const ownFile = join(dir, "own.db");
  assert.equal((await runCommand(["snapshot", "save", ownFile, "--endpoints", ours, ...root])).code, 0);
  const converted = await runCommand(["snapshot", "convert", ownFile, back]);
  assert.match(converted.stdout, /^Wrote \S+back\.db for etcd, revision \d+\n$/, converted.stderr);
  const etcdDir = join(dir, "third");
  const taken = await runEtcdctl("127.0.0.1:1", [
    ...["snapshot", "restore", back, "--data-dir", etcdDir, "--name", twins.name],
    ...["--initial-cluster", `${twins.name}=${twins.peerUrl}`],
    ...["--initial-advertise-peer-urls", twins.peerUrl],
  ]);
  assert.equal(taken.code, 0, taken.stderr);
  const third = await startEtcd(twins, etcdDir);
  context.after(() => third.stop());
  for (const args of [
    ["get", "", "--prefix"],
    ["get", "", "--prefix", "--rev", "15"],
    ["get", "", "--prefix", "--rev", "25"],
    ["user", "get", "ann"],
    ["role", "get", "reader"],
  ]) {
    const [mine, theirs] = [
      await runEtcdctl(ours, [...args, ...root, "-w", "json"]),
      await runEtcdctl(third.hosts, [...args, ...root, "-w", "json"]),
    ];
    assert.equal(theirs.code, 0, theirs.stderr);
    assert.deepEqual(plain(theirs.stdout), plain(mine.stdout), args.join(" "));
  }
  assert.equal(
    (await runEtcdctl(third.hosts, ["lease", "list", ...root])).stdout,
    (await runEtcdctl(ours, ["lease", "list", ...root])).stdout,
  );

  // The file of a data directory has no SHA-256.
  const bytes = readFileSync(file);
  const raw = join(dir, "db");
  writeFileSync(raw, bytes.subarray(0, bytes.length - 32));
  const unchecked = ["snapshot", "restore", raw, "--data-dir", join(dir, "raw")];
  assert.match((await runCommand(unchecked)).stderr, /SHA-256 is missing/);
  assert.equal((await runCommand([...unchecked, "--skip-hash-check"])).code, 0);
});

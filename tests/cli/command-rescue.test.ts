/** Two of three members are permanently lost. Following the survivor's messages leads to a writable cluster. */

import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { freePorts, type Subprocess, scratch } from "@quorate/testkit";
import { quorate, run } from "@quorate/testkit/fixtures/processes";
import { onlyInDrills } from "../support/drill.ts";
import { runCommand } from "../support/run-client-command.ts";

const ready = /ready to serve client requests/;
const names = ["a", "b", "c"];

test("a survivor's keys can be exported, and its data become a new cluster that grows again", async (context) => {
  const dir = scratch(context);
  const ports = await freePorts(6);
  const cluster = names.map((name, at) => `${name}=http://127.0.0.1:${ports[at + 3]}`).join(",");
  const flagsOf = (name: string): string[] => {
    const at = names.indexOf(name);
    const [client, peer] = [`http://127.0.0.1:${ports[at]}`, `http://127.0.0.1:${ports[at + 3]}`];
    return [
      ...["serve", "--name", name, "--listen-client-urls", client, "--advertise-client-urls", client],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ];
  };
  const start = (name: string, ...more: string[]): Subprocess =>
    quorate(context, [...flagsOf(name), ...more]);
  const old = names.map((name) => start(name, "--initial-cluster", cluster, "--data-dir", join(dir, name)));
  await Promise.all(old.map((one) => one.line(ready)));
  const endpoint = `127.0.0.1:${ports[0]}`;
  const call = (...args: string[]) => runCommand([...args, "--endpoints", endpoint]);
  const lease = /lease (\S+) granted/.exec((await call("lease", "grant", "300")).stdout)?.[1] ?? "";
  assert.equal((await call("put", "keep", "me")).stdout, "OK\n");
  assert.equal((await call("put", "leased", "too", `--lease=${lease}`)).stdout, "OK\n");
  // Every member has the write, whichever survives.
  assert.equal((await call("get", "leased", "--print-value-only")).stdout, "too\n");

  for (const lost of old.slice(1)) lost.signal("SIGKILL");
  await Promise.all(old.slice(1).map(({ ended }) => ended));
  const file = join(dir, "export");
  const refused = await call("export", file);
  assert.equal(refused.code, 1);
  assert.match(refused.stderr, /--consistency s exports one member's local state/);
  const exported = await call("export", file, "--consistency", "s");
  assert.equal(exported.code, 0, exported.stderr);
  assert.match(exported.stderr, /writes that had not reached that member are missing/);
  const lines = readFileSync(file, "utf8").trimEnd().split("\n");
  const parsed = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  assert.deepEqual(
    parsed.flatMap(({ ttl }) => (ttl === undefined ? [] : [ttl])),
    [600],
  );
  assert.equal(parsed.filter(({ key }) => key !== undefined).length, 2);

  const dataDir = join(dir, "a");
  const rescue = (...args: string[]) => runCommand(["member", "rescue", "--data-dir", dataDir, ...args]);
  const running = await rescue();
  assert.equal(running.code, 1);
  assert.match(running.stderr, /the survivor is running: stop it first/);
  old[0]?.signal("SIGTERM");
  await old[0]?.ended;

  const found = await rescue();
  assert.equal(found.code, 0, found.stderr);
  assert.match(found.stdout, /^member a .*\nmembers: .*b=127\.0\.0\.1:.*\nlast entry: term \d+, index \d+\n/);
  assert.match(found.stderr, /Nothing was changed/);

  const newDir = join(dir, "a2");
  const unconfirmed = await rescue("--new-data-dir", newDir);
  assert.equal(unconfirmed.code, 128);
  assert.match(unconfirmed.stderr, /add --yes if the old cluster's majority is permanently lost/);
  const made = await rescue("--new-data-dir", newDir, "--yes", "--initial-cluster-token", "second");
  assert.equal(made.code, 0, made.stderr);
  assert.match(made.stdout, /new cluster with the token second: member a, revision 3\n$/);
  assert.match(made.stderr, /--data-dir \S+a2 --initial-cluster-token second/);
  const again = await rescue("--new-data-dir", newDir, "--yes");
  assert.match(again.stderr, /is not empty/);

  // Follows the message: the same flags, with the new directory and token.
  const token = ["--initial-cluster-token", "second"];
  const first = start("a", "--initial-cluster", cluster, "--data-dir", newDir, ...token);
  await first.line(ready);
  assert.equal((await call("get", "keep", "--print-value-only")).stdout, "me\n");
  assert.match((await call("lease", "timetolive", lease)).stdout, /granted with TTL\(300s\)/);
  assert.equal((await call("put", "new", "one")).stdout, "OK\n");

  // While the new cluster runs, a rescue from another survivor must not succeed silently.
  const other = await runCommand([
    "member",
    "rescue",
    "--data-dir",
    join(dir, "b"),
    "--new-data-dir",
    join(dir, "b2"),
    "--yes",
  ]);
  assert.equal(other.code, 1);
  assert.match(other.stderr, /a server responds at \S+ \(a\)/);

  const added = await call("member", "add", "b", "--peer-urls", `http://127.0.0.1:${ports[4]}`);
  assert.equal(added.code, 0, added.stderr);
  const initial = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added.stdout)?.[1] ?? "";
  const second = start(
    "b",
    "--initial-cluster",
    initial,
    "--initial-cluster-state",
    "existing",
    "--data-dir",
    join(dir, "b3"),
    ...token,
  );
  await second.line(ready);
  const read = await runCommand([
    "get",
    "keep",
    "--print-value-only",
    "--endpoints",
    `127.0.0.1:${ports[1]}`,
  ]);
  assert.equal(read.stdout, "me\n", read.stderr);
});

/** Three members on ports of their own; each can be started anywhere. */
class Trio {
  readonly dir: string;
  private readonly context: TestContext;
  private readonly ports: readonly number[];

  private constructor(context: TestContext, ports: readonly number[]) {
    this.context = context;
    this.dir = scratch(context);
    this.ports = ports;
  }

  /** Starts them, and writes some keys. */
  static async started(context: TestContext): Promise<readonly [Trio, readonly Subprocess[]]> {
    const trio = new Trio(context, await freePorts(9));
    const members = names.map((name) => trio.start(name, name));
    await Promise.all(members.map((member) => member.line(ready)));
    for (let at = 0; at < 20; at++) await trio.call("a", "put", `k${at}`, "v");
    return [trio, members];
  }

  /** `dir`: its data directory. `moved`: use other ports, as if its own were taken. */
  start(name: string, dir: string, ...more: string[]): Subprocess {
    const peers = names.map((each) => `${each}=${this.peer(each)}`).join(",");
    const flags = [
      ...["--name", name, "--data-dir", this.path(dir), "--initial-cluster", peers],
      ...["--listen-client-urls", this.client(name), "--advertise-client-urls", this.client(name)],
      ...["--listen-peer-urls", this.peer(name), "--initial-advertise-peer-urls", this.peer(name)],
    ];
    return quorate(this.context, ["serve", ...flags, ...more]);
  }

  /** Starts an old member whose ports its successor has taken. */
  startElsewhere(name: string, dir: string): Subprocess {
    const [client, peer] = [this.url(6), this.url(7)];
    const places = ["--listen-client-urls", client, "--listen-peer-urls", peer];
    return this.start(name, dir, ...places);
  }

  /** Adds a member through the leader `a`, and starts it with an empty directory. */
  async grow(name: string, ...more: string[]): Promise<Subprocess> {
    const added = await this.call("a", "member", "add", name, "--peer-urls", this.peer(name));
    const cluster = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(added)?.[1] ?? "";
    const joins = ["--initial-cluster", cluster, "--initial-cluster-state", "existing"];
    const member = this.start(name, `${name}-new`, ...joins, ...more);
    await member.line(ready);
    return member;
  }

  async call(name: string, ...args: string[]): Promise<string> {
    const { stdout, stderr, code } = await runCommand([...args, "--endpoints", this.client(name)]);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  }

  async hasAllKeys(name: string): Promise<void> {
    assert.equal(
      (await this.call(name, "get", "k", "--prefix", "--count-only", "-w", "fields")).match(
        /"Count" : (\d+)/,
      )?.[1],
      "20",
    );
  }

  path(dir: string): string {
    return join(this.dir, dir);
  }

  client(name: string): string {
    return this.url(names.indexOf(name));
  }

  peer(name: string): string {
    return this.url(names.indexOf(name) + 3);
  }

  private url(at: number): string {
    return `http://127.0.0.1:${this.ports[at]}`;
  }
}

async function end(members: readonly Subprocess[]): Promise<void> {
  for (const member of members) member.signal("SIGKILL");
  await Promise.all(members.map(({ ended }) => ended));
}

const outOfCluster = /"event":"removed"/;

test("after two of three disks are lost, three members serve again and reject the old ones", {
  skip: onlyInDrills("the runbook test covers this"),
}, async (context) => {
  const [trio, members] = await Trio.started(context);
  await end(members);
  const rescue = (...args: string[]) => runCommand(["rescue", trio.path("a"), ...args]);
  const looked = await rescue("--dry-run");
  assert.equal(looked.code, 0, looked.stderr);
  assert.match(looked.stdout, /\/a +a +\d+ +\d+ +\d+ +most recent\n/);
  assert.match(
    looked.stdout,
    /could be missing: writes that only b and c acknowledged, after term \d+, index \d+/,
  );
  assert.match(looked.stdout, /plan: a new cluster of one member, a, from a copy of \S+\/a\n/);
  assert.equal(existsSync(trio.path("a-rescued")), false);
  assert.match((await rescue()).stderr, /add --yes if the old cluster's majority is permanently lost/);
  const made = await rescue("--yes", "--initial-cluster-token", "second");
  assert.equal(made.code, 0, made.stderr);
  assert.match(made.stderr, /--data-dir \S+a-rescued --initial-cluster-token second/);

  const token = ["--initial-cluster-token", "second"];
  await trio.start("a", "a-rescued", ...token).line(ready);
  // Both come back with their disks, and are a majority of the old cluster.
  const returned = ["b", "c"].map((name) => trio.start(name, name));
  for (const member of returned) {
    assert.match(await member.line(outOfCluster), /removed/);
    assert.equal((await member.ended).code, 0);
    assert.match(
      [...member.stdout, ...member.stderr].join("\n"),
      /lost its majority, and continues as cluster/,
    );
  }
  for (const name of ["b", "c"]) await trio.grow(name, ...token);
  for (const name of names) await trio.hasAllKeys(name);
  assert.equal((await trio.call("b", "member", "list")).trim().split("\n").length, 3);
  const late = trio.startElsewhere("c", "c");
  await late.line(outOfCluster);
  await late.ended;
  await trio.call("c", "put", "still", "there");
});

test("rescue picks the most recent survivor, and reports damaged and foreign ones", async (context) => {
  const [trio, members] = await Trio.started(context);
  const [, , third] = members;
  assert.ok(third !== undefined);
  await end([third]);
  await trio.call("a", "put", "later", "than c");
  await end(members);
  cpSync(trio.path("b"), trio.path("broken"), { recursive: true });
  const segment = readdirSync(trio.path("broken/log")).find((name) => name.startsWith("log-")) ?? "";
  writeFileSync(join(trio.path("broken/log"), segment), "rot");
  const before = readdirSync(trio.path("c/log"));
  const looked = await runCommand([
    ...["rescue", trio.path("c"), trio.path("a"), trio.path("broken"), "--dry-run"],
  ]);
  assert.equal(looked.code, 0, looked.stderr);
  assert.match(looked.stdout, /\/c +c .*older/);
  assert.match(looked.stdout, /\/a +a .*most recent\n/);
  assert.match(looked.stdout, /\/broken .*cannot be used/);
  assert.match(looked.stdout, /^\S+\/broken\/log\/\S+ at byte \d+: the file is too short/m);
  assert.match(looked.stdout, /no acknowledged writes, because 2 of 3 members are here/);
  assert.deepEqual(readdirSync(trio.path("c/log")), before);
});

test("--force-new-cluster bootstraps in place only once, and rejects the old members", async (context) => {
  const [trio, members] = await Trio.started(context);
  const [first, second, third] = members as [Subprocess, Subprocess, Subprocess];
  await end([first]);
  const refused = trio.start("a", "a", "--force-new-cluster");
  await refused.ended;
  assert.match(
    refused.stderr.join("\n"),
    /while another member may be running: there is a response from \S+ \([bc]\)/,
  );
  await end([second, third]);
  let forced = trio.start("a", "a", "--force-new-cluster");
  await forced.line(/a new cluster was created from the data of a, which is its only member/);
  await forced.line(/at revision 21, .*fencing tokens keep rising/);
  await forced.line(ready);
  await trio.hasAllKeys("a");
  const grown = await trio.grow("b");
  await end([forced]);
  // The flag was left in the unit file.
  forced = trio.start("a", "a", "--force-new-cluster");
  await forced.line(/no new cluster was created: .*an earlier start created it/);
  await forced.line(ready);
  assert.equal((await trio.call("a", "member", "list")).trim().split("\n").length, 2);
  const returned = trio.start("c", "c");
  await returned.line(outOfCluster);
  assert.equal((await returned.ended).code, 0);
  await trio.hasAllKeys("b");
  await end([grown, forced]);
});

test("rescue rejects a directory without member data, and invalid flags, before writing", async (context) => {
  const dir = scratch(context);
  const cases: readonly (readonly [readonly string[], number, RegExp])[] = [
    [[], 128, /needs --data-dir/],
    [["--data-dir", join(dir, "none")], 128, /no such directory/],
    [["--data-dir", dir], 1, /nothing to rescue/],
  ];
  for (const [args, code, text] of cases) {
    const result = await run(context, ["member", "rescue", ...args]);
    assert.equal(result.code, code, result.stderr.join("\n"));
    assert.match(result.stderr.join("\n"), text);
  }
});

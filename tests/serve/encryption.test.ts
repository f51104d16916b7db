/**
 * Encryption in real processes. No file contains plaintext after load, key rotation, compaction, defragmentation, a new
 * member, snapshots and exports. A member without the key does not start.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, isInstalled, scratch, until } from "@quorate/testkit";
import { onlyMember, quorate, startTestbed } from "@quorate/testkit/fixtures/processes";
import { etcdctl } from "../etcd-clients/etcdctl.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

/** A marker in every secret value. */
const marker = "Rapunzel-lets-down-her-hair";

/** The marker's encodings in files, at any alignment. */
function tracesOf(text: string): readonly string[] {
  const base64 = [0, 1, 2].map((shift) => {
    const whole = text.slice(shift, text.length - ((text.length - shift) % 3));
    return Buffer.from(whole).toString("base64");
  });
  const hex = Buffer.from(text).toString("hex");
  const wide = Buffer.from(text, "utf16le").toString("latin1");
  return [text, hex, hex.toUpperCase(), wide, ...base64];
}

/** The files under a directory that contain the marker in any encoding. */
function filesWith(directory: string): readonly string[] {
  const traces = tracesOf(marker);
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => {
      const content = readFileSync(path);
      return traces.some((trace) => content.includes(trace, 0, "latin1"));
    });
}

test("no file ever contains the plaintext of an encrypted value", { timeout: 240_000 }, async (context) => {
  const dir = scratch(context);
  const keys = join(dir, "keys");
  const made = await runCommand(["encryption", "new-key", "first", "--file", keys]);
  assert.equal(made.code, 0, made.stderr);
  const flags = [
    ...["--encryption-keys-file", keys, "--encrypted-prefixes", "/secrets/"],
    ...["--snapshot-count", "300", "--snapshot-catchup-entries", "100"],
  ];
  const cluster = await startTestbed("quorate", { args: flags });
  context.after(() => cluster.stop());
  const endpoints = cluster.hosts;
  const ask = async (...args: readonly string[]): Promise<string> => {
    const { stdout, stderr, code } = await runCommand([...args, "--endpoints", endpoints]);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  await using client = await connect({ endpoints: cluster.endpoints });
  let isOver = false;
  let writes = 0;
  const load = Array.from({ length: 4 }, async (_, hand) => {
    for (let at = 0; !isOver; at++) {
      await client.put(`/secrets/${hand}/${at % 50}`, `${marker} ${at}`);
      await client.put(`/public/${hand}/${at % 50}`, `open ${at}`);
      writes++;
      // Fast until the members have taken snapshots; afterwards writes only need to continue.
      await new Promise((done) => setTimeout(done, writes < 300 ? 5 : 100));
    }
  });
  context.after(() => {
    isOver = true;
  });

  // Client operations on encrypted values.
  await until(async () => writes > 100);
  await ask("put", "/secrets/cas", `${marker} a`);
  const watch = client.watch({ key: "/secrets/cas", withPrevious: true });
  await watch.started;
  const swap = `value("/secrets/cas") = "${marker} a"\n\nput /secrets/cas "${marker} b"\nget /secrets/cas\n\n\n`;
  const first = await runCommand(["txn", "--endpoints", endpoints], { stdin: swap });
  assert.match(first.stdout, /^SUCCESS\n/, first.stderr);
  assert.match(first.stdout, new RegExp(`${marker} b`));
  assert.match((await runCommand(["txn", "--endpoints", endpoints], { stdin: swap })).stdout, /^FAILURE\n/);
  for await (const event of watch.events()) {
    assert.deepEqual([event.keyValue.text(), event.previous?.text()], [`${marker} b`, `${marker} a`]);
    break;
  }
  if (isInstalled("etcdctl")) {
    const { stdout } = await etcdctl(cluster, ["get", "/secrets/cas", "--print-value-only"]);
    assert.equal(stdout, `${marker} b\n`);
  }

  const look = async (name: string): Promise<void> => {
    await ask("export", join(cluster.directory, `${name}.jsonl`));
    const [endpoint = ""] = endpoints.split(",");
    const saved = await runCommand([
      ...["snapshot", "save", join(cluster.directory, `${name}.db`)],
      ...["--endpoints", endpoint],
    ]);
    assert.equal(saved.code, 0, saved.stderr);
    assert.deepEqual(filesWith(cluster.directory), []);
    for (const { output } of cluster.machines) assert.equal(output.includes(marker), false);
  };
  await look("before");
  assert.match(readFileSync(join(cluster.directory, "before.jsonl"), "utf8"), /"sealed":/);

  // Rotates the key under load. The members detect it automatically.
  await ask("encryption", "new-key", "second", "--file", keys);
  await until(async () => {
    // The exit code is non-zero until every member has the key.
    const { stdout } = await runCommand(["encryption", "status", "--cluster", "--endpoints", endpoints]);
    return stdout.match(/not needed any more: first/g)?.length === 3;
  });
  const revision = /"revision":(\d+)/.exec(await ask("get", "/secrets/cas", "-w", "json"))?.[1] ?? "";
  await ask("compaction", revision, "--physical");
  await ask("defrag", "--cluster");
  const [second] = readFileSync(keys, "utf8").split("\n");
  writeFileSync(keys, `${second}\n`);

  // Adds a member that has only the second key.
  const [clientPort, peerPort] = await freePorts(2);
  const peer = `http://127.0.0.1:${peerPort}`;
  await ask("member", "add", "m4", "--peer-urls", peer);
  const joins = [
    ...["serve", "--name", "m4", "--initial-cluster", `${cluster.initialCluster},m4=${peer}`],
    ...[
      "--initial-cluster-state",
      "existing",
      "--listen-peer-urls",
      peer,
      "--initial-advertise-peer-urls",
      peer,
    ],
    ...["--listen-client-urls", `http://127.0.0.1:${clientPort}`],
    ...["--advertise-client-urls", `http://127.0.0.1:${clientPort}`],
  ];
  const other = join(dir, "other-keys");
  await runCommand(["encryption", "new-key", "stranger", "--file", other]);
  const dataDir = join(cluster.directory, "m4");
  for (const wrong of [[], ["--encryption-keys-file", other]]) {
    const refused = quorate(context, [...joins, "--data-dir", dataDir, ...wrong]);
    assert.notEqual((await refused.ended).code, 0);
    const said = refused.stderr.join("\n");
    assert.match(said, /encrypted with the key \\?"second\\?", which this member does not have/);
    assert.doesNotMatch(said, /ready to serve/);
  }
  const joined = quorate(context, [...joins, "--data-dir", dataDir, "--encryption-keys-file", keys]);
  await joined.line(/ready to serve client requests/);
  const local = ["--endpoints", `127.0.0.1:${clientPort}`, "--consistency", "s"];
  assert.match((await runCommand(["get", "/secrets/cas", ...local])).stdout, new RegExp(`${marker} b`));
  await look("after");
  isOver = true;
  await Promise.all(load);

  // Restarts without the required key, then with it.
  const [member] = cluster.machines;
  assert.ok(member);
  await member.stop("gracefully");
  const { name, clientUrl, peerUrl } = member;
  const keyless = quorate(context, [
    ...["serve", "--name", name, "--data-dir", member.dataDir, "--initial-cluster", cluster.initialCluster],
    ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
    ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
    ...["--encryption-keys-file", other],
  ]);
  assert.notEqual((await keyless.ended).code, 0);
  assert.match(
    keyless.stderr.join("\n"),
    /encrypted with the key \\?"second\\?", which this member does not have/,
  );
  await member.serve();
  assert.match(await ask("get", "/secrets/cas"), new RegExp(`${marker} b`));
  assert.deepEqual(filesWith(cluster.directory), []);
});

test("an encrypted export can be imported only with the key", { timeout: 120_000 }, async (context) => {
  const dir = scratch(context);
  const keys = join(dir, "keys");
  await runCommand(["encryption", "new-key", "only", "--file", keys]);
  const start = async (name: string, more: readonly string[]): Promise<string> => {
    const { flags, client } = await onlyMember(join(dir, name));
    await serveHere(context, [...flags, ...more]);
    return client;
  };
  const told = ["--encryption-keys-file", keys, "--encrypted-prefixes", "/secrets/,consul/kv/"];
  const [consulPort] = await freePorts(1);
  const consul = `http://127.0.0.1:${consulPort}`;
  const { flags: sourceFlags, client: source } = await onlyMember(join(dir, "source"));
  const fronts = ["--listen-consul-urls", consul];
  await quorate(context, ["serve", ...sourceFlags, ...told, ...fronts]).line(
    /ready to serve client requests/,
  );
  assert.equal((await fetch(`${consul}/v1/kv/door`, { method: "PUT", body: marker })).status, 200);
  assert.equal(await (await fetch(`${consul}/v1/kv/door?raw`)).text(), marker);
  await runCommand(["put", "/secrets/a", marker, "--endpoints", source]);
  await runCommand(["put", "/public/a", "open", "--endpoints", source]);
  const [sealed, plain] = [join(dir, "sealed.jsonl"), join(dir, "plain.jsonl")];
  assert.equal((await runCommand(["export", sealed, "--endpoints", source])).code, 0);
  assert.deepEqual(filesWith(dir), []);
  assert.equal((await runCommand(["export", plain, "--plain", "--endpoints", source])).code, 0);
  assert.deepEqual(filesWith(dir), [plain]);
  const [same, without] = await Promise.all([start("same", told), start("without", [])]);
  const taken = await runCommand(["import", "--file", sealed, "--endpoints", same]);
  assert.equal(taken.code, 0, taken.stderr);
  assert.match((await runCommand(["get", "/secrets/a", "--endpoints", same])).stdout, new RegExp(marker));
  const refused = await runCommand(["import", "--file", sealed, "--endpoints", without]);
  assert.match(refused.stderr, /encrypted with the key "only", which this member does not have/);
  assert.equal((await runCommand(["import", "--file", plain, "--endpoints", without])).code, 0);

  // A snapshot is restored as a new cluster that has the key.
  const snapshot = join(dir, "snapshot.db");
  assert.equal((await runCommand(["snapshot", "save", snapshot, "--endpoints", source])).code, 0);
  const { flags, client, peer } = await onlyMember(join(dir, "restored"));
  const place = ["--name", "a", "--data-dir", join(dir, "restored", "a")];
  const peers = ["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer];
  const restored = await runCommand(["snapshot", "restore", snapshot, ...place, ...peers]);
  assert.equal(restored.code, 0, restored.stderr);
  const keyless = serveHere(context, flags);
  await assert.rejects(keyless, /encrypted with the key "only", which this member does not have/);
  await serveHere(context, [...flags, "--encryption-keys-file", keys]);
  assert.match((await runCommand(["get", "/secrets/a", "--endpoints", client])).stdout, new RegExp(marker));
});

test("invalid encryption flags and key files are rejected", async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const keys = join(dir, "keys");
  writeFileSync(keys, "", { mode: 0o600 });
  const cases: readonly (readonly [string, readonly string[], RegExp])[] = [
    ["", ["--encrypted-prefixes", "/a"], /needs --encryption-keys-file or --encryption-keys-command/],
    ["", ["--encryption-keys-file", join(dir, "none")], /keys cannot be read: ENOENT/],
    ["# nothing\n", ["--encryption-keys-file", keys], /there is no encryption key in .*new-key/],
    ["a hunter2hunter2\n", ["--encryption-keys-file", keys], /line 1 of .* must be a name and 32 bytes/],
    ["", ["--encryption-keys-command", "false"], /false, failed with exit code 1; try it by hand/],
    ["", ["--encryption-keys-command", "/no/such program"], /could not be started \(ENOENT\)/],
  ];
  for (const [text, args, expected] of cases) {
    writeFileSync(keys, text);
    await assert.rejects(serveHere(context, [...flags, ...args]), ({ message }: Error) => {
      assert.match(message, expected);
      assert.doesNotMatch(message, /hunter2/);
      return true;
    });
  }
});

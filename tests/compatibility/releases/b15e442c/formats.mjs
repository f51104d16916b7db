// node formats.mjs write|check DIR: an application written against 0.8.0, with three join() replicas, an archive, a typed
// machine, a disk machine and a restored server. `write` made formats.tar.zst and died by SIGKILL; `check` must pass on it in every
// later release. MAIN is a built checkout. For `write`, PREVIOUS is one of 0.7.0.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, createReadStream, createWriteStream, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { DatabaseSync } from "node:sqlite";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const dist = `${process.env.MAIN ?? process.cwd()}/dist`;
const library = await import(`${dist}/index.js`);
const { connect, defineDiskMachine, defineMachine, startMember } = library;
const { restoreMember } = await import(`${dist}/member-node.js`);
const [mode, dir] = process.argv.slice(2);
const secret = "fixture-0123456789-fixture-0123456789";
const dayMs = 86_400_000;
const cli = async (...args) => (await promisify(execFile)(process.execPath, [`${dist}/main.js`, ...args], { maxBuffer: 1e8 })).stdout;
const archive = (...args) => cli("archive", ...args, `${dir}/archive`);
const ask = async (...args) => JSON.parse(await cli(...args, "-w", "json", "--endpoints", `replica://${dir}/r0`));
const until = async (isDone) => { for (let left = 300; !(await isDone()); await sleep(100)) assert.ok(left-- > 0, `timeout: ${isDone}`); };
writeFileSync(`${dir}/secret`, secret, { mode: 0o600 });

// --- the replicas and their shared machines

const ports = [26111, 26112, 26113];
const options = { peers: ports.map((port) => `127.0.0.1:${port}`), expect: 3, host: "127.0.0.1", secret, archive: { url: `${dir}/archive`, encrypt: false } };
const joinAll = ({ join }, more) => Promise.all(ports.map((port, i) => join({ ...options, ...more, port, name: `r${i}`, dataDir: `${dir}/r${i}` })));
const closeAll = (all) => Promise.all(all.map((one) => one.close()));
const till = { name: "till", initial: { cents: 0 }, commands: { pay: (state, cents) => (state.cents += cents) } };
const shopCommands = {
  note: (state, text) => (state.notes.push(text), text.length),
  // Every kind of change.
  shuffle(state, n) {
    state.stock.set(`item ${n}`, { n, big: 2n ** 70n });
    state.stock.delete(`item ${n - 1}`);
    state.tags.clear();
    state.tags.add(n);
    state.list.splice(1, 1);
    state.list.unshift(n, -n);
    state.list.length -= 1;
    state.at.setTime(n * dayMs);
    state.bytes[n] = n;
  },
  place(_, id, { setTimer, emit }) {
    setTimer(id, { afterMs: 90 * 365 * dayMs, command: "expire", input: id });
    emit("receipt", { id });
  },
  remind: (_, id, { setTimer }) => setTimer(`remind ${id}`, { afterMs: 5000, command: "expire", input: id }),
  cancel: (_, id, { clearTimer }) => clearTimer(id),
  invoice: (_, id, { emit }) => emit("invoice", id),
  expire: (state, id) => void state.expired.push(id),
  reject(_, id) { throw Object.assign(new RangeError(`${id} is sold out`), { code: "SOLD_OUT" }); },
};
const shopInitial = { notes: [], stock: new Map(), tags: new Set([0]), list: [10, 20, 30], at: new Date(0), bytes: new Uint8Array(3), expired: [] };
const shopOf = (more) => defineMachine({ name: "shop", initial: { ...shopInitial, ...more }, commands: shopCommands });
const shardsOf = (replica) => [
  replica.shards("carts", ({ fencingToken }) => ({ token: () => fencingToken })),
  replica.shards("pollers", ({ fencingToken }) => ({ token: () => fencingToken }), { keys: ["acme", "zürich/1"] }),
];
const tokensOf = ([carts, pollers]) => Promise.all([carts.call("ada", "token", undefined, { timeoutMs: 60_000 }), pollers.call("zürich/1", "token", undefined, { timeoutMs: 60_000 })]);
const limit = { limit: 150, windowMs: 366 * dayMs, shares: true };
const keysOf = async (client, prefix) => Object.fromEntries((await client.range({ prefix })).keyValues.map((one) => [one.keyText().slice(prefix.length), one.text()]));

// --- the members of startMember. With `extra`, a command has another outcome than it had.

const startTyped = (dataDir, extra, more) => startMember({
  name: "a", peers: { a: "127.0.0.1:26114" }, dataDir, ...more,
  machine: defineMachine({ name: "sum", initial: { sum: 0 }, commands: { add: (state, n) => (state.sum += n + extra) } }),
});
const ordersOf = (extra) => defineDiskMachine({
  name: "orders",
  open(directory) {
    const file = `${directory}/orders.db`;
    const db = new DatabaseSync(file);
    db.exec("BEGIN; CREATE TABLE IF NOT EXISTS position AS SELECT 0 AS value; CREATE TABLE IF NOT EXISTS orders (item)");
    return { state: { db, file }, position: Number(db.prepare("SELECT value FROM position").get().value) };
  },
  apply({ db }, item) {
    if (item === "nothing") throw new RangeError("an order needs an item");
    return db.prepare("INSERT INTO orders VALUES (?)").run(item).lastInsertRowid + extra;
  },
  digest: ({ db }) => String(db.prepare("SELECT group_concat(item) AS items FROM orders").get().items),
  commit: ({ db }, position) => db.exec(`UPDATE position SET value = ${position}; COMMIT; BEGIN`),
  snapshot: ({ file }) => createReadStream(file),
  restore: (directory, chunks) => pipeline(chunks, createWriteStream(`${directory}/orders.db`)),
  close: ({ db }) => db.close(),
});
const startOrders = (dataDir, extra, more) => startMember({ name: "a", peers: { a: "127.0.0.1:26115" }, dataDir, machine: ordersOf(extra), ...more });
const items = (member) => member.read(({ db }) => db.prepare("SELECT item FROM orders").all().map(({ item }) => item));

// --- a server that was restored from a snapshot, with signed tokens and Consul's API

const [url, peerUrl, consulUrl] = [26116, 26117, 26118].map((port) => `http://127.0.0.1:${port}`);
const identity = ["--name", "s", "--data-dir", `${dir}/server`, "--initial-cluster", `s=${peerUrl}`, "--initial-advertise-peer-urls", peerUrl];
const root = { username: "root", password: "a password for tests" };
async function serve() {
  const flags = ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peerUrl, "--listen-consul-urls", consulUrl];
  const jwt = `jwt,sign-method=HS256,priv-key=${dir}/secret,ttl=800000h`;
  const server = spawn(process.execPath, [`${dist}/main.js`, "serve", ...identity, ...flags, "--auth-token", jwt], { stdio: ["ignore", "ignore", "pipe"] });
  process.on("exit", () => server.kill("SIGKILL"));
  let log = "";
  server.stderr.on("data", (chunk) => (log += chunk));
  await until(() => (assert.equal(server.exitCode, null, log), log.includes('"event":"ready"')));
  return server;
}
const post = (path, body, authorization = "") => fetch(url + path, { method: "POST", headers: { authorization }, body: JSON.stringify(body) });
async function register(Name, Address) {
  const body = JSON.stringify({ Name, ID: `${Name}-80`, Address, Port: 80 });
  const [response] = await once(request(`${consulUrl}/v1/agent/service/register`, { method: "PUT", localAddress: Address, agent: false }).end(body), "response");
  assert.equal(response.resume().statusCode, 200);
}

if (mode === "write") {
  const facts = {};
  const previous = await import(`${process.env.PREVIOUS}/dist/index.js`);
  let replicas = await joinAll(previous, { bootstrap: "auto" });
  await (await replicas[0].machine("till", previous.defineMachine(till))).propose("pay", 500, { id: "paid on 0.7.0" });
  facts.earlyRevision = (await replicas[0].put("history", "before the skips")).revision;
  await replicas[0].put("history", "later");
  await closeAll(replicas);
  // Two restarts of all replicas without a write between them.
  replicas = await joinAll(library);
  facts.idleRevision = (await replicas[0].range({ prefix: "history" })).revision;
  await closeAll(replicas);
  replicas = await joinAll(library);
  const [first, second, third] = replicas;
  await first.maintenance.waitForArchive((await first.put("begun", "")).revision);
  facts.archivedRevision = (await first.put("deleted/a", "still in the archive")).revision;
  await first.delete("deleted/a");

  const converted = await first.machine("till", defineMachine(till));
  await converted.activate();
  await converted.propose("pay", 7);

  // Each round has entries of both formats. The first ends in a checkpoint, and the second stays in the log.
  const long = { idRetentionMs: 30 * dayMs };
  let failures = 0;
  for (const [n, added] of [[1, { currency: "CHF" }], [2, { currency: "CHF", rate: 0.5 }]]) {
    const plain = await second.machine("shop", shopOf(added));
    const keeping = await first.machine("shop", shopOf(added), { ...long, onError() {}, effects: { invoice() { failures++; throw new Error("the printer is off"); } } });
    await plain.propose("shuffle", n);
    await plain.propose("note", `short ${n}`, { id: `short ${n}` });
    await keeping.propose("note", `long ${n}`, { id: `long ${n}` });
    await assert.rejects(keeping.propose("reject", "lamp", { id: `rejected ${n}` }));
    for (const id of [`order ${n}`, `canceled ${n}`]) await plain.propose("place", id);
    await plain.propose("cancel", `canceled ${n}`);
    if (n === 1) {
      await plain.propose("note", "x".repeat(1_000_000));
      await until(async () => (await ask("machine", "log", "shop")).length === 0);
    } else {
      // An entry in several parts.
      await plain.propose("note", "y".repeat(300_000));
      await plain.propose("invoice", "order 2");
      await until(async () => failures > 0 && JSON.stringify(await ask("machine", "get", "shop", "--tasks")).includes("the printer is off"));
      await plain.propose("remind", "order 2");
    }
    await Promise.all([plain.close(), keeping.close()]);
  }

  await (await first.map("flags")).set("beta", { city: "Zürich", on: true });
  let isWorking = true;
  const report = first.schedule("report", "0 3 1 1 *", () => assert.ok(isWorking), { timezone: "Europe/Zurich", onError() {} });
  await report.runNow();
  await until(async () => (facts.lastSuccess = (await first.schedules.get("report").status()).lastSuccess));
  isWorking = false;
  // The success leaves the history.
  await until(async () => (await report.runNow().catch(() => {}), !(await keysOf(first, "/quorate/schedule/report/")).state.includes('"succeeded"')));
  await first.mutex("cart/42").acquire({ owner: "checkout-7", holdMs: Infinity });
  await second.mutex("held", { ttlSeconds: 86_400 }).acquire();
  await third.semaphore("one", { limit: 1, ttlSeconds: 86_400 }).acquire();
  facts.holders = await ask("holders");

  await first.counter("imported").add(41);
  await cli("export", `${dir}/import.jsonl`, "--prefix", "/quorate/counter/", "--endpoints", `replica://${dir}/r0`);
  await first.delete("/quorate/counter/imported");
  await cli("import", "--file", `${dir}/import.jsonl`, "--endpoints", `replica://${dir}/r0`);
  rmSync(`${dir}/import.jsonl`);

  const limiters = replicas.map((replica) => replica.rateLimit("api", limit));
  for (const limiter of limiters) await limiter.consume("quiet");
  for (let i = 0; i < 20; i++) await limiters[0].consume("busy");
  await limiters[1].consume("forgiven");
  await limiters[1].reset("forgiven");
  await limiters[2].consume("busy");
  facts.tokens = await tokensOf(replicas.map(shardsOf)[0]);

  let server = await serve();
  let client = await connect({ endpoints: [url] });
  for (const name of ["raised", "lost"]) await client.counter(name).next();
  await client.close();
  await cli("snapshot", "save", `${dir}/server.db`, "--endpoints", url);
  server.kill();
  await once(server, "exit");
  rmSync(`${dir}/server`, { recursive: true });
  await cli("snapshot", "restore", `${dir}/server.db`, ...identity);
  rmSync(`${dir}/server.db`);
  server = await serve();
  await cli("counter", "raise", "raised", "5000", "--endpoints", url);
  await cli("counter", "raise", "--missing", "7000", "--endpoints", url);
  await cli("registry", "namespace", "default", "--mode", "cp", "--endpoints", url);
  for (const [name, host] of [["web", 21], ["web", 22], ["metrics", 21]]) await register(name, `127.0.0.${host}`);
  await cli("user", "add", `root:${root.password}`, "--endpoints", url);
  await cli("auth", "enable", "--endpoints", url);
  facts.logins = [];
  for (let i = 0; i < 3; i++) facts.logins.push((await (await post("/v3/auth/authenticate", { name: "root", password: root.password })).json()).token);
  await post("/dashboard/logout", {}, facts.logins[0]);

  // Both machines have compared commands in a snapshot or a commit, and others only in their logs.
  const typed = await startTyped(`${dir}/typed`, 0, { limits: { snapshotEntries: 20 } });
  for (let n = 1; n <= 30; n++) await typed.propose("add", n, { id: `add ${n}` });
  const orders = await startOrders(`${dir}/orders`, 0, { limits: { flushIntervalMs: dayMs } });
  await orders.propose("lamp", { id: "order-42" });
  await assert.rejects(orders.propose("nothing", { id: "order-43" }), { code: "command-failed" });
  await sleep(2000);
  await orders.backup(`${dir}/orders.backup`);
  await orders.propose("desk");
  await sleep(2000);

  facts.limitKeys = await keysOf(first, "/quorate/rate-limit/api/");
  writeFileSync(`${dir}/facts.json`, JSON.stringify(facts, null, 2));
  await first.maintenance.waitForArchive((await first.put("last", "written before the kill")).revision);
  // The first logout is in the database, and this one only in the log.
  await post("/dashboard/logout", {}, facts.logins[1]);
  server.kill("SIGKILL");
  process.kill(process.pid, "SIGKILL");
}

const facts = JSON.parse(readFileSync(`${dir}/facts.json`, "utf8"));
// IDs and windows expire, so every process and thread of the check begins two minutes after the recording.
if (process.env.CLOCK_SHIFT_MS === undefined) {
  writeFileSync(`${dir}/clock.cjs`, `const now = Date.now, shifted = () => now() + Number(process.env.CLOCK_SHIFT_MS);
    Date.now = shifted;
    globalThis.Date = new Proxy(Date, { construct: (real, args, target) => Reflect.construct(real, args.length > 0 ? args : [shifted()], target) });
    // The member's thread inherits no --require.
    const threads = require("node:worker_threads"), { Worker } = threads;
    threads.Worker = class extends Worker {
      constructor(file, options) { super(file, { ...options, execArgv: [...(options?.execArgv ?? []), "--require", __filename] }); }
    };
    require("node:module").syncBuiltinESMExports();`);
  const env = { ...process.env, CLOCK_SHIFT_MS: Date.parse(facts.lastSuccess) + 120_000 - Date.now(), NODE_OPTIONS: `--require ${JSON.stringify(`${dir}/clock.cjs`)}` };
  const check = spawn(process.execPath, process.argv.slice(1), { env, stdio: "inherit" });
  process.on("SIGTERM", () => check.kill());
  process.exit((await once(check, "exit"))[0] ?? 1);
}
await archive("verify");
await archive("restore", "--to", String(facts.archivedRevision), "--prefix", "deleted/", "--export", `${dir}/deleted.jsonl`);
assert.ok(readFileSync(`${dir}/deleted.jsonl`, "utf8").includes(btoa("still in the archive")));

const replicas = await joinAll(library);
const [first, second] = replicas;
// A restart of all replicas raises the revision to the members' clock.
assert.ok((await first.range({ prefix: "history" })).revision < 1000 * (Date.parse(facts.lastSuccess) + 600_000));
assert.deepEqual((await first.map("flags")).get("beta"), { city: "Zürich", on: true });
assert.equal((await first.get("history", { revision: facts.earlyRevision })).text(), "before the skips");
assert.equal((await first.get("history", { revision: facts.idleRevision })).text(), "later");

// The dead processes' shards are still there, until their leases end.
const [carts, pollers] = [await keysOf(first, "/quorate/shards/carts/"), await keysOf(first, "/quorate/shards/pollers/")];
assert.deepEqual([JSON.parse(carts.plan).mode, JSON.parse(pollers.plan).mode], ["hash", "key"]);
assert.deepEqual(JSON.parse(pollers.plan).seats.flatMap(({ stack }) => stack).sort(), ["acme", "zürich/1"]);
const tokens = tokensOf(replicas.map(shardsOf)[0]);

// A command that is edited now must not change what was acknowledged.
const converted = await second.machine("till", defineMachine({ ...till, commands: { pay: (state) => (state.cents = -1) } }));
assert.equal(await converted.propose("pay", 500, { id: "paid on 0.7.0" }), 500);
assert.equal(await converted.read(({ cents }) => cents), 507);

const tasks = JSON.stringify(await ask("machine", "get", "shop", "--tasks"));
for (const text of ["timer/order 1", "timer/order 2", "timer/remind order 2", "the printer is off"]) assert.ok(tasks.includes(text), text);
assert.ok(!tasks.includes("timer/canceled"));
const logged = (await ask("machine", "log", "shop", "--inputs")).map(({ command, input }) => `${command} ${String(input).slice(0, 7)}`);
assert.deepEqual(["shuffle 1", "shuffle 2", "note yyyyyyy"].map((line) => logged.includes(line)), [false, true, true]);
const handled = new Set();
const effects = { receipt: ({ id }) => void handled.add(`receipt ${id}`), invoice: (id) => void handled.add(`invoice ${id}`) };
const shop = await first.machine("shop", shopOf({ currency: "EUR", rate: 1 }), { effects });
for (const n of [1, 2]) {
  assert.equal(await shop.propose("note", `short ${n}`, { id: `short ${n}` }), 7);
  assert.equal(await shop.propose("note", `long ${n}`, { id: `long ${n}` }), 6);
  await assert.rejects(shop.propose("note", "other", { id: `long ${n}` }), { code: "invalid" });
  const { cause } = await shop.propose("reject", "lamp", { id: `rejected ${n}` }).catch((error) => error);
  assert.deepEqual([cause.name, cause.message, cause.code], ["RangeError", "lamp is sold out", "SOLD_OUT"]);
}
await until(async () => handled.size >= 5 && (await shop.read(({ expired }) => expired.length > 0)));
assert.deepEqual([...handled].sort(), ["invoice order 2", "receipt canceled 1", "receipt canceled 2", "receipt order 1", "receipt order 2"]);
assert.deepEqual(await shop.read((state) => ({ ...state, notes: state.notes.map((text) => (text.length > 100 ? text.length : text)) })), {
  notes: ["short 1", "long 1", 1_000_000, "short 2", "long 2", 300_000],
  stock: new Map([["item 2", { n: 2, big: 2n ** 70n }]]),
  tags: new Set([2]),
  list: [2, -2, 1],
  at: new Date(2 * dayMs),
  bytes: Uint8Array.of(0, 1, 2),
  expired: ["order 2"],
  currency: "CHF",
  rate: 0.5,
});

assert.deepEqual((await first.schedules.get("report").status()).lastSuccess, new Date(facts.lastSuccess));
const holds = (holders) => JSON.stringify(holders, ["name", "isMutex", "holders", "grantedAt", "requestedAt"]);
assert.equal(holds(await ask("holders")), holds(facts.holders));
await assert.rejects(first.counter("imported").next(), /import/);
await first.counter("imported").raise(100);
assert.equal(await first.counter("imported").next(), 101);

assert.deepEqual(await keysOf(first, "/quorate/rate-limit/api/"), facts.limitKeys);

for (const [name, start] of Object.entries({ typed: startTyped, orders: startOrders })) {
  cpSync(`${dir}/${name}`, `${dir}/edited-${name}`, { recursive: true });
  const failure = await start(`${dir}/edited-${name}`, 1, { exitOnFailure: false }).then((one) => one.failed ?? one.member.failed, (error) => error);
  assert.match(String(failure), /differ from those that this member has logged/);
}
const typed = await startTyped(`${dir}/typed`, 0);
assert.deepEqual([await typed.propose("add", 3, { id: "add 3" }), await typed.read(({ sum }) => sum)], [6, 465]);
await typed.stop();
const orders = await startOrders(`${dir}/orders`, 0);
assert.equal(await orders.propose("lamp", { id: "order-42" }), 1);
await assert.rejects(orders.propose("nothing", { id: "order-43" }), { code: "command-failed", message: /needs an item/ });
assert.deepEqual(await items(orders), ["lamp", "desk"]);
await orders.stop();
await restoreMember({ machine: ordersOf(0), backup: `${dir}/orders.backup`, name: "a", address: "127.0.0.1:26115", newToken: "orders-2", newDataDir: `${dir}/orders-2` });
const restored = await startOrders(`${dir}/orders-2`, 0, { token: "orders-2" });
assert.deepEqual(await items(restored), ["lamp"]);
await restored.stop();

const server = await serve();
assert.deepEqual(await Promise.all(facts.logins.map(async (token) => (await post("/v3/kv/range", { key: btoa("a") }, token)).status)), [401, 401, 200]);
const client = await connect({ endpoints: [url], credentials: root });
assert.deepEqual([await client.counter("raised").next(), await client.counter("missing").next()], [5001, 7001]);
await client.counter("lost").add();
await assert.rejects(client.counter("lost").next(), /raise/);
const listed = await cli("registry", "list", "web", "--endpoints", url, "--user", `root:${root.password}`);
assert.deepEqual(["127.0.0.21", "127.0.0.22"].map((host) => listed.includes(host)), [false, true]);
assert.equal(Object.values(await keysOf(client, "")).filter((value) => /hiding.{1,4}hidden/s.test(value)).length, 1);
await client.close();
server.kill();
await once(server, "exit");

for (const [at, token] of (await tokens).entries()) assert.ok(token > facts.tokens[at]);
// The three dead replicas keep their shares of 12 credits.
assert.equal((await first.rateLimit("api", { ...limit, shares: false }).peek("unused")).remaining, 114);

await first.maintenance.waitForArchive((await first.put("later", "the archive continues")).revision);
await closeAll(replicas);
await archive("verify");
console.log("ok: the archive, all kinds of machine, shards, shares, holds, schedules, counters, logouts and hidden instances are whole");

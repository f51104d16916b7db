/**
 * The replicated SQLite of `examples/sqlite`, as three real processes under load. The drill has 200 MB of data.
 */

import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { restoreMember } from "@quorate/machine-member/node";
import type { MemberStatus } from "@quorate/member";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";
import { sqlite } from "../../examples/sqlite/sqlite.ts";

const example = resolve(import.meta.dirname, "../../examples/sqlite");
const isDrill = process.env["QUORATE_LONG_TESTS"] === "1";
const { megabytes, callers, writesPerStep } = isDrill
  ? { megabytes: 200, callers: 32, writesPerStep: 1500 }
  : { megabytes: 4, callers: 8, writesPerStep: 100 };
/** The next release of the application has one more SQL function. */
const upgrade = `import { sqlite as old } from ${JSON.stringify(pathToFileURL(join(example, "sqlite.ts")))};
export const sqlite = { disk: { ...old.disk, apply(state, { sql, values }, context) {
  return old.disk.apply(state, { sql: sql.replace("app_release()", "2"), values }, context);
} } };`;

test("the SQLite example: has each acknowledged command once after kills, an upgrade, a replacement and a restore", {
  timeout: isDrill ? 900_000 : 360_000,
}, async (context) => {
  const folder = scratch();
  const ports = await freePorts(6);
  const addressOf = (at: number): string => `127.0.0.1:${ports[at]}`;
  const all = [0, 1, 2];
  const processes: Subprocess[] = [];
  let isLoaded = true;
  context.after(async () => {
    isLoaded = false;
    await Promise.all(processes.map((one) => one.stop()));
    rmSync(folder, { recursive: true });
  });
  writeFileSync(join(folder, "secret"), "a secret of this test's members\n");
  writeFileSync(join(folder, "sqlite.mjs"), upgrade);
  const upgraded = join(folder, "main.mts");
  writeFileSync(
    upgraded,
    readFileSync(join(example, "main.ts"), "utf8")
      .replace('"./sqlite.ts"', '"./sqlite.mjs"')
      .replace('"quorate"', JSON.stringify(library)),
  );
  let [program, token] = [join(example, "main.ts"), "first"];
  const start = (at: number): void => {
    const flags = {
      ...{ name: `m${at}`, listen: addressOf(at), join: all.map(addressOf).join(), expect: 3, token },
      ...{ port: ports[3 + at], "data-dir": join(folder, token), "secret-file": join(folder, "secret") },
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    processes[at] = new Subprocess([process.execPath, program, ...args]);
  };
  /** Null after any failure. */
  const call = <Value>(at: number, path: string, body: object = {}): Promise<Value | null> =>
    fetch(`http://127.0.0.1:${ports[3 + at]}/${path}`, { method: "POST", body: JSON.stringify(body) })
      .then((response) => (response.ok ? (response.json() as Promise<Value>) : null))
      .catch(() => null);
  const outputs = (): string => processes.map(({ output }) => output).join("\n---\n");
  let turn = 0;
  const execute = (id: string, sql: string, ...values: unknown[]) =>
    until(async () => !isLoaded || call<object>(turn++ % 3, "execute", { id, sql, values }), outputs);
  const query = <Row>(at: number, sql: string) => until(() => call<Row[]>(at, "query", { sql }), outputs);
  const assertOnce = async (at: number, expected: readonly string[]): Promise<void> => {
    const rows = await query<{ id: string; atMs: number }>(at, "SELECT id, atMs FROM orders ORDER BY rowid");
    const ids = new Set(rows.map(({ id }) => id));
    assert.equal(ids.size, rows.length, "no command is repeated");
    assert.deepEqual(
      expected.filter((id) => !ids.has(id)),
      [],
      "no command is lost",
    );
    assert.ok(
      rows.every(({ atMs }, row) => atMs >= (rows[row - 1]?.atMs ?? 1)),
      "the time never goes back",
    );
    assert.deepEqual(await query(at, "SELECT count(*) AS count FROM blobs"), [{ count: megabytes }]);
  };

  for (const at of all) start(at);
  await execute("orders", "CREATE TABLE orders (id, atMs)");
  await execute("blobs", "CREATE TABLE blobs (data)");
  for (let at = 0; at < megabytes; at++)
    await execute(`blob-${at}`, "INSERT INTO blobs VALUES (zeroblob(1e6))");
  const acknowledged: string[] = [];
  const order = (id: string) => execute(id, "INSERT INTO orders VALUES (?, now_ms())", id);
  let [slowestMs, isStarting] = [0, false];
  const load = Array.from({ length: callers }, async (_, caller) => {
    for (let serial = 0; isLoaded; serial++) {
      const startMs = performance.now();
      if ((await order(`${caller}-${serial}`)) !== true) acknowledged.push(`${caller}-${serial}`);
      slowestMs = Math.max(slowestMs, performance.now() - startMs);
      // At full speed, the load would take the CPU time that a starting member needs.
      if (!isDrill && isStarting) await delay(100);
    }
  });
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    const goal = acknowledged.length + writesPerStep;
    await until(() => acknowledged.length >= goal, outputs);
    slowestMs = 0;
    const startMs = performance.now();
    await work();
    context.diagnostic(
      `${name}: ${Math.round(performance.now() - startMs)} ms, slowest write ${Math.round(slowestMs)} ms`,
    );
  };
  const restart = async (which: readonly number[], signal: NodeJS.Signals, between?: () => void) => {
    const exits = await Promise.all(which.map(async (at) => processes[at]?.stop(signal)));
    for (const exit of exits) assert.equal(exit?.code, signal === "SIGTERM" ? 0 : null, outputs());
    between?.();
    isStarting = true;
    for (const at of which) start(at);
    for (const at of which) await query(at, "SELECT 1");
    isStarting = false;
  };

  for (const which of [[0], [1, 2], all])
    await step(`kill of ${which.join()}`, () => restart(which, "SIGKILL"));
  program = upgraded;
  for (const at of all) await step(`upgrade of m${at}`, () => restart([at], "SIGTERM"));
  assert.deepEqual(await execute("new", "UPDATE blobs SET data = app_release() WHERE rowid = 1"), {
    changes: 1,
  });
  let [backup, beforeBackup] = ["", acknowledged];
  await step("backup", async () => {
    beforeBackup = [...acknowledged];
    backup = await until(() => call<string>(1, "backup"), outputs);
  });
  const idOf = async (at: number) => (await until(() => call<MemberStatus>(at, "status"))).id;
  const formerId = await idOf(2);
  await step(`replacement at ${Math.round(statSync(backup).size / 1e6)} MB`, () =>
    restart([2], "SIGKILL", () => rmSync(join(folder, token, "m2"), { recursive: true })),
  );
  assert.notEqual(await idOf(2), formerId);
  const repeat = { id: "blobs", sql: "CREATE TABLE blobs (data)" };
  assert.deepEqual(
    await until(() => call(2, "execute", repeat)),
    { changes: 0 },
    "the new member has the IDs",
  );
  isLoaded = false;
  await Promise.all(load);
  for (const at of all) await assertOnce(at, acknowledged);

  await Promise.all(processes.map((one) => one.stop()));
  const startMs = performance.now();
  token = "second";
  const newDataDir = join(folder, token, "m0");
  await restoreMember({
    machine: sqlite,
    backup,
    name: "m0",
    address: addressOf(0),
    newToken: token,
    newDataDir,
  });
  for (const at of all) start(at);
  for (const at of all) await assertOnce(at, beforeBackup);
  context.diagnostic(`restore of three members: ${Math.round(performance.now() - startMs)} ms`);
  isLoaded = true;
  for (const id of beforeBackup.slice(-6)) await order(id);
  await assertOnce(0, beforeBackup);
  context.diagnostic(
    `${acknowledged.length} commands acknowledged, ${beforeBackup.length} before the backup`,
  );
});

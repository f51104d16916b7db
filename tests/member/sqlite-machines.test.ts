/** The SQLite machines of the example and the manual: no command or query makes members differ, or stops them. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { pathToFileURL } from "node:url";
import type { DiskMachine } from "@quorate/machine/define-disk";
import { startMember } from "@quorate/member/node";
import { freePorts, scratch } from "@quorate/testkit";
import { sqlite } from "../../examples/sqlite/sqlite.ts";
import { snippetText } from "../packaging/snippets.ts";

type Machine = DiskMachine<{ query: (sql: string) => object[] }, unknown, unknown>;

const options = { timeout: 120_000 };

async function setUp(context: TestContext, load: (folder: string) => Machine | Promise<Machine>) {
  const folder = scratch();
  const [port] = await freePorts(1);
  const member = await startMember({
    name: "a",
    peers: { a: `127.0.0.1:${port}` },
    dataDir: join(folder, "a"),
    machine: await load(folder),
    exitOnFailure: false,
    limits: { requestTimeoutMs: 30_000 },
  });
  context.after(() => member.stop().finally(() => rmSync(folder, { recursive: true })));
  const rows = async (sql: string) => (await member.read(({ query }) => query(sql))).map(Object.values);
  /** The table `orders` must have the one item `lamp`. */
  const assertQueriesAreHarmless = async (): Promise<void> => {
    const reachable = await member.read((state) => Object.keys(state));
    assert.deepEqual(reachable, ["query"], "a query can neither get the connection nor leave a cursor open");
    for (const sql of [
      "DELETE FROM orders",
      "WITH one AS (SELECT 1) DELETE FROM orders RETURNING item",
      "CREATE TEMP TABLE orders (item)",
      "ROLLBACK",
      "COMMIT",
      "PRAGMA foreign_keys = OFF",
    ])
      await assert.rejects(rows(sql), { code: "ERR_SQLITE_ERROR" }, sql);
    await member.backup(join(folder, "backup"));
    assert.deepEqual(await rows("SELECT item FROM orders"), [["lamp"]]);
  };
  return { member, rows, assertQueriesAreHarmless };
}

test(
  "the manual's disk machine: survives a bad command, and a query that writes",
  options,
  async (context) => {
    const { member, assertQueriesAreHarmless } = await setUp(context, async (folder) => {
      const [definition = ""] = snippetText("docs/member.md#2").split("const shop");
      const file = join(folder, "orders.mts");
      const entry = JSON.stringify(import.meta.resolve("@quorate/quorate"));
      writeFileSync(file, `${definition.replace('"quorate"', entry)}export default orders;`);
      return ((await import(pathToFileURL(file).href)) as { default: Machine }).default;
    });
    for (const command of [undefined, null, true, {}, [], 2n ** 64n])
      assert.deepEqual(await member.propose(command), { error: "the item must be a string" });
    assert.equal(await member.propose("lamp"), 1);
    await assertQueriesAreHarmless();
  },
);

test("the SQLite example: rejects what would differ between members", options, async (context) => {
  const { member, rows, assertQueriesAreHarmless } = await setUp(context, () => sqlite);
  const execute = (sql: string, ...values: unknown[]) => member.propose({ sql, values });
  const assertRejected = async (result: Promise<unknown>, message?: string) =>
    assert.deepEqual(Object.keys((await result) as object), ["error"], message);
  await execute("CREATE TABLE orders (item, at DEFAULT (unixepoch('subsec')))");
  await assertRejected(execute("INSERT INTO orders (item) VALUES ('desk')"));
  for (const value of [
    ...["date()", "time()", "datetime()", "julianday()", "unixepoch()", "strftime('%f')", "current_time"],
    ...[
      "date('n' || 'ow')",
      "date(x'6e6f77')",
      "timediff('NOW', 0)",
      "time(0, 'utc')",
      "time(0, 'localtime')",
    ],
    ...["random()", "randomblob(1)", "last_insert_rowid()", "changes()", "sqlite_version()"],
    "(SELECT count(*) FROM dbstat)",
  ])
    await assertRejected(execute(`INSERT INTO orders VALUES ('chair', 0), ('desk', ${value})`), value);
  await assertRejected(execute("INSERT INTO orders VALUES ('desk', date(?))", "now"));
  // A virtual table runs statements of its own, depending on what its connection has cached.
  for (const module of ["fts5(item)", "fts4(item)", "rtree(id, low, high)"])
    await assertRejected(execute(`CREATE VIRTUAL TABLE found USING ${module}`), module);
  for (const command of [undefined, null, 1, {}, { sql: [] }, { sql: "SELECT ?", values: [{}, []] }])
    await assertRejected(member.propose(command));

  assert.deepEqual(await execute("INSERT INTO orders VALUES ('lamp', unixepoch(?))", "1970-01-02"), {
    changes: 1,
  });
  assert.deepEqual(await rows("SELECT typeof(at), date(at, 'unixepoch'), date('x') FROM orders"), [
    ["integer", "1970-01-02", null],
  ]);
  await assertQueriesAreHarmless();
  assert.deepEqual(await execute("DELETE FROM orders"), { changes: 1 });
});

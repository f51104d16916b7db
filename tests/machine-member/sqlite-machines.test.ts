/** The SQLite machines of the example and the manual: no command or query makes members differ, or stops them. */

import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { pathToFileURL } from "node:url";
import type { DiskMachine } from "@quorate/machine/define-disk";
import { startMember } from "@quorate/machine-member/node";
import { freePorts, scratch } from "@quorate/testkit";
import { sqlite } from "../../examples/sqlite/sqlite.ts";
import type { Values } from "../../examples/sqlite/statements.ts";
import { snippetText } from "../packaging/snippets.ts";

type Example = Parameters<typeof sqlite.disk.close>[0];
type Machine<State> = DiskMachine<State, unknown, unknown>;

const options = { timeout: 120_000 };

async function start<State>(
  context: TestContext,
  load: (folder: string) => Machine<State> | Promise<Machine<State>>,
) {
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
  return { member, folder };
}

async function setUp(context: TestContext) {
  const { member, folder } = await start<Example>(context, () => sqlite);
  const rows = async (sql: string) => (await member.read(({ query }) => query(sql))).map(Object.values);
  /** The table `orders` must have the one item `lamp`. */
  const assertQueriesAreHarmless = async (): Promise<void> => {
    const reachable = await member.read((state) => Object.keys(state));
    assert.deepEqual(
      reachable,
      ["query", "explain"],
      "a query can neither get the connection nor leave a cursor open",
    );
    for (const sql of [
      "DELETE FROM orders",
      "WITH one AS (SELECT 1) DELETE FROM orders RETURNING item",
      "CREATE TEMP TABLE orders (item)",
      "ROLLBACK",
      "COMMIT",
      "PRAGMA foreign_keys = OFF",
      "EXPLAIN PRAGMA query_only = OFF",
      "SELECT 1; DELETE FROM orders",
    ])
      await assert.rejects(rows(sql), { code: "ERR_SQLITE_ERROR" }, sql);
    await member.backup(join(folder, "backup"));
    assert.deepEqual(await rows("SELECT item FROM orders"), [["lamp"]]);
  };
  return { member, rows, assertQueriesAreHarmless };
}

test(
  "the manual's disk machine: survives a bad command, and gives queries no way to write",
  options,
  async (context) => {
    type Orders = { items(): object[] };
    const { member, folder: root } = await start(context, async (folder) => {
      const [definition = ""] = snippetText("docs/member.md#2").split("const shop");
      const file = join(folder, "orders.mts");
      const entry = JSON.stringify(import.meta.resolve("@quorate/quorate"));
      writeFileSync(file, `${definition.replace('"quorate"', entry)}export default orders;`);
      return ((await import(pathToFileURL(file).href)) as { default: Machine<Orders> }).default;
    });
    for (const command of [undefined, null, true, {}, [], 2n ** 64n])
      assert.deepEqual(await member.propose(command), { error: "the item must be a string" });
    assert.equal(await member.propose("lamp"), 1);
    assert.deepEqual(await member.read((state) => Object.keys(state)), ["items"]);
    await member.backup(join(root, "backup"));
    assert.deepEqual((await member.read((state) => state.items())).map(Object.values), [["lamp"]]);
  },
);

test("the SQLite example: rejects what would differ between members", options, async (context) => {
  const { member, rows, assertQueriesAreHarmless } = await setUp(context);
  const execute = (sql: string, ...values: unknown[]) => member.propose({ sql, values });
  const assertRejected = async (result: Promise<unknown>, message?: string) =>
    assert.deepEqual(Object.keys((await result) as object), ["error", "index"], message);
  await execute("CREATE TABLE orders (item, at DEFAULT (unixepoch('subsec')))");
  await assertRejected(execute("INSERT INTO orders (item) VALUES ('desk')"));
  for (const value of [
    ...["date()", "time()", "datetime()", "julianday()", "unixepoch()", "strftime('%f')"],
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
  await execute("CREATE TABLE dice (item, roll DEFAULT (random()))");
  for (const sql of [
    "INSERT INTO dice (item) VALUES (1)",
    "CREATE VIRTUAL TABLE found USING dbstat",
    "SELECT * FROM pragma_page_count",
    ...["COMMIT", "ROLLBACK", "END", "BEGIN", "RELEASE command", "SELECT 1; COMMIT; SELECT 2"],
    ...["PRAGMA foreign_keys = OFF", "VACUUM", "ATTACH ':memory:' AS other", "EXPLAIN SELECT 1"],
    ...["CREATE TEMP TABLE t (a)", "CREATE TABLE temp.t (a)", "CREATE TEMP VIEW v AS SELECT 1"],
    "CREATE TRIGGER temp.t AFTER INSERT ON orders BEGIN SELECT 1; END",
    "CREATE TABLE t (a REFERENCES orders DEFERRABLE INITIALLY /**/ DEFERRED)",
    ...["DROP TABLE position", "DELETE FROM Position", "UPDATE position SET value = 1"],
    ...[
      "INSERT INTO position VALUES (1)",
      "ALTER TABLE position RENAME TO p",
      "CREATE INDEX i ON position (value)",
    ],
    "CREATE TRIGGER t BEFORE UPDATE ON position BEGIN SELECT RAISE(ABORT, 'no'); END",
    'CREATE TABLE t (a REFERENCES "Position" (value))',
    ...["SELECT ?", "SELECT :name", "SELECT 1;\0 SELECT 2"],
  ])
    await assertRejected(execute(sql), sql);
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

/** Two copies of the example, of which one commits and reopens before each command. Their results and digests must be equal. */
async function setUpPair(context: TestContext) {
  const { disk } = sqlite;
  const [steadyDir, restartedDir] = [scratch(), scratch()];
  const { state } = await disk.open(steadyDir);
  let { state: restarted } = await disk.open(restartedDir);
  context.after(() => {
    for (const one of [state, restarted]) disk.close(one);
    for (const folder of [steadyDir, restartedDir]) rmSync(folder, { recursive: true });
  });
  let index = 0;
  const digest = async () => disk.digest?.(state);
  const execute = async (sql: string, values: Values = []) => {
    disk.commit(restarted, ++index);
    disk.close(restarted);
    const opened = await disk.open(restartedDir);
    assert.equal(opened.position, index);
    restarted = opened.state;
    const commandContext = { index, nowMs: 86_400_000 };
    const result = await disk.apply(state, { sql, values }, commandContext);
    assert.deepEqual(await disk.apply(restarted, { sql, values }, commandContext), result, sql);
    assert.equal(await disk.digest?.(restarted), await digest(), sql);
    return result;
  };
  const succeed = async (sql: string, values?: Values) => {
    const result = await execute(sql, values);
    if ("error" in result) assert.fail(`${sql}: ${state.explain(result.index)}`);
    return result;
  };
  const fail = async (sql: string, error: string, message: RegExp, values?: Values) => {
    const before = await digest();
    assert.deepEqual(await execute(sql, values), { error, index }, sql);
    assert.match(state.explain(index) ?? "", message);
    assert.equal(await digest(), before, sql);
  };
  return {
    query: state.query,
    rows: (sql: string) => state.query(sql).map(Object.values),
    succeed,
    fail,
    digest,
  };
}

test("the SQLite example: runs all statements of a text, or none", async (context) => {
  const { rows, succeed, fail } = await setUpPair(context);
  await succeed(`-- it's a schema; with comments
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, cents CHECK (cents >= 0)); /* ; ? */ CREATE TABLE log ("a;b");;
    CREATE TRIGGER logs AFTER UPDATE ON accounts BEGIN
      INSERT INTO log VALUES (CASE WHEN new.cents > old.cents THEN 'in;' ELSE 'out''?' END);
      SELECT CASE WHEN new.cents > 1000 THEN RAISE(ROLLBACK, 'too rich') END;
    END;
    INSERT INTO accounts VALUES (1, 100), (2, 0); -- done`);
  const transfer = (from: string, to: string) =>
    `UPDATE accounts SET cents = cents + ${to} WHERE id = 2; UPDATE accounts SET cents = cents - ${from} WHERE id = 1;`;
  assert.deepEqual(await succeed(transfer("?", "?"), [10, 20]), { changes: 2 });
  await succeed(transfer("?1", "?2"), [3, 4]);
  await succeed(`BEGIN IMMEDIATE; ${transfer(":cents", "$cents")} COMMIT;`, { cents: 7 });
  await fail(transfer("?1", "?1"), "SQLITE_CONSTRAINT", /CHECK/, [500]);
  await fail(transfer("0", "5000"), "SQLITE_CONSTRAINT", /too rich/);
  await fail(transfer("?", "?"), "SQLITE_AUTH", /2 values, not 1/, [1]);
  await fail(transfer("nothing_here", "1"), "SQLITE_ERROR", /no such column/);
  for (const action of ["ROLLBACK", "FAIL"])
    await fail(`INSERT OR ${action} INTO accounts VALUES (3, 0), (1, 0)`, "SQLITE_CONSTRAINT", /UNIQUE/);
  await succeed("CREATE TABLE once (a UNIQUE ON CONFLICT ROLLBACK)");
  await fail("INSERT INTO once VALUES (1), (1)", "SQLITE_CONSTRAINT", /UNIQUE/);
  assert.deepEqual(await succeed(" -- nothing"), { changes: 0 });
  assert.deepEqual(rows("SELECT cents FROM accounts; -- all"), [[70], [21]]);
  assert.deepEqual(rows("SELECT * FROM log LIMIT 2"), [["in;"], ["out'?"]]);
});

test("the SQLite example: runs ordinary SQL, with the same effect after a restart", async (context) => {
  const { rows, succeed, fail } = await setUpPair(context);
  for (const sql of [
    "CREATE TABLE items (id INTEGER PRIMARY KEY AUTOINCREMENT, label TEXT UNIQUE, spare, at DEFAULT CURRENT_TIMESTAMP)",
    "CREATE TABLE parts (item REFERENCES items ON DELETE CASCADE, position, rollback, deferred, changes, random, current_x)",
    "CREATE TABLE pairs (a TEXT PRIMARY KEY, b INT AS (length(a))) STRICT, WITHOUT ROWID; INSERT INTO pairs VALUES ('rollback')",
    "INSERT INTO items (label) VALUES ('x'), ('y'); INSERT INTO parts (item, position) VALUES (last_insert_rowid(), 5)",
    "UPDATE parts SET changes = 1 WHERE position OR rollback",
    "CREATE VIEW labels AS SELECT label FROM items; CREATE INDEX days ON items (date(at)) WHERE id > 0",
    "ALTER TABLE items RENAME COLUMN label TO title",
    "ALTER TABLE items DROP COLUMN spare",
    "ALTER TABLE items ADD COLUMN stock NOT NULL DEFAULT 0 CHECK (stock >= 0)",
    "ALTER TABLE items RENAME TO products",
    "CREATE TABLE copy AS SELECT * FROM products; ANALYZE; REINDEX; DROP TABLE copy",
    "CREATE VIRTUAL TABLE five USING fts5(body); CREATE VIRTUAL TABLE four USING fts4(body)",
    "CREATE VIRTUAL TABLE boxes USING rtree(id, low, high)",
    "INSERT INTO five VALUES ('red lamp'); INSERT INTO four VALUES ('red lamp'); INSERT INTO boxes VALUES (1, 2, 3)",
    'INSERT INTO five SELECT value FROM json_each(\'["red desk", "blue desk"]\')',
    "DELETE FROM five WHERE five MATCH 'blue'; INSERT INTO five (five) VALUES ('optimize')",
    "CREATE VIRTUAL TABLE orphan USING fts5(body, content = missing)",
  ])
    await succeed(sql);
  await fail("INSERT INTO five VALUES ('red chair'); SELECT json('{')", "SQLITE_ERROR", /JSON/);
  await fail("INSERT INTO parts (item) VALUES (9)", "SQLITE_CONSTRAINT", /FOREIGN KEY/);
  await fail("ALTER TABLE products ADD COLUMN bad DEFAULT 0 CHECK (bad > 0)", "SQLITE_ERROR", /CHECK/);
  assert.deepEqual(rows("SELECT body FROM five('red') ORDER BY rowid"), [["red lamp"], ["red desk"]]);
  assert.deepEqual(rows("SELECT count(*) FROM four WHERE body MATCH 'lamp'"), [[1]]);
  assert.deepEqual(rows("SELECT item, position, changes FROM parts"), [[2, 5, 1]]);
  assert.deepEqual(
    await succeed(
      "INSERT INTO products (title) VALUES ('x') ON CONFLICT DO UPDATE SET stock = 4 RETURNING stock, at",
    ),
    { changes: 1, rows: [{ stock: 4, at: "1970-01-02 00:00:00" }] },
  );
  assert.deepEqual(await succeed("SELECT 1; SELECT current_time AS at, value FROM position"), {
    changes: 0,
    rows: [{ at: "00:00:00", value: 0 }],
  });
  assert.deepEqual(await succeed("WITH old AS (SELECT 2) DELETE FROM products WHERE id IN old"), {
    changes: 1,
  });
  assert.deepEqual(rows("SELECT *, (SELECT count(*) FROM parts) FROM labels ORDER BY random()"), [["x", 0]]);
  assert.deepEqual(rows("SELECT name, date('now') > '2020' FROM pragma_table_info('pairs')"), [["a", 1]]);
  assert.equal(rows("EXPLAIN QUERY PLAN SELECT * FROM pairs").length, 1);
});

test("the SQLite example: rejects last_insert_rowid() until the command has inserted a row", async (context) => {
  const { rows, succeed, fail } = await setUpPair(context);
  await succeed("CREATE TABLE orders (id INTEGER PRIMARY KEY, n); CREATE TABLE lines (id)");
  await succeed("INSERT INTO orders VALUES (7, 0)");
  const use = "INSERT INTO lines VALUES (last_insert_rowid())";
  for (const first of [
    "SELECT 1",
    "UPDATE orders SET n = 1",
    "INSERT OR IGNORE INTO orders VALUES (7, 0)",
    "INSERT INTO orders VALUES (7, 0) ON CONFLICT DO UPDATE SET n = 2",
    "CREATE VIRTUAL TABLE tree USING rtree(id, low, high); UPDATE orders SET n = 1",
  ])
    await fail(`${first}; ${use}`, "SQLITE_ERROR", /not authorized.*last_insert_rowid/);
  await succeed(`INSERT INTO orders VALUES (8, 0); UPDATE orders SET n = 3; CREATE TABLE more (a); ${use}`);
  assert.deepEqual(rows("SELECT id FROM lines"), [[8]]);
});

test("the SQLite example: reads a table whose name only begins like a pragma's", async (context) => {
  const { rows, succeed, fail } = await setUpPair(context);
  await succeed("CREATE TABLE pragma_log (a); INSERT INTO pragma_log VALUES (1)");
  assert.deepEqual(rows("SELECT a FROM pragma_log"), [[1]]);
  await fail("SELECT count(*) FROM PRAGMA_Page_Count", "SQLITE_AUTH", /not authorized/);
  await fail("CREATE TABLE pragma_page_count (a)", "SQLITE_AUTH", /not authorized/);
});

test("the SQLite example: keeps every value and column, and its digest shows each change", async (context) => {
  const { query, succeed, digest } = await setUpPair(context);
  await succeed("CREATE TABLE t (__proto__, code TEXT); INSERT INTO t VALUES (0, 0)");
  const values = [
    2n ** 63n - 1n,
    2n ** 63n - 2n,
    1,
    1.5,
    "1",
    "a\0b",
    null,
    Uint8Array.of(49),
    new Uint8Array(0),
    "",
  ];
  const digests = new Set<unknown>();
  for (const value of values) {
    const expected = [{ ["__proto__"]: value, code: "42" }];
    assert.deepEqual(await succeed("UPDATE t SET __proto__ = ?, code = ? RETURNING *", [value, 42]), {
      changes: 1,
      rows: expected,
    });
    assert.deepEqual(query("SELECT * FROM t WHERE __proto__ IS ?", value), expected);
    digests.add(await digest());
  }
  assert.equal(digests.size, values.length);
  assert.deepEqual(query("SELECT 1 AS id, 2 AS id, :three AS id", { three: 3 }), [
    { id: 1, "id:1": 2, "id:2": 3 },
  ]);
});

/** `machine get|log|activate|retry-task|drop-task|remove`, and `export` and `import` of machines, with real replicas. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, type TestContext, test } from "node:test";
import { type Client, defineMachine } from "@quorate/client";
import { scratch, until } from "@quorate/testkit";
import { FormerMachine } from "@quorate/testkit/fixtures/former-machine";
import { type Shell, startCluster } from "../support/command-cluster-fixture.ts";
import { replicaOf, tally, tenfold, unmigratable } from "../support/troubled-machines.ts";

const initial: { value: unknown; count: number } = { value: null, count: 0 };
const box = defineMachine({
  initial,
  commands: {
    set(state, value: unknown) {
      state.value = value;
      return ++state.count;
    },
    fill: (state, length: number) => void (state.value = "x".repeat(length)),
    fail: () => assert.fail("sold\u001b[31m out"),
  },
});

const pathOf = (name: string): string => `/quorate/machine/${name}/`;
const keysOf = async (client: Client, prefix: string): Promise<string[]> =>
  (await client.getAll(prefix)).map((one) => one.keyText().slice(prefix.length));

describe("machines", () => {
  let shell: Shell;
  let target: Shell;
  before(async () => {
    ({ shell } = await startCluster(["a"]));
    ({ shell: target } = await startCluster(["b"]));
  });
  const replica = (context: TestContext, name = "web-1", at = shell) =>
    replicaOf(context, at.endpoints, name);
  const json = async (line: string, at = shell): Promise<unknown> =>
    JSON.parse(await at.ok(`${line} -w json`));

  test("get prints every kind of value, escaped, as text and as JSON", async (context) => {
    const machine = await (await replica(context)).machine("kinds", box);
    const value: Record<string, unknown> = {
      map: new Map([["a", new Set([1n])]]),
      $date: new Date(0),
      "b\n": Uint8Array.of(1, 2, 3),
      odd: [undefined, Number.NaN, -0, "\u001b[31m\u009b"],
    };
    value["self"] = value;
    await machine.propose("set", value);
    assert.equal(
      await shell.ok("machine get kinds"),
      String.raw`{
  value: #1 {
    map: Map(1) {
      "a" => Set(1) { 1n }
    },
    $date: Date(1970-01-01T00:00:00.000Z),
    "b\n": Bytes(010203),
    odd: [undefined, NaN, -0, "\u001b[31m\u009b"],
    self: <same as #1>
  },
  count: 1
}
`,
    );
    const $value = {
      map: { $map: [["a", { $set: [{ $bigint: "1" }] }]] },
      $$date: { $date: "1970-01-01T00:00:00.000Z" },
      "b\n": { $bytes: "AQID" },
      odd: [{ $undefined: true }, { $number: "NaN" }, { $number: "-0" }, "\u001b[31m\u009b"],
      self: { $ref: 1 },
    };
    const state = { value: { $id: 1, $value }, count: 1 };
    assert.deepEqual(await json("machine get kinds"), { name: "kinds", version: 1, state });
  });

  test("get --tasks lists timers and effects, list reports a failure, and drop-task removes tasks", async (context) => {
    const code = defineMachine({
      initial: {},
      commands: {
        leave(_, __: undefined, { setTimer, emit }) {
          setTimer("a\u001b[31m", { afterMs: 3_600_000, command: "leave", input: new Set([1]) });
          emit("mail", { to: "ada" });
        },
      },
    });
    const effects = { mail: () => assert.fail("no\nroute") };
    const machine = await (await replica(context)).machine("tasks", code, { effects });
    await machine.propose("leave");
    const failure = /! failing: 1 effect; (effect\/[\w.-]+) \(mail\), attempt \d: no\\u000aroute\n/;
    const [, effect = ""] = await until(async () => failure.exec(await shell.ok("machine list")));
    await machine.close();
    assert.match(
      await shell.ok("machine get tasks --tasks"),
      /^TASK +RUNS +DUE +ATTEMPTS +INPUT\neffect\S+ +mail +\S+Z +\d +\{ to: "ada" \}\n {4}! no\\u000aroute\ntimer\/a\\\w+\[31m +leave +\S+Z +0 +Set\(1\) \{ 1 \}\n$/,
    );
    assert.equal(await shell.ok(`machine drop-task tasks ${effect}`), `Dropped ${effect}\n`);
    const again = await shell.run(`machine drop-task tasks ${effect}`);
    assert.deepEqual([again.code, again.stdout], [1, ""]);
    assert.match(again.stderr, /the machine tasks has no task effect\//);
    const rows = (await json("machine get tasks --tasks")) as { task: string; input: unknown }[];
    assert.deepEqual(
      rows.map(({ task, input }) => [task, input]),
      [["timer/a\u001b[31m", { $set: [1] }]],
    );
  });

  test("retry-task and drop-task take one task, or all of a name", async (context) => {
    const code = defineMachine({
      initial: {},
      commands: {
        leave(_, __: undefined, { setTimer, emit }) {
          for (const key of ["a", "b"]) setTimer(key, { afterMs: 3_600_000, command: "leave" });
          for (const to of ["ada", "bob"]) emit("mail", to);
        },
      },
    });
    const effects = { mail: () => assert.fail("no route") };
    const machine = await (await replica(context)).machine("retries", code, { effects });
    await machine.propose("leave");
    const list = async () =>
      (await json("machine get retries --tasks")) as { task: string; due: string; failure: unknown }[];
    await until(async () => (await list()).filter(({ failure }) => failure !== null).length === 2);
    await machine.close();
    const [first] = await list();
    assert.equal(
      await shell.ok(`machine retry-task retries ${first?.task}`),
      `Retrying ${first?.task} now\n`,
    );
    assert.equal(await shell.ok("machine retry-task retries --all mail"), "Retrying 2 tasks of mail now\n");
    assert.ok(Date.parse((await list())[1]?.due ?? "") <= Date.now());
    await shell.fails("machine retry-task retries timer/a", /has no failed task timer\/a; see/);
    await shell.fails("machine retry-task retries --all leave", /has no failed task of leave; see/);
    await shell.fails("machine drop-task retries timer/a --all leave", /either tasks or --all/);
    await shell.fails("machine drop-task retries --all leave", /add --yes to remove 2 tasks of leave/);
    assert.equal(await shell.ok("machine drop-task retries --all leave --yes"), "Dropped 2 tasks of leave\n");
    await shell.fails("machine drop-task retries --all leave", /has no task of leave; see/);
    assert.equal((await list()).length, 2);
  });

  test("get prints a list that is nested deeper than the stack", async (context) => {
    let list: unknown = "last";
    for (let depth = 0; depth < 20_000; depth++) list = [list];
    await (await (await replica(context)).machine("deep", box)).propose("set", list);
    assert.ok((await shell.ok("machine get deep -w json")).includes(`${"[".repeat(20_000)}"last"]`));
  });

  test("an unknown name lists the machines, and damaged keys are reported", async (context) => {
    const client = await replica(context);
    await client.put("/other/machine/broken/head", "{}");
    for (const verb of ["get", "log", "activate", "remove"])
      await shell.fails(
        `machine ${verb} absent --prefix /other`,
        /no machine "absent"; the machines are: broken\n/,
      );
    await shell.fails(
      "machine get broken --prefix /other",
      /^Error: machine "broken" cannot be read: the key/,
    );
    await shell.ok("machine remove broken --prefix /other --yes");
    await shell.fails("machine get broken --prefix /other", /nor any other under \/other\/machine\//);
  });

  test("log lists each command with its outcome", async (context) => {
    const machine = await (await replica(context)).machine("logged", box);
    for (let count = 0; count < 2; count++) await machine.propose("set", { seat: 7n }, { id: "order" });
    await assert.rejects(machine.propose("fail"));
    await assert.rejects(machine.propose("set", 0, { id: "order" }));
    assert.partialDeepStrictEqual(await json("machine log logged --inputs"), [
      {
        replica: "web-1",
        command: "set",
        id: "order",
        input: { seat: { $bigint: "7" } },
        outcome: "returned",
        result: 1,
      },
      { command: "set", outcome: "repeated", result: 1 },
      { command: "fail", outcome: "threw", error: "sold\u001b[31m out" },
      { command: "set", outcome: "rejected", reason: "id-reused" },
    ]);
    const text = await shell.ok("machine log logged --inputs");
    assert.match(
      text,
      /^ *\d+ +\d{4}-\S+Z +web-1 +set +returned\n +id: "order"\n +input: \{ seat: 7n \}\n +result: 1$/m,
    );
    assert.match(text, /fail +threw\n +error: "sold\\u001b\[31m out"$/m);
    for (const format of ["simple", "json"]) {
      const plain = await shell.ok(`machine log logged -w ${format}`);
      assert.match(plain, /returned/);
      assert.doesNotMatch(plain, /seat|input/);
    }
  });

  test("remove deletes all keys, but only when confirmed and when no replica has the machine open", async (context) => {
    const client = await replica(context);
    const machine = await client.machine("gone", tally);
    await (await client.machine("gone-not", tally)).propose("add");
    await machine.propose("add");
    await shell.fails("machine remove gone --yes", /is open on replica web-1, and would start again/);
    await machine.close();
    await shell.fails("machine remove gone", /without a terminal: add --yes/);
    assert.notDeepEqual(await keysOf(client, pathOf("gone")), []);
    assert.equal(await shell.ok("machine remove gone --yes"), "Removed gone\n");
    assert.deepEqual(await keysOf(client, pathOf("gone")), []);
    assert.match(await shell.ok("machine get gone-not"), /count: 1/);
  });

  test("activate runs the migration once every replica has it, and names what prevents it", async (context) => {
    const [one, two] = [await replica(context), await replica(context, "web-2")];
    const old = await two.machine("deploy", tally);
    await old.propose("add");
    assert.match(await shell.ok("machine activate deploy"), /^Nothing to do: version 1 of deploy is active/);
    const faulty = await one.machine("deploy", unmigratable);
    await shell.fails("machine activate deploy", /version 2: replica web-2 has version 1; try again/);
    await old.close();
    await shell.fails("machine activate deploy", /the migration to version 2 fails: no such seat/);
    await faulty.close();
    assert.deepEqual(await keysOf(one, `${pathOf("deploy")}running/`), []);
    await shell.fails("machine activate deploy", /is not open on any replica/);
    await one.machine("deploy", tenfold);
    const both = await Promise.all([
      shell.ok("machine activate deploy"),
      shell.ok("machine activate deploy"),
    ]);
    assert.ok(both.includes("Activated version 2 of deploy\n"), both.join());
    assert.deepEqual(await json("machine get deploy"), { name: "deploy", version: 2, state: { count: 10 } });
  });

  test("activate withdraws its request at a timeout and at Ctrl-C", async (context) => {
    const client = await replica(context);
    await (await client.machine("frozen", tally)).close();
    const record = { replica: "paused", version: 2, migratesTo: 2, commands: {}, wallMs: 0 };
    const lease = await client.lease({ ttlSeconds: 60 });
    await client.put(`${pathOf("frozen")}running/peer/x`, JSON.stringify(record), { lease });
    const request = () => client.get(`${pathOf("frozen")}running/request`);
    await shell.fails(
      "machine activate frozen --timeout 200ms",
      /within --timeout; the request is withdrawn/,
    );
    assert.equal(await request(), null);
    const running = shell.start("machine activate frozen");
    assert.deepEqual((await until(request)).json(), { version: 2 });
    running.interrupt();
    assert.equal((await running.result).code, 130);
    assert.equal(await request(), null);
  });

  test("a machine of 0.7.0 is readable and importable only after activate has converted it", async (context) => {
    const client = await replica(context);
    const former = await FormerMachine.create(client, pathOf("former"), tally);
    const old = await former.runReplica();
    await client.machine("former", tally);
    assert.equal(await shell.ok("machine get former"), "{ count: 0 }\n");
    await former.append("add", 5);
    await shell.fails("machine get former", /format of Quorate 0\.7\.0.*quorate machine activate/);
    assert.partialDeepStrictEqual(await json("machine log former --inputs"), [
      { command: "add", input: 5, outcome: null },
    ]);
    const file = join(scratch(context), "all.jsonl");
    const exporting = `export ${file} --prefix ${pathOf("former")}`;
    const problem = /the machine "former" has the format of Quorate 0\.7\.0.*quorate machine activate/;
    assert.match((await shell.run(exporting)).stderr, problem);
    for (const source of [`--file ${file}`, `--from ${shell.endpoints}`])
      await target.fails(`import ${source}`, problem);
    assert.equal(await target.ok("get / --prefix --keys-only"), "");
    await shell.fails("machine activate former", /Quorate 0\.7\.0 runs on replica old/);
    await old.revoke();
    assert.equal(
      await shell.ok("machine activate former"),
      "Converted former from the format of Quorate 0.7.0\n",
    );
    assert.doesNotMatch((await shell.run(exporting)).stderr, /Warning/);
    await target.ok(`import --file ${file}`);
    assert.equal(await target.ok("machine get former"), "{ count: 5 }\n");
  });

  test("activate fails, and keeps the log, if a machine of 0.7.0 was opened before its program was set up", async (context) => {
    const client = await replica(context);
    await (await FormerMachine.create(client, pathOf("early"), tally)).append("add");
    let step = 0;
    await client.machine(
      "early",
      defineMachine({ initial: { count: 0 }, commands: { add: (state) => (state.count += step) } }),
    );
    step = 1;
    await shell.fails("machine activate early", /gives another state now.*before the machine is opened/);
    assert.partialDeepStrictEqual(await json("machine log early"), [{ command: "add", outcome: null }]);
  });

  test("export and import carry a running machine with its checkpoint, its log and its IDs", async (context) => {
    const client = await replica(context);
    const path = pathOf("moved");
    const machine = await client.machine("moved", box);
    // A large checkpoint lets a large entry stay in the log.
    await machine.propose("fill", 2_000_000);
    await until(async () => (await keysOf(client, `${path}log/`)).length === 0);
    await machine.propose("set", "first", { id: "once" });
    await machine.propose("fill", 600_000);
    await client.put(`${path}turn/dead`, '{"holder":"dead","patienceMs":600000}');
    const kinds = async (at: Client) =>
      [...new Set((await keysOf(at, path)).map((key) => key.split("/")[0]))].join();
    assert.equal(await kinds(client), "changes,checkpoint,head,log,running,tip,turn");
    const file = join(scratch(context), "moved.jsonl");
    await shell.ok(`export ${file} --prefix ${path}`);

    const there = await replica(context, "web-9", target);
    for (const source of [`--file ${file} --leases drop`, `--from ${shell.endpoints} --prefix ${path}`]) {
      for (let count = 0; count < 2; count++)
        assert.partialDeepStrictEqual(await json(`import ${source}`, target), { skipped: 2, missing: 0 });
      assert.equal(await kinds(there), "changes,checkpoint,head,log,tip");
      const copy = await there.machine("moved", box);
      assert.equal(await copy.read(({ value }) => String(value).length), 600_000);
      assert.equal(await copy.propose("set", "first", { id: "once" }), 1);
      assert.equal(await copy.propose("set", "second"), 2);

      for (const mode of ["fail", "overwrite"])
        await target.fails(
          `import ${source} --on-conflict ${mode}`,
          /"moved" already exists with a different state/,
        );
      assert.partialDeepStrictEqual(await json(`import ${source} --on-conflict keep`, target), {
        written: 0,
      });
      assert.equal(await target.ok("machine get moved"), '{ value: "second", count: 2 }\n');
      await copy.close();
      await target.ok("machine remove moved --yes");
    }
  });
});

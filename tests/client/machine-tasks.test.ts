/** The timers and effects of `cluster.machine`, and `idRetentionMs`, on whole servers in virtual time. */

import assert from "node:assert/strict";
import { mock } from "node:test";
import {
  ClientError,
  defineMachine,
  type SharedCommandContext,
  type SharedMachineOptions,
} from "@quorate/client";
import { MachineTools } from "@quorate/client/machine-tools";
import { readMachines } from "@quorate/coordination/machine-status";
import { aborted, pause } from "@quorate/foundation";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { FormerMachine } from "@quorate/testkit/fixtures/former-machine";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

type Context = SharedCommandContext<{ mail: string; sms: string }, { ring: string }>;
type Ring = { key: string; nowMs: number; by: string };

/** `by` stands for the release. */
function alarms(by = "a", rings: (key: string) => void = () => undefined) {
  return defineMachine({
    initial: { rung: [] as Ring[], ballast: "" },
    commands: {
      set(_, timers: Record<string, number>, { setTimer, nowMs }: Context) {
        for (const [key, afterMs] of Object.entries(timers))
          setTimer(key, { afterMs, command: "ring", input: key });
        return nowMs;
      },
      clear: (_, key: string, { clearTimer }: Context) => clearTimer(key),
      send(_, mails: string[], { emit }: Context) {
        for (const mail of mails) emit(mail === "sms" ? "sms" : "mail", mail);
      },
      ringAndSend(_, key: string, { emit }: Context) {
        rings(key);
        emit("mail", key);
      },
      /** Sets timers whose due times are a step apart. */
      pile(_, [name, count, dueMs, stepMs]: [string, number, number, number], { setTimer, nowMs }) {
        for (let at = 0; at < count; at++)
          setTimer(`${name}${at}`, {
            afterMs: dueMs + at * stepMs - nowMs,
            command: "ringAndSend",
            input: `${name}${at}`,
          });
      },
      fail(_, __: undefined, { setTimer, clearTimer, emit }: Context) {
        setTimer("undone", { afterMs: 0, command: "ring", input: "undone" });
        clearTimer("kept");
        emit("mail", "undone");
        throw new Error("no");
      },
      ring({ rung }, key: string, { nowMs }) {
        rung.push({ key, nowMs, by });
        rings(key);
      },
      fill: (state, length: number) => void (state.ballast = "x".repeat(length)),
    },
  });
}

type Alarms = ReturnType<typeof alarms>;
const hourMs = 3_600_000;

async function setUp(rig: Rig, seams: { random?: () => number } = {}) {
  const { endpoints } = await rig.start();
  const errors: string[] = [];
  const onError = (error: Error) => void errors.push(error.message);
  const open = async (
    options: SharedMachineOptions<Alarms["commands"]> = {},
    code = alarms(),
    urls = endpoints,
  ) => {
    const client = await rig.connect({ endpoints: urls, ...seams });
    const machine = await client.machine("alarms", code, { onError, ...options });
    const rung = () => machine.read((state) => state.rung);
    return { client, machine, rung, keys: async () => (await rung()).map(({ key }) => key) };
  };
  const operator = await rig.connect({ endpoints });
  const tools = new MachineTools(operator, "/quorate/", "alarms");
  const status = async () => {
    const { machines } = await readMachines("/quorate/", 1, async ({ from, to, ...options }) =>
      (await operator.range({ from, to }, options)).keyValues.map((one) => ({
        key: one.keyText(),
        value: one.text(),
        version: one.version,
      })),
    );
    return machines[0] ?? assert.fail("no machine");
  };
  const untilDone = () => rig.until(async () => (await tools.readTasks()).length === 0);
  /** Each run of a timer's command or of a handler, as the replica's name and the input. */
  const runs = { timers: [] as string[], mails: [] as string[] };
  const openNamed = (by: string, { isBroken = false, mailMs = 0 } = {}) => {
    const note = (list: string[]) => (input: string) => {
      list.push(`${by}:${input}`);
      assert.ok(!isBroken, "broken");
    };
    const mail = (input: string) => pause(rig.clock, mailMs).then(() => note(runs.mails)(input));
    return open({ effects: { mail } }, alarms(by, note(runs.timers)));
  };
  return {
    open,
    openNamed,
    runs,
    errors,
    tools,
    status,
    untilDone,
    endpoints,
    operator,
    wait: (ms: number) => pause(rig.clock, ms),
  };
}

onSimulatedAndEtcd("timers and effects", { timeout: 60_000 }, (test) => {
  test("timers fire once, in order and not early, and a command that throws leaves none", async (rig) => {
    const { open, errors, untilDone } = await setUp(rig);
    const mails: string[] = [];
    const options = { effects: { mail: (mail: string) => void mails.push(mail) } };
    const [{ machine, rung }] = await Promise.all([open(options), open(options), open(options)]);
    const seen: unknown[] = [];
    machine.onChange(({ command, input }) => command === "ring" && seen.push(input));
    await machine.propose("set", { cleared: hourMs, replaced: hourMs, kept: hourMs });
    await machine.propose("clear", "cleared");
    await assert.rejects(machine.propose("fail"), { code: "command-failed" });
    await machine.propose("send", ["sent"], { id: "once" });
    await machine.propose("send", ["sent"], { id: "once" });
    const delays = { kept: 300, replaced: 200, past: -5, soon: 0.5 };
    const startMs = await machine.propose("set", delays);
    await untilDone();
    const rings = await rung();
    assert.deepEqual(
      rings.map(({ key }) => key),
      ["past", "soon", "replaced", "kept"],
    );
    assert.deepEqual(seen, ["past", "soon", "replaced", "kept"]);
    for (const { key, nowMs } of rings) assert.ok(nowMs >= startMs + delays[key as "kept"], key);
    assert.deepEqual([mails, errors], [["sent"], []]);
  });
});

simulatedTest(
  "the replica that has set a timer fires it within a second, and another one after a kill",
  async (rig) => {
    const { open, untilDone, operator, wait } = await setUp(rig);
    const old = await open({}, alarms("old"));
    const next = await open({}, alarms("new"));
    const startMs = await old.machine.propose("set", { first: 60_000, second: 61_000 });
    const { revision } = await operator.range({ key: "a" });
    await wait(59_000);
    assert.equal((await operator.range({ key: "a" })).revision, revision, "waiting writes nothing");
    await wait(1_500);
    old.client.destroy();
    await untilDone();
    const rings = (await next.rung()).map(
      ({ by, nowMs }, at) => [by, nowMs - startMs - 60_000 - 1_000 * at] as const,
    );
    assert.deepEqual(
      rings.map(([by]) => by),
      ["old", "new"],
    );
    for (const [, lateMs] of rings) assert.ok(lateMs >= 0 && lateMs < 1_000, `${lateMs} ms late`);
  },
);

simulatedTest("each replica runs the tasks that it has made, and timers keep their order", async (rig) => {
  const { openNamed, runs, untilDone, wait } = await setUp(rig);
  const replicas = { a: await openNamed("a"), b: await openNamed("b"), c: await openNamed("c") };
  const dueMs = (await replicas.a.machine.propose("set", {})) + 5_000;
  for (const [at, [name, { machine }]] of Object.entries(replicas).entries())
    await machine.propose("pile", [name, 3, dueMs + at, 3]);
  await wait(5_000);
  await untilDone();
  const expected = [0, 1, 2].flatMap((at) => ["a", "b", "c"].map((name) => `${name}:${name}${at}`));
  assert.deepEqual([...new Set(runs.timers)], expected);
  assert.deepEqual(runs.mails.toSorted(), expected.toSorted());
});

simulatedTest(
  "a task's maker is known after a checkpoint, and the newest replica inherits from it",
  async (rig) => {
    const { open, openNamed, runs, status, untilDone, wait } = await setUp(rig);
    const [maker, gone] = [await openNamed("maker"), await openNamed("gone")];
    const withoutHandler = await open();
    await maker.machine.propose("set", { kept: 9_000 });
    await gone.machine.propose("set", { left: 9_500 });
    await gone.client.close();
    await maker.machine.propose("fill", 300_000);
    await rig.until(async () => (await status()).logBatches === 0);
    await openNamed("new");
    await withoutHandler.machine.propose("send", ["mail"]);
    await wait(9_000);
    await untilDone();
    assert.deepEqual(runs, { timers: ["maker:kept", "new:left"], mails: ["new:mail"] });
  },
);

simulatedTest("retries reach the one healthy replica of three, whichever has made the task", async (rig) => {
  const { openNamed, runs, tools, wait } = await setUp(rig);
  await openNamed("healthy");
  const broken = { a: await openNamed("a", { isBroken: true }), b: await openNamed("b", { isBroken: true }) };
  for (const [name, { machine }] of Object.entries(broken)) {
    await machine.propose("set", { [name]: 0 });
    await machine.propose("send", [name]);
  }
  // The third attempt is due after 3 s.
  await wait(4_000);
  assert.deepEqual(await tools.readTasks(), []);
  // The ring leads from one broken replica through the other, and from that one straight to the healthy one.
  assert.equal(runs.mails.length, 5);
  assert.deepEqual(new Set(runs.timers), new Set(runs.mails));
  assert.equal(new Set(runs.mails).size, 5);
});

simulatedTest("the timers of replicas that have died are at most 2 s late", async (rig) => {
  const { open, untilDone } = await setUp(rig);
  const survivor = await open();
  const doomed = [await open(), await open(), await open()];
  const dues = new Map<string, number>();
  for (const [at, { machine }] of [...doomed, ...doomed].entries())
    dues.set(`${at}`, (await machine.propose("set", { [at]: 2_000 })) + 2_000);
  for (const { client } of doomed) client.destroy();
  await untilDone();
  const rings = await survivor.rung();
  assert.deepEqual(
    rings.map(({ key }) => key),
    [...dues.keys()],
  );
  for (const { key, nowMs } of rings) assert.ok(nowMs - Number(dues.get(key)) < 2_000, key);
});

simulatedTest("a late backlog stays with an owner that makes progress", async (rig) => {
  const { openNamed, runs, untilDone, wait } = await setUp(rig);
  const { machine } = await openNamed("owner", { mailMs: 200 });
  await openNamed("idle");
  await machine.propose("send", Array<string>(320).fill("slow"));
  await wait(4_000);
  await untilDone();
  assert.deepEqual(runs.mails, Array<string>(320).fill("owner:slow"));
});

for (const maker of ["runs", "has left", "has died"] as const)
  simulatedTest(`a backlog whose maker ${maker} costs nine replicas as few writes as three`, async (rig) => {
    const { openNamed, runs, operator, wait } = await setUp(rig);
    const count = 480;
    const readRevision = async () => (await operator.range({ key: "a" })).revision;
    const countWrites = async (added: number): Promise<number> => {
      for (let at = 0; at < added; at++) await openNamed("other", { mailMs: 100 });
      const { machine, client } = await openNamed("maker", { mailMs: 100 });
      const goal = runs.mails.length + count;
      await machine.propose("pile", [`${added}-`, count, (await machine.propose("set", {})) + 1_000, 0]);
      if (maker === "has left") await client.close();
      if (maker === "has died") client.destroy();
      const before = await readRevision();
      while (runs.mails.length < goal) await wait(100);
      return ((await readRevision()) - before) / count;
    };
    const others = maker === "runs" ? [2, 5] : [3, 6];
    const [three, nine] = [await countWrites(Number(others[0])), await countWrites(Number(others[1]))];
    // An effect needs a claim and a removal, and an entry has 16 of those.
    assert.ok(nine <= 1.25 * three && nine < 0.2, `${three} and ${nine} writes for each task`);
  });

simulatedTest("tasks survive a checkpoint, a migration and a time without replicas", async (rig) => {
  const { open, untilDone, status, endpoints, wait } = await setUp(rig);
  const first = await open();
  await first.machine.propose("set", { late: 20_000, early: 10_000 });
  await first.machine.propose("send", ["kept"]);
  await first.machine.propose("fill", 300_000);
  await rig.until(async () => (await status()).logBatches === 0);
  await first.client.close();
  const migrated = alarms().upgrade({
    migrate: ({ rung }) => ({ rung, ballast: "" }),
    commands: alarms("b").commands,
  });
  const client = await rig.connect({ endpoints });
  await (await client.machine("alarms", migrated)).activate();
  await client.close();
  await wait(30_000);
  const mails: string[] = [];
  const { rung } = await open({ effects: { mail: (mail) => void mails.push(mail) } }, migrated);
  await untilDone();
  assert.deepEqual(
    (await rung()).map(({ key, by }) => key + by),
    ["earlyb", "lateb"],
  );
  assert.deepEqual(mails, ["kept"]);
});

simulatedTest(
  "a timer whose command throws backs off, is reported, delays no other, and can be dropped",
  async (rig) => {
    const { open, errors, tools, status, wait } = await setUp(rig);
    const { machine, keys } = await open(
      {},
      alarms("a", (key) => assert.notEqual(key, "bad", "broken bell")),
    );
    await machine.propose("set", { bad: 0, good: 10 });
    await wait(20_000);
    assert.deepEqual(await keys(), ["good"]);
    // After 0, 1, 3, 7 and 15 s.
    assert.deepEqual(errors, Array(5).fill("the command ring of the timer bad failed: broken bell"));
    const { tasks, problems } = await status();
    assert.deepEqual(tasks.failing, { timer: 1, effect: 0 });
    assert.match(
      problems[0]?.message ?? "",
      /^failing: 1 timer; timer\/bad \(ring\), attempt \d: broken bell$/,
    );
    assert.deepEqual(await tools.dropTasks(["timer/bad", "timer/good"]), ["timer/bad"]);
    await rig.until(async () => (await status()).problems.length === 0);
    await wait(60_000);
    assert.equal(errors.length, 5);
  },
);

simulatedTest("an operator drops a task while three replicas write without a pause", async (rig) => {
  const { open, tools } = await setUp(rig);
  const replicas = await Promise.all([open(), open(), open()]);
  await replicas[0].machine.propose("set", { doomed: hourMs, kept: hourMs });
  let [isOver, commands] = [false, 0];
  const load = replicas.map(async ({ machine }) => {
    for (; !isOver; commands++) await machine.propose("fill", commands % 9);
  });
  await rig.until(() => commands > 30);
  assert.deepEqual(await tools.dropTasks(["timer/doomed"]), ["timer/doomed"]);
  isOver = true;
  await Promise.all(load);
  assert.ok(commands < 200, `it has waited for ${commands} commands`);
  assert.deepEqual(
    (await tools.readTasks()).map(({ key }) => key),
    ["timer/kept"],
  );
});

simulatedTest(
  "a timer whose command a rollback has removed waits for it, and is reported as overdue",
  async (rig) => {
    const { open, status, untilDone, endpoints } = await setUp(rig);
    const former = defineMachine({ initial: { rung: [] }, commands: {} });
    await (await rig.connect({ endpoints })).machine("alarms", former);
    const canary = await open();
    await canary.machine.propose("set", { orphan: 1_000 });
    await canary.client.close();
    const [problem] = await rig.until(
      async () => (await status()).problems.length > 0 && (await status()).problems,
    );
    assert.equal(
      problem?.message,
      "overdue by more than 10 s: 1 timer; timer/orphan (ring): no running replica has its command or handler",
    );
    const { keys } = await open();
    await untilDone();
    assert.deepEqual(await keys(), ["orphan"]);
    await rig.until(async () => (await status()).problems.length === 0);
  },
);

/** A client with a simulation's random numbers emits no warnings. */
const withWarnings = { random: Math.random };

/** Collects the texts of the process's warnings until the test ends. */
function noteWarnings(rig: Rig): string[] {
  const texts: string[] = [];
  const warn = mock.method(process, "emitWarning", (text: unknown) => void texts.push(String(text)));
  rig.after(() => warn.mock.restore());
  return texts;
}

simulatedTest("an effect that no replica can handle gives each replica one warning", async (rig) => {
  const { open, wait } = await setUp(rig, withWarnings);
  const warnings = noteWarnings(rig);
  const { machine } = await open();
  await open({ effects: { mail: () => wait(25_000) } });
  await machine.propose("send", ["sms", "sms", ...Array<string>(17).fill("mail")]);
  await wait(9_000);
  assert.deepEqual(warnings, []);
  await wait(15_000);
  assert.equal(warnings.length, 2);
  for (const text of warnings) assert.match(text, /no running replica has the handler sms; add it/);
});

simulatedTest("timers and retries go on after a start with a clock that was a day ahead", async (rig) => {
  const { open, endpoints, tools, wait } = await setUp(rig, withWarnings);
  const warnings = noteWarnings(rig);
  const { clock } = rig;
  const wrong = await rig.connect({
    endpoints,
    clock: {
      now: () => clock.now(),
      setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
      wallNow: () => clock.wallNow() + 24 * hourMs,
    },
  });
  const aheadMs = await (await wrong.machine("alarms", alarms())).propose("set", { kept: 5_000 });
  await wrong.close();
  let calls = 0;
  const { machine, rung } = await open({ effects: { mail: () => assert.ok(++calls > 1) } });
  const startMs = await machine.propose("set", { soon: 1_000 });
  await machine.propose("send", ["a"]);
  // Commands without a pause must not hold the time back.
  for (const endMs = clock.now() + 200; clock.now() < endMs;) await machine.propose("fill", 0);
  assert.ok((await machine.propose("set", {})) > startMs + 170);
  await wait(6_000);
  assert.deepEqual([await tools.readTasks(), calls], [[], 2]);
  const [soon, kept] = await rung();
  assert.ok(
    startMs >= aheadMs && Number(soon?.nowMs) >= startMs + 1_000 && Number(kept?.nowMs) >= aheadMs + 5_000,
  );
  assert.ok((await machine.propose("set", {})) < startMs + 6_000, "the clock catches up");
  assert.match(warnings.join(), /the nowMs of machine "alarms" is 86\d{3} s ahead of the clock/);
});

simulatedTest("an effect keeps its ID through a failure, a timeout and a kill", async (rig) => {
  const { open, errors, untilDone, wait } = await setUp(rig);
  const calls: { id: string; atMs: number; signal: AbortSignal }[] = [];
  const mail = async (_: string, { id, signal }: { id: string; signal: AbortSignal }): Promise<void> => {
    const count = calls.push({ id, atMs: rig.clock.now(), signal });
    if (count === 1) throw new Error("greylisted");
    if (count === 3) killed.client.destroy();
    if (count < 4) await new Promise(() => undefined);
  };
  const { machine } = await open({ effects: { mail } });
  const killed = await open({ effects: { mail } });
  await killed.machine.propose("send", ["a"]);
  await wait(60_000);
  await untilDone();
  const id = calls[0]?.id ?? "";
  assert.deepEqual(
    calls.map((call) => call.id),
    [id, id, id, id],
  );
  const gaps = calls.slice(1).map(({ atMs }, at) => Math.round((atMs - (calls[at]?.atMs ?? 0)) / 1_000));
  assert.deepEqual(gaps, [1, 32, 30]);
  assert.deepEqual(
    calls.map(({ signal }) => (signal.reason as ClientError | undefined)?.code),
    [undefined, "timeout", "closed", undefined],
  );
  assert.deepEqual(errors, [
    `the effect mail with the ID ${id} failed: greylisted`,
    `the effect mail with the ID ${id} failed: its handler has not ended within 30 s`,
  ]);
  await machine.propose("send", ["b", "b"]);
  await untilDone();
  assert.equal(new Set(calls.map((call) => call.id)).size, 3);
});

simulatedTest("a handler runs 16 times at once on each replica, and delays no other handler", async (rig) => {
  const { open, untilDone, wait } = await setUp(rig);
  const gate = Promise.withResolvers<void>();
  const calls: string[] = [];
  const handler = (input: string) => (calls.push(input), input === "sms" ? undefined : gate.promise);
  const effects = { mail: handler, sms: handler };
  const [{ machine }] = await Promise.all([open(), open({ effects }), open({ effects })]);
  const mails = Array.from({ length: 100 }, (_, at) => String(at));
  await machine.propose("send", [...mails, "sms"]);
  await wait(2_000);
  assert.deepEqual([calls.length, calls.includes("sms")], [33, true]);
  gate.resolve();
  await untilDone();
  assert.deepEqual(calls.toSorted(), [...mails, "sms"].toSorted());
});

simulatedTest(
  "a closing client lets a handler end and propose; a closed machine passes its effect on at once",
  async (rig) => {
    const { open, errors, tools, untilDone, wait } = await setUp(rig);
    const calls: string[] = [];
    const slow = await open({
      effects: {
        async mail(input) {
          calls.push(input);
          await wait(5_000);
          await slow.client.mutex("log").run(() => slow.machine.propose("ring", "reported"));
        },
      },
    });
    await slow.machine.propose("send", ["slow"]);
    await rig.until(() => calls.length === 1);
    await slow.client.close();
    assert.deepEqual(await tools.readTasks(), []);

    const stuck = await open({
      effects: {
        mail: (input, { signal }) => (calls.push(input), aborted(signal).then(() => signal.throwIfAborted())),
      },
    });
    assert.deepEqual(await stuck.keys(), ["reported"]);
    await stuck.machine.propose("send", ["passed"]);
    await rig.until(() => calls.length === 2);
    await open({ effects: { mail: (input) => void calls.push(input) } });
    const startMs = rig.clock.now();
    await stuck.machine.close();
    await untilDone();
    assert.ok(rig.clock.now() - startMs < 1_000);
    assert.deepEqual([calls, errors], [["slow", "passed", "passed"], []]);
  },
);

simulatedTest(
  "a machine in the format of 0.7.0 rejects tasks and long IDs until it is converted",
  async (rig) => {
    const { open, operator, untilDone } = await setUp(rig);
    await FormerMachine.create(operator, "/quorate/machine/alarms/", alarms());
    const { machine, keys } = await open({ idRetentionMs: hourMs });
    await assert.rejects(machine.propose("set", { a: 0 }), /can only be read until it is converted/);
    await assert.rejects(machine.propose("ring", "a", { id: "a" }), /can only be read until it is converted/);
    await machine.activate();
    await machine.propose("set", { b: 0 }, { id: "a" });
    await untilDone();
    assert.deepEqual(await keys(), ["b"]);
  },
);

simulatedTest(
  "an ID lasts for its proposer's idRetentionMs at every replica, also after a checkpoint",
  async (rig) => {
    const { open, status, wait } = await setUp(rig);
    const [long, short] = [await open({ idRetentionMs: hourMs / 2 }), await open()];
    await long.machine.propose("ring", "long", { id: "long" });
    await short.machine.propose("ring", "short", { id: "short" });
    await long.machine.propose("fill", 300_000);
    await rig.until(async () => (await status()).logBatches === 0);
    await Promise.all([long.client.close(), short.client.close()]);
    const { machine, keys } = await open();
    const repeat = async () => {
      for (const id of ["long", "short"]) await machine.propose("ring", id, { id });
      return keys();
    };
    await wait(hourMs / 2 - 5_000);
    assert.deepEqual(await repeat(), ["long", "short", "short"]);
    await wait(120_000);
    assert.deepEqual(await repeat(), ["long", "short", "short", "long"]);
    for (const options of [
      { idRetentionMs: 86_400 },
      { idRetentionMs: Number.POSITIVE_INFINITY },
      { effects: { mail: "send" } },
      { effects: () => 0 },
      {
        effects: new (class {
          mail() {}
        })(),
      },
    ])
      await assert.rejects(
        open(options as never),
        (error) => error instanceof ClientError && error.code === "invalid",
      );
  },
  { timeout: hourMs },
);

/** Typed machines on real members: calls, rolling deploys and rollbacks. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { createStateMachine } from "@quorate/machine";
import { defineMachine, type Machine } from "@quorate/machine/define";
import { startMember } from "@quorate/machine-member/node";
import type { CallOptions, Member } from "@quorate/member";
import { makeNodeHost } from "@quorate/member/node";
import { freePorts, scratch, until } from "@quorate/testkit";
import { CommandGate } from "../../packages/machine-member/src/typed/command-gate.ts";

const version1 = defineMachine({
  initial: { total: 0 },
  commands: {
    add(state, amount: number) {
      state.total += amount;
      if (state.total < 0) throw new RangeError("overdrawn");
      return state.total;
    },
  },
});

/** `add` costs a fee from this version on, so a replay under the wrong version shows. */
const version2 = version1.upgrade({
  migrate: ({ total }) => ({ balance: BigInt(total), atSwitch: total }),
  commands: {
    add: (state, amount: number) => Number((state.balance += BigInt(amount - 1))),
    reset: (state) => void (state.balance = 0n),
  },
});

const options = { timeout: 60_000 };

/** Waits until a member reports this reason why its version is not active. */
function untilObstacle(
  one: { waitForVersion(options: CallOptions): Promise<void> },
  reason: RegExp,
): Promise<unknown> {
  return until(() =>
    one.waitForVersion({ timeoutMs: 0 }).then(
      () => assert.fail("it switched"),
      (error: unknown) => reason.test(String(error)),
    ),
  );
}

async function makeCluster(context: TestContext, names: readonly string[]) {
  const ports = await freePorts(names.length);
  const peers = Object.fromEntries(names.map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
  const directory = scratch();
  const running = new Map<string, { stop(): Promise<void>; readonly member: Member<unknown> }>();
  context.after(async () => {
    await Promise.all([...running.values()].map((one) => one.stop()));
    rmSync(directory, { recursive: true, force: true });
  });
  const settingsOf = (name: string) => ({
    name,
    peers,
    dataDir: join(directory, name),
    exitOnFailure: false,
  });
  /** Starts or restarts a member, and waits until it has caught up or failed. */
  const deploy = async <State, Commands>(name: string, machine: Machine<State, Commands>) => {
    await running.get(name)?.stop();
    const started = await startMember({ ...settingsOf(name), machine });
    running.set(name, started);
    await Promise.race([started.member.ready({ quorumWaitMs: 30_000 }), started.member.failed]);
    return started;
  };
  return Object.assign(deploy, { settingsOf });
}

test(
  "calls are typed, and a command that throws fails only its call, also in a replay",
  options,
  async (context) => {
    const deploy = await makeCluster(context, ["a"]);
    let a = await deploy("a", version1);
    assert.equal((await a.propose("add", 5)) satisfies number, 5);
    const typed: Parameters<typeof a.propose<"add">> = ["add", -6];
    await assert.rejects(a.propose(...(typed satisfies ["add", number, CallOptions?])), {
      code: "command-failed",
      definite: true,
      message: "the command add failed: overdrawn",
      cause: new RangeError("overdrawn"),
    });
    await assert.rejects(a.propose("toString" as "add", 1), {
      code: "invalid",
      message: /no command toString; it has add/,
    });
    await assert.rejects(a.propose("add", (() => 1) as never), {
      code: "invalid",
      message: /^the input is a function/,
    });
    await assert.rejects(a.member.propose(Uint8Array.of(9)), { code: "invalid" });
    const session = await a.openSession();
    assert.equal(await session.propose("add", 1), 6);
    await assert.rejects(session.propose("add", -7), { code: "command-failed" });
    await session.close();
    a = await deploy("a", version1);
    await a.member.snapshot();
    a = await deploy("a", version1);
    assert.equal((await a.read((state) => state.total)) satisfies number, 6);
    await assert.rejects(
      startMember({ name: "a", dataDir: "unused", stateMachine: version1 as never }),
      /as machine, not as stateMachine/,
    );
  },
);

test(
  "a machine gets a clock only when a command needs it, and an id takes effect once",
  options,
  async (context) => {
    const timed = defineMachine({
      initial: { total: 0 },
      commands: {
        add: (state, amount: number) => (state.total += amount),
        context: (_, __: undefined, all) => ({ ...all }),
        time(state, amount: number, { nowMs }) {
          state.total += amount;
          return nowMs;
        },
      },
    });
    const deploy = await makeCluster(context, ["a", "b"]);
    const [a, firstB] = await Promise.all([deploy("a", timed), deploy("b", timed)]);
    assert.deepEqual(Object.keys(await a.propose("context")), ["index"]);
    const startMs = Date.now();
    const nowMs = await a.propose("time", 1);
    assert.ok(nowMs >= startMs && nowMs <= Date.now());
    assert.ok((await a.propose("context")).nowMs >= nowMs);
    assert.equal(await a.propose("add", 2, { id: "order" }), 3);
    await firstB.read(() => undefined);
    await firstB.member.snapshot();
    const b = await deploy("b", timed);
    assert.equal(await b.propose("add", 2, { id: "order" }), 3);
    await assert.rejects(b.propose("add", 5, { id: "order" }), {
      code: "invalid",
      message: /another command or input/,
    });
    assert.equal(await b.read(({ total }) => total), 3);
  },
);

test(
  "a rolling deploy switches once every member runs the new version, and not before",
  options,
  async (context) => {
    const deploy = await makeCluster(context, ["a", "b", "c"]);
    const [, , oldC] = await Promise.all([
      deploy("a", version1),
      deploy("b", version1),
      deploy("c", version1),
    ]);
    const a = await deploy("a", version2);
    const session = await a.openSession({ timeoutMs: 30_000 });
    assert.equal(await session.propose("add", 10), 10);
    assert.deepEqual(await a.read((state) => state), { balance: 10n, atSwitch: 10 });
    await assert.rejects(a.propose("reset"), {
      code: "version-inactive",
      definite: true,
      message: /member b \(\d+\) has version 1/,
    });

    // b is upgraded and rolled back, so what it once ran must not count.
    await deploy("b", version2);
    assert.equal(await session.propose("add", 10), 20);
    const oldB = await deploy("b", version1);
    assert.equal(await oldB.read((state) => state.total), 20);
    await oldC.stop();
    const c = await deploy("c", version2);
    await assert.rejects(c.waitForVersion({ timeoutMs: 300 }), /member b \(\d+\) has version 1/);

    await oldB.stop();
    await untilObstacle(a, /member b \(\d+\) does not respond/);
    assert.equal(await session.propose("add", 10), 30);

    // b replays the commands of version 1 with the new code, and the leader switches by itself.
    const b = await deploy("b", version2);
    await until(() => [a, b, c].every(({ version }) => version === 2));
    assert.equal(await session.propose("add", 10), 39);
    for (const one of [a, b, c])
      assert.deepEqual(await one.read((state) => state), { balance: 39n, atSwitch: 30 });

    await assert.rejects(
      deploy("c", version1),
      /switched to version 2 of the machine, but this member's code ends at version 1/,
    );
    const withoutHistory = defineMachine({
      version: 2,
      initial: { balance: 0n, atSwitch: 0 },
      commands: version2.commands,
    });
    const newC = await deploy("c", withoutHistory);
    assert.deepEqual(await newC.read((state) => state), { balance: 39n, atSwitch: 30 });
  },
);

test(
  "old code stops at a version switch in the log, and code without the data's version does not start",
  options,
  async (context) => {
    const deploy = await makeCluster(context, ["a"]);
    await (await deploy("a", version1)).propose("add", 3);
    await assert.rejects(
      deploy("a", defineMachine({ version: 2, initial: {}, commands: {} })),
      /the data belong to version 1/,
    );
    const version3 = version2.upgrade({ commands: { ...version2.commands, get: (state) => state.balance } });
    const upgraded = await deploy("a", version3);
    // The call causes the switch. The member then stops without the snapshot that follows one.
    assert.equal(await upgraded.propose("get"), 3n);
    await upgraded.member.stop();
    const failure = await deploy("a", version2).then(
      ({ member }) => member.failed,
      (error: unknown) => error,
    );
    assert.match(String(failure), /switched to version 3 of the machine.*deploy the newer code/);
    assert.equal(await (await deploy("a", version3)).propose("get"), 3n);
  },
);

test("a migration that throws is not put into the log", options, async (context) => {
  const deploy = await makeCluster(context, ["a"]);
  const migrate = (): { total: number } => assert.fail("a typo");
  const a = await deploy("a", version1.upgrade({ migrate, commands: version1.commands }));
  await assert.rejects(a.waitForVersion({ timeoutMs: 0 }), /the migration to version 2 fails: a typo/);
  assert.equal(await a.propose("add", 1), 1);
  assert.equal(await (await deploy("a", version1)).read((state) => state.total), 1);
});

test("fixing a faulty migration in a rolling deploy stops no member", options, async (context) => {
  const deploy = await makeCluster(context, ["a", "b", "c"]);
  const release = (migrate: (state: { total: number }) => { total: number }) =>
    version1.upgrade({ migrate, commands: version1.commands });
  const [broken, fixed] = [
    release(() => assert.fail("a typo")),
    release(({ total }) => ({ total: total * 100 })),
  ];
  const [, , c] = await Promise.all([deploy("a", broken), deploy("b", broken), deploy("c", broken)]);
  const add = async (one: typeof c): Promise<number> =>
    (await one.openSession({ timeoutMs: 30_000 })).propose("add", 1);
  assert.equal(await add(c), 1);
  const a = await deploy("a", fixed);
  await untilObstacle(a, /on member [bc] \(\d+\), the migration to version 2 fails: a typo/);
  assert.equal(await add(c), 2);

  const b = await deploy("b", fixed);
  const other = await deploy(
    "c",
    release(({ total }) => ({ total: -total })),
  );
  await untilObstacle(other, /different results on the members/);
  // Without a pause, this load would change the state between every trial and its switch.
  const load = [a, a, a, b, b, b].map(async (one) => {
    const session = await one.openSession({ timeoutMs: 30_000 });
    while (one.version === 1) await session.propose("add", 0);
  });
  const last = await deploy("c", fixed);
  await Promise.all([...load, last.waitForVersion({ timeoutMs: 30_000 })]);
  assert.equal(await add(last), 201);
});

test(
  "a command between a migration's dry run and the version switch stops no member",
  options,
  async (context) => {
    const deploy = await makeCluster(context, ["a"]);
    let onTrial = (): void => assert.fail("the test is not ready");
    const migrate = ({ total }: { total: number }) => {
      onTrial();
      return total === 1 ? assert.fail("an unforeseen state") : { total };
    };
    const a = await deploy("a", version1.upgrade({ migrate, commands: version1.commands }));
    const added = new Promise((resolve) => {
      onTrial = () => {
        onTrial = () => undefined;
        queueMicrotask(() => resolve(a.propose("add", 1)));
      };
    });
    await untilObstacle(a, /fails: an unforeseen state/);
    assert.deepEqual([await added, await a.propose("add", 1), a.version], [1, 2, 1]);
  },
);

test(
  "commands run during a migration for reads, which share it and see every earlier command",
  options,
  async (context) => {
    const deploy = await makeCluster(context, ["a", "b"]);
    let startedCount = 0;
    let isHeld = true;
    const machine = version1.upgrade({
      *migrate({ total }) {
        startedCount++;
        while (isHeld) yield;
        return { total, isMigrated: true };
      },
      commands: version1.commands,
    });
    // b keeps the cluster at version 1.
    const [a] = await Promise.all([deploy("a", machine), deploy("b", version1)]);
    const session = await a.openSession({ timeoutMs: 30_000 });
    const read = (callOptions: CallOptions = { timeoutMs: 30_000 }) =>
      a.read((state) => state.isMigrated && state.total, { ...callOptions, consistency: "stale" });
    const first = read();
    await until(() => startedCount === 1);
    const later = [];
    for (let count = 0; count < 5; count++) {
      await session.propose("add", 1);
      later.push(read());
    }
    await assert.rejects(read({ timeoutMs: 20 }), { code: "timeout" });
    await assert.rejects(read({ signal: AbortSignal.timeout(20) }), { code: "aborted" });
    isHeld = false;
    assert.deepEqual(await Promise.all([first, ...later]), [0, 5, 5, 5, 5, 5]);
    assert.equal(startedCount, 2);

    isHeld = true;
    await session.propose("add", 1);
    const stopped = assert.rejects(read(), { code: "stopped" });
    await until(() => startedCount === 3);
    await Promise.all([a.stop(), stopped]);
  },
);

test("a large state is restored over many event-loop iterations", options, async (context) => {
  const deploy = await makeCluster(context, ["a"]);
  const machine = defineMachine({
    initial: { texts: [] as string[] },
    commands: { fill: ({ texts }) => void texts.push(...Array<string>(10_000).fill("x".repeat(90))) },
  });
  const a = await deploy("a", machine);
  await a.propose("fill");
  await a.member.snapshot();
  const stateMachine = createStateMachine(machine);
  const restore = stateMachine.restore.bind(stateMachine);
  let bytes = 0;
  let mostBytes = 0;
  stateMachine.restore = () => {
    const writer = restore();
    const write = (chunk: Uint8Array): void => {
      bytes += chunk.length;
      mostBytes = Math.max(mostBytes, bytes);
      setImmediate(() => (bytes = 0));
      writer.write(chunk);
    };
    return { ...writer, write };
  };
  await a.stop();
  await (await startMember({ ...deploy.settingsOf("a"), stateMachine })).stop();
  assert.ok(mostBytes > 0 && mostBytes <= 128 * 1024, String(mostBytes));
});

test(
  "pausing proposals keeps their order, honours their timeouts and signals, and expires",
  options,
  async () => {
    const gate = new CommandGate(makeNodeHost().clock, 3);
    const passed: string[] = [];
    const pass = (name: string, callOptions: CallOptions = {}) =>
      gate.pass(callOptions, async () => passed.push(name));
    const aborting = new AbortController();
    gate.pause(60_000);
    const rejections = [
      assert.rejects(pass("late", { timeoutMs: 1 }), { code: "timeout", definite: true }),
      assert.rejects(pass("aborted", { signal: aborting.signal }), { code: "aborted", definite: true }),
    ];
    const first = pass("first");
    await assert.rejects(pass("surplus"), { code: "too-many-requests" });
    aborting.abort();
    const second = pass("second");
    let isRejected = false;
    const rejected = Promise.all(rejections).finally(() => (isRejected = true));
    await until(() => isRejected);
    assert.equal(passed.length, 0);
    gate.prolong(1);
    await Promise.all([rejected, first, second, until(() => passed.length === 2)]);
    assert.deepEqual(passed, ["first", "second"]);
  },
);

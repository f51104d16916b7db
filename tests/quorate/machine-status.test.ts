/** What `machine list`, the metrics and the doctor report about real shared machines. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { connect, defineMachine } from "@quorate/client";
import type { MachineStatus } from "@quorate/coordination/machine-status";
import { join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";
import { oddName, troubledMachines } from "../support/troubled-machines.ts";

type Finding = { rule: string; severity: string; title: string; members: string[]; remedy: string[] };

function observe(url: string, endpoint: string) {
  const run = (...args: string[]) => runCommand([...args, `--endpoints=${endpoint}`]);
  return {
    run,
    list: async () => JSON.parse((await run("machine", "list", "-w=json")).stdout) as MachineStatus[],
    metrics: async (): Promise<readonly string[]> =>
      (await (await fetch(`${url}/metrics`)).text()).match(/^quorate_machine_.*/gm) ?? [],
    findings: async () =>
      (JSON.parse((await run("doctor", "-w=json")).stdout) as { findings: Finding[] }).findings.filter(
        ({ rule }) => rule.includes("machine"),
      ),
  };
}

async function replica(context: TestContext, prefix: string) {
  const dataDir = scratch(context);
  const cluster = await join({
    dataDir,
    name: "app",
    clientPort: 0,
    coordination: { prefix },
    log: { write() {} },
  });
  context.after(() => cluster.destroy());
  const url = cluster.urls[0] ?? "";
  return { cluster, url, ...observe(url, `replica://${dataDir}`) };
}

test("machines of a join() application with its own prefix", { timeout: 120_000 }, async (context) => {
  const { url, run, list, metrics, findings } = await replica(context, "/shop/");
  assert.deepEqual(await run("machine", "list"), {
    code: 0,
    stdout: "",
    stderr: "There are no machines under /shop/machine/\n",
  });
  const { finishDeploy } = await troubledMachines(context, url, "/shop/");

  await context.test("machine list -w json has each machine's numbers, replicas and problems", async () => {
    const [healthy, ...others] = await list();
    assert.ok(healthy?.stateBytes);
    assert.deepEqual(healthy, {
      ...{
        name: oddName,
        format: 2,
        version: 1,
        stateBytes: healthy.stateBytes,
        stateBytesMax: 64 * 2 ** 20,
        idBytes: 0,
        idBytesMax: 64 * 2 ** 20,
      },
      ...{ logBatches: 3, replicas: [{ replica: "web-1", version: 1, stopped: null }], problems: [] },
      tasks: { overdue: { timer: 0, effect: 0 }, failing: { timer: 0, effect: 0 } },
    });
    assert.deepEqual(
      others.map(({ name, problems }) => [
        name,
        ...problems.map((one) => `${one.kind} ${one.replica}`.trim()),
      ]),
      [
        ["former", "stopped-missing-command web-2", "not-converted"],
        ["later", "unreadable"],
        ["migrating", "migration-fails web-1"],
        ["stopped", "stopped-wrong-version web-2"],
        ["waiting", "holds-version-back web-2"],
      ],
    );
  });

  await context.test(
    "machine list prints each replica and why it has stopped, and escapes names",
    async () => {
      const { stdout } = await run("machine", "list");
      assert.match(
        stdout,
        /^<b>a\/"1"<\/b>\\u001b\[31m\\\S+ +1 +current +\d+ B of 64\.0 MB +0 B of 64\.0 MB +3 +1 +ok$/m,
      );
      assert.match(
        stdout,
        /^former +1 +0\.7\.0 .* 2 +critical\n.*\n +replica web-2: version 1, stopped\n.*web-2: .*the command add.*\n.*commands are rejected.*machine activate/m,
      );
      assert.match(
        stdout,
        /^waiting .* warning\n.*web-1: version 2.*\n.*\n.*web-2: has version 1, so version 2 cannot/m,
      );
      assert.match(stdout, /web-1: the migration to version 2 fails: no such seat/);
    },
  );

  await context.test("holders shows no key of a machine", async () => {
    assert.equal((await run("holders", "-w=json")).stdout, "[]\n");
  });

  await context.test("the metrics have the numbers and the problems, but no error's text", async () => {
    const lines = await metrics();
    for (const line of [
      'log_batches{machine="<b>a/\\"1\\"</b>\u001b[31m\\n"} 3',
      'version{machine="waiting"} 1',
      'overdue_tasks{machine="waiting",kind="timer"} 0',
      'replicas{machine="stopped"} 2',
      'stopped_replicas{machine="stopped"} 1',
      'stopped_replicas{machine="waiting"} 0',
      'problem{machine="stopped",problem="stopped-wrong-version",replica="web-2"} 1',
      'problem{machine="former",problem="not-converted",replica=""} 1',
    ])
      assert.ok(lines.includes(`quorate_machine_${line}`), `${line} in ${lines.join("\n")}`);
    assert.doesNotMatch(lines.join(), /no such seat/);
  });

  await context.test(
    "the doctor names the replica at fault, and its first step works as printed",
    async () => {
      const found = await findings();
      assert.deepEqual(
        found.map(
          ({ severity, rule, members, title }) => `${severity} ${rule} (${members.join()}): ${title}`,
        ),
        [
          "critical stopped-machine (web-2): the machine former has stopped on the replica web-2, for lack of a command",
          "critical stopped-machine (web-2): the machine stopped has stopped on the replica web-2, for lack of the active version",
          "critical stopped-machine (the application): the keys of the machine later cannot be read",
          "critical unconverted-machine (the application): the machine former still has the format of Quorate 0.7.0",
          "warning inactive-machine-version (web-1): the migration of the machine migrating fails on the replica web-1",
          "warning inactive-machine-version (web-2): the new version of the machine waiting waits for the replica web-2",
        ],
      );
      const [, command = ""] = /^quorate (.*?) {3}#/.exec(found[0]?.remedy[0] ?? "") ?? [];
      assert.match((await runCommand(command.split(" "))).stdout, /^former .* critical$/m);
    },
  );

  await context.test("a problem is no longer reported once its remedy is applied", async () => {
    await finishDeploy();
    const title = "the new version of the machine waiting waits for its activation";
    const { remedy } = await until(async () => (await findings()).find((one) => one.title === title) ?? null);
    const [, command = ""] = /: quorate (.*)$/.exec(remedy.at(-1) ?? "") ?? [];
    assert.equal((await runCommand(command.split(" "))).stdout, "Activated version 2 of waiting\n");
    await until(async () => (await metrics()).includes('quorate_machine_version{machine="waiting"} 2'));
    assert.doesNotMatch(JSON.stringify(await findings()), /machine waiting/);
  });
});

test("a server reports a growing state of a connect() client before it is full, and when it is", {
  timeout: 180_000,
}, async (context) => {
  const [url = "", peerUrl = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  await serveHere(context, [
    ...["--name", "m", "--data-dir", scratch(context), "--initial-cluster", `m=${peerUrl}`],
    ...["--listen-client-urls", url, "--advertise-client-urls", url],
    ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
  ]);
  const { list, findings } = observe(url, url);
  await using client = await connect({ endpoints: [url], requestTimeoutMs: 60_000 });
  const definition = defineMachine({
    initial: { parts: [] as Uint8Array[] },
    commands: { grow: ({ parts }) => parts.push(new Uint8Array(2 ** 20)) },
  });
  const machine = await client.machine('the "files"', definition);
  /** Commands that overtake a checkpoint would make the sizes depend on the host's speed. */
  const isSettled = async (): Promise<boolean> => {
    const prefix = '/quorate/machine/the "files"/checkpoint/';
    const { keyValues } = await client.range({ prefix }, { keysOnly: true });
    return new Set(keyValues.map((one) => one.keyText().split("/").at(-2))).size === 1;
  };
  const growWhile = (kind: string | undefined) =>
    until(async () => {
      await until(isSettled);
      if ((await list())[0]?.problems[0]?.kind !== kind) return true;
      await machine
        .propose("grow")
        .catch((error: unknown) => assert.equal((error as { code: string }).code, "too-large"));
      return false;
    });
  const titles = async () => (await findings()).map(({ severity, title }) => `${severity}: ${title}`);
  await growWhile(undefined);
  const stateBytes = (await list())[0]?.stateBytes ?? Number.NaN;
  assert.ok(stateBytes < 61 * 2 ** 20, `the warning comes only at ${stateBytes} bytes`);
  assert.deepEqual(await titles(), ['warning: the state of the machine the "files" is near its limit']);
  await growWhile("near-limit");
  assert.deepEqual(await titles(), ['critical: the state of the machine the "files" exceeds its limit']);
  await assert.rejects(machine.propose("grow"), { code: "too-large" });
});

test("the metrics and the doctor report an effect that fails", { timeout: 120_000 }, async (context) => {
  const { cluster, metrics, findings } = await replica(context, "/quorate/");
  const code = defineMachine({
    initial: {},
    commands: { pay: (_, __: undefined, { emit }) => emit("mail") },
  });
  const shop = await cluster.machine("shop", code, {
    effects: { mail: () => assert.fail("no route") },
    onError() {},
  });
  await shop.propose("pay");
  await until(async () =>
    (await metrics()).includes('quorate_machine_failing_tasks{machine="shop",kind="effect"} 1'),
  );
  const [found] = await findings();
  assert.equal(found?.title, "timers or effects of the machine shop fail");
  assert.equal(found.remedy.at(-1), "to give a task up: quorate machine drop-task shop TASK");
});

test("the list, the metrics and the doctor report IDs at their limit, and the doctor's command frees them", {
  timeout: 180_000,
}, async (context) => {
  const { cluster, run, list, metrics, findings } = await replica(context, "/quorate/");
  const code = defineMachine({ initial: {}, commands: { pay: () => new Uint8Array(1_000_000) } });
  const shop = await cluster.machine("shop", code, { idRetentionMs: 86_400_000 });
  const pay = (number: number) => shop.propose("pay", undefined, { id: `${number}`, timeoutMs: 60_000 });
  for (let number = 0; number < 67; number++) await pay(number);
  await assert.rejects(pay(67), { code: "busy", message: /"quorate machine free-ids"/ });
  await until(async () => ((await list())[0]?.idBytes ?? 0) > 67_000_000);
  assert.match((await run("machine", "list")).stdout, /^shop .* 63\.9 MB of 64\.0 MB .* critical$/m);
  const lines = (await metrics()).join("\n");
  assert.match(lines, /id_bytes\{machine="shop"\} 6700\d{4}\n.*id_limit_bytes\{machine="shop"\} 67108864/);
  const [found] = await findings();
  assert.equal(found?.title, "the command IDs of the machine shop have reached their limit");

  const [, command = ""] = /: quorate (.*)$/.exec(found.remedy.at(-1) ?? "") ?? [];
  const free = (...flags: string[]) => run(...command.split(" "), "--command-timeout=60s", ...flags);
  assert.match((await free()).stderr, /add --yes/);
  assert.match((await free("--yes", "--percent=0")).stderr, /from 1 to 100/);
  const { stdout } = await free("--yes");
  assert.match(stdout, /^Freed 34 of the 67 IDs of shop .*\n.* will run again\.\n$/);
  // The replica learns of it from its watch, for which a read waits.
  await shop.read(() => null);
  await pay(67);
  await until(async () => (await findings()).length === 0);
});

/** Runs the programs of 0.8.0's manual, as its pages describe. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { Subprocess, until } from "@quorate/testkit";
import { testingGuideIn } from "../../packaging/hosts.ts";
import { type Project, runServices, runSnippets, type Snippet } from "../../packaging/snippets.ts";
import { followTutorial } from "../../packaging/tutorial.ts";

/** A project that has the package, and the pages and examples of the manual. */
export type Manual = Project & {
  readonly snippets: readonly Snippet[];
  readonly freePorts: (count: number) => Promise<number[]>;
};

/** A test that runs a part of the manual. */
export type Run = {
  readonly title: string;
  /** Whether it runs the file or snippet of this name. `snippets` are those that the name includes. */
  readonly covers: (name: string, snippets: readonly Snippet[]) => boolean;
  readonly run: (manual: Manual, context: TestContext) => Promise<void>;
};

const command = "node_modules/.bin/quorate";
const cleanExit = { code: 0, signal: null };
/** The exit code of a simulation that has found a violation. */
const violation = 4;

const onPage =
  (page: string): Run["covers"] =>
  (name) =>
    name.split("#")[0] === page;

const under =
  (...folders: readonly string[]): Run["covers"] =>
  (name) =>
    name.endsWith(".ts") && folders.some((folder) => name.startsWith(folder));

const ofKind =
  (kind: Snippet["kind"]): Run["covers"] =>
  (_, snippets) =>
    snippets.some((snippet) => snippet.kind === kind);

const newDataDir = ({ folder }: Manual): string => mkdtempSync(join(folder, "data-"));

/** Starts Node in the project. Its children are killed with it after the test. */
function start(
  { folder, env }: Project,
  context: TestContext,
  args: readonly string[],
  variables: NodeJS.ProcessEnv = {},
): Subprocess {
  return new Subprocess([process.execPath, ...args], {
    cwd: folder,
    env: { ...env, ...variables },
    detached: true,
    test: context,
  });
}

/** Waits for a program to exit with this code, and returns its standard output. */
async function outputOf(program: Subprocess, code = 0): Promise<string> {
  assert.equal((await program.ended).code, code, program.output);
  return program.stdout.join("\n");
}

/** Repeats a request until the response matches. It fails if one of the servers exits. */
async function untilResponse(
  servers: readonly Subprocess[],
  method: string,
  url: string,
  expected: RegExp,
  body: string | null = null,
): Promise<void> {
  let text = "";
  const explain = (): string =>
    [`${expected} from ${url}`, text, ...servers.map(({ output }) => output)].join("\n");
  await until(async () => {
    if (servers.some(({ pid }) => pid === null)) assert.fail(explain());
    text = await fetch(url, { method, body }).then((response) => response.text(), String);
    return expected.test(text);
  }, explain);
}

/** Starts the three members of an example, and returns their supervisor and the URLs of two of them. */
async function startCluster(manual: Manual, context: TestContext, example: string) {
  const [http, peer] = [await manual.freePorts(3), await manual.freePorts(3)];
  const flags = ["--http", http.join(), "--peer", peer.join(), "--data", newDataDir(manual)];
  const supervisor = start(manual, context, [`examples/${example}/cluster.ts`, ...flags]);
  await supervisor.line("is the leader in term");
  return { supervisor, one: `http://127.0.0.1:${http[0]}`, other: `http://127.0.0.1:${http[1]}` };
}

/** Starts replicas of an example that is configured by variables, and founds their cluster. A single replica runs `--alone`. */
async function startReplicas(manual: Manual, context: TestContext, example: string, count: number) {
  const [httpPorts, peerPorts] = [await manual.freePorts(count), await manual.freePorts(count)];
  const PEERS = peerPorts.map((port) => `127.0.0.1:${port}`).join();
  const folder = newDataDir(manual);
  const replicas = httpPorts.map((port, at) =>
    start(manual, context, [`examples/${example}/app.ts`, ...(count > 1 ? [] : ["--alone"])], {
      // A replica without a data directory keeps its data in TMPDIR.
      ...{ PORT: `${port}`, TMPDIR: folder, DATABASE: join(folder, "chat.db") },
      ...(count > 1 && { PEERS, PEER_PORT: `${peerPorts[at]}`, SECRET: "a secret for this trial" }),
      ...(count > 1 && { DATA_DIR: join(folder, "quorate-data", `${at}`) }),
    }),
  );
  if (count > 1) {
    await Promise.all(replicas.map((replica) => replica.line("quorate init")));
    // In the replicas' working directory, init prefers them to those of other tests.
    await outputOf(start(manual, context, [command, "init"]));
  }
  await Promise.all(replicas.map((replica) => replica.line("listening on")));
  return { replicas, httpPorts };
}

/** Runs examples/replicated-app. */
async function runReplicas(manual: Manual, context: TestContext, count: number): Promise<void> {
  const { replicas, httpPorts } = await startReplicas(manual, context, "replicated-app", count);
  await untilResponse(replicas, "PUT", `http://127.0.0.1:${httpPorts[0]}/beta`, /^on/);
  await untilResponse(replicas, "GET", `http://127.0.0.1:${httpPorts.at(-1)}`, /Hello from the beta/);
  for (const event of ["heartbeat", "billing-finished", "consuming"])
    await Promise.any(replicas.map((replica) => replica.line(`"${event}"`)));
  await Promise.all(replicas.map((replica) => replica.stop(count > 1 ? "SIGKILL" : "SIGTERM")));
  if (count === 1) assert.equal(replicas[0]?.child.exitCode, 0);
}

/** The adapters are libraries, so this program calls them. */
const adaptersProgram = `
import assert from "node:assert/strict";
import { join } from "quorate";
import { QuorateLockingProvider } from "./examples/lock-adapters/medusa-provider.ts";
import { quorateStore } from "./examples/lock-adapters/verrou-store.ts";
import { QuorateScheduler } from "./examples/task-scheduler/task-scheduler.ts";

await using cluster = await join();

const store = quorateStore(cluster);
assert.deepEqual([await store.save("cart", "a", 60_000), await store.save("cart", "b", 60_000)], [true, false]);
await store.extend("cart", "a", 60_000);
await store.delete("cart", "a");
assert.equal(await store.exists("cart"), false);

const provider = new QuorateLockingProvider({ cluster });
await provider.acquire(["x", "y"], { ownerId: "a" });
await assert.rejects(provider.acquire("y", { ownerId: "b" }), { code: "busy" });
await provider.releaseAll({ ownerId: "a" });
assert.equal(await provider.execute(["x", "y"], async () => "done"), "done");

const scheduler = new QuorateScheduler(cluster, "catalog");
const ran = Promise.withResolvers();
await scheduler.scheduleTask({ id: "refresh", frequency: { seconds: 1 }, timeout: { hours: 1 }, fn: () => ran.resolve() });
await ran.promise;
assert.deepEqual((await scheduler.getScheduledTasks()).map(({ id }) => id), ["refresh"]);
`;

export const runs: readonly Run[] = [
  {
    title: "its complete snippets run, and print the output in their comments",
    covers: ofKind("program"),
    run: async (manual) => runSnippets(manual, await manual.freePorts(6), manual.snippets),
  },
  {
    title: "its snippets that run until a signal do their work, and exit at SIGINT",
    covers: ofKind("service"),
    run: (manual) => runServices(manual, process.execPath, manual.snippets),
  },
  {
    title: "its tutorial works as written",
    covers: onPage("docs/tutorial.md"),
    run: (manual, context) => followTutorial(context, manual, manual.folder),
  },
  {
    title: "the tests of its testing guide pass in Jest",
    covers: onPage("docs/guide-testing.md"),
    async run(manual, context) {
      // Jest finds the package in the parent folder.
      const project = { ...manual, folder: join(manual.folder, "jest") };
      mkdirSync(project.folder);
      writeFileSync(join(project.folder, "package.json"), "{}");
      writeFileSync(join(project.folder, "guide.test.js"), testingGuideIn(manual.folder));
      await outputOf(
        new Subprocess(["npm", "install", "jest@29"], {
          cwd: project.folder,
          env: manual.env,
          test: context,
        }),
      );
      await outputOf(
        start(project, context, [
          "node_modules/jest/bin/jest.js",
          "--cacheDirectory=cache",
          "--testTimeout=60000",
        ]),
      );
    },
  },
  {
    title: "examples/counter counts in one process and in three",
    covers: under("examples/counter/", "examples/kit/"),
    async run(manual, context) {
      const args = [
        "examples/counter/single.ts",
        newDataDir(manual),
        `127.0.0.1:${(await manual.freePorts(1)).join()}`,
      ];
      for (const times of [/ran 1 time$/, /ran 2 times$/])
        assert.match(await outputOf(start(manual, context, args)), times);
      const { supervisor, one, other } = await startCluster(manual, context, "counter");
      await untilResponse([supervisor], "POST", `${one}/add?amount=5&client=me`, /"value"/);
      await untilResponse([supervisor], "GET", `${other}/value`, /^\{"value":5\}/);
    },
  },
  {
    title: "examples/scheduler runs a job",
    covers: under("examples/scheduler/", "examples/kit/"),
    async run(manual, context) {
      const { supervisor, one, other } = await startCluster(manual, context, "scheduler");
      await untilResponse([supervisor], "POST", `${one}/jobs?work=hello`, /"work":"hello"/);
      await untilResponse([supervisor], "GET", `${other}/jobs`, /"state":"done"/);
    },
  },
  {
    title: "examples/typed-machine deploys its second version, and is simulated",
    covers: under("examples/typed-machine/"),
    async run(manual, context) {
      const ports = (await manual.freePorts(3)).map(String);
      assert.match(
        await outputOf(start(manual, context, ["examples/typed-machine/main.ts", ...ports])),
        /^c is upgraded; version 2 is active; lamps: 2, orders: 1$/m,
      );
      const flags = "--state-machine examples/typed-machine/simulation.ts --seed 1 --members 1 --no-faults";
      assert.match(
        await outputOf(start(manual, context, [command, "sim", ...flags.split(" ")])),
        /all passed/,
      );
    },
  },
  {
    title: "examples/simulated-machine passes with its plugin, and its faulty machines fail",
    covers: under("examples/simulated-machine/"),
    async run(manual, context) {
      const simulate = (flags: string, code: number): Promise<string> =>
        outputOf(
          start(manual, context, [
            command,
            "sim",
            ...`--members 3 --no-shrink --state-machine examples/simulated-machine/${flags}`.split(" "),
          ]),
          code,
        );
      assert.match(
        await simulate("right.ts --plugin examples/simulated-machine/plugin.ts --seed 5", 0),
        /all passed/,
      );
      assert.match(await simulate("lottery.ts --host cluster --seed 1", 0), /all passed/);
      assert.match(await simulate("raffle.ts --seed 2", violation), /\bD1\b/);
      // The faults of a seed can change between releases, and this machine fails only after a restore.
      assert.match(await simulate("forgetful.ts --seeds 3..6 --jobs 1", violation), /\bD2\b/);
    },
  },
  {
    title: "examples/services call each other by name",
    covers: under("examples/services/"),
    async run(manual, context) {
      const [client = "", peer = ""] = (await manual.freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
      await start(manual, context, [
        ...[command, "serve", "--data-dir", newDataDir(manual)],
        ...["--listen-client-urls", client, "--advertise-client-urls", client],
        ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
      ]).line("ready to serve client requests");
      const startService = (name: string): Subprocess =>
        start(manual, context, [`examples/services/${name}.ts`, client], {
          CACHE_DIRECTORY: newDataDir(manual),
        });
      const [greeter, web] = [startService("greeter"), startService("web")];
      await greeter.line("registered");
      const url = /http:\S+/.exec(await web.line("registered"))?.[0] ?? "";
      await untilResponse([greeter, web], "GET", url, /^Hello Ada, with enough members present\.$/);
      for (const service of [web, greeter]) assert.deepEqual(await service.stop("SIGTERM"), cleanExit);
    },
  },
  {
    title: "examples/registry passes its own checks",
    covers: under("examples/registry/"),
    async run(manual, context) {
      assert.match(
        await outputOf(start(manual, context, ["examples/registry/demo.ts"])),
        /All checks passed/,
      );
    },
  },
  {
    title: "examples/replicated-app runs alone, and as three replicas",
    covers: under("examples/replicated-app/"),
    async run(manual, context) {
      for (const count of [1, 3]) await runReplicas(manual, context, count);
    },
  },
  {
    title: "examples/seat-booking gives a repeated order its first seat",
    covers: under("examples/seat-booking/"),
    async run(manual, context) {
      const { replicas, httpPorts } = await startReplicas(manual, context, "seat-booking", 3);
      const [one, two, three] = httpPorts.map((port) => `http://127.0.0.1:${port}/hamlet`);
      for (const url of [one, two])
        await untilResponse(replicas, "PUT", `${url}/order-1`, /^\{"seat":1\}/, "Ada");
      await untilResponse(replicas, "PUT", `${three}/order-2`, /^\{"seat":2\}/, "Bob");
      await untilResponse(replicas, "GET", `${one}`, /"Ada".*"Bob"/);
    },
  },
  {
    title: "examples/chat-room relays a message to a socket on another replica",
    covers: under("examples/chat-room/"),
    async run(manual, context) {
      const { httpPorts } = await startReplicas(manual, context, "chat-room", 3);
      const sockets = httpPorts.map((port) => new WebSocket(`ws://127.0.0.1:${port}/lobby`));
      const messages = sockets.map(
        async (socket) => ((await once(socket, "message")) as [{ data: string }])[0].data,
      );
      await Promise.all(sockets.map((socket) => once(socket, "open")));
      sockets[0]?.send("hello");
      assert.deepEqual(await Promise.all(messages), ["1: hello", "1: hello", "1: hello"]);
      for (const socket of sockets) socket.close();
    },
  },
  {
    title: "examples/poller polls a tenant that is added",
    covers: under("examples/poller/"),
    async run(manual, context) {
      const { replicas, httpPorts } = await startReplicas(manual, context, "poller", 3);
      const [one, other] = httpPorts.map((port) => `http://127.0.0.1:${port}`);
      await untilResponse(replicas, "PUT", `${one}/tenant-1`, /^$/);
      await untilResponse(replicas, "GET", `${other}`, /^\{"tenant-1":"127\.0\.0\.1:\d+"\}/);
      await Promise.any(replicas.map((replica) => replica.line("polling tenant-1")));
    },
  },
  {
    title: "examples/shop mails the receipt of a paid order",
    covers: under("examples/shop/"),
    async run(manual, context) {
      const { replicas, httpPorts } = await startReplicas(manual, context, "shop", 1);
      const orders = `http://127.0.0.1:${httpPorts[0]}/orders`;
      for (const [path, body] of [
        ["1", "ada@example.org"],
        ["1/payment", null],
      ] as const)
        assert.equal((await fetch(`${orders}/${path}`, { method: "PUT", body })).status, 200);
      await untilResponse(replicas, "GET", orders, /"paid"/);
      await replicas[0]?.line("mail to ada@example.org");
    },
  },
  {
    title: "examples/sqlite runs a repeated statement once, and makes a backup",
    covers: under("examples/sqlite/"),
    async run(manual, context) {
      const [port, peerPort] = await manual.freePorts(2);
      const peer = `127.0.0.1:${peerPort}`;
      const flags = ["--listen", peer, "--join", peer, "--port", `${port}`, "--data-dir", newDataDir(manual)];
      const member = start(manual, context, ["examples/sqlite/main.ts", ...flags]);
      const post = (path: string, body: object, expected: RegExp): Promise<void> =>
        untilResponse([member], "POST", `http://127.0.0.1:${port}/${path}`, expected, JSON.stringify(body));
      const insert = { id: "order-42", sql: "INSERT INTO orders VALUES (?, now_ms())", values: ["lamp"] };
      for (const statement of [{ id: "table", sql: "CREATE TABLE orders (item, atMs)" }, insert, insert])
        await post("execute", statement, /^[[{]/);
      await post("query", { sql: "SELECT item FROM orders" }, /^\[\{"item":"lamp"\}\]/);
      await post("backup", {}, /\.backup"/);
      assert.deepEqual(await member.stop("SIGTERM"), cleanExit);
    },
  },
  {
    title: "examples/lock-adapters take locks, and examples/task-scheduler runs a task",
    covers: under("examples/lock-adapters/", "examples/task-scheduler/"),
    async run(manual, context) {
      writeFileSync(join(manual.folder, "adapters.js"), adaptersProgram);
      await outputOf(start(manual, context, ["adapters.js"]));
    },
  },
];

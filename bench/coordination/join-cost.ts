/**
 * What three temporary replicas with default settings cost their application, idle and under locks.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { median } from "@quorate/foundation";
import { freePorts, Subprocess } from "@quorate/testkit";
import { formatNumber } from "../table.ts";

/** Plain JavaScript, because stripping types would add to the memory. */
const program = `
  const { join } = await import(process.argv[1]);
  const cluster = await join(JSON.parse(process.argv[2]));
  const calls = {
    lock: (name) => cluster.withLock(name, () => {}),
    work: (name) => cluster.withLock(name, () => new Promise((resolve) => setTimeout(resolve, 2))),
    put: (name) => cluster.put(name, ""),
  };
  process.on("message", async ({ call, callers = 0, each = 0 }) => {
    await Promise.all(Array.from({ length: callers }, async (_, caller) => {
      for (let at = 0; at < each; at++) await calls[call]([call, process.pid, caller, at].join("-"));
    }));
    const { user, system } = process.cpuUsage();
    process.send({ cpuUs: user + system, bytes: process.memoryUsage.rss() });
  });
  process.send("ready");`;

type Load = { readonly call: "lock" | "work" | "put"; readonly callers: number; readonly each: number };
type Usage = { readonly cpuUs: number; readonly bytes: number };

async function nextMessage(replica: Subprocess): Promise<Usage> {
  const ended = replica.ended.then(() => Promise.reject(new Error(`a replica exited:\n${replica.output}`)));
  return (await Promise.race([once(replica.child, "message"), ended]))[0] as Usage;
}

function ask(replica: Subprocess, load: Partial<Load>): Promise<Usage> {
  replica.child.send(load);
  return nextMessage(replica);
}

/** The values of one new cluster, by the title of their row. Each load runs on one replica after the other. */
async function runRound(entry: string, scratch: string, size: number): Promise<Map<string, number>> {
  await using stack = new AsyncDisposableStack();
  const ports = await freePorts(3);
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  // A new secret keeps the replicas from resuming the directories of an earlier round.
  const secret = crypto.randomUUID();
  const replicas = ports.map((port) => {
    const options = { peers, expect: 3, host: "127.0.0.1", port, secret };
    const command = [process.execPath, "--input-type=module", "-e", program, entry, JSON.stringify(options)];
    const replica = new Subprocess(command, {
      stdio: ["ignore", "pipe", "pipe", "ipc"],
      env: { ...process.env, TMPDIR: scratch },
    });
    return stack.adopt(replica, async () => void (await replica.stop()));
  });
  await Promise.all(replicas.map(nextMessage));

  const rows = new Map<string, number>();
  const usage = (): Promise<Usage[]> => Promise.all(replicas.map((replica) => ask(replica, {})));
  const cpuUs = async (): Promise<number> => (await usage()).reduce((sum, one) => sum + one.cpuUs, 0);
  const memory = async (when: string): Promise<void> =>
    void rows.set(
      `resident memory ${when}, MiB`,
      Math.max(...(await usage()).map(({ bytes }) => bytes)) / 2 ** 20,
    );
  const idle = async (when: string): Promise<void> => {
    await sleep(15_000);
    const [startUs, startMs] = [await cpuUs(), performance.now()];
    await sleep(10_000);
    rows.set(
      `idle ${when}, % of a core per replica`,
      ((await cpuUs()) - startUs) / (30 * (performance.now() - startMs)),
    );
    await memory(`when idle ${when}`);
  };
  const measure = async (title: string, load: Load): Promise<void> => {
    const [startUs, startMs] = [await cpuUs(), performance.now()];
    for (const replica of replicas) await ask(replica, load);
    const calls = replicas.length * load.callers * load.each;
    rows.set(`${title}, µs`, ((await cpuUs()) - startUs) / calls);
    if (load.callers === 1) rows.set(`${title}, latency in ms`, (performance.now() - startMs) / calls);
  };

  await idle("after the start");
  await measure("the first 900 locks", { call: "lock", callers: 1, each: 300 });
  for (const replica of replicas) await ask(replica, { call: "lock", callers: 1, each: 1500 });
  await measure("free lock, warm", { call: "lock", callers: 1, each: 600 * size });
  await measure("locks from 50 callers", { call: "lock", callers: 50, each: 150 * size });
  await memory("after these locks");
  await measure("locks from 50 callers that hold for 2 ms", { call: "work", callers: 50, each: 30 });
  await measure("put", { call: "put", callers: 1, each: 600 });
  await idle("afterwards");
  return rows;
}

/** Prints the medians of one build, or of two in alternating order with their ratio. `size` multiplies the warm locks. */
export async function measureJoin(
  entries: readonly string[],
  scratch: string,
  rounds: number,
  size: number,
): Promise<void> {
  const builds = entries.map((entry) => ({ entry, results: [] as Map<string, number>[] }));
  for (let round = 0; round < rounds; round++)
    for (const { entry, results } of round % 2 === 0 ? builds : builds.toReversed())
      results.push(await runRound(entry, scratch, size));
  const isPair = builds.length > 1;
  console.log(
    `\n| three replicas | this build |${isPair ? " the other | ratio |" : ""}\n|---|---|${isPair ? "---|---|" : ""}`,
  );
  for (const title of builds[0]?.results[0]?.keys() ?? []) {
    const [own = 0, other = 0] = builds.map(({ results }) =>
      median(results.map((rows) => rows.get(title) ?? 0)),
    );
    console.log(
      `| ${title} | ${(isPair ? [own, other, own / other] : [own]).map((value) => formatNumber(value)).join(" | ")} |`,
    );
  }
}

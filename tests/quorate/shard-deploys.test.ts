/**
 * Calls and streams of `cluster.shards` while real processes are replaced.
 */

import assert from "node:assert/strict";
import { join as joinPath, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { pathToFileURL } from "node:url";
import { type JoinedCluster, type JoinOptions, join } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";

type Methods = { pid(): number; count(next: number): AsyncGenerator<number> };

const entry = pathToFileURL(resolve(import.meta.dirname, "../../packages/quorate/src/index.ts")).href;
const program = `
import { setTimeout as sleep } from "node:timers/promises";
import { join } from ${JSON.stringify(entry)};
const cluster = await join(JSON.parse(process.argv[1]));
const methods = {
  pid: () => sleep(20, process.pid),
  async *count(next, { signal }) {
    for (;;) yield await sleep(50, next++, { signal });
  },
};
cluster.shards("keys", () => methods, { keys: [..."abcdefgh"], settleMs: 0 });
process.once("SIGTERM", () => cluster.close());
console.log("joined");`;

async function start(context: TestContext, options: JoinOptions): Promise<Subprocess> {
  const command = [process.execPath, "--input-type=module", "--eval", program, JSON.stringify(options)];
  const child = new Subprocess(command, { test: context, env: { ...process.env, TMPDIR: scratch(context) } });
  await child.line(/^joined$/);
  return child;
}

/** A process that no pipe keeps alive exits by itself. */
async function stop(child: Subprocess): Promise<void> {
  assert.deepEqual(await child.stop("SIGTERM"), { code: 0, signal: null }, child.output);
}

/** Keeps a call in flight for each key, and reads a stream of each. */
function startLoad(cluster: JoinedCluster) {
  const shards = cluster.shards<Methods>("keys");
  const pids = new Map<string, number>();
  const errors: unknown[] = [];
  let isRunning = true;
  const call = async (key: string): Promise<void> => {
    while (isRunning) pids.set(key, await shards.call(key, "pid", undefined, { timeoutMs: 60_000 }));
  };
  const read = async (key: string): Promise<void> => {
    let next = 0;
    for await (const item of shards.stream(key, "count", () => next, { timeoutMs: 60_000 })) {
      assert.equal(item, next++);
      if (!isRunning) return;
    }
  };
  const loops = Array.from("abcdefgh")
    .flatMap((key) => [call(key), read(key)])
    .map((loop) => loop.catch((error: unknown) => errors.push(error)));
  return {
    /** Resolves when exactly these processes respond. */
    async untilServedBy(...children: Subprocess[]): Promise<void> {
      await until(() => {
        assert.deepEqual(errors, []);
        const serving = new Set(pids.values());
        return serving.size === children.length && children.every(({ pid }) => serving.has(pid ?? 0));
      });
    },
    async [Symbol.asyncDispose](): Promise<void> {
      isRunning = false;
      await Promise.all(loops);
      assert.deepEqual(errors, []);
    },
  };
}

test("shards: no call fails and no stream has a gap when replicas close, also the owner of a guest", async (context) => {
  const ports = await freePorts(3);
  const access = { peers: ports.map((port) => `127.0.0.1:${port}`), secret: "a secret of some length" };
  const optionsAt = (at: number): JoinOptions => ({
    ...{ ...access, expect: 3, host: "127.0.0.1", port: ports[at], bootstrap: "auto" },
    ...(at === 0 ? { dataDir } : { temporary: true }),
    server: { electionMinMs: 1000, electionMaxMs: 2000 },
  });
  const dataDir = joinPath(scratch(context), "data");
  const startAt = (at: number) => start(context, optionsAt(at));
  const [owner, second, third] = await Promise.all([startAt(0), startAt(1), startAt(2)]);
  const [guest, script] = await Promise.all([startAt(0), join({ ...access, clientOnly: true })]);
  await using _ = script;
  await using load = startLoad(script);
  await load.untilServedBy(owner, second, third, guest);
  await stop(owner);
  await load.untilServedBy(second, third, guest);
  await stop(second);
  await load.untilServedBy(third, guest);
  await load.untilServedBy(await startAt(1), third, guest);
});

test("shards: no call between the guests of a directory fails when its owner closes", async (context) => {
  const options = { dataDir: scratch(context) };
  const owner = await start(context, options);
  const [guest, caller] = await Promise.all([start(context, options), join(options)]);
  await using _ = caller;
  await using load = startLoad(caller);
  await load.untilServedBy(owner, guest);
  await stop(owner);
  await load.untilServedBy(guest);
});

/**
 * The peer: a Redis lock for each key, and an HTTP forward to its owner over connections that are kept alive.
 *
 * The first caller of a free key becomes its owner. Owners are cached until a forward fails. One script renews all of a process's locks, and
 * one releases them at the close. Every failed forward is repeated, so unlike a call of `cluster.shards`, one may run twice.
 */

import { once } from "node:events";
import { Agent, createServer, type IncomingMessage, request } from "node:http";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { type Message, nowMs, type System, ttlSeconds } from "./system.ts";

export type ForwardOptions = {
  readonly redisPort: number;
  readonly packagesDir: string;
  readonly port: number;
};

type Redis = {
  eval(script: string, keyCount: number, ...values: (string | number)[]): Promise<unknown>;
  ping(): Promise<unknown>;
  disconnect(): void;
};
type Owner = { readonly port: number; readonly fencingToken: number; readonly isLocal: boolean };
type Owned = Owner & { readonly lock: string; untilMs: number; count: number };

const [ttlMs, timeoutMs, retryMsMax] = [1_000 * ttlSeconds, 15_000, 100];
const acquire = `local lock = redis.call("get", KEYS[1])
  if lock then return lock end
  lock = ARGV[1] .. " " .. redis.call("incr", "token")
  redis.call("set", KEYS[1], lock, "px", ARGV[2])
  return lock`;
/** Runs a command on each lock that still has its value, and returns 1 or 0 for each. */
const forOwnLocks = (command: string): string => `local done = {}
  for at, key in ipairs(KEYS) do done[at] = redis.call("get", key) == ARGV[at] and redis.call(${command}) or 0 end
  return done`;
const [renew, release] = [forOwnLocks(`"pexpire", key, ${ttlMs}`), forOwnLocks(`"del", key`)];

function readJson(message: IncomingMessage): Promise<unknown> {
  return new Promise((resolve, reject) => {
    let body = "";
    message.setEncoding("utf8").on("data", (chunk: string) => (body += chunk));
    message.on("end", () => resolve(JSON.parse(body))).on("error", reject);
  });
}

export async function startForward({ redisPort, packagesDir, port }: ForwardOptions): Promise<System> {
  const { Redis } = createRequire(`${packagesDir}/`)("ioredis") as { Redis: new (options: object) => Redis };
  const redis = new Redis({ host: "127.0.0.1", port: redisPort, enableAutoPipelining: true });
  const agent = new Agent({ keepAlive: true });
  const [owned, owners] = [new Map<string, Owned>(), new Map<string, Owner>()];
  const lookups = new Map<string, Promise<void>>();
  const self = `${port} ${process.pid}`;

  /** Undefined if this process does not own the key. */
  const run = (key: string, { text }: Message): number | undefined => {
    const object = owned.get(key);
    return object !== undefined && nowMs() < object.untilMs ? (object.count += text.length) : undefined;
  };
  const lookUp = async (key: string): Promise<void> => {
    const untilMs = nowMs() + ttlMs;
    const lock = String(await redis.eval(acquire, 1, `lock:${key}`, self, ttlMs));
    const [ownerPort = 0, , fencingToken = 0] = lock.split(" ").map(Number);
    const owner = { port: ownerPort, fencingToken, isLocal: lock.startsWith(`${self} `) };
    if (!owner.isLocal) owners.set(key, owner);
    else if (owned.get(key)?.lock !== lock) owned.set(key, { ...owner, lock, untilMs, count: 0 });
  };
  const forward = (owner: Owner, key: string, message: Message): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const path = `/${encodeURIComponent(key)}`;
      const headers = { "content-type": "application/json" };
      request({ agent, host: "127.0.0.1", port: owner.port, method: "POST", path, headers }, (response) => {
        if (response.statusCode === 200) resolve(readJson(response));
        else reject(new Error(`status ${response.resume().statusCode}`));
      })
        .on("error", reject)
        .end(JSON.stringify(message));
    });
  const changeLocks = (script: string, all: readonly (readonly [string, Owned])[]) =>
    redis.eval(script, all.length, ...all.map(([key]) => `lock:${key}`), ...all.map(([, { lock }]) => lock));

  const server = createServer({ keepAliveTimeout: 60_000 }, (incoming, response) => {
    const respond = (message: unknown): void => {
      const result = run(decodeURIComponent(incoming.url?.slice(1) ?? ""), message as Message);
      response.statusCode = result === undefined ? 421 : 200;
      response.end(JSON.stringify(result ?? null));
    };
    readJson(incoming).then(respond, () => response.destroy());
  });
  await Promise.all([once(server.listen(port, "127.0.0.1"), "listening"), redis.ping()]);
  const renewAll = async (): Promise<void> => {
    const [all, untilMs] = [[...owned], nowMs() + ttlMs];
    const renewed = (await changeLocks(renew, all)) as number[];
    for (const [at, [key, object]] of all.entries())
      if (renewed[at] === 1) object.untilMs = untilMs;
      else if (owned.get(key) === object) owned.delete(key);
  };
  const renewal = setInterval(() => void renewAll(), ttlMs / 3);

  return {
    async call(key, message) {
      const endMs = nowMs() + timeoutMs;
      for (let failures = 0; nowMs() < endMs; failures++) {
        // The first repeat is immediate, because the cached owner has most likely released the key.
        if (failures > 1) await sleep(Math.min(retryMsMax, 2 ** failures));
        if (!owned.has(key) && !owners.has(key)) {
          if (!lookups.has(key))
            lookups.set(
              key,
              lookUp(key).finally(() => lookups.delete(key)),
            );
          await lookups.get(key);
        }
        const owner = owners.get(key);
        const result =
          owner === undefined ? run(key, message) : await forward(owner, key, message).catch(() => undefined);
        if (result !== undefined) return result;
        if (owners.get(key) === owner) owners.delete(key);
      }
      throw new Error("timeout");
    },
    holder: (key) => owned.get(key) ?? owners.get(key) ?? null,
    async close() {
      clearInterval(renewal);
      const all = [...owned];
      owned.clear();
      await changeLocks(release, all);
      redis.disconnect();
      await once(server.close(), "close");
    },
  };
}

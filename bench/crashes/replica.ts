/**
 * One replica: it increments a shared counter ten times per second, and prints each value. Any input makes it throw.
 */

import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import type * as quorate from "@quorate/quorate";

export type Backend =
  | { readonly entry: string; readonly options: quorate.JoinOptions }
  | { readonly packages: string; readonly redisPort: number };

type Redis = new (port: number, host: string) => { incr(key: string): Promise<number> };

async function open(backend: Backend): Promise<() => Promise<number>> {
  if ("redisPort" in backend) {
    const { Redis } = createRequire(`${backend.packages}/`)("ioredis") as { Redis: Redis };
    const redis = new Redis(backend.redisPort, "127.0.0.1");
    return () => redis.incr("count");
  }
  const { join } = (await import(backend.entry)) as typeof quorate;
  const counter = (await join(backend.options)).counter("count");
  return () => counter.add();
}

const increment = await open(JSON.parse(process.argv[2] ?? "") as Backend);
process.stdin.once("data", () => {
  throw new Error("a bug of the application");
});
for (; ; await sleep(100)) await increment().then(console.log, () => undefined);

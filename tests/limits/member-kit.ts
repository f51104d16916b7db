/**
 * A real member in a process of its own, with a heap of 512 MiB, for tests that load it from outside.
 */

import { join } from "node:path";
import type { TestContext } from "node:test";
import { type Client, connect } from "@quorate/client";
import { freePort, Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";

/** The ways to run a member. */
export const doors = ["serve", "join"] as const;

export type CappedMember = {
  readonly url: string;
  /** Only `serve` listens there. */
  readonly consulUrl: string;
  readonly client: Client;
  readonly process: Subprocess;
  /** Kills the member, and starts it again on the same data. */
  readonly restart: () => Promise<CappedMember>;
};

/** Options of a call that is never repeated, and outlasts a loaded machine. */
export const once = { once: true, timeoutMs: 120_000 } as const;

/** Starts a cluster of one member, and kills it after the test. `flags` are for `serve`. */
export async function startCapped(
  context: TestContext,
  door: (typeof doors)[number] = "serve",
  flags: readonly string[] = [],
): Promise<CappedMember> {
  const dir = scratch(context);
  const { flags: own, client: url } = await onlyMember(dir);
  const consulUrl = `http://127.0.0.1:${await freePort()}`;
  const env = { NODE_OPTIONS: "--max-old-space-size=512" };
  const options = { dataDir: join(dir, "data"), clientPort: Number(new URL(url).port) };
  const application = `const { join } = await import(${JSON.stringify(import.meta.resolve("@quorate/quorate"))});
await join(${JSON.stringify(options)});
console.log("ready to serve client requests");
setInterval(() => undefined, 60_000);`;
  const start = async (): Promise<CappedMember> => {
    const member =
      door === "serve"
        ? quorate(context, ["serve", ...own, "--listen-consul-urls", consulUrl, ...flags], env)
        : new Subprocess([process.execPath, "--eval", application], { test: context, env });
    await member.line(/ready to serve client requests/);
    const client = await connect({ endpoints: [url] });
    context.after(() => client.destroy());
    const restart = async (): Promise<CappedMember> => {
      client.destroy();
      await member.stop();
      return start();
    };
    return { url, consulUrl, client, process: member, restart };
  };
  return start();
}

/** Makes numbered calls, `width` at a time, until `count` were made or one has failed. */
export async function fill(
  count: number,
  width: number,
  call: (at: number) => Promise<unknown>,
): Promise<{ readonly acknowledged: number; readonly errors: readonly string[] }> {
  let [next, acknowledged] = [0, 0];
  const errors = new Set<string>();
  const work = async (): Promise<void> => {
    while (next < count && errors.size === 0)
      await call(next++).then(
        () => acknowledged++,
        (error: unknown) => errors.add(String(error)),
      );
  };
  await Promise.all(Array.from({ length: width }, work));
  return { acknowledged, errors: [...errors] };
}

/** Lists key prefixes in one Consul transaction, and counts the results. @throws Error with the HTTP status and its text */
export async function listAtConsul(
  { consulUrl }: CappedMember,
  prefixes: readonly string[],
): Promise<number> {
  const body = JSON.stringify(prefixes.map((Key) => ({ KV: { Verb: "get-tree", Key } })));
  const response = await fetch(`${consulUrl}/v1/txn`, { method: "PUT", body });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return ((await response.json()) as { readonly Results: readonly unknown[] }).Results.length;
}

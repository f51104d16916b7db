/**
 * A program for `store-server.test.ts`. It starts servers without plug-ins from the settings in its argument, writes a key at each, and
 * prints what each has stored, and the modules that the process has loaded.
 */

import { registerHooks } from "node:module";
import type { ServerSettings } from "@quorate/server";

const modules: string[] = [];
registerHooks({
  load(url, context, nextLoad) {
    modules.push(url);
    return nextLoad(url, context);
  },
});

// Static imports would be loaded before the hook is registered.
const { makeNodeStoreHost } = await import("@quorate/store-member/node");
const { makeBudget } = await import("../src/assembly/member-budget.ts");
const { nodeSeams } = await import("../src/assembly/node-seams.ts");
const { assembleStoreServer } = await import("../src/assembly/store-server.ts");

const cluster = JSON.parse(process.argv[2] ?? "") as readonly ServerSettings[];
const servers = await Promise.all(
  cluster.map((settings) => {
    const seams = nodeSeams(makeNodeStoreHost(), {}, null);
    const budget = makeBudget(settings, seams, () => undefined);
    return assembleStoreServer(settings, {}, seams, budget, []);
  }),
);

async function call(url: string, method: string, request: object): Promise<unknown> {
  const response = await fetch(`${url}/v3/kv/${method}`, { method: "POST", body: JSON.stringify(request) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

const urls = servers.flatMap(({ rpc }) => rpc.urls);
for (const [at, url] of urls.entries()) await call(url, "put", { key: btoa(`key-${at}`) });
const keys: string[][] = [];
for (const url of urls) {
  const range = await call(url, "range", { key: btoa("key-"), range_end: btoa("key.") });
  keys.push((range as { kvs: { key: string }[] }).kvs.map(({ key }) => atob(key)));
}
for (const server of servers) await server.stop();
process.stdout.write(JSON.stringify({ keys, modules }));

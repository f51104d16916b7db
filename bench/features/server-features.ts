/**
 * The loads of features that a server has to be started with: the registry's three interfaces, and encryption at rest. Each load has a
 * member of its own, and its caller is the benchmark's process.
 */

import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { connect } from "@quorate/client";
import type * as Discovery from "@quorate/discovery";
import { freePorts, until } from "@quorate/testkit";
import { decode, encode } from "dns-packet";
import { startCpuTimer } from "../etcd/cpu-time.ts";
import type { Installation, Measure } from "./commands.ts";
import { callMany } from "./load.ts";
import { runNode, serve } from "./programs.ts";

const instances = 200;

/** The CPU time of one process, after a warm-up with half as many calls. */
async function timeCalls(
  measured: { readonly pid: number | null },
  { size, calls, callers }: { readonly size: string; readonly calls: number; readonly callers: number },
  call: (index: number) => Promise<unknown>,
): ReturnType<Measure> {
  await callMany(Math.ceil(calls / 2), callers, call);
  const elapsedUs = startCpuTimer({ machines: [measured] });
  await callMany(calls, callers, call);
  return { size, cost: elapsedUs() / calls, unit: "µs", entries: null };
}

/** Starts a member whose service `web` has `instances` healthy instances. */
async function startRegistry({ folder, program }: Installation, stack: AsyncDisposableStack) {
  const [consulPort, dnsPort] = (await freePorts(2)) as [number, number];
  const consulUrl = `http://127.0.0.1:${consulPort}`;
  const flags = { "listen-consul-urls": consulUrl, "listen-dns": `127.0.0.1:${dnsPort}` };
  const member = stack.use(await serve(program, mkdtempSync(join(folder, "registry-")), flags));
  const entry = pathToFileURL(join(folder, "dist/discovery.js")).href;
  const { openRegistry } = (await import(entry)) as typeof Discovery;
  const registry = stack.adopt(openRegistry({ endpoints: [member.endpoint] }), (one) => one.close());
  await callMany(instances, 10, (index) =>
    registry.register({ service: "web", address: `127.2.0.${1 + index}`, port: 8080 }),
  );
  const list = async (): Promise<unknown[]> =>
    (await (await fetch(`${consulUrl}/v1/health/service/web?passing`)).json()) as unknown[];
  await until(async () => (await list()).length === instances);
  return { child: member.child, registry, list, dnsPort };
}

const sizeOf = (calls: number, scale: number) => ({
  size: `${instances} instances`,
  calls: Math.ceil(calls * scale),
  callers: 1,
});

const chooseInstances: Measure = async (installation, scale) => {
  await using stack = new AsyncDisposableStack();
  const service = (await startRegistry(installation, stack)).registry.service("web");
  return await timeCalls(process, sizeOf(60_000, scale), () =>
    service.call(async ({ port }) => assert.equal(port, 8080)),
  );
};

const listInstances: Measure = async (installation, scale) => {
  await using stack = new AsyncDisposableStack();
  const { child, list } = await startRegistry(installation, stack);
  return await timeCalls(child, sizeOf(300, scale), async () =>
    assert.equal((await list()).length, instances),
  );
};

const queryDns: Measure = async (installation, scale) => {
  await using stack = new AsyncDisposableStack();
  const { child, dnsPort } = await startRegistry(installation, stack);
  const socket = stack.use(createSocket("udp4"));
  const query = encode({ type: "query", id: 1, questions: [{ type: "A", name: "web.service.consul" }] });
  return await timeCalls(child, sizeOf(4_000, scale), async () => {
    socket.send(query, dnsPort, "127.0.0.1");
    const [response] = (await once(socket, "message", { signal: AbortSignal.timeout(5_000) })) as [Buffer];
    assert.equal(decode(response).answers?.[0]?.type, "A");
  });
};

/** Puts a value and reads it back, at a member that encrypts the keys under `secret/`. */
function putAndGet(prefix: string): Measure {
  return async ({ folder, program }, scale) => {
    await using stack = new AsyncDisposableStack();
    const own = mkdtempSync(join(folder, "encryption-"));
    runNode(program, "encryption", "new-key", "--file", join(own, "keys"));
    const flags = { "encryption-keys-file": join(own, "keys"), "encrypted-prefixes": "secret/" };
    const member = stack.use(await serve(program, join(own, "data"), flags));
    const client = stack.use(await connect({ endpoints: [member.endpoint] }));
    const load = { size: "1 kB, 30 callers", calls: Math.ceil(6_000 * scale), callers: 30 };
    return await timeCalls(member.child, load, async (index) => {
      const [key, value] = [`${prefix}${index}`, `${index}`.padEnd(1_000)];
      await client.put(key, value);
      assert.equal((await client.get(key))?.text(), value);
    });
  };
}

/** By the title of their row. */
export const serverLoads: Readonly<Record<string, Measure>> = {
  "registry: choose an instance, in the client": chooseInstances,
  "registry: Consul's list of a service, in the server": listInstances,
  "registry: DNS query, in the server": queryDns,
  "put and get, in the server": putAndGet("plain/"),
  "put and get of an encrypted value, in the server": putAndGet("secret/"),
};

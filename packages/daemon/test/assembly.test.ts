/**
 * The composition root on simulated seams: virtual time, and an in-memory network, disk, backend and client listeners.
 */

import assert from "node:assert/strict";
import { createHook } from "node:async_hooks";
import { EventEmitter } from "node:events";
import { type IncomingMessage, request } from "node:http";
import type { Server as NetServer, Socket } from "node:net";
import { duplexPair } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import type { Member } from "@quorate/member";
import type { Sockets } from "@quorate/member/node";
import type { RegistryCaller } from "@quorate/registry-server";
import { MemoryDisk } from "@quorate/storage";
import { MemoryBackend } from "@quorate/store";
import { assembleStoreMember } from "@quorate/store-member";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { toBoth } from "@quorate/testkit/fixtures/member/virtual-host";
import { bare } from "@quorate/testkit/fixtures/registry-cluster";
import { Flag, FrameType, frame, headerBlock, preface } from "@quorate/testkit/fixtures/rpc/raw-connection";
import {
  assembleServer,
  defaultServerSettings,
  type Server,
  simulatedSeams,
} from "../src/assembly/simulation.ts";

/** The listening servers, by `host:port`. */
type Listeners = Map<string, EventEmitter>;

function memorySockets(listeners: Listeners): Sockets {
  return {
    connect({ host, port }) {
      const [near, far] = duplexPair();
      near.once("close", () => far.destroy());
      far.once("close", () => near.end());
      Object.assign(far, { remoteAddress: "10.0.0.9", remotePort: 40_000, setTimeout: () => far });
      listeners.get(`${host}:${port}`)?.emit("connection", far);
      return near as Socket;
    },
    lookUp: async (host) => [host],
    createServer() {
      let place = "";
      const server = Object.assign(new EventEmitter(), {
        listening: false,
        address: () => null,
        listen({ host, port }: { host: string; port: number }, onListening: () => void) {
          place = `${host}:${port}`;
          listeners.set(place, server);
          server.listening = true;
          onListening();
        },
        close() {
          listeners.delete(place);
          server.listening = false;
        },
      });
      return server as unknown as NetServer;
    },
  };
}

async function diskWithKey(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await disk.createDirectory("/data");
  const file = await disk.open("/data/keys", "create");
  await file.write(Buffer.from(`first ${"ab".repeat(32)}\n`), 0);
  await file.close();
  return disk;
}

/** Starts three servers with encryption, backups and Consul's API. */
async function startCluster() {
  const cluster = new VirtualCluster({});
  const defaults = defaultServerSettings();
  const listeners: Listeners = new Map();
  const sockets = memorySockets(listeners);
  const disks = new Map<Server, MemoryDisk>();
  for (const host of cluster.hosts.values()) {
    const { name } = host;
    host.program = async ({ stateMachine: _tally, ...memberSettings }, seams) => {
      const disk = await diskWithKey();
      const urls = [`http://${name}:2379`];
      const server = await assembleServer(
        {
          ...defaults,
          name,
          dataDir: "/data",
          listenClientUrls: urls,
          anonymousClients: true,
          advertiseClientUrls: urls,
          auth: { ...defaults.auth, bcryptCost: 4 },
          encryption: { source: { kind: "file", path: "/data/keys" }, prefixes: ["k"] },
          backups: { dir: "/backups", intervalMs: 2000, keptCount: 1, keptMs: 0 },
          consul: { urls: [`http://${name}:8500`] },
        },
        {},
        simulatedSeams({
          clock: seams.clock,
          wallNow: () => seams.clock.now(),
          random: seams.random,
          disk: disk.attach(),
          sockets,
          startMember: async (_settings, wiring) => ({
            storeMember: await assembleStoreMember(
              { ...memberSettings, ...wiring, onEvent: toBoth(memberSettings, wiring) },
              { ...seams, backend: new MemoryBackend() },
            ),
            clusterId: 1n,
          }),
        }),
      );
      disks.set(server, disk);
      return server.storeMember.member as unknown as Member<number>;
    };
  }
  cluster.startAll();
  await cluster.ready();
  return { cluster, listeners, sockets, disks };
}

/** Sends a gRPC Range of `key` as raw HTTP/2, and resolves to everything received up to the bytes of `expected`. */
function rangeOverHttp2(socket: Socket, key: string, expected: string): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  let received = "";
  socket.on("data", (bytes: Buffer) => {
    received += bytes.toString("latin1");
    if (received.includes(expected)) resolve(received);
  });
  socket.on("end", () => reject(new Error("the connection closed")));
  const headers = headerBlock({
    ":method": "POST",
    ":scheme": "http",
    ":authority": "a",
    ":path": "/etcdserverpb.KV/Range",
    "content-type": "application/grpc",
    "grpc-timeout": "5S",
  });
  const message = Buffer.from([0, 0, 0, 0, key.length + 2, 0x0a, key.length, ...Buffer.from(key)]);
  socket.write(
    Buffer.concat([
      Buffer.from(preface),
      frame(FrameType.settings, 0, 0, Buffer.alloc(0)),
      frame(FrameType.headers, Flag.endHeaders, 1, headers),
      frame(FrameType.data, Flag.endStream, 1, message),
    ]),
  );
  return promise.finally(() => socket.destroy());
}

test("three whole servers serve gRPC, HTTP and Consul's API without a real timer, socket, file or thread", {
  timeout: 60_000,
}, async (t) => {
  const resources = new Set<string>();
  const hook = createHook({ init: (_id, type) => void resources.add(type) }).enable();
  t.after(() => hook.disable());
  const { cluster, listeners, sockets, disks } = await startCluster();
  const servers = [...disks.keys()];
  const [writer, reader] = servers;
  assert.ok(writer !== undefined && reader !== undefined && servers.length === 3);
  const connect = (server: Server, port: number): Socket =>
    sockets.connect({ host: server.storeMember.member.name, port });
  const send = async (port: number, method: string, path: string, json?: object): Promise<string> => {
    const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
    request({ method, path, createConnection: () => connect(writer, port) }, resolve)
      .on("error", reject)
      .end(JSON.stringify(json));
    const response = await cluster.run(promise);
    const body = await cluster.run(text(response));
    assert.equal(response.statusCode, 200, `${path}: ${body}`);
    return body;
  };

  await cluster.advance(3000);
  await send(2379, "POST", "/v3/kv/put", { key: btoa("key"), value: btoa("a secret value") });
  assert.match(await cluster.run(rangeOverHttp2(connect(reader, 2379), "key", "a secret value")), /key/);
  await send(2379, "POST", "/v3/auth/user/add", { name: "ada", password: "correct horse" });
  for (const path of ["/health", "/metrics", "/nodes", "/dashboard/cluster"]) await send(2379, "GET", path);
  assert.match(await send(8500, "PUT", "/v1/session/create", {}), /"[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f-]{21}"/);
  const caller: RegistryCaller = {
    address: "127.0.0.1",
    ask: () => Promise.reject(new Error("the default namespace does not use the store")),
    demand: () => undefined,
  };
  await cluster.run(writer.registry.register(bare("web-1"), {}, caller));
  await cluster.run(Promise.all(servers.map((server) => server.stop())));

  assert.equal(listeners.size, 0);
  assert.deepEqual(await disks.get(writer)?.list("/data/registry"), ["journal"]);
  assert.match(String(await disks.get(writer)?.list("/backups")), /^quorate-[^,]+-revision-\d+\.db$/);
  // The virtual clock uses Immediate to let promises settle. DERIVEBITSREQUEST is a synchronous key derivation, and
  // the HTTP and STREAM resources are parsers and stream callbacks.
  const harmless = new Set(["PROMISE", "TickObject", "Microtask", "Immediate", "Test", "DERIVEBITSREQUEST"]);
  assert.deepEqual(
    [...resources].filter((type) => !harmless.has(type) && !/^(HTTP|STREAM)/.test(type)),
    [],
  );
});

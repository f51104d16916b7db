/**
 * The two sides of the differential test: a real Consul agent and a member, each a cluster of one with the same node name.
 */

import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { Agent, type IncomingMessage, request } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { ConsulServer } from "@quorate/consul";
import { startServer } from "@quorate/daemon/start-server";
import { freePorts, Subprocess, until } from "@quorate/testkit";
import { singleSettings, temporaryDirectory } from "@quorate/testkit/fixtures/server/server-fixture";
import { type DecodedPacket, decode, type RecordType, streamEncode } from "dns-packet";
import { consulEnv, consulProgram } from "../real-consul.ts";

/** The name of both agents' node. */
export const ownNode = "a";
const nodeId = "11111111-2222-3333-4444-555555555555";
const host = "127.0.0.1";

/** An HTTP response. `index` is 0 without the header `X-Consul-Index`. */
export type Response = { readonly status: number; readonly index: number; readonly text: string };

/** A client of one side. */
export class Side {
  private readonly httpPort: number;
  private readonly dnsPort: number;
  private readonly stopAgent: () => Promise<void>;
  private readonly connections = new Agent({ keepAlive: true });

  constructor(httpPort: number, dnsPort: number, stopAgent: () => Promise<void>) {
    this.httpPort = httpPort;
    this.dnsPort = dnsPort;
    this.stopAgent = stopAgent;
  }

  async send(method: string, path: string, body = ""): Promise<Response> {
    const sent = request({ host, port: this.httpPort, method, path, agent: this.connections }).end(body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const index = Number(response.headers["x-consul-index"] ?? 0);
    return { status: response.statusCode ?? 0, index, text: await text(response) };
  }

  /** Queries over TCP, where neither side truncates. */
  async resolve(name: string, type: RecordType): Promise<DecodedPacket> {
    const socket = connect({ host, port: this.dnsPort });
    socket.write(streamEncode({ type: "query", questions: [{ name, type }] }));
    let bytes = Buffer.alloc(0);
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      bytes = Buffer.concat([bytes, chunk]);
      if (bytes.length >= 2 && bytes.length >= 2 + bytes.readUInt16BE(0)) return decode(bytes.subarray(2));
    }
    throw new Error(`no response to ${type} ${name}`);
  }

  async stop(): Promise<void> {
    this.connections.destroy();
    await this.stopAgent();
  }
}

/** Starts Consul in memory, on loopback only and without recursors. Resolves when its own node is in its catalog. */
export async function startConsul(): Promise<Side> {
  const [http = 0, dns = 0, server, serf] = await freePorts(4);
  const file = join(await temporaryDirectory(), "consul.json");
  const config = {
    node_name: ownNode,
    node_id: nodeId,
    bind_addr: host,
    client_addr: host,
    ports: { http, dns, server, serf_lan: serf, serf_wan: -1, grpc: -1 },
    disable_update_check: true,
    disable_coordinates: true,
    connect: { enabled: false },
    // By default a new output of a check reaches the catalog minutes later.
    check_update_interval: "0s",
    limits: { http_max_conns_per_client: 900 },
    log_level: "err",
  };
  await writeFile(file, JSON.stringify(config));
  const child = new Subprocess([consulProgram, "agent", "-dev", "-config-file", file], {
    env: consulEnv,
    stdio: ["ignore", "ignore", "inherit"],
  });
  const side = new Side(http, dns, async () => void (await child.stop()));
  await until(async () => {
    if (child.pid === null) throw new Error(`consul exited with status ${(await child.ended).code}`);
    const found = await side.send("GET", "/v1/health/service/consul").catch(() => null);
    return found?.text.includes("serfHealth") === true && found.text.includes('"wan"');
  });
  return side;
}

/** Starts a member in this process. */
export async function startQuorate(): Promise<Side> {
  const front = await ConsulServer.listen({
    urls: [`http://${host}:0`],
    dns: { addresses: [{ host, port: 0 }] },
    node: { name: ownNode, id: nodeId },
  });
  const server = await startServer(await singleSettings(), { exitOnFailure: false });
  await front.open(server);
  const portOf = ([address = ""]: readonly string[]): number => Number(/\d+$/.exec(address)?.[0]);
  return new Side(portOf(front.urls), portOf(front.dnsAddresses), async () => {
    await front.stop();
    await server.stop();
  });
}

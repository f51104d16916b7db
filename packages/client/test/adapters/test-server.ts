/**
 * A real server for one test, and clients of it that stand for replicas.
 */

import { rmSync } from "node:fs";
import type { TestContext } from "node:test";
import { type Client, type ClientOptions, connect } from "@quorate/client";
import { startEmbeddedServer } from "@quorate/daemon/embedded";
import { scratch } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";

export type TestServer = {
  readonly url: string;
  readonly connect: (options?: Partial<ClientOptions>) => Promise<Client>;
  /** A client whose connection can be broken. */
  readonly connectByProxy: () => Promise<{ readonly client: Client; readonly proxy: Proxy }>;
};

/** Starts a server that stops with the test. */
export async function startTestServer(context: TestContext): Promise<TestServer> {
  const dataDir = scratch();
  const anyPort = ["http://127.0.0.1:0"];
  const server = await startEmbeddedServer(
    { dataDir, listenClientUrls: anyPort, listenPeerUrls: anyPort },
    {},
  );
  const [url = ""] = server.urls;
  const clients: Client[] = [];
  const proxies: Proxy[] = [];
  context.after(async () => {
    for (const client of clients) client.destroy();
    for (const proxy of proxies) await proxy.stop();
    await server.stop();
    rmSync(dataDir, { recursive: true });
  });
  const add = async (options: Partial<ClientOptions> = {}): Promise<Client> => {
    const client = await connect({ endpoints: [url], ...options });
    clients.push(client);
    return client;
  };
  return {
    url,
    connect: add,
    async connectByProxy() {
      const proxy = new Proxy(url);
      proxies.push(proxy);
      await proxy.start();
      return { client: await add({ endpoints: [proxy.url] }), proxy };
    },
  };
}

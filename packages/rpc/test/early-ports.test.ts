/**
 * Ports that are opened before the server exists.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { get, type IncomingMessage } from "node:http";
import { get as getSecurely } from "node:https";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { scratch } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { Router, RpcCode, RpcError, RpcServer, type TlsSettings } from "../src/index.ts";
import { EarlyPorts } from "../src/listen/early-ports.ts";

const host = "127.0.0.1";
const authority = new TestAuthority("early");
const stopped = new RpcError(RpcCode.unavailable, "stopped");

async function tlsSettings(context: TestContext): Promise<TlsSettings> {
  const directory = scratch(context);
  const { cert, key } = authority.issue({ commonName: "server", dnsNames: [], addresses: [host] });
  const [certFile, keyFile] = [join(directory, "cert.pem"), join(directory, "key.pem")];
  await Promise.all([writeFile(certFile, cert), writeFile(keyFile, key)]);
  return {
    ...{ certFile, keyFile, caFile: null, clientCertAuth: false, crlFile: null },
    ...{
      allowedCn: [],
      allowedHostnames: [],
      minVersion: "TLSv1.2",
      maxVersion: "TLSv1.3",
      cipherSuites: [],
    },
  };
}

async function unusedPort(): Promise<number> {
  const server = await RpcServer.start({ urls: [`http://${host}:0`], router: new Router() });
  const { port } = new URL(server.urls[0] ?? "");
  await server.stop(0, stopped);
  return Number(port);
}

for (const schemes of [["http"], ["https"], ["http", "https"]]) {
  test(`requests sent before the server starts are served: ${schemes.join(" and ")}`, {
    timeout: 20_000,
  }, async (context) => {
    const port = await unusedPort();
    const urls = schemes.map((scheme) => `${scheme}://${host}:${port}`);
    const earlyPorts = new EarlyPorts();
    for (const url of urls) await earlyPorts.open(url);
    const statuses: Promise<number | undefined>[] = [];
    for (const url of urls) {
      const request = (url.startsWith("https") ? getSecurely : get)(url, {
        ca: authority.cert,
        agent: false,
      });
      statuses.push(
        once(request, "response").then(([response]) => (response as IncomingMessage).resume().statusCode),
      );
      const [socket] = (await once(request, "socket")) as [Socket];
      if (socket.connecting) await once(socket, "connect");
      // One iteration accepts the connection, and the next reads its first bytes.
      for (let count = 0; count < 3; count++) await nextIteration();
    }
    const tls = await tlsSettings(context);
    const server = await RpcServer.start({ urls, tls, earlyPorts, router: new Router() });
    earlyPorts.close();
    assert.deepEqual(
      await Promise.all(statuses),
      urls.map(() => 404),
    );
    await server.stop(0, stopped);
    await assert.rejects(once(connect(port, host), "connect"), { code: "ECONNREFUSED" });
  });
}

test("a port in use is reported by its listener, and a port that is not taken over is closed", {
  timeout: 20_000,
}, async () => {
  const port = await unusedPort();
  const urls = [`http://${host}:${port}`];
  const [first, second] = [new EarlyPorts(), new EarlyPorts()];
  for (const ports of [first, second]) await ports.open(urls[0] ?? "");
  await assert.rejects(
    RpcServer.start({ urls, earlyPorts: second, router: new Router() }),
    /the port is in use/,
  );
  first.close();
  await assert.rejects(once(connect(port, host), "connect"), { code: "ECONNREFUSED" });
});

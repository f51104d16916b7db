/** Node's flags for proxies and certificates apply to the member's thread. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect, type Server } from "node:net";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { Subprocess, scratch } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";

const flags = ["--use-env-proxy", "--use-system-ca"];

function relay(socket: Duplex, port: number): void {
  const onward = connect(port, "127.0.0.1").on("error", () => socket.destroy());
  socket
    .on("error", () => onward.destroy())
    .pipe(onward)
    .pipe(socket);
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return (server.address() as AddressInfo).port;
}

for (const source of ["the command line", "NODE_OPTIONS"])
  test(`the archive uses the proxy and the CAs that Node has from ${source}`, {
    skip: process.platform !== "linux" && "SSL_CERT_FILE sets the system's CAs only on Linux",
  }, async (context) => {
    const [folder, bucket, authority] = [
      scratch(context),
      await S3StandIn.start(context),
      new TestAuthority("CA"),
    ];
    const bucketPort = Number(/127\.0\.0\.1:(\d+)/.exec(bucket.url())?.[1]);
    const issued = authority.issue({ commonName: "bucket", addresses: ["127.0.0.1"] });
    const tlsPort = await listen(createTlsServer(issued, (socket) => relay(socket, bucketPort)));
    let tunnels = 0;
    const proxy = createServer().on("connect", (_request, socket) => {
      tunnels++;
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      relay(socket, tlsPort);
    });
    writeFileSync(join(folder, "ca.pem"), authority.cert);
    const url = bucket.url().replace(`http://127.0.0.1:${bucketPort}`, `https://127.0.0.1:${tlsPort}`);
    const archive = { url, credentials, secret: "a secret of some length, for tests" };
    const program = `const { join } = await import(${JSON.stringify(library)});
      const cluster = await join(${JSON.stringify({ dataDir: join(folder, "data"), archive, startTimeoutMs: 30_000 })});
      await cluster.maintenance.waitForArchive(0);
      await cluster.close();`;
    const isInEnvironment = source === "NODE_OPTIONS";
    const env = {
      HTTPS_PROXY: `http://127.0.0.1:${await listen(proxy)}`,
      SSL_CERT_FILE: join(folder, "ca.pem"),
      NODE_OPTIONS: isInEnvironment ? flags.join(" ") : "",
    };
    const command = [
      process.execPath,
      ...(isInEnvironment ? [] : flags),
      "--input-type=module",
      "--eval",
      program,
    ];
    const app = new Subprocess(command, { env, test: context });
    assert.equal((await app.ended).code, 0, app.output);
    assert.ok(bucket.objects.size > 0 && tunnels > 0);
  });

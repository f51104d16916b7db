import assert from "node:assert/strict";
import { once } from "node:events";
import { createSecureServer } from "node:http2";
import { type AddressInfo, isIP } from "node:net";
import { test } from "node:test";
import { dialGrpc } from "@quorate/etcd-client/grpc-dial";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";

test("a client checks a certificate against an IP address, and does not send the address as the server name", {
  timeout: 30_000,
}, async (context) => {
  const authority = new TestAuthority("CA");
  const serverNames: string[] = [];
  const dial = async (
    addresses: readonly string[],
    tls: { readonly serverName?: string } = {},
  ): Promise<void> => {
    const issued = authority.issue({ commonName: "a", dnsNames: ["ip-address.invalid"], addresses });
    const server = createSecureServer(issued);
    server.on("secureConnection", ({ servername }) => serverNames.push(String(servername)));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const connection = dialGrpc(url, { tls: { ca: authority.cert, ...tls } });
    context.after(() => {
      connection.close();
      server.close();
    });
    await connection.ready({ timeoutMs: 10_000, signal: null });
  };
  await dial(["127.0.0.1"]);
  await dial(["127.0.0.2"], { serverName: "127.0.0.2" });
  await assert.rejects(dial(["127.0.0.2"]), /127\.0\.0\.1 is not in the cert's list/);
  assert.ok(serverNames.length >= 2 && serverNames.every((name) => isIP(name) === 0), serverNames.join());
});

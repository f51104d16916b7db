/** A client certificate on the operator's HTTP routes. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, request } from "node:https";
import { join } from "node:path";
import { test } from "node:test";
import { authService } from "@quorate/etcd-api";
import { freePort, scratch } from "@quorate/testkit";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { requestMember } from "../src/member-http.ts";

for (const clientCertAuth of [true, false])
  test(`operator routes: root's certificate ${clientCertAuth ? "counts, but not from a browser or a proxy" : "does not count without clientCertAuth"}`, {
    timeout: 60_000,
  }, async (context) => {
    const authority = new TestAuthority("CA");
    const issue = (commonName: string) => {
      const { cert, key } = authority.issue({ commonName, addresses: ["127.0.0.1"] });
      return { ca: authority.cert, cert, key };
    };
    const [own, root, dir] = [issue("server"), issue("root"), scratch(context)];
    for (const [name, pem] of Object.entries(own)) writeFileSync(join(dir, name), pem);
    const clientTls = {
      ...{ certFile: join(dir, "cert"), keyFile: join(dir, "key"), caFile: join(dir, "ca"), crlFile: null },
      ...{ clientCertAuth, allowedCn: [], allowedHostnames: [], cipherSuites: [] },
      ...({ minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const),
    };
    const server = await startTestServer(
      await singleSettings({ listenClientUrls: ["https://127.0.0.1:0"], clientTls }),
    );
    const [url = ""] = server.urls;
    const client = new TestClient(url, root);
    context.after(() => client.close());
    const auth = authService.methods;
    for (const name of ["root", "rita"])
      await client.call(auth.userAdd, { name, options: { noPassword: true } });
    await client.call(auth.roleAdd, { name: "root" });
    await client.call(auth.userGrantRole, { user: "root", role: "root" });
    await client.call(auth.authEnable, {});

    const statusOf = async (
      { ca, cert, key }: typeof root,
      endpoint: string,
      path: string,
      body: object | null = null,
    ) => {
      const tls = { ca, certificate: cert, key };
      return (await requestMember({ tls }, endpoint, { endpoint, path, body, timeoutMs: 30_000 })).status;
    };
    const expected = clientCertAuth ? 200 : 401;
    assert.equal(await statusOf(root, url, "/debug/report"), expected);
    assert.equal(
      await statusOf(root, url, `/nodes/${server.storeMember.member.name}/status`, { status: "active" }),
      expected,
    );
    assert.equal(await statusOf(issue("rita"), url, "/nodes"), 401);

    // It holds root's certificate. For "?bare" it sends only that, as a browser does.
    const port = await freePort();
    const proxy = createServer(own, ({ url: path = "", headers }, response) => {
      request(`${url}${path}`, { ...root, agent: false, headers: path.endsWith("?bare") ? {} : headers })
        .on("response", (reply) => reply.pipe(response.writeHead(reply.statusCode ?? 502)))
        .end();
    }).listen(port, "127.0.0.1");
    context.after(() => proxy.close());
    await once(proxy, "listening");
    for (const path of ["/nodes", "/nodes?bare"])
      assert.equal(await statusOf(issue("rita"), `https://127.0.0.1:${port}`, path), 401, path);
  });

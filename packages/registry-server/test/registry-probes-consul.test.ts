/** Health checks that pass in Consul 1.7.3, and the hosts that they must not reach. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { createServer, type Server, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { describe, type TestContext, test } from "node:test";
import type { Probe } from "@quorate/registry";
import { freePort } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { makeCheckRunner } from "../src/probes/prober.ts";

const authority = new TestAuthority("instances' CA");
const certificate = authority.issue({ commonName: "web", dnsNames: ["localhost"] });
const loopback = "127.0.0.1";
const otherHost = "127.0.0.22";
const skip = process.platform === "linux" ? false : "only Linux has all of 127.0.0.0/8";

async function listen(context: TestContext, server: Server, host = loopback): Promise<number> {
  server.on("connection", (socket: Socket) => {
    socket.on("error", () => undefined);
    context.after(() => void socket.destroy());
  });
  // With port 0, two hosts can get the same port, and a check that should find nothing would pass.
  const port = await freePort();
  await once(server.listen(port, host), "listening");
  context.after(() => void server.close());
  return port;
}

/** A server that redirects to the URL in its query. */
function redirector(): Server {
  return createHttpServer(({ url = "" }, response) =>
    response.writeHead(307, { location: url.slice(2) }).end(),
  );
}

function http(url: string, changes: Partial<Extract<Probe, { kind: "http" }>> = {}): Probe {
  return {
    kind: "http",
    url,
    method: "GET",
    headers: {},
    body: "",
    followsRedirects: true,
    tls: null,
    ...changes,
  };
}

/** Runs a check at a member on 127.0.0.1 that may reach all of 127.0.0.0/8. */
function run(
  probe: Probe,
  attributes: Record<string, string> = { registeredFrom: loopback },
  timeoutMs = 20_000,
) {
  const host = { member: 1, addresses: { has: (address: string) => address === loopback || address === "" } };
  const runner = makeCheckRunner({ allowedNetworks: ["127.0.0.0/8"], authorities: [authority.cert], host });
  return runner({ attributes }, { probe, timeoutMs });
}

describe("an HTTP check", { timeout: 60_000 }, () => {
  const head = "HTTP/1.1 200 OK\r\n";
  const responses = {
    "line feeds only": "HTTP/1.1 200 OK\nContent-Type: text/plain\n\nsynced\n",
    "no reason": "HTTP/1.0 200\n\n",
    "a body that is shorter than announced": `${head}Content-Length: 40\r\n\r\nsynced`,
    "an invalid chunk": `${head}Transfer-Encoding: chunked\r\n\r\nzz\r\n`,
    "a length and chunks": `${head}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n`,
    "a folded header": `${head}A: b\r\n c\r\n\r\n`,
    "40 kB of headers": `${head}A: ${"x".repeat(40_000)}\r\n\r\n`,
  };
  for (const [name, response] of Object.entries(responses)) {
    test(`is decided by the status of a response with ${name}`, async (context) => {
      for (const [code, status] of [
        ["200", "passing"],
        ["503", "critical"],
      ] as const) {
        const server = createServer((socket) =>
          socket.once("data", () => socket.end(response.replace("200", code))),
        );
        const result = await run(http(`http://${loopback}:${await listen(context, server)}/`));
        assert.deepEqual([result.status, result.output.slice(0, 3)], [status, code]);
      }
    });
  }

  test("passes at its timeout if only the end of the body is missing", async (context) => {
    const server = createHttpServer((_request, response) => response.write("synced"));
    const { status, answer } = await run(
      http(`http://${loopback}:${await listen(context, server)}/`),
      undefined,
      2000,
    );
    assert.deepEqual([status, answer], ["passing", "synced"]);
  });

  test("sends the body of a GET", async (context) => {
    const server = createHttpServer(
      (request, response) => void text(request).then((body) => response.end(body)),
    );
    const { answer } = await run(
      http(`http://${loopback}:${await listen(context, server)}/`, { body: "grüß" }),
    );
    assert.equal(answer, "grüß");
  });

  test("follows a redirect to HTTPS under another name of its host, without its credentials", async (context) => {
    const secure = createHttpsServer(certificate, ({ headers }, response) =>
      response.end(`${headers.authorization} ${headers.accept}`),
    );
    const url = `http://${loopback}:${await listen(context, redirector())}/?https://localhost:${await listen(context, secure)}/`;
    const headers = { Authorization: ["secret"], Accept: ["text/plain"] };
    const { status, answer } = await run(
      http(url, { headers, tls: { serverName: loopback, skipVerify: false } }),
    );
    assert.deepEqual([status, answer], ["passing", "undefined text/plain"]);
  });

  test("does not follow a redirect to another host, even in an allowed network", {
    skip,
  }, async (context) => {
    let connections = 0;
    const other = await listen(
      context,
      createServer(() => connections++),
      otherHost,
    );
    const first = `http://${loopback}:${await listen(context, redirector())}/?`;
    for (const url of [first, first + first]) {
      const { status, output, isSilent } = await run(http(`${url}http://${otherHost}:${other}/`));
      assert.deepEqual([status, isSilent], ["critical", false]);
      assert.match(output, /^127\.0\.0\.22 is another host than 127\.0\.0\.1/);
    }
    assert.match((await run(http(`${first}ftp://${loopback}/`))).output, /not http: or https:/);
    assert.equal(connections, 0);
  });

  test("does not follow a redirect from another host to the member's, by address or by name", {
    skip,
  }, async (context) => {
    let connections = 0;
    const own = await listen(
      context,
      createServer(() => connections++),
    );
    const first = `http://${otherHost}:${await listen(context, redirector(), otherHost)}/?`;
    const registrations = [
      { registeredFrom: otherHost },
      { registeredFrom: loopback, hostMember: "1" },
      { registeredFrom: loopback, registeredAt: "2" },
    ];
    for (const attributes of registrations)
      for (const host of [loopback, "localhost"])
        assert.equal((await run(http(`${first}http://${host}:${own}/`), attributes)).status, "critical");
    assert.equal(connections, 0);
  });
});

describe("a check of a wildcard address", { timeout: 60_000 }, () => {
  const probes = (port: number): readonly Probe[] =>
    ["0.0.0.0", "[::]"].flatMap((host) => [
      { kind: "tcp", target: `${host}:${port}`, tls: null },
      http(`http://${host}:${port}/`),
    ]);
  const responder = (): Server => createHttpServer((_request, response) => response.end());

  test("reaches the member's host for a local client", async (context) => {
    for (const probe of probes(await listen(context, responder())))
      for (const registeredFrom of [loopback, ""])
        assert.equal((await run(probe, { registeredFrom, hostMember: "1" })).status, "passing");
  });

  test("reaches a remote client's host, and not the member's", { skip }, async (context) => {
    const remote = { registeredFrom: otherHost };
    for (const probe of probes(await listen(context, responder(), otherHost)))
      assert.equal((await run(probe, remote)).status, "passing");
    let connections = 0;
    const own = await listen(
      context,
      createServer(() => connections++),
    );
    const redirected = http(
      `http://${otherHost}:${await listen(context, redirector(), otherHost)}/?http://0.0.0.0:${own}/`,
    );
    for (const probe of [...probes(own), redirected])
      assert.equal((await run(probe, remote)).status, "critical");
    assert.equal(connections, 0);
  });

  test("does not reach the host of a member that has taken it over", async (context) => {
    for (const probe of probes(await listen(context, responder()))) {
      const { output } = await run(probe, { registeredFrom: loopback, registeredAt: "2" });
      assert.match(output, /means the host of the member that accepted the registration/);
    }
  });
});

import assert from "node:assert/strict";
import { createServer as createHttpServer, type IncomingMessage, type RequestListener } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { createServer as createHttpsServer } from "node:https";
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from "node:net";
import { describe, test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { type HealthCheckRequest, healthService, ServingStatus } from "@quorate/etcd-api";
import { type Check, type Instance, type Probe, type ProbeResult, readRecord } from "@quorate/registry";
import { Router, RpcCode, RpcError, RpcServer } from "@quorate/rpc";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { HostAddresses } from "../src/probes/host-addresses.ts";
import { NameResolver } from "../src/probes/name-resolver.ts";
import { makeProber } from "../src/probes/prober.ts";

const authority = new TestAuthority("instances' authority");
const certificate = authority.issue({
  commonName: "web",
  dnsNames: ["web.internal"],
  addresses: ["127.0.0.1"],
});
const prober = makeProber({ allowedNetworks: [], authorities: [authority.cert] });

/** Has a server listen on loopback until the tests are over. */
async function listen(server: Server): Promise<number> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.on("close", () => sockets.delete(socket));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  closeLater(async () => {
    for (const socket of sockets) socket.destroy();
    await new Promise((resolve) => server.close(resolve));
  });
  return (server.address() as AddressInfo).port;
}

function serveHttp(listener: RequestListener): Promise<number> {
  return listen(createHttpServer(listener));
}

/** Looks at an instance that was registered from this machine. */
function look(probe: Probe, options: { from?: string; timeoutMs?: number } = {}): Promise<ProbeResult> {
  const check = checkOf(probe, options.timeoutMs);
  return prober(instanceWith(check, options.from ?? "127.0.0.1"), check);
}

function checkOf(probe: Probe, timeoutMs = 10_000): Check {
  return {
    id: "check",
    name: "check",
    notes: "",
    probe,
    intervalMs: 1000,
    timeoutMs,
    successBeforePassing: 0,
    failuresBeforeWarning: 0,
    failuresBeforeCritical: 0,
    removeAfterMs: null,
    status: "critical",
    output: "",
    sinceMs: 0,
    isSilent: false,
  };
}

function instanceWith(check: Check, registeredFrom: string): Instance {
  return {
    kind: "instance",
    namespace: "default",
    service: "web",
    id: "web-1",
    address: "127.0.0.1",
    port: 80,
    tags: [],
    meta: {},
    taggedAddresses: {},
    weights: { passing: 1, warning: 1 },
    zone: "",
    node: "",
    checks: [check],
    attributes: registeredFrom === "" ? {} : { registeredFrom },
    fence: 1,
    seq: 1,
    owner: 1,
    changedUs: 1,
    registeredMs: 1,
    maintenance: null,
    isDraining: false,
    protection: null,
    flapping: null,
  };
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

async function bodyOf(request: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  for await (const part of request as AsyncIterable<Buffer>) parts.push(part);
  return Buffer.concat(parts).toString();
}

describe("an HTTP probe", () => {
  test("passes on 2xx, warns on 429, is otherwise critical, and reports the response", async () => {
    const port = await serveHttp((request, response) => {
      response.statusCode = Number(request.url?.slice(1));
      response.end(`this is ${request.url}`);
    });
    const answers = [200, 204, 299, 429, 404, 500, 503].map(async (code) => {
      const { status, output, isSilent } = await look(http(`http://127.0.0.1:${port}/${code}`));
      assert.equal(isSilent, false);
      return [code, status, output.replace(/ within \d+ ms/, "")];
    });
    assert.deepEqual(await Promise.all(answers), [
      [200, "passing", "200 OK: this is /200"],
      [204, "passing", "204 No Content"],
      [299, "passing", "299 unknown: this is /299"],
      [429, "warning", "429 Too Many Requests: this is /429"],
      [404, "critical", "404 Not Found: this is /404"],
      [500, "critical", "500 Internal Server Error: this is /500"],
      [503, "critical", "503 Service Unavailable: this is /503"],
    ]);
  });

  test("sends the configured request, and closes the connection", async () => {
    const asked: unknown[] = [];
    const port = await serveHttp((request, response) => {
      const { method, url, headers } = request;
      void bodyOf(request).then((body) => {
        asked.push({ method, url, body, ...headers });
        response.end();
      });
    });
    const base = { host: `127.0.0.1:${port}`, connection: "close", accept: "*/*" };
    await look(http(`http://127.0.0.1:${port}/health?deep=1`, { method: "" }));
    await look(
      http(`http://user:pass@127.0.0.1:${port}/`, {
        method: "POST",
        headers: { "user-agent": ["mine"], "X-Two": ["a", "b"] },
        body: "hello",
      }),
    );
    assert.deepEqual(asked, [
      { method: "GET", url: "/health?deep=1", body: "", "user-agent": "Quorate Health Check", ...base },
      {
        method: "POST",
        url: "/",
        body: "hello",
        "content-length": "5",
        "user-agent": "mine",
        "x-two": "a, b",
        authorization: `Basic ${btoa("user:pass")}`,
        ...base,
      },
    ]);
  });

  test("truncates an endless response to fit a record", async () => {
    const port = await serveHttp((_request, response) => {
      const more = (): void => {
        while (response.write("\u001b[2J\u{1f600}".repeat(1000)));
      };
      response.on("drain", more);
      more();
    });
    const { status, output } = await look(http(`http://127.0.0.1:${port}/`));
    assert.equal(status, "passing");
    assert.match(output, /^200 OK within \d+ ms: \ufffd\[2J\u{1f600}/u);
    assert.ok(!output.includes("\u001b"));
    const check = { ...checkOf({ kind: "none" }), output };
    assert.deepEqual(readRecord(instanceWith(check, "")), instanceWith(check, ""));
  });

  test("follows redirects on the same host", async () => {
    const elsewhere: string[] = [];
    const otherPort = await serveHttp((request, response) => {
      elsewhere.push(request.url ?? "");
      response.end();
    });
    const seen: string[] = [];
    const port = await serveHttp((request, response) => {
      seen.push(`${request.method} ${request.url}`);
      const targets: Record<string, string> = {
        "/near": "/here",
        "/far": `http://127.0.0.1:${otherPort}/`,
        "/host": `http://localhost:${port}/here`,
        "/round": "/round",
      };
      const location = targets[request.url ?? ""];
      if (location === undefined) response.end("here");
      else response.writeHead(302, { location }).end();
    });
    const at = (path: string, changes = {}): Promise<ProbeResult> =>
      look(http(`http://127.0.0.1:${port}${path}`, changes));
    assert.match((await at("/near", { method: "POST" })).output, /^200 OK.*: here$/);
    assert.deepEqual(seen.splice(0), ["POST /near", "GET /here"]);
    assert.equal((await at("/far")).status, "passing");
    assert.match((await at("/host")).output, /^200 OK.*: here$/);
    assert.match((await at("/round")).output, /^302 Found after 9 redirects/);
    assert.match((await at("/near", { followsRedirects: false })).output, /^302 Found within/);
    assert.deepEqual(elsewhere, ["/"]);
  });

  test("over TLS accepts only a certificate for the expected name", async () => {
    const port = await listen(createHttpsServer(certificate, (_request, response) => response.end("safe")));
    const url = `https://127.0.0.1:${port}/`;
    assert.match((await look(http(url))).output, /^200 OK.*: safe$/);
    const named = (serverName: string, skipVerify = false): Probe =>
      http(url, { tls: { serverName, skipVerify } });
    assert.equal((await look(named("web.internal"))).status, "passing");
    const other = await look(named("other.internal"));
    assert.deepEqual([other.status, other.isSilent], ["critical", false]);
    assert.match(other.output, /other\.internal.*web\.internal/);
    assert.equal((await look(named("other.internal", true))).status, "passing");
  });

  test("reports an invalid URL", async () => {
    for (const url of ["", "nonsense", "ftp://127.0.0.1/", "file:///etc/passwd"]) {
      const { status, output, isSilent } = await look(http(url));
      assert.deepEqual([status, isSilent], ["critical", false]);
      assert.match(output, /is not a valid check URL; give http:/);
    }
  });

  test("reports a request that cannot be sent", async () => {
    const port = await serveHttp((_request, response) => response.end());
    const { status, output, isSilent } = await look(http(`http://127.0.0.1:${port}/`, { method: "GE T" }));
    assert.deepEqual([status, isSilent], ["critical", false]);
    assert.match(output, /^the request cannot be made: .*GE T/);
  });
});

describe("probes of an unresponsive instance", () => {
  test("report a refused connection", async () => {
    const server = createTcpServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { port } = server.address() as AddressInfo;
    await new Promise((resolve) => server.close(resolve));
    for (const probe of [http(`http://127.0.0.1:${port}/`), tcp(port), grpc(port), ping(port)]) {
      const { status, output, isSilent } = await look(probe);
      assert.deepEqual([status, isSilent], ["critical", true], probe.kind);
      assert.match(output, new RegExp(`ECONNREFUSED 127\\.0\\.0\\.1:${port}`));
    }
  });

  test("report a server that accepts the connection and never responds", async () => {
    const port = await listen(createTcpServer());
    for (const probe of [http(`http://127.0.0.1:${port}/`), grpc(port), ping(port)]) {
      const result = await look(probe, { timeoutMs: 50 });
      assert.deepEqual(result, { status: "critical", output: "no response within 50 ms", isSilent: true });
    }
  });

  test("report a connection that closes without a response", async () => {
    const port = await listen(createTcpServer((socket) => socket.destroy()));
    for (const probe of [http(`http://127.0.0.1:${port}/`), grpc(port), ping(port)]) {
      const { status, isSilent } = await look(probe);
      assert.deepEqual([status, isSilent], ["critical", true], probe.kind);
    }
  });

  test("a check may ask to keep the connection alive", async () => {
    const closed = Promise.withResolvers<unknown>();
    const port = await serveHttp((request, response) => {
      request.socket.once("close", closed.resolve);
      response.end("fine");
    });
    const probe = { ...http(`http://127.0.0.1:${port}/`), headers: { Connection: ["keep-alive"] } };
    assert.equal((await look(probe)).status, "passing");
    await closed.promise;
  });

  test("a response that does not wait for the request counts", async () => {
    const port = await listen(
      createTcpServer((socket) => socket.resume().end("HTTP/1.1 200 OK\r\n\r\nsynced")),
    );
    const { status, output } = await look(http(`http://127.0.0.1:${port}/`));
    assert.equal(status, "passing", output);
  });

  test("a response in another protocol is critical, but does not count as unresponsive", async () => {
    const port = await listen(createTcpServer((socket) => socket.end("220 mail.example.org ESMTP\r\n")));
    for (const probe of [http(`http://127.0.0.1:${port}/`), grpc(port), ping(port)]) {
      const { status, isSilent } = await look(probe);
      assert.deepEqual([status, isSilent], ["critical", false], probe.kind);
    }
  });
});

test("a probe tries every address of a host name", async () => {
  const port = await listen(createTcpServer());
  const check = checkOf({ kind: "tcp", target: `localhost:${port}`, tls: null });
  const wide = makeProber({ allowedNetworks: ["127.0.0.0/8", "::1"] });
  assert.equal((await wide(instanceWith(check, ""), check)).status, "passing");
});

describe("a probe of a forbidden address", () => {
  test("is not sent, and names the setting that would allow it", async () => {
    let count = 0;
    const port = await listen(createTcpServer(() => count++));
    for (const probe of [http(`http://127.0.0.1:${port}/`), tcp(port), grpc(port), ping(port)]) {
      for (const from of ["", "10.0.0.1"]) {
        const { status, output, isSilent } = await look(probe, { from });
        assert.deepEqual([status, isSilent], ["critical", false]);
        assert.match(output, /^127\.0\.0\.1 is not allowed: .*--registry-check-networks$/);
      }
    }
    assert.equal(count, 0);
  });

  test("is detected from the addresses that a host name resolves to", async () => {
    const port = await serveHttp((_request, response) => response.end());
    const url = `http://localhost:${port}/`;
    assert.equal((await look(http(url))).status, "passing");
    const { output } = await look(http(url), { from: "10.0.0.1" });
    assert.match(output, /^localhost: .*127\.0\.0\.1 is not allowed/);
  });
});

describe("a check of the member's own host", () => {
  const addresses = new HostAddresses(() => ({
    addresses: ["10.254.0.1:2380"],
    clientUrls: ["http://127.0.0.12:2379", "http://10.254.0.99:2379"],
  }));
  /** The result of a check that member 1 runs. */
  async function probe(port: number, changes: Partial<Instance>, allowedNetworks: string[] = []) {
    const check = checkOf({ kind: "tcp", target: `localhost:${port}`, tls: null });
    const instance = { ...instanceWith(check, ""), address: "10.254.0.7", ...changes };
    return makeProber({ allowedNetworks, host: { member: 1, addresses } })(instance, check);
  }

  test("recognizes the host's addresses in every notation, and no others", () => {
    for (const own of [
      "127.0.0.1",
      "[::1]",
      "[::ffff:127.0.0.1]",
      "",
      "[::ffff:10.254.0.1]",
      "127.0.0.12",
      "127.0.1.1",
    ])
      assert.ok(addresses.has(own), own);
    for (const other of ["127.0.0.21", "10.254.0.99", "example.org"]) assert.ok(!addresses.has(other), other);
  });

  test("runs for host-bound instances, and where a local client registered", async () => {
    const port = await listen(createTcpServer());
    for (const changes of [
      { attributes: { hostMember: "1", registeredFrom: "10.254.0.1" } },
      { attributes: { hostMember: "1", registeredFrom: "" } },
      { attributes: { registeredAt: "1", registeredFrom: "[::ffff:127.0.0.1]" } },
      { attributes: { registeredFrom: "127.0.0.1" } },
      { attributes: { registeredAt: "2", registeredFrom: "127.0.0.1" }, address: "127.0.0.1" },
    ])
      assert.equal((await probe(port, changes)).status, "passing", JSON.stringify(changes));
  });

  test("does not run for a remote client, for another host, or after a takeover", async () => {
    let count = 0;
    const port = await listen(createTcpServer(() => count++));
    const remote = await probe(port, { attributes: { hostMember: "1", registeredFrom: "10.254.0.7" } });
    assert.match(remote.output, /is not allowed/);
    for (const attribute of ["hostMember", "registeredAt"]) {
      const attributes = { [attribute]: "2", registeredFrom: "127.0.0.1" };
      const { status, output, isSilent } = await probe(port, { attributes }, ["127.0.0.0/8"]);
      assert.deepEqual([status, isSilent], ["critical", false]);
      assert.match(output, /means the host of the member that accepted the registration/);
    }
    assert.equal(count, 0);
  });
});

function tcp(port: number, tls: { serverName: string; skipVerify: boolean } | null = null): Probe {
  return { kind: "tcp", target: `127.0.0.1:${port}`, tls };
}

function ping(port: number): Probe {
  return { kind: "h2ping", target: `127.0.0.1:${port}`, tls: null };
}

function grpc(port: number, service = ""): Probe {
  return { kind: "grpc", target: `127.0.0.1:${port}`, service, tls: null };
}

describe("a TCP probe", () => {
  test("passes when it connects", async () => {
    const port = await listen(createTcpServer());
    const { status, output, isSilent } = await look(tcp(port));
    assert.deepEqual([status, isSilent], ["passing", false]);
    assert.match(output, /^connected within \d+ ms$/);
  });

  test("over TLS passes if the certificate is valid", async () => {
    const port = await listen(createTlsServer(certificate));
    assert.match((await look(tcp(port, { serverName: "", skipVerify: false }))).output, /^connected by TLS/);
    const other = await look(tcp(port, { serverName: "other", skipVerify: false }));
    assert.deepEqual([other.status, other.isSilent], ["critical", false]);
  });

  test("reports an invalid target", async () => {
    for (const target of ["", "host", "host:", "host:0", "host:65536", "::1:80", "[::1]", "a b:80"]) {
      const { status, output, isSilent } = await look({ kind: "tcp", target, tls: null });
      assert.deepEqual([status, isSilent], ["critical", false]);
      assert.ok(output.startsWith(`"${target}" is not a valid check target`), output);
    }
  });
});

describe("a gRPC probe", () => {
  const { SERVING, NOT_SERVING, SERVICE_UNKNOWN } = ServingStatus;
  const statuses: Record<string, ServingStatus> = { "": SERVING, busy: NOT_SERVING, odd: SERVICE_UNKNOWN };

  async function serveGrpc(withHealth: boolean): Promise<number> {
    const router = new Router();
    if (withHealth) {
      router.unary(healthService.methods.check, ({ service }: HealthCheckRequest) => {
        const status = statuses[service];
        if (status === undefined) throw new RpcError(RpcCode.notFound, "unknown service");
        return { status };
      });
    }
    const front = await RpcServer.start({ urls: ["http://127.0.0.1:0"], router });
    closeLater(() => front.stop(0, new RpcError(RpcCode.unavailable, "stopped")));
    return Number(new URL(front.urls[0] as string).port);
  }

  test("passes when the service is SERVING", async () => {
    const port = await serveGrpc(true);
    const said = async (service: string): Promise<readonly string[]> => {
      const { status, output } = await look(grpc(port, service));
      return [status, output.replace(/ within \d+ ms/, "")];
    };
    assert.deepEqual(await said(""), ["passing", "the server is SERVING"]);
    assert.deepEqual(await said("busy"), ["critical", "service busy is NOT_SERVING"]);
    assert.deepEqual(await said("odd"), ["critical", "service odd is SERVICE_UNKNOWN"]);
    assert.deepEqual(await said("none"), [
      "critical",
      "the server does not know the health of service none (NOT_FOUND)",
    ]);
  });

  test("reports a server without a health service", async () => {
    const { status, output, isSilent } = await look(grpc(await serveGrpc(false)));
    assert.deepEqual([status, isSilent], ["critical", false]);
    assert.match(output, /^the server has no health service \(UNIMPLEMENTED\)/);
  });

  test("reports a server that supports HTTP/2 but not gRPC", async () => {
    const port = await listen(createHttp2Server((_request, response) => response.end("hello")));
    const { status, output } = await look(grpc(port));
    assert.deepEqual([status, output], ["critical", "HTTP status 200, and not a gRPC response"]);
    assert.match((await look(ping(port))).output, /^ping acknowledged within/);
  });
});

describe("failures", () => {
  test("an instance that misbehaves fails its check, by every protocol", { timeout: 60_000 }, async () => {
    const settings = Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]);
    const behaviours: readonly ((socket: Socket) => unknown)[] = [
      (socket) => socket.resetAndDestroy(),
      (socket) => socket.once("data", () => socket.resetAndDestroy()),
      (socket) => socket.end("nonsense\r\n\r\n"),
      (socket) => socket.end("HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n"),
      (socket) => socket.end("HTTP/1.1 500 Error\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"),
      (socket) => socket.write(settings, () => socket.resetAndDestroy()),
      (socket) => socket.end(Buffer.concat([settings, Buffer.alloc(64, 0xff)])),
      (socket) => socket.write(settings),
    ];
    const tls = { serverName: "", skipVerify: true };
    const looks = behaviours.map(async (behave) => {
      const plain = `127.0.0.1:${await listen(createTcpServer(behave))}`;
      const secure = `127.0.0.1:${await listen(createTlsServer({ ...certificate, ALPNProtocols: ["h2", "http/1.1"] }, (socket) => socket.on("error", () => undefined).write(settings, () => socket.destroy())))}`;
      const probes = [plain, secure].flatMap((target): Probe[] => [
        http(`http://${target}/`),
        http(`https://${target}/`, { tls }),
        ...[null, tls].flatMap((each): Probe[] => [
          { kind: "grpc", target, service: "", tls: each },
          { kind: "h2ping", target, tls: each },
        ]),
      ]);
      for (const probe of probes)
        assert.equal((await look(probe, { timeoutMs: 200 })).status, "critical", JSON.stringify(probe));
    });
    await Promise.all(looks);
  });

  test("a timeout of a year does not fire at once", { timeout: 10_000 }, async () => {
    const port = await serveHttp((_request, response) => void setTimeout(() => response.end(), 20));
    assert.equal(
      (await look(http(`http://127.0.0.1:${port}/`), { timeoutMs: 365 * 86_400_000 })).status,
      "passing",
    );
  });

  test("lookups do not pile up at a resolver that hangs, and are tried again after its error", async () => {
    const asked: string[] = [];
    const outage = Promise.withResolvers<never>();
    const resolver = new NameResolver(async (host) => {
      asked.push(host);
      return asked.length <= 2 ? outage.promise : [{ address: "127.0.0.1", family: 4 }];
    });
    const [waiting, timedOut] = [new AbortController(), new AbortController()];
    const failing = ["a", "a", "b"].map((host) => resolver.resolve(host, waiting.signal));
    for (const host of ["c", "d", "e"]) void resolver.resolve(host, timedOut.signal);
    const queued = resolver.resolve("e", waiting.signal);
    assert.equal((await resolver.resolve("::1", waiting.signal))[0]?.family, 6);
    timedOut.abort();
    outage.reject(new Error("EAI_AGAIN"));
    await Promise.all(failing.map((lookup) => assert.rejects(lookup, /EAI_AGAIN/)));
    await queued;
    await resolver.resolve("a", waiting.signal);
    assert.deepEqual(asked, ["a", "b", "e", "a"]);
  });
});

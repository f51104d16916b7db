/** Service calls fail over to a working instance, and never repeat a write by default. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, createServer, type RequestListener, type Server, type ServerResponse } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import { type AddressInfo, connect } from "node:net";
import { before, describe, type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { brotliCompressSync, deflateSync, gzipSync, zstdCompressSync } from "node:zlib";
import { credentials, Client as GrpcClient } from "@grpc/grpc-js";
import { ClientError } from "@quorate/client";
import { freePort, Subprocess, until } from "@quorate/testkit";
import { offered, open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { sendHttp } from "../src/calling/http-call.ts";
import type { Registry, Service } from "../src/index.ts";

/** A server of this test; gives its port. */
async function listen(context: TestContext, handler: RequestListener): Promise<number> {
  const server: Server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  context.after(() => {
    server.closeAllConnections();
    server.close();
  });
  const address = server.address();
  return typeof address === "object" && address !== null ? address.port : 0;
}

/** A port whose process takes no connections, and whose queue is full: another one is neither made nor refused. */
async function fullPort(context: TestContext): Promise<number> {
  const program = `
    const server = require("node:net").createServer().listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => {
      require("node:fs").writeSync(1, server.address().port + "\\n");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
  const port = Number(
    await new Subprocess([process.execPath, "-e", program], { test: context }).line(/^\d+$/),
  );
  for (let at = 0; at < 2; at++) {
    // Killing the process resets the connection.
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    context.after(() => socket.destroy());
    await once(socket, "connect");
  }
  return port;
}

describe("a service call", () => {
  let endpoints: readonly string[];
  before(async () => {
    endpoints = urlsOf(await startMembers(1));
  });
  let services = 0;

  /** A service of its own with instances `a`, `b`, … at these ports, as a caller sees it. */
  async function serve(
    context: TestContext,
    ports: readonly number[],
  ): Promise<{ readonly service: Service; readonly registry: Registry }> {
    const { registry } = open(context, endpoints);
    services += 1;
    const name = `service-${services}`;
    for (const [at, port] of ports.entries())
      await registry.register({ service: name, id: `${name}-${"abcdef"[at]}`, address: "127.0.0.1", port });
    await until(() => offered(registry, name).split(" ").length === ports.length);
    return { service: registry.service(name), registry };
  }

  test("that never reached its instance is retried on another, even if not idempotent", async (context) => {
    const port = await listen(context, (_, response) => response.end("hello"));
    const { service } = await serve(context, [await freePort(), port]);
    for (let at = 0; at < 4; at++) {
      const response = await service.fetch("/", { method: "POST", body: "order" });
      assert.equal(await response.text(), "hello");
    }
    const plain = service.call(async ({ host }, signal) =>
      (await fetch(`http://${host}/`, { method: "POST", signal })).text(),
    );
    assert.equal(await plain, "hello");
  });

  test("sends the body of a DELETE, and headers of either form", async (context) => {
    const port = await listen(context, (request, response) =>
      request.pipe(response.setHeader("x-a", request.headers["x-a"] ?? "")),
    );
    const { service } = await serve(context, [port]);
    for (const headers of [{ "x-a": "1" }, new Headers({ "x-a": "1" })]) {
      const response = await service.fetch("/", {
        method: "DELETE",
        body: "bödy",
        headers: headers as never,
      });
      assert.deepEqual([await response.text(), response.headers.get("x-a")], ["bödy", "1"]);
    }
  });

  test("does not blame an instance for a stall of the caller", async (context) => {
    const port = await listen(context, (_, response) => response.end("hello"));
    const { service } = await serve(context, [port]);
    await until(() => service.instances().length > 0);
    const [instance = assert.fail()] = service.instances();
    await nextTurn();
    const response = sendHttp(instance, "/", {}, 10, new AbortController().signal);
    await new Promise((resolve) => process.nextTick(resolve));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
    assert.equal(await (await response).text(), "hello");
  });

  test("ends before its instance leaves, if finish returns the server", async (context) => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    context.after(() => server.closeAllConnections());
    const { service, registry } = await serve(context, [(server.address() as AddressInfo).port]);
    const response = service.fetch("/", { timeoutMs: 60_000 });
    const [, pending] = (await once(server, "request")) as [unknown, ServerResponse];
    assert.equal(
      (await registry.leave({ finish: () => server.close(), finishMs: 100, drainMs: 100 })).isFinished,
      false,
    );
    pending.end("late");
    assert.equal(await (await response).text(), "late");
    const { registry: other } = open(context, endpoints);
    assert.equal((await other.leave({ finish: () => server.close(), finishMs: 4000 })).isFinished, true);
  });

  test("reaches an instance whose health check redirects", async (context) => {
    const port = await listen(context, ({ url }, response) =>
      response.writeHead(url === "/" ? 200 : 301, { location: "/" }).end(),
    );
    const { registry } = open(context, endpoints);
    const checks = [{ kind: "http", target: `http://127.0.0.1:${port}/health`, intervalMs: 1000 }];
    await registry.register({ service: "moved", id: "moved", address: "127.0.0.1", port, checks });
    await until(() => offered(registry, "moved") === "moved");
  });

  test("is retried after a 503 that breaks off, and its signal ends the body", {
    timeout: 30_000,
  }, async (context) => {
    let requests = 0;
    const port = await listen(context, ({ socket }, response) => {
      if (requests++ === 0) socket.end("HTTP/1.1 503 No\r\ntransfer-encoding: chunked\r\n\r\nbroken\r\n");
      else response.write("begun");
    });
    const { service } = await serve(context, [port, port]);
    const ended = new AbortController();
    const response = await service.fetch("/", { signal: ended.signal, timeoutMs: 20_000 });
    assert.equal(response.status, 200);
    ended.abort();
    await assert.rejects(response.text());
  });

  test("keeps a body that had arrived before its signal aborted", async (context) => {
    const { service } = await serve(context, [await listen(context, (_, response) => response.end("whole"))]);
    const ended = new AbortController();
    const response = await service.fetch("/", { signal: ended.signal, timeoutMs: 20_000 });
    ended.abort();
    assert.equal(await response.text(), "whole");
  });

  test("on a busy connection does not keep its instance from leaving", async (context) => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    context.after(() => server.closeAllConnections());
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
    const send = () => socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    socket.on("connect", send).on("data", send);
    const [, pending] = (await once(server, "request")) as [unknown, ServerResponse];
    server.on("request", (_, response) => response.end());
    const left = open(context, endpoints).registry.leave({ finish: () => server.close(), finishMs: 4000 });
    await until(() => !server.listening);
    pending.end();
    assert.equal((await left).isFinished, true);
  });

  test("that reached its instance is retried only if it is idempotent", async (context) => {
    const asked: string[] = [];
    const breaks = await listen(context, ({ method, socket }) => {
      asked.push(method ?? "");
      socket.destroy();
    });
    const { service } = await serve(context, [breaks, breaks]);
    await assert.rejects(service.fetch("/", { method: "POST" }), { code: "ECONNRESET" });
    assert.deepEqual(asked.splice(0), ["POST"]);
    await assert.rejects(service.fetch("/"), { code: "ECONNRESET" });
    assert.deepEqual(asked.splice(0), ["GET", "GET", "GET"]);
  });

  for (const [failure, fail] of Object.entries<RequestListener>({
    "a timeout": () => undefined,
    "a broken connection": ({ socket }) => socket.destroy(),
    "a 503": (_, response) => response.writeHead(503).end(),
  }))
    test(`that writes is sent again after ${failure} only with isIdempotent`, async (context) => {
      let failing = "";
      const received: string[] = [];
      const port = await listen(context, (request, response) => {
        received.push(request.method ?? "");
        if (request.method !== failing) return void response.end();
        failing = "";
        fail(request, response);
      });
      const { service } = await serve(context, [port, port]);
      const succeeds = (method: string, options = {}): Promise<boolean> => {
        failing = method;
        return service.fetch("/", { method, ...options }).then(
          ({ ok }) => ok,
          () => false,
        );
      };
      assert.deepEqual([await succeeds("PUT"), await succeeds("DELETE")], [false, false]);
      assert.equal(await succeeds("PUT", { isIdempotent: true }), true);
      assert.deepEqual(received, ["PUT", "DELETE", "PUT", "PUT"]);
    });

  test("over gRPC is repeated only if the caller's own library has not sent it", async (context) => {
    const send = (host: string): Promise<unknown> => {
      const client = new GrpcClient(host, credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
      const { promise, reject } = Promise.withResolvers();
      client.makeUnaryRequest("/shop/Pay", (text: string) => Buffer.from(text), String, "order", reject);
      return promise.finally(() => client.close());
    };
    const attemptsAt = async (port: number): Promise<number> => {
      const { service } = await serve(context, [port]);
      let attempts = 0;
      const work = ({ host }: { host: string }): Promise<unknown> => {
        attempts++;
        return send(host);
      };
      await assert.rejects(service.call(work, { triesMax: 2, timeoutMs: 10_000 }), { code: 14 });
      return attempts;
    };
    assert.equal(await attemptsAt(await freePort()), 2);
    // An instance has done its work, and passes on the error of another service.
    for (const text of ["too many requests", "No connection established"]) {
      const headers = { "content-type": "application/grpc", "grpc-status": 14, "grpc-message": text };
      const server = createHttp2Server(({ stream }) => stream.respond(headers, { endStream: true }));
      await once(server.listen(0, "127.0.0.1"), "listening");
      context.after(() => void server.close());
      assert.equal(await attemptsAt((server.address() as AddressInfo).port), 1, text);
    }
  });

  test("retries a 503 on another instance, and returns it if all fail", async (context) => {
    const ill = await listen(context, (_, response) => response.writeHead(503).end("ill"));
    const well = await listen(context, (_, response) => response.setHeader("x-a", ["1", "2"]).end("well"));
    const { service } = await serve(context, [ill, well]);
    for (let at = 0; at < 3; at++) {
      const response = await service.fetch("/");
      assert.deepEqual([response.status, response.headers.get("x-a")], [200, "1, 2"]);
      assert.equal(await response.text(), "well");
    }
    const { service: allIll } = await serve(context, [ill]);
    const last = await allIll.fetch("/");
    assert.deepEqual([last.status, await last.text()], [503, "ill"]);
  });

  test("ends at its timeout, or when the caller aborts it", async (context) => {
    const silent = await listen(context, () => undefined);
    const { service } = await serve(context, [silent]);
    await assert.rejects(service.fetch("/", { method: "POST", timeoutMs: 30 }), {
      code: "timeout",
      message: /\(127\.0\.0\.1:\d+\) did not respond within 30 ms/,
    });
    const controller = new AbortController();
    const call = service.call(
      (_, signal) => {
        controller.abort();
        assert.ok(signal.aborted);
        return new Promise(() => undefined);
      },
      { signal: controller.signal, isIdempotent: true },
    );
    await assert.rejects(call, { code: "canceled" });
  });

  test("tries another instance if connecting hangs", async (context) => {
    const well = await listen(context, (_, response) => response.end("hello"));
    const { service, registry } = await serve(context, [await fullPort(context), well]);
    const hasty = registry.service(service.name, { dialTimeoutMs: 50, timeoutMs: 10_000 });
    for (let at = 0; at < 2; at++) {
      const response = await hasty.fetch("/", { method: "POST" });
      assert.equal(await response.text(), "hello");
    }
  });

  test("passes on errors that are not the instance's fault, and never counts them", async (context) => {
    const { service } = await serve(context, [await ownPort()]);
    let calls = 0;
    const isFault = (error: unknown): boolean => !(error instanceof RangeError);
    for (let at = 0; at < 12; at++) {
      const call = service.call(
        () => {
          calls += 1;
          throw new RangeError("no such thing");
        },
        { isFault, isIdempotent: true },
      );
      await assert.rejects(call, RangeError);
    }
    assert.equal(calls, 12);
  });

  test("decodes a compressed body for text and json, and leaves its bytes as they are", async (context) => {
    const text = '{"name":"ü"}';
    const bodies: Readonly<Record<string, Buffer>> = {
      "/gzip": gzipSync(text),
      "/deflate": deflateSync(text),
      "/br": brotliCompressSync(text),
      "/zstd": zstdCompressSync(text),
      "/gzip/mislabelled": Buffer.from(text),
    };
    const port = await listen(context, ({ url = "" }, response) => {
      response.setHeader("content-encoding", url.split("/")[1] ?? "");
      response.end(bodies[url] ?? gzipSync(text).subarray(0, 15));
    });
    const { service } = await serve(context, [port]);
    const get = (path: string, method = "GET") => service.fetch(path, { method, timeoutMs: 30_000 });
    for (const [path, bytes] of Object.entries(bodies)) {
      const response = await get(path);
      assert.equal(await response.clone().text(), text, path);
      assert.deepEqual(Buffer.from(await response.clone().arrayBuffer()), bytes, path);
      assert.deepEqual(await response.json(), { name: "ü" }, path);
    }
    assert.equal(await (await get("/gzip", "HEAD")).text(), "");
    await assert.rejects((await get("/gzip/truncated")).text(), { code: "Z_BUF_ERROR" });
  });

  test("fails a body that stalls for five minutes, unless its reader is the cause", async (context) => {
    const large = Buffer.alloc(4 * 1024 * 1024);
    const port = await listen(context, ({ url }, response) => {
      if (url === "/large") response.end(large);
      else response.write("{");
    });
    const { service } = await serve(context, [port]);
    const start = async (path: string, timeoutMs: number) => {
      const agent = new Agent();
      context.after(() => agent.destroy());
      const response = await service.fetch(path, { agent, timeoutMs });
      const [socket] = Object.values(agent.sockets).flat();
      assert.ok(socket);
      return { response, socket };
    };
    const stalled = await start("/", 30_000);
    assert.equal(stalled.socket.timeout, 300_000);
    // Lets the timeout expire without the wait.
    stalled.socket.emit("timeout");
    await assert.rejects(stalled.response.text(), { code: "timeout", outcome: "unknown" });

    const unread = await start("/large", 400_000);
    assert.equal(unread.socket.timeout, 400_000);
    await until(() => unread.socket.isPaused());
    unread.socket.emit("timeout");
    assert.equal((await unread.response.bytes()).length, large.length);

    assert.ok(!(await start("/", Number.POSITIVE_INFINITY)).socket.timeout);
  });

  test("in a burst is retried once beyond the budget if it was never sent", async (context) => {
    const port = await listen(context, (_, response) => response.end());
    const { service } = await serve(context, [await freePort(), port]);
    const work = async (instance: { address: string; port: number }): Promise<number> => {
      const socket = connect(instance.port, instance.address);
      await once(socket, "connect");
      socket.destroy();
      return instance.port;
    };
    const calls = Array.from({ length: 60 }, () => service.call(work, { timeoutMs: 30_000 }));
    assert.deepEqual(new Set(await Promise.all(calls)), new Set([port]));
  });

  test("closes an idle connection before the time that its server has announced", {
    timeout: 30_000,
  }, async (context) => {
    const ended = Promise.withResolvers<string>();
    const port = await listen(context, ({ socket }, response) => {
      socket.once("end", () => ended.resolve("client")).once("close", () => ended.resolve("server"));
      response.setHeader("keep-alive", "timeout=2").end();
    });
    const { service } = await serve(context, [port]);
    await (await service.fetch("/", { timeoutMs: 30_000 })).text();
    assert.equal(await ended.promise, "client");
  });

  test("has limited retries while a service is down", async (context) => {
    const { service } = await serve(context, [await ownPort(), await ownPort()]);
    let tries = 0;
    const work = (): Promise<never> => {
      tries += 1;
      return Promise.reject(new Error("down"));
    };
    const calls = Array.from({ length: 200 }, () => service.call(work, { isIdempotent: true }));
    const settled = await Promise.allSettled(calls);
    assert.ok(settled.every(({ status }) => status === "rejected"));
    // A fifth more than calls, and ten that are always there.
    assert.ok(tries > 200 && tries <= 250, `${tries} tries`);
  });

  test("to an unknown service fails with a clear error", async (context) => {
    const { registry } = open(context, endpoints);
    await assert.rejects(registry.service("nothing").fetch("/"), (error) => {
      assert.ok(error instanceof ClientError);
      assert.deepEqual([error.code, error.message], ["unavailable", "no instance of nothing is offered"]);
      return true;
    });
  });
});

/**
 * TLS and plaintext on one port, and separate URLs for plain HTTP.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { rm, writeFile } from "node:fs/promises";
import { request as httpsRequest } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { kvService } from "@quorate/etcd-api";
import { freePort, scratch, until } from "@quorate/testkit";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { ask, serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import type { TlsSettings } from "../src/settings.ts";

const { range } = kvService.methods;
const authority = new TestAuthority("shared");

async function tlsSettings(): Promise<TlsSettings> {
  const directory = scratch();
  closeLater(() => rm(directory, { recursive: true }));
  const { cert, key } = authority.issue({ commonName: "server", dnsNames: [], addresses: ["127.0.0.1"] });
  await writeFile(join(directory, "cert.pem"), cert);
  await writeFile(join(directory, "key.pem"), key);
  return {
    certFile: join(directory, "cert.pem"),
    keyFile: join(directory, "key.pem"),
    caFile: null,
    clientCertAuth: false,
    crlFile: null,
    allowedCn: [],
    allowedHostnames: [],
    minVersion: "TLSv1.2",
    maxVersion: "TLSv1.3",
    cipherSuites: [],
  };
}

async function callStatus(url: string): Promise<number> {
  const client = new TestClient(url, { ca: authority.cert });
  try {
    return (await client.call(range, {})).code;
  } finally {
    client.close();
  }
}

test("http and https share a port, whichever is named first", async () => {
  const tls = await tlsSettings();
  for (const schemes of [
    ["http", "https"],
    ["https", "http"],
  ]) {
    const port = await freePort();
    const urls = schemes.map((scheme) => `${scheme}://127.0.0.1:${port}`);
    const { front } = await serveHttp({}, { front: { urls, tls } });
    assert.deepEqual(front.urls, urls);
    for (const url of urls) assert.equal(await callStatus(url), 0, url);
    assert.equal((await ask(`http://127.0.0.1:${port}/version`)).status, 200);
    const secure = await new Promise<number>((resolve, reject) => {
      const options = { ca: authority.cert, agent: false };
      const request = httpsRequest(`https://127.0.0.1:${port}/version`, options, (response) => {
        response.resume();
        resolve(response.statusCode ?? 0);
      });
      request.on("error", reject).end();
    });
    assert.equal(secure, 200);
  }
});

const isLinux = process.platform === "linux";

test("client connections have TCP keepalive enabled", {
  skip: isLinux ? false : "needs Linux",
}, async () => {
  const { url } = await serveHttp();
  const port = Number(new URL(url).port);
  const socket = connect(port, "127.0.0.1");
  closeLater(() => void socket.destroy());
  await new Promise((connected) => socket.once("connect", connected));
  // https://docs.kernel.org/networking/proc_net_tcp.html: both ends, queues, which timer runs and for how many 1/100 s.
  const ends = [port, socket.localPort ?? 0].map((one) => one.toString(16).toUpperCase().padStart(4, "0"));
  const row = new RegExp(`:${ends[0]} \\S+:${ends[1]} \\S+ \\S+ 02:([0-9A-F]+) `);
  // Timer 02 is keepalive. It starts when the server accepts the connection.
  const [, left = ""] = await until(
    () => row.exec(readFileSync("/proc/net/tcp", "utf8")),
    () => "the keepalive timer",
  );
  assert.ok(Number.parseInt(left, 16) <= 3000);
});

test("HTTP is served on separate URLs if configured, and gRPC on the others", async () => {
  const [grpcUrl, httpUrl] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  await serveHttp({}, { front: { urls: [grpcUrl], httpUrls: [httpUrl] } });
  assert.equal(await callStatus(grpcUrl), 0);
  assert.notEqual(await callStatus(httpUrl), 0);
  for (const path of ["/version", "/health"]) {
    assert.equal((await ask(grpcUrl + path)).status, 404);
    assert.equal((await ask(httpUrl + path)).status, 200);
  }
  assert.equal((await ask(`${httpUrl}/v3/kv/range`, "POST", '{"limit":2}')).text, '{"count":"2"}');
});

/** gzip of responses: negotiation, and compressing a shared body once. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { gunzipSync } from "node:zlib";
import { ConsulServer } from "@quorate/consul";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { acceptsGzip, encodeAnswer } from "../src/http/compression.ts";
import { jsonResponse } from "../src/http/response.ts";

describe("gzip", () => {
  it("follows the weights in Accept-Encoding", () => {
    const accepted = [
      "gzip",
      "GZip",
      "br, gzip;q=0.5",
      "deflate , gzip ; Q=1.0",
      "*",
      "x-gzip",
      "gzip, *;q=0",
    ];
    for (const header of accepted) assert.equal(acceptsGzip(header), true, header);
    const others = [undefined, "", "br", "gzip;q=0", "*, gzip;q=0.000", "gzip;q=0.5, identity", "gzip;q=x"];
    for (const header of others) assert.equal(acceptsGzip(header), false, header);
  });

  it("compresses a shared body once, whatever its size", async () => {
    for (const count of [1000, 100_000]) {
      const answer = jsonResponse(Array(count).fill("web"), false);
      const [one, other] = await Promise.all([1, 2].map(() => encodeAnswer({ ...answer }, "gzip")));
      assert.ok(one !== undefined && one.body === other?.body);
      assert.deepEqual(gunzipSync(one.body), answer.body);
    }
  });

  it("leaves a body alone that is small or does not shrink", async () => {
    for (const body of [Buffer.alloc(100), randomBytes(50_000)]) {
      const encoded = await encodeAnswer({ status: 200, headers: {}, body }, "gzip");
      assert.deepEqual(encoded, { status: 200, headers: { Vary: "Accept-Encoding" }, body });
    }
  });

  it("is used by the listener for clients that accept it", { timeout: 30_000 }, async () => {
    const consul = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
    closeLater(() => consul.stop());
    await consul.open(await startTestServer(await singleSettings()));
    const url = `${consul.urls[0]}/v1/kv/large`;
    const value = "a value ".repeat(10_000);
    await (await fetch(url, { method: "PUT", body: value })).text();
    for (const encoding of ["gzip", "identity"]) {
      const response = await fetch(`${url}?raw`, { headers: { "Accept-Encoding": encoding } });
      assert.equal(await response.text(), value);
      assert.equal(response.headers.get("Content-Encoding") ?? "identity", encoding);
      assert.equal(Number(response.headers.get("Content-Length")) < 1000, encoding === "gzip");
      assert.equal(response.headers.get("Vary"), "Accept-Encoding");
    }
  });
});

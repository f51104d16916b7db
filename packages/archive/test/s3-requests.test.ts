/** Where requests to S3 go, and for how long they wait. */

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { type ClientRequest, createServer } from "node:http";
import https from "node:https";
import { syncBuiltinESMExports } from "node:module";
import type { AddressInfo, Socket } from "node:net";
import { test } from "node:test";
import { Subprocess } from "@quorate/testkit";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { S3Bucket } from "../src/buckets/s3-bucket.ts";

const options = { timeout: 30_000 };
const s3At = (url: string): S3Bucket => new S3Bucket(url, async () => credentials, {});

test(
  "S3: without an endpoint, only a bucket with a dot is in the path, unless the URL sets the addressing",
  options,
  async (context) => {
    const request = context.mock.method(https, "request", () => {
      throw new Error("not sent");
    });
    syncBuiltinESMExports();
    context.after(() => {
      request.mock.restore();
      syncBuiltinESMExports();
    });
    const targetOf = async (url: string): Promise<unknown> => {
      await assert.rejects(s3At(url).get("head"), /not sent/);
      return request.mock.calls.at(-1)?.arguments[0];
    };
    // If requests get past the mock, the test fails here, on loopback.
    await targetOf((await S3StandIn.start(context)).url().replace("http:", "https:"));
    for (const [url, target] of [
      ["s3://plain", "https://plain.s3.us-east-1.amazonaws.com/head"],
      ["s3://with.dot", "https://s3.us-east-1.amazonaws.com/with.dot/head"],
      ["s3://plain?region=cn-north-1", "https://plain.s3.cn-north-1.amazonaws.com.cn/head"],
      ["s3://plain?region=eusc-de-east-1", "https://plain.s3.eusc-de-east-1.amazonaws.eu/head"],
      ["s3://plain?addressing=path", "https://s3.us-east-1.amazonaws.com/plain/head"],
      ["s3://with.dot?addressing=virtual", "https://with.dot.s3.us-east-1.amazonaws.com/head"],
    ] as const)
      assert.equal(await targetOf(url), target);
  },
);

test("S3: a shortened timeout ends with the first request that fails", options, async (context) => {
  const server = await S3StandIn.start(context);
  const sent: ClientRequest[] = [];
  const onRequest = (message: unknown): void =>
    void sent.push((message as { request: ClientRequest }).request);
  subscribe("http.client.request.start", onRequest);
  context.after(() => unsubscribe("http.client.request.start", onRequest));
  server.intercept = () => {
    // Lets the timeout expire without the wait.
    sent.at(-1)?.socket?.emit("timeout");
    return "stall";
  };
  const bucket = s3At(server.url());
  bucket.limitSilence(4000);
  await assert.rejects(bucket.get("head"), /no response for 4 s/);
  await assert.rejects(bucket.get("head"), /no response for 10 s/);
});

test("S3: a request fails, or is canceled, while its credentials do not arrive", options, async (context) => {
  const url = (await S3StandIn.start(context)).url();
  const canceling = new AbortController();
  const bucket = new S3Bucket(url, () => new Promise(() => undefined), {}, { signal: canceling.signal });
  const write = bucket.put("head", new Uint8Array(1));
  bucket.limitSilence(20);
  await assert.rejects(write, { code: "unreachable", message: /no credentials.*no response for 0.02 s/ });
  const read = bucket.get("head");
  canceling.abort();
  await assert.rejects(read, { code: "unreachable", message: /aborted/ });
});

test(
  "S3: a request fails when a proxy's tunnel stalls in its handshake, and closes it",
  options,
  async (context) => {
    const proxy = createServer();
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    context.after(() => proxy.close());
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const program = `import { S3Bucket } from ${JSON.stringify(import.meta.resolve("../src/buckets/s3-bucket.ts"))};
    const bucket = new S3Bucket("s3://bucket?endpoint=https://${address}", async () => (${JSON.stringify(credentials)}), {});
    process.stdin.once("data", () => bucket.limitSilence(20));
    console.log(await bucket.get("head").catch((error) => error.code + ": " + error.message));`;
    const reader = new Subprocess(
      [process.execPath, "--use-env-proxy", "--input-type=module", "--eval", program],
      {
        test: context,
        env: {
          HTTPS_PROXY: `http://${address}`,
          https_proxy: `http://${address}`,
          NO_PROXY: "",
          no_proxy: "",
        },
      },
    );
    const [, tunnel] = (await once(proxy, "connect")) as [unknown, Socket];
    context.after(() => tunnel.destroy());
    tunnel.write("HTTP/1.1 200 OK\r\n\r\n");
    await once(tunnel, "data");
    const ended = once(tunnel, "end");
    reader.write("shorten");
    await reader.line(/^unreachable: .*no response for 0.02 s/);
    await ended;
  },
);

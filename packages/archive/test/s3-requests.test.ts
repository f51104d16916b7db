/** Where requests to S3 go, and for how long they wait. */

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { ClientRequest } from "node:http";
import https from "node:https";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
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

/** What an error shows of the text that a provider, a proxy or TLS gave. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { inspect } from "node:util";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { bytesOf } from "@quorate/testkit/text";
import { ArchiveError } from "../src/archive-error.ts";
import { S3Bucket } from "../src/buckets/s3-bucket.ts";
import { connectionError } from "../src/buckets/s3-errors.ts";

const options = { timeout: 30_000 };
const sessionToken = "dummy+session/token+0123456789abcdefghijklmnopqrstuvwxyz==";
const s3At = (url: string): S3Bucket => new S3Bucket(url, async () => ({ ...credentials, sessionToken }), {});
const xml = (code: string, message: string): string =>
  `<?xml version="1.0"?><Error><Code>${code}</Code><Message>${message}</Message><RequestId>17</RequestId></Error>`;

async function errorOf(request: Promise<unknown>): Promise<ArchiveError> {
  const error = await request.catch((cause: unknown) => cause);
  assert.ok(error instanceof ArchiveError, inspect(error));
  return error;
}

/** The message of an upload that gets this response. */
async function messageFor(context: TestContext, status: number, body: string): Promise<string> {
  const server = await S3StandIn.start(context);
  server.intercept = () => ({ status, body });
  return (await errorOf(s3At(server.url()).put("head", bytesOf("a")))).message;
}

test("S3: every kind of request reports the provider's code and message", options, async (context) => {
  const server = await S3StandIn.start(context);
  const bucket = s3At(server.url());
  for (const [status, code, expected] of [
    [400, "KMS.NotFoundException", "invalid"],
    [400, "KMS.ThrottlingException", "unreachable"],
    [400, "InvalidRequest", "invalid"],
    [403, "AccessDenied", "denied"],
    [403, "RequestTimeTooSkewed", "denied"],
    [403, "InvalidObjectState", "unsupported"],
    [404, "NoSuchBucket", "no-bucket"],
    [413, "EntityTooLarge", "unsupported"],
    [501, "NotImplemented", "unsupported"],
    [507, "XMinioStorageFull", "unreachable"],
  ] as const) {
    server.intercept = () => ({ status, body: xml(code, "The reason is &apos;ü&#x27; &amp; more.") });
    for (const request of [
      () => bucket.get("head"),
      () => bucket.put("head", bytesOf("a")),
      () => bucket.put("head", bytesOf("a"), "tag"),
      () => bucket.list("log"),
      () => bucket.delete("log/a"),
    ]) {
      const error = await errorOf(request());
      assert.equal(error.code, expected, error.message);
      assert.ok(error.message.includes(`HTTP ${status} (${code}: The reason is 'ü' & more.)`), error.message);
    }
  }
});

test("S3: the advice fits the provider's reason", options, async (context) => {
  for (const [status, body, advice] of [
    [400, xml("KMS.DisabledException", "The key is disabled."), /; check sse and sse-key/],
    [501, xml("NotImplemented", "KMS is not configured"), /; check sse and sse-key/],
    [400, xml("XMinioAdminBucketQuotaExceeded", "Bucket quota exceeded"), /; make room/],
    [507, xml("XMinioStorageFull", "The drive is full."), /; make room/],
    [400, "Client sent an HTTP request to an HTTPS server.\n", /; begin the endpoint with https:/],
  ] as const)
    assert.match(await messageFor(context, status, body), advice);
});

test("S3: a response of a proxy is reported by its title or its text", options, async (context) => {
  for (const [body, shown] of [
    ["<html><head><TITLE>502 Bad Gateway</TITLE></head><body>…</body></html>", "HTTP 502 (502 Bad Gateway);"],
    ["no healthy upstream\n", "HTTP 502 (no healthy upstream);"],
    ["<Error><Message><![CDATA[a < b]]></Message></Error>", "HTTP 502 (a < b);"],
    ["<html><body>…</body></html>", "HTTP 502;"],
    ["", "HTTP 502;"],
  ] as const) {
    const message = await messageFor(context, 502, body);
    assert.ok(message.includes(shown), message);
  }
});

test("S3: the body of a successful response, which may be data, is never shown", options, async (context) => {
  assert.doesNotMatch(await messageFor(context, 200, xml("Private", "private")), /private/i);
});

test("S3: the provider's text is one short line without control characters", options, async (context) => {
  const controls = "a\u001b[2Jb&#27;]0;c\u0007\r\nd\u009be\u202ef\u2028g&#x110000;";
  for (const body of [xml("Odd", controls), controls, xml("Odd", "😀 ".repeat(50_000)), "x".repeat(1e6)]) {
    const message = await messageFor(context, 400, body);
    assert.match(message, /HTTP 400 \((?:Odd: )?[a😀x]/u);
    assert.doesNotMatch(message, /[\p{C}\p{Zl}\p{Zp}]/u);
    assert.ok(message.length < 600, `${message.length} characters`);
  }
});

test("S3: credentials that the provider repeats are hidden", options, async (context) => {
  const server = await S3StandIn.start(context);
  for (const echo of [
    (authorization: string) => authorization,
    () => credentials.secretAccessKey,
    () => sessionToken,
    () => encodeURIComponent(sessionToken),
    () => `${sessionToken.slice(0, 40)}...`,
    () => `${"x ".repeat(178)}${sessionToken}`,
  ]) {
    server.intercept = ({ headers }) => ({
      status: 400,
      body: xml("InvalidArgument", `rejected ${echo(headers.authorization ?? "")}`),
    });
    const error = await errorOf(s3At(server.url()).get("head"));
    assert.match(error.message, /rejected .*\[hidden\]/);
    assert.doesNotMatch(inspect(error), /dummy|0123456789|[\da-f]{64}/);
  }
});

test("S3: a certificate of a private CA names the variable that trusts it", options, async (context) => {
  const server = createServer(new TestAuthority("ca").issue({ commonName: "s3", addresses: ["127.0.0.1"] }));
  await once(server.listen(0, "127.0.0.1"), "listening");
  context.after(() => server.close().closeAllConnections());
  const url = `s3://bucket?endpoint=https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { code, message } = await errorOf(s3At(url).get("head"));
  assert.equal(code, "unreachable");
  assert.match(message, /UNABLE_TO_VERIFY_LEAF_SIGNATURE.*set NODE_EXTRA_CA_CERTS/);
});

test("S3: TLS to a server without TLS names the scheme, in one line", options, async (context) => {
  const url = (await S3StandIn.start(context)).url().replace("http:", "https:");
  assert.match((await errorOf(s3At(url).get("head"))).message, /^[^\n]*begin the endpoint with http:\/\/$/);
});

test("S3: a connection error keeps its reasons, and hides the password of a proxy", () => {
  const failed = (cause: Error, code: string): ArchiveError =>
    connectionError({ name: "s3://bucket", host: "s3.test", secrets: [] }, Object.assign(cause, { code }));
  const refused = ["::1", "127.0.0.1"].map((host) => new Error(`connect ECONNREFUSED ${host}:9000`));
  assert.match(failed(new AggregateError(refused), "ECONNREFUSED").message, /::1:9000, .* 127\.0\.0\.1:9000/);
  assert.match(
    failed(new Error("certificate has expired"), "CERT_HAS_EXPIRED").message,
    /renew the server's certificate/,
  );
  assert.match(
    failed(new Error("Host: s3.test. is not cert's CN: \u001b[2J"), "ERR_TLS_CERT_ALTNAME_INVALID").message,
    /^\P{C}*a name that the server's certificate lists$/u,
  );
  const proxied = failed(new Error("no tunnel via http://me:private@proxy.test:3128/"), "ERR_PROXY_TUNNEL");
  assert.match(proxied.message, /proxy\.test:3128/);
  assert.doesNotMatch(inspect(proxied), /private/);
});

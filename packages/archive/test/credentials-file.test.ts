/** Credentials from the environment, and from AWS's provider, which is an optional package and not installed here. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Subprocess, scratch } from "@quorate/testkit";
import { S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { findCredentials } from "../src/buckets/s3-credentials.ts";

/** Like the package, a provider keeps its first result, and the process keeps the file's text unless `ignoreCache` is set. */
const providerStandIn = `let text;
  exports.defaultProvider = ({ ignoreCache } = {}) => {
    let kept;
    return async () => {
      if (kept !== undefined) return kept;
      if (text === undefined || ignoreCache) text = require("node:fs").readFileSync(process.env.AWS_SHARED_CREDENTIALS_FILE, "utf8");
      return (kept = { accessKeyId: /aws_access_key_id=(.*)/.exec(text)[1], secretAccessKey: "dummy" });
    };
  };`;

test("S3: after a rejection, the bucket uses the new keys in the credentials file", {
  timeout: 60_000,
}, async (context) => {
  const [server, folder] = [await S3StandIn.start(context), scratch(context)];
  const [provider, file] = [join(folder, "@aws-sdk/credential-provider-node"), join(folder, "credentials")];
  mkdirSync(provider, { recursive: true });
  writeFileSync(join(provider, "index.js"), providerStandIn);
  const program = `import { S3Bucket } from ${JSON.stringify(import.meta.resolve("../src/buckets/s3-bucket.ts"))};
    import { findCredentials } from ${JSON.stringify(import.meta.resolve("../src/buckets/s3-credentials.ts"))};
    import { createInterface } from "node:readline";
    const bucket = new S3Bucket(${JSON.stringify(server.url())}, findCredentials(null, {}), {});
    for await (const key of createInterface({ input: process.stdin }))
      console.log(key, await bucket.put(key, new Uint8Array(1)).then(() => "saved", String));`;
  const writer = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
    test: context,
    // If the package is installed after all, it must use nothing but the file.
    env: {
      NODE_PATH: folder,
      HOME: folder,
      AWS_SHARED_CREDENTIALS_FILE: file,
      AWS_EC2_METADATA_DISABLED: "true",
    },
  });
  for (const key of ["first", "second"]) {
    server.accessKeyId = key;
    writeFileSync(file, `[default]\naws_access_key_id=${key}\naws_secret_access_key=dummy\n`);
    writer.write(key);
    assert.equal(await writer.line(new RegExp(`^${key} `)), `${key} saved`);
  }
  assert.deepEqual([...server.objects.keys()], ["prefix/first", "prefix/second"]);
});

test("temporary credentials from the environment include their token, unless that is empty", async () => {
  const keys = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" };
  for (const [given, sessionToken] of [
    ["token", "token"],
    ["", undefined],
  ])
    assert.deepEqual(await findCredentials(null, { ...keys, AWS_SESSION_TOKEN: given })(false), {
      accessKeyId: "id",
      secretAccessKey: "key",
      sessionToken,
    });
});

/** Runs `body` with `findCredentials` and the provider `standIn`, and returns what it returns. */
async function withProvider(context: TestContext, standIn: string, body: string): Promise<unknown> {
  const folder = scratch(context);
  const provider = join(folder, "@aws-sdk/credential-provider-node");
  mkdirSync(provider, { recursive: true });
  writeFileSync(join(provider, "index.js"), standIn);
  const program = `import { findCredentials } from ${JSON.stringify(import.meta.resolve("../src/buckets/s3-credentials.ts"))};
    console.log(JSON.stringify(await (async () => { ${body} })()));`;
  const child = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
    test: context,
    env: { NODE_PATH: folder, HOME: folder, AWS_EC2_METADATA_DISABLED: "true" },
  });
  return JSON.parse(await child.line(/^\[/));
}

test("an outage behind AWS's provider is `unreachable`, and only a rejection is `denied`", async (context) => {
  const status = (httpStatusCode: number, name: string) => ({ name, $metadata: { httpStatusCode } });
  const exhausted = { message: "Could not load credentials from any providers" };
  const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: "http://127.0.0.1:1" };
  // The fields are those of the package's errors. Null stands for a success.
  const cases: readonly (readonly [
    code: string,
    results: readonly (object | null)[],
    environment?: object,
  ])[] = [
    ["unreachable", [status(503, "ServiceUnavailable")]],
    ["unreachable", [status(429, "Unknown")]],
    ["unreachable", [status(400, "Throttling")]],
    ["unreachable", [status(400, "IDPCommunicationErrorException")]],
    ["unreachable", [{ code: "ECONNREFUSED" }]],
    ["unreachable", [{ name: "TimeoutError" }]],
    ["unreachable", [{ message: "Error: getaddrinfo EAI_AGAIN sso.test" }]],
    ["unreachable", [exhausted], container],
    ["unreachable", [null, exhausted]],
    ["denied", [exhausted]],
    ["denied", [{ code: "ENOENT" }]],
    [
      "denied",
      [null, { ...status(403, "AccessDenied"), message: "may not assume role/Throttling" }],
      container,
    ],
  ];
  const standIn = `exports.defaultProvider = () => async () => {
    if (globalThis.failure !== null) throw Object.assign(new Error(), globalThis.failure);
    return {};
  };`;
  const body = `const codes = [];
    for (const [, results, environment = {}] of ${JSON.stringify(cases)}) {
      const source = findCredentials(null, environment);
      for (globalThis.failure of results) await source(false).catch(({ code }) => codes.push(code));
    }
    return codes;`;
  assert.deepEqual(
    await withProvider(context, standIn, body),
    cases.map(([code]) => code),
  );
});

test("a provider that hangs is replaced, and each replacement gets more time", async (context) => {
  const standIn = `globalThis.providers = 0;
    exports.defaultProvider = () => (globalThis.providers++, () => new Promise(() => undefined));`;
  const body = `let nowMs = 0;
    const source = findCredentials(null, {}, { now: () => nowMs });
    return [0, 9, 10, 29, 30, 69, 70].map((seconds) => ((nowMs = seconds * 1000), source(false), providers));`;
  assert.deepEqual(await withProvider(context, standIn, body), [1, 1, 2, 2, 3, 3, 4]);
});

/** Credentials from the environment, and from AWS's provider, which is an optional package and not installed here. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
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

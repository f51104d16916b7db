/** The implementations of the `Bucket` seam, and the probe. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { chownSync, existsSync, readdirSync, realpathSync, statSync, writeFileSync } from "node:fs";
import { readlink } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fileURLToPath } from "node:url";
import { inspect, promisify } from "node:util";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { scratch } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { bucketContract } from "@quorate/testkit/fixtures/bucket-contract";
import { credentials, failure, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { lostRequest, MemoryBucket } from "@quorate/testkit/memory-bucket";
import { bytesOf, textOf } from "@quorate/testkit/text";
import { DirectoryBucket } from "../src/buckets/directory-bucket.ts";
import { lockInThread } from "../src/buckets/lock-thread.ts";
import { openBucket } from "../src/buckets/open-bucket.ts";
import { probeBucket } from "../src/buckets/probe.ts";
import { S3Bucket } from "../src/buckets/s3-bucket.ts";
import { type CredentialSource, findCredentials } from "../src/buckets/s3-credentials.ts";
import { Objects } from "../src/format/objects.ts";
import type { Bucket } from "../src/index.ts";
import { completeSettings } from "../src/settings.ts";
import { scenario } from "./site.ts";

const host = makeNodeStoreHost();
const options = { timeout: 30_000 };
const probe = (bucket: Bucket): Promise<void> => probeBucket(bucket, "notes/probe", async () => undefined);

function s3At(url: string, source: CredentialSource = findCredentials(credentials, {})): Bucket {
  return new S3Bucket(url, source, {});
}

async function startS3(context: TestContext): Promise<readonly [S3StandIn, Bucket]> {
  const server = await S3StandIn.start(context);
  return [server, s3At(server.url())];
}

bucketContract("memory bucket", async () => {
  const bucket = new MemoryBucket();
  return () => bucket.client();
});

bucketContract("directory", async (context) => {
  const directory = join(scratch(context), "archive");
  return () => new DirectoryBucket(host, directory);
});

for (const [name, rejectsQuotedTags] of [
  ["S3", false],
  ["S3 that rejects quoted tags", true],
] as const) {
  bucketContract(name, async (context) => {
    const server = Object.assign(await S3StandIn.start(context), { rejectsQuotedTags });
    // Another archive, whose prefix begins like this one's.
    await s3At(server.url("bucket/prefix2")).put("log/other", bytesOf(""));
    return () => s3At(server.url());
  });
}

test("directory: two processes lose no update", options, async (context) => {
  const directory = scratch(context);
  const program = [fileURLToPath(new URL("./increment-process.ts", import.meta.url)), directory];
  await Promise.all([1, 2].map(() => promisify(execFile)(process.execPath, program, options)));
  const stored = await new DirectoryBucket(host, directory).get("head");
  assert.equal(stored && textOf(stored.bytes), "60");
});

test(
  "directory: a missing parent is an error, not an empty archive, and is not created",
  options,
  async (context) => {
    const parent = join(scratch(context), "not-mounted");
    const bucket = new DirectoryBucket(host, join(parent, "archive"));
    await assert.rejects(bucket.get("head"), { code: "no-bucket" });
    await assert.rejects(bucket.put("head", bytesOf("a")), { code: "no-bucket" });
    await assert.rejects(bucket.list("log"), { code: "no-bucket" });
    assert.equal(existsSync(parent), false);
    writeFileSync(parent, "a file");
    await assert.rejects(bucket.put("head", bytesOf("a")), { name: "ArchiveError" });
  },
);

test(
  "S3: each failure has its code, and none looks like a missing object or an empty listing",
  options,
  async (context) => {
    const [server, bucket] = await startS3(context);
    await assert.rejects(s3At(server.url("other")).get("head"), { code: "no-bucket" });
    for (const [reply, code] of [
      [failure(403, "AccessDenied"), "denied"],
      [failure(400, "ExpiredToken"), "denied"],
      [failure(409, "ConditionalRequestConflict"), "unreachable"],
      [failure(429, "TooManyRequests"), "unreachable"],
      [failure(503, "SlowDown"), "unreachable"],
      [failure(501, "NotImplemented"), "unsupported"],
      [{ status: 404, body: "<html>Not found</html>" }, "invalid"],
      [{ status: 200, body: "<html>Welcome</html>" }, "invalid"],
      [null, "unreachable"],
    ] as const) {
      server.intercept = () => reply;
      for (const call of [
        () => bucket.get("head"),
        () => bucket.put("head", bytesOf("a"), "tag"),
        () => bucket.list("log"),
      ])
        await assert.rejects(call, { code }, `${reply?.status} ${call.toString()}`);
    }
  },
);

test("S3: a conditional write whose response is lost is not repeated", options, async (context) => {
  const [server, bucket] = await startS3(context);
  const etag = await bucket.put("head", bytesOf("a"));
  server.intercept = (_request, execute) => execute() && null;
  await assert.rejects(bucket.put("head", bytesOf("b"), etag), { code: "unreachable" });
  assert.deepEqual(
    [server.requests, server.objects.get("prefix/head")?.body.toString()],
    [["PUT", "PUT"], "b"],
  );
});

test(
  "S3: credentials that expire between two parts of an upload are replaced, and wrong ones are not shown",
  options,
  async (context) => {
    const server = await S3StandIn.start(context);
    let cached = credentials;
    const bucket = s3At(server.url(), async (wereRejected) => {
      if (wereRejected) cached = { ...credentials, accessKeyId: server.accessKeyId };
      return cached;
    });
    await bucket.put("parts/0", bytesOf("a"));
    server.accessKeyId = "dummy-renewed";
    await bucket.put("parts/1", bytesOf("b"));
    assert.deepEqual([server.objects.size, server.requests.length], [2, 3]);
    await assert.rejects(s3At(server.url()).get("head"), { code: "denied", message: /^(?!.*dummy)/ });
  },
);

test(
  "S3: the probe passes on a server that allows one write per key and second",
  options,
  async (context) => {
    const [server, bucket] = await startS3(context);
    let isTooSoon = false;
    server.intercept = ({ method }, execute) => {
      if (method !== "PUT") return execute();
      if (isTooSoon) return failure(429, "TooManyRequests");
      isTooSoon = true;
      return execute();
    };
    await probeBucket(bucket, "notes/probe", async () => void (isTooSoon = false));
  },
);

test("probe: rejects a server that ignores a condition, always or only when writes overlap", async () => {
  const bucket = new MemoryBucket().client();
  const faulty: Readonly<Record<string, Bucket["put"]>> = {
    "ignores If-None-Match,": (key, bytes, expected) => bucket.put(key, bytes, expected ?? undefined),
    "ignores If-Match,": (key, bytes, expected) =>
      bucket.put(key, bytes, expected === null ? null : undefined),
    "ignores If-Match when writes overlap": async (key, bytes, expected) =>
      ((await bucket.get(key))?.etag ?? null) === expected ? bucket.put(key, bytes) : null,
    "rejects a matching If-Match": async (key, bytes, expected) =>
      expected === null ? bucket.put(key, bytes, null) : null,
  };
  for (const [message, put] of Object.entries(faulty))
    await assert.rejects(probe({ ...bucket, put }), { code: "unsupported", message: new RegExp(message) });
});

test("probe: a lost response is not taken for a fault of the server", async () => {
  for (let lost = 1; lost <= 9; lost++) {
    let sent = 0;
    await probe(
      new MemoryBucket().client(async (_request, apply) => {
        const value = apply();
        if (++sent === lost) throw lostRequest();
        return value;
      }),
    );
  }
});

test("objects: a change of any byte, or a cut at any length, is detected with and without a secret", () => {
  for (const secrets of [[], ["the first secret of the tests"]]) {
    const objects = new Objects(host, new MemoryBucket().client(), secrets);
    const bytes = objects.encode("log/a", [bytesOf("two "), bytesOf("pieces")]);
    assert.equal(textOf(objects.decode("log/a", bytes)), "two pieces");
    for (const [at, byte] of bytes.entries())
      for (const damaged of [bytes.with(at, byte ^ 1), bytes.subarray(0, at)])
        assert.throws(() => objects.decode("log/a", damaged), { code: "damaged" });
  }
});

scenario(
  "probe: on a server that ignores conditions, an empty member does not start, and one with data writes no head",
  async (site) => {
    const [empty, withData] = [site.add("a"), site.add("b")];
    withData.archive = null;
    await withData.start();
    await withData.stop();
    withData.archive = site.archive;
    const honest = site.bucket.client.bind(site.bucket);
    site.bucket.client = (link) => {
      const client = honest(link);
      return { ...client, put: (key, bytes) => client.put(key, bytes) };
    };
    await assert.rejects(empty.start(), /ignores If-None-Match/);
    await withData.start();
    await site.until(() => site.logged(/b: the archive cannot be written: .*ignores If-None-Match/) > 0);
    await withData.stop();
    assert.deepEqual([...site.bucket.objects.keys()], []);
  },
);

test(
  "directory: with automatic recovery it must exist, because an empty mount point may be its parent",
  options,
  async (context) => {
    const url = join(scratch(context), "archive");
    const bucket = openBucket(makeNodeStoreHost(), completeSettings({ url, autoRecover: true }));
    await assert.rejects(bucket.get("head"), { code: "no-bucket" });
    await assert.rejects(bucket.put("head", bytesOf("a")), { code: "no-bucket" });
  },
);

test("S3: a listing leaves out an archive whose prefix lies in the folder", options, async (context) => {
  const [, bucket] = await startS3(context);
  for (const key of ["parts/own", "parts/log/other"]) await bucket.put(key, bytesOf("a"));
  assert.deepEqual(await bucket.list("parts"), ["parts/own"]);
});

test("S3: a listing returns keys with spaces, entities and digits as stored", options, async (context) => {
  const [server, bucket] = await startS3(context);
  const contents = [" a b ", "007", "R&amp;D&#39;s", "x&amp;lt;"].map(
    (key) => `<Contents><Key>prefix/log/${key}</Key></Contents>`,
  );
  server.intercept = () => ({
    status: 200,
    body: `<ListBucketResult>${contents.join("")}</ListBucketResult>`,
  });
  assert.deepEqual(await bucket.list("log"), ["log/ a b ", "log/007", "log/R&D's", "log/x&lt;"]);
});

test("S3: an invalid session token does not appear in the error", options, async (context) => {
  const [server] = await startS3(context);
  const credentials = async () => ({
    accessKeyId: "a",
    secretAccessKey: "b",
    sessionToken: "private\ntoken",
  });
  const error = await new S3Bucket(server.url("bucket"), credentials, {})
    .get("head")
    .catch((cause: unknown) => cause);
  assert.match(inspect(error), /invalid characters/);
  assert.doesNotMatch(inspect(error), /private/);
});

test(
  "directory: the lock in a thread and the disk's own lock exclude each other",
  options,
  async (context) => {
    const directory = scratch(context);
    const first = await lockInThread(directory);
    await assert.rejects(host.disk.lock(directory), { code: "locked" });
    await assert.rejects(lockInThread(directory), { code: "locked" });
    await first.release();
    const second = await host.disk.lock(directory);
    await assert.rejects(lockInThread(directory), { code: "locked" });
    await second.release();
    await assert.rejects(lockInThread(join(directory, "missing")), { code: "io" });
  },
);

test("directory: reads and writes leave no file open", {
  ...options,
  skip: process.platform !== "linux" && "needs /proc",
}, async (context) => {
  const directory = realpathSync(scratch(context));
  const bucket = new DirectoryBucket(host, directory);
  const etag = await bucket.put("log/a", bytesOf("a"));
  for (const expected of [etag, "outdated"]) await bucket.put("log/a", bytesOf("b"), expected);
  await bucket.list("log");
  await bucket.get("log/a");
  const paths = await Promise.all(
    readdirSync("/proc/self/fd").map((name) => readlink(`/proc/self/fd/${name}`).catch(() => "")),
  );
  assert.deepEqual(
    paths.filter((path) => path.startsWith(directory)),
    [],
  );
});

test("S3: uploads carry the encryption headers that the URL asks for", options, async (context) => {
  const server = await S3StandIn.start(context);
  const header = "x-amz-server-side-encryption";
  server.intercept = ({ method, headers }, execute) =>
    (method === "PUT") ===
    (headers[header] === "aws:kms" && headers[`${header}-aws-kms-key-id`] === "alias/a")
      ? execute()
      : failure(403, "AccessDenied");
  await assert.rejects(s3At(server.url()).put("head", bytesOf("a")), { code: "denied", message: /add sse=/ });
  const bucket = s3At(`${server.url()}&sse=aws:kms&sse-key=alias/a`);
  await bucket.put("head", bytesOf("a"), null);
  assert.equal(textOf((await bucket.get("head"))?.bytes ?? assert.fail()), "a");
});

test("S3: virtual addressing puts the bucket in the host name", async () => {
  const url = "s3://bucket/prefix?endpoint=http://localhost:1&addressing=virtual";
  // The signal is aborted, so no request leaves.
  const bucket = new S3Bucket(url, async () => credentials, {}, { signal: AbortSignal.abort() });
  await assert.rejects(bucket.get("head"), { message: /at bucket\.localhost:1:/ });
});

test("S3: an object in cold storage is not blamed on the credentials", options, async (context) => {
  const [server, bucket] = await startS3(context);
  server.intercept = () => failure(403, "InvalidObjectState");
  await assert.rejects(bucket.get("head"), { code: "unsupported", message: /in cold storage; restore/ });
});

test("directory: what root writes belongs to the owner of the records", {
  skip: process.geteuid?.() !== 0 && "needs root",
}, async (context) => {
  const directory = scratch(context);
  const bucket = new DirectoryBucket(host, directory);
  await bucket.put("log/first", new Uint8Array(1));
  chownSync(`${directory}/log`, 1234, 1234);
  for (const key of ["head", "parts/one"]) await bucket.put(key, new Uint8Array(1));
  assert.deepEqual(
    [".", "head", "parts", "parts/one"].map((name) => statSync(`${directory}/${name}`).uid),
    [0, 1234, 1234, 1234],
  );
});

test(
  "directory: operations fail while the volume hangs, and those that had not begun never run",
  options,
  async (context) => {
    const [clock, directory] = [new TestClock(), scratch(context)];
    const { disk } = makeNodeStoreHost();
    const [entered, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const open = disk.open.bind(disk);
    disk.open = (...args) => {
      entered.resolve();
      return released.promise.then(() => open(...args));
    };
    const bucket = new DirectoryBucket({ ...host, disk, clock }, directory);
    const failures = [bucket.get("head"), bucket.put("head", bytesOf("late"))].map((operation) =>
      assert.rejects(operation, { code: "unreachable", message: /no response within 120 s/ }),
    );
    await entered.promise;
    await clock.advance(120_000);
    await Promise.all(failures);
    released.resolve();
    assert.equal(await bucket.get("head"), null);
  },
);

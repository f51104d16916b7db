/** The contract of the `Bucket` seam. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { bytesOf, textOf } from "@quorate/testkit/text";
import { probeBucket } from "../src/buckets/probe.ts";
import type { Bucket } from "../src/index.ts";

/** Creates an empty bucket, and returns a function that opens another client of it. */
export type CreateBucket = (context: TestContext) => Promise<() => Bucket>;

async function textAt(bucket: Bucket, key: string): Promise<string | null> {
  const stored = await bucket.get(key);
  return stored && textOf(stored.bytes);
}

/** Adds one to the number in the head, by compare-and-swap. */
export async function increment(bucket: Bucket): Promise<void> {
  for (;;) {
    const stored = await bucket.get("head");
    const next = bytesOf(`${Number(stored && textOf(stored.bytes)) + 1}`);
    if ((await bucket.put("head", next, stored?.etag ?? null)) !== null) return;
  }
}

export function bucketContract(name: string, create: CreateBucket): void {
  const check = (title: string, run: (bucket: Bucket, open: () => Bucket) => Promise<void>): void =>
    void test(`${name}: ${title}`, { timeout: 30_000 }, async (context) => {
      const open = await create(context);
      await run(open(), open);
    });

  check("an empty bucket has no objects, and deletes nothing", async (bucket) => {
    await bucket.delete("log/a");
    assert.deepEqual(
      [await bucket.get("head"), await bucket.get("log/a"), await bucket.list("log")],
      [null, null, []],
    );
  });

  check("another client reads the bytes and the tag of the last write", async (bucket, open) => {
    const large = Uint8Array.from({ length: 300_000 }, (_, at) => at % 251);
    for (const bytes of [large, new Uint8Array(), large.subarray(7, 20)]) {
      const etag = await bucket.put("parts/a", bytes);
      const stored = (await open().get("parts/a")) ?? assert.fail();
      assert.deepEqual([Buffer.compare(stored.bytes, bytes), stored.etag], [0, etag]);
    }
  });

  check("a conditional creation succeeds only while there is no object", async (bucket) => {
    assert.notEqual(await bucket.put("head", bytesOf("a"), null), null);
    assert.equal(await bucket.put("head", bytesOf("b"), null), null);
    assert.equal(await textAt(bucket, "head"), "a");
    await bucket.delete("head");
    assert.notEqual(await bucket.put("head", bytesOf("c"), null), null);
  });

  check("a replacement needs the current tag, and does not create a deleted object", async (bucket, open) => {
    const first = await bucket.put("head", bytesOf("a"));
    const second = await bucket.put("head", bytesOf("b"), first);
    assert.ok(second !== null && second !== first);
    for (const client of [bucket, open()]) assert.equal(await client.put("head", bytesOf("c"), first), null);
    assert.equal(await textAt(bucket, "head"), "b");
    await bucket.delete("head");
    assert.equal(await bucket.put("head", bytesOf("d"), second), null);
    assert.equal(await bucket.get("head"), null);
  });

  check("concurrent clients lose no update", async (bucket, open) => {
    await Promise.all(
      [bucket, bucket, open(), open()].map(async (client) => {
        for (let round = 0; round < 3; round++) await increment(client);
      }),
    );
    assert.equal(await textAt(bucket, "head"), "12");
  });

  check("a listing has all keys of its folder and no others, in ascending order", async (bucket) => {
    const keys = ["log/9", "log/10", "log/a-2", "log/B", "log/a-1", "log/0", "log/z"];
    for (const key of [...keys, "log/deleted", "logs/a", "notes/a", "head"])
      await bucket.put(key, bytesOf(key));
    await bucket.delete("log/deleted");
    assert.deepEqual(await bucket.list("log"), keys.toSorted());
  });

  check("passes the probe, which leaves nothing behind", async (bucket) => {
    await probeBucket(bucket, "notes/probe", async () => undefined);
    assert.deepEqual(await bucket.list("notes"), []);
  });
}

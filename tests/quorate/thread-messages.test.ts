/** The messages between an application and the thread of its embedded member. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import type { Worker } from "node:worker_threads";
import { join } from "@quorate/quorate";

test("thread messages: every byte value arrives in requests, responses and events, as text and as binary frames", async () => {
  await using cluster = await join({});
  const events = cluster.watch({ prefix: "key" }).events();
  const sizes = [0, 1, 256, 3900, 4050, 4070, 4096, 20_000, 1_100_000];
  const values = sizes.map((length) => Uint8Array.from({ length }, (_, at) => at + length));
  await Promise.all(values.map((value, at) => cluster.put(`key${at}`, value)));
  const read = await Promise.all(values.map((_, at) => cluster.get(`key${at}`)));
  for (const [at, value] of values.entries()) {
    const event = await events.next();
    assert.ok(event.done !== true);
    assert.equal(Buffer.compare(event.value.keyValue.value, value), 0, `event ${at}`);
    assert.equal(Buffer.compare(read[at]?.value ?? Buffer.from("missing"), value), 0, `read ${at}`);
  }
});

test("thread messages: small events are acknowledged together, and a watch continues beyond its window", async (t) => {
  const started = once(process, "worker");
  await using cluster = await join({});
  const [worker] = (await started) as [Worker];
  const events = cluster.watch({ prefix: "key" }).events();
  const putAndWatch = async (bytes: number): Promise<void> => {
    await cluster.put("key", new Uint8Array(bytes));
    assert.equal((await events.next()).done, false);
  };
  await putAndWatch(1);

  const posts = t.mock.method(worker, "postMessage");
  for (let count = 0; count < 20; count++) await putAndWatch(1);
  const kinds = posts.mock.calls.flatMap(({ arguments: [batch] }) =>
    (batch as { kind?: string }[]).map((item) => item.kind ?? item),
  );
  assert.equal(kinds.filter((kind) => kind === "start").length, 20);
  assert.ok(!kinds.includes("consumed"));

  // The window is 1 MiB, and each of these events is too small for an acknowledgement of its own.
  for (let count = 0; count < 100; count++) await putAndWatch(12_000);
});

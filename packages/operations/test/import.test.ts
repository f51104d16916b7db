/**
 * How an import reads its file and its target, against a real server.
 */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { importKeys } from "../src/index.ts";
import type { RpcClient } from "../src/operation.ts";
import { formatLine } from "../src/transfer/export-format.ts";
import { scratch } from "./fixture.ts";

const [settings] = await clusterSettings(["a"]);
assert.ok(settings);
const { urls } = await startTestServer(settings);
const client = await connect({ endpoints: urls });
after(() => client.close());

function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${prefix}${1000 + at}`);
}

/** An export in which each key has the value `new`. `edit` changes the text after its checksum was computed. */
function writeExport(
  t: TestContext,
  keys: readonly string[],
  edit = (text: string) => text,
  revision = 1,
): { file: string } {
  const header = { revision, clusterId: 1n, prefix: new Uint8Array(0), keys: keys.length };
  const rest = { value: Buffer.from("new"), createRevision: 1, modRevision: 1, version: 1, lease: 0n };
  const lines = keys.map((key) => formatLine({ kind: "record", record: { key: Buffer.from(key), ...rest } }));
  const body = formatLine({ kind: "header", header }) + lines.join("");
  const sha256 = createHash("sha256").update(body).digest("hex");
  const file = join(scratch(t), "keys.jsonl");
  writeFileSync(file, edit(body + formatLine({ kind: "end", keys: keys.length, sha256 })));
  return { file };
}

test("import: reads no key by itself from a target that has only some of the same keys", async (t) => {
  await client.put("some/1001", "new");
  await client.put("some/1299", "old");
  let transactions = 0;
  const counting: RpcClient = {
    rpc: new Proxy(client.rpc.bind(client), {
      apply(rpc, _, args: [{ readonly name: string }]) {
        if (args[0].name === "Txn") transactions += 1;
        return Reflect.apply(rpc, client, args) as unknown;
      },
    }),
  };
  const result = await importKeys(counting, writeExport(t, numbered("some/", 300)), { onConflict: "keep" });
  assert.partialDeepStrictEqual(result, {
    counts: { written: 298, unchanged: 1, conflicts: 1 },
    verification: { isComplete: true, equal: 299, different: 1 },
  });
  assert.equal(transactions, 3, "one write for each batch");
});

for (const others of [1, 5])
  test(`import: finds a conflict behind ${others} other keys of the target`, async (t) => {
    const [first, last] = [`behind${others}/a`, `behind${others}/z`];
    for (const key of [...numbered(`behind${others}/m`, others), last]) await client.put(key, "old");
    const file = writeExport(t, [first, last]);
    await assert.rejects(importKeys(client, file), { code: "conflict" });
    assert.partialDeepStrictEqual(await importKeys(client, file, { onConflict: "overwrite" }), {
      counts: { written: 2 },
      verification: { isComplete: true, equal: 2 },
    });
  });

test("import: accepts keys in any order", async (t) => {
  await client.put("order/c", "new");
  assert.partialDeepStrictEqual(await importKeys(client, writeExport(t, ["order/a", "order/c", "order/b"])), {
    counts: { written: 2, unchanged: 1 },
    verification: { isComplete: true, equal: 3 },
  });
});

test("import: counts lines across reads, with a byte order mark and any line ending", async (t) => {
  const keys = numbered("lines/", 3000);
  for (const ending of ["\r\n", "\r"]) {
    const file = writeExport(t, keys, (text) => `\ufeff${text.replaceAll("\n", ending)}more`);
    await assert.rejects(importKeys(client, file), { code: "invalid-input", message: /line 3003: / });
  }
  // The first read ends between CR and LF.
  const split = writeExport(t, [], (text) => `${" ".repeat(256 * 1024 - 1)}\r\n${text}more`);
  await assert.rejects(importKeys(client, split), { message: /line 4: / });
});

test("import: continues above a source that is ahead of the clock, and disturbs no hold or watch", async (t) => {
  const { revision } = await client.put("live/a", "old");
  const watch = client.watch({ prefix: "live/" });
  const ahead = (Date.now() + 3_600_000) * 1000;
  await client.mutex("live").run(async ({ signal }) => {
    await importKeys(client, writeExport(t, ["live/b"], undefined, ahead));
    assert.ok((await client.mutex("other").run(({ fencingToken }) => fencingToken)) > ahead);
    assert.equal(signal.aborted, false);
  });
  for await (const { keyValue } of watch.events()) {
    assert.equal(keyValue.keyText(), "live/b");
    break;
  }
  assert.equal((await client.get("live/a", { revision }))?.text(), "old");
});

// The last two, because this one enables authentication.
test("import: needs no permission for the keys between those of the file", async (t) => {
  const keys = ["allowed/a", "allowed/z"];
  const { auth } = client;
  for (const username of ["root", "importer"]) {
    await auth.addUser(username, "password");
    await auth.addRole(username);
    await auth.grantRole(username, username);
  }
  for (const key of keys) await auth.grantPermission("importer", "readwrite", key);
  await auth.enable();
  await using importer = await connect({
    endpoints: urls,
    credentials: { username: "importer", password: "password" },
  });
  const { counts } = await importKeys(importer, writeExport(t, keys), { verify: false });
  assert.equal(counts.written, 2);
});

test("import: rejects primitives before it writes if the revision cannot be raised, unless repeats are allowed", async (t) => {
  const connectAs = (username: string) =>
    connect({ endpoints: urls, credentials: { username, password: "password" } });
  await using root = await connectAs("root");
  await root.auth.grantPermission("importer", "readwrite", { prefix: "own/" });
  await using importer = await connectAs("importer");
  const keys = [
    "counter/a",
    "map/a/b",
    "schedule/a/state",
    "finished-schedule/a",
    "semaphore/a/1",
    "machine/a/head",
  ];
  for (const key of keys) {
    const importing = importKeys(importer, writeExport(t, ["own/a", `own/${key}`]));
    await assert.rejects(importing, { code: "rejected", message: /only root can raise/ });
  }
  assert.deepEqual(await root.getAll("own/"), []);
  const { counts } = await importKeys(importer, writeExport(t, ["own/map/a/b"]), {
    allowRepeats: true,
    prefix: "own/",
  });
  assert.equal(counts.written, 1);
});

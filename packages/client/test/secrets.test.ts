/** Logging this package's objects reveals no password, key or token. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { TokenSource } from "@quorate/etcd-client/token";
import { createClient } from "../src/index.ts";

test("a client that is logged shows neither password nor key", async () => {
  await using client = createClient({
    endpoints: ["http://127.0.0.1:2379"],
    credentials: { username: "somebody", password: "hunter2" },
    tls: { key: "hunter2" },
  });
  assert.doesNotMatch(inspect(client, { depth: Infinity }), /hunter2/);
});

test("inspecting a client does not reveal its token", async () => {
  const source = new TokenSource(async () => "hunter2");
  assert.equal(await source.get(), "hunter2");
  assert.doesNotMatch(inspect(source, { depth: Infinity }), /hunter2/);
  await using client = createClient({ endpoints: ["http://127.0.0.1:2379"] });
  const shown: string[] = [];
  const seen = new Set<unknown>();
  const look = (value: unknown): void => {
    if (typeof value !== "object" || value === null || seen.has(value)) return;
    seen.add(value);
    shown.push(...Object.keys(value));
    for (const each of Object.values(value)) look(each);
  };
  look(client);
  assert.ok(shown.includes("caller"));
  assert.ok(!shown.includes("token"));
});

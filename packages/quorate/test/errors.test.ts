import assert from "node:assert/strict";
import { test } from "node:test";
import { ClientError, connect, JoinError, join } from "../src/index.ts";

test("root export: join and connect reject with instances of the exported error classes", async () => {
  await assert.rejects(join({ signal: AbortSignal.abort() }), JoinError);
  await assert.rejects(connect({ endpoints: [] }), ClientError);
});

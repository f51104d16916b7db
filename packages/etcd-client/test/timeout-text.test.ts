import assert from "node:assert/strict";
import { test } from "node:test";
import { timeoutText } from "../src/calls/grpc-connection.ts";

test("an encoded gRPC timeout has at most eight digits and is never rounded down", () => {
  const hourMs = 3_600_000;
  const table: readonly (readonly [number, string])[] = [
    [0, "1m"],
    [0.2, "1m"],
    [5000, "5000m"],
    [99_999_999, "99999999m"],
    [99_999_999.5, "100000S"],
    [30 * hourMs, "108000S"],
    [1_000_000 * hourMs, "60000000M"],
    [10_000_000 * hourMs, "10000000H"],
    [Number.MAX_VALUE, "99999999H"],
  ];
  for (const [timeoutMs, text] of table) assert.equal(timeoutText(timeoutMs), text);
});

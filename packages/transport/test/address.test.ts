import assert from "node:assert/strict";
import { test } from "node:test";
import { isLoopbackAddress } from "../src/address.ts";

test("loopback: localhost, 127.0.0.0/8 and ::1 count, with and without a port", () => {
  for (const address of [
    "localhost",
    "LOCALHOST:1",
    "127.0.0.1",
    "127.255.10.2:2380",
    "::1",
    "[::1]",
    "[::1]:1",
  ])
    assert.equal(isLoopbackAddress(address), true, address);
});

test("loopback: names and addresses that only begin like one do not count", () => {
  for (const address of [
    ...["localhost-db", "localhost-db:2380", "localhost.example.com", "127.0.0.1.example.com", "127.app:1"],
    ...["127.0.0.256", "::1:2", "[::1:2]:1", "0.0.0.0:1", "::", ""],
  ])
    assert.equal(isLoopbackAddress(address), false, address);
});

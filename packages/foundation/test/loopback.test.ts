import assert from "node:assert/strict";
import { test } from "node:test";
import { looksLikeLoopback } from "../src/connection-error.ts";
import { isLoopback, isLoopbackAddress } from "../src/loopback.ts";

const table: readonly (readonly [kind: string, counts: boolean, hosts: readonly string[]])[] = [
  ["the name localhost", true, ["localhost", "LOCALHOST"]],
  ["127.0.0.0/8", true, ["127.0.0.1", "127.255.10.2"]],
  ["::1 in any spelling", true, ["::1", "[::1]", "0:0:0:0:0:0:0:1"]],
  ["127.0.0.0/8 on a dual-stack socket or in a URL", true, ["::ffff:127.0.0.1", "[::ffff:7f00:2]"]],
  ["a name that begins like localhost", false, ["localhost-db", "localhost.example.com", "localhost."]],
  ["a name that begins like an address", false, ["127.evil.example", "127.0.0.1.example.com", "127.0.0.256"]],
  ["a subdomain of localhost, which only browsers must keep local", false, ["app.localhost"]],
  ["a form that resolvers read differently", false, ["127.1", "0177.0.0.1", "2130706433", "[localhost]"]],
  [
    "a wildcard, which opens a port on all interfaces",
    false,
    ["0.0.0.0", "::", "[::]", "::ffff:0.0.0.0", ""],
  ],
  ["another address", false, ["128.0.0.1", "::1:2", "[::1:2]", "::127.0.0.1", "::ffff:10.0.0.1"]],
];

for (const [kind, counts, hosts] of table) {
  test(`loopback: ${kind} ${counts ? "counts" : "does not count"}, with and without a port`, () => {
    for (const host of hosts) {
      const address = /^[^[]*:/.test(host) ? `[${host}]:2380` : `${host}:2380`;
      assert.equal(isLoopback(host), counts, host);
      assert.equal(isLoopbackAddress(host), counts, host);
      assert.equal(isLoopbackAddress(address), counts, address);
      if (!counts) assert.equal(looksLikeLoopback(host), false, host);
    }
  });
}

test("loopback: the approximation for browsers knows the usual spellings", () => {
  for (const host of ["localhost", "127.0.0.1", "127.255.10.2", "::1", "::ffff:127.0.0.1"])
    assert.equal(looksLikeLoopback(host), true, host);
});

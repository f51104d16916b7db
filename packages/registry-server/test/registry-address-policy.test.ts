/**
 * The address policy of health checks. These tests open no sockets.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { AddressPolicy } from "../src/probes/address-policy.ts";

const everything = ["0.0.0.0/0", "::/0"];

describe("the health check address policy", () => {
  test("allows the registering client's address in any notation", () => {
    const policy = new AddressPolicy([]);
    for (const [to, from] of [
      ["10.1.2.3", "10.1.2.3"],
      ["10.1.2.3", "::ffff:10.1.2.3"],
      ["::ffff:a01:203", "10.1.2.3"],
      ["fd00:0:0::1", "fd00::1"],
      ["FD00::1", "fd00::1"],
      ["127.0.0.1", "127.0.0.1"],
      ["::1", "::1"],
    ] as const)
      assert.equal(policy.refusal(to, from), null, `${to} registered from ${from}`);
  });

  test("denies other addresses by default, and names the address and the setting", () => {
    const policy = new AddressPolicy([]);
    assert.equal(
      policy.refusal("10.1.2.4", "10.1.2.3"),
      "10.1.2.4 is not allowed: it is not the address that registered the instance (10.1.2.3), and in no network of --registry-check-networks",
    );
    assert.equal(
      policy.refusal("127.0.0.1", undefined),
      "127.0.0.1 is not allowed: it is in no network of --registry-check-networks",
    );
    assert.notEqual(policy.refusal("::1", "127.0.0.1"), null);
    assert.notEqual(policy.refusal("0.0.0.0", "127.0.0.1"), null);
  });

  test("allows configured networks and addresses", () => {
    const policy = new AddressPolicy(["10.0.0.0/8", "192.0.2.7", "fd00::/8", "::ffff:198.51.100.0/120"]);
    for (const address of ["10.255.0.1", "192.0.2.7", "fd12::1", "::ffff:10.0.0.1", "198.51.100.9"])
      assert.equal(policy.refusal(address, undefined), null, address);
    for (const address of ["11.0.0.1", "192.0.2.8", "fc00::1", "::ffff:11.0.0.1", "198.51.101.9", "::1"])
      assert.notEqual(policy.refusal(address, undefined), null, address);
  });

  test("always denies link-local addresses", () => {
    const policy = new AddressPolicy([...everything, "169.254.0.0/16", "fe80::/10"]);
    for (const address of [
      "169.254.0.1",
      "169.254.169.254",
      "169.254.255.255",
      "::ffff:169.254.169.254",
      "::ffff:a9fe:a9fe",
      "0:0:0:0:0:ffff:a9fe:a9fe",
      "64:ff9b::a9fe:a9fe",
      "fe80::1",
      "FE80::1",
      "fe80::1%eth0",
      "febf:ffff::1",
    ]) {
      assert.match(policy.refusal(address, address) ?? "allowed", /link-local/, address);
    }
    for (const address of ["169.253.255.255", "169.255.0.0", "fec0::1"])
      assert.equal(policy.refusal(address, undefined), null, address);
  });

  test("keeps IPv4 and IPv6 networks separate", () => {
    assert.notEqual(new AddressPolicy(["::/0"]).refusal("10.0.0.1", undefined), null);
    assert.notEqual(new AddressPolicy(["0.0.0.0/0"]).refusal("fd00::1", undefined), null);
  });

  test("denies an invalid address", () => {
    const policy = new AddressPolicy(everything);
    for (const text of ["", "127.1", "localhost", "10.0.0.1:80", "[::1]", "2130706433"])
      assert.match(policy.refusal(text, text) ?? "allowed", /is not an IP address/, text);
  });

  test("rejects an invalid network by name", () => {
    for (const text of [
      "",
      "10.0.0.0/33",
      "fd00::/129",
      "10.0.0.0/",
      "/8",
      "example.org",
      "10.0/8",
      "::ffff:10.0.0.0/24",
    ])
      assert.throws(
        () => new AddressPolicy([text]),
        new RegExp(`^Error: "${text}" is not a valid network; give`),
        text,
      );
  });
});

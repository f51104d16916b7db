/**
 * Checks the source addresses of a wildcard listener's responses. It changes the loopback interface, so `dns-server.test.ts` runs it
 * in a network namespace of its own.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createSocket, type RemoteInfo } from "node:dgram";
import { once } from "node:events";
import { isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import { until } from "@quorate/testkit";
import { UdpListener } from "../src/dns/udp-listener.ts";

/** The path of this program. */
export const replyAddressesProgram = import.meta.filename;

const port = 8600;

function ip(words: string): void {
  execFileSync("ip", words.split(" "));
}

/** Queries an address from loopback's own; returns the source of the response, or null if there is none. */
async function sourceOf(address: string): Promise<string | null> {
  const socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
  socket.bind(0, isIPv6(address) ? "::1" : "127.0.0.1");
  socket.send("query", port, address);
  const received = once(socket, "message", { signal: AbortSignal.timeout(300) });
  const [, from] = (await received.catch(() => [])) as [Buffer?, RemoteInfo?];
  socket.close();
  return from?.address ?? null;
}

async function check(): Promise<void> {
  assert.deepEqual(Object.keys(networkInterfaces()), [], "this is not a new network namespace");
  ip("link set lo up");
  const hasIPv6 = networkInterfaces()["lo"]?.some(({ family }) => family === "IPv6") === true;
  for (const wildcard of hasIPv6 ? ["0.0.0.0", "::"] : ["0.0.0.0"]) {
    const prefixes = wildcard === "::" ? ["10.0.2.", "fd00::"] : ["10.0.1."];
    for (const prefix of prefixes) ip(`address add ${prefix}1 dev lo${isIPv6(`${prefix}1`) ? " nodad" : ""}`);
    const listener = await UdpListener.listen({
      address: wildcard,
      port,
      respond: (message) => message,
      onError: (what, error) => assert.fail(`${what}: ${String(error)}`),
    });
    assert.equal(await until(() => sourceOf("127.0.0.1")), "127.0.0.1");
    for (const prefix of prefixes) {
      assert.equal(await until(() => sourceOf(`${prefix}1`)), `${prefix}1`);
      // Addresses that appear later, as a virtual IP does after a failover.
      const later = `${prefix}2`;
      ip(`address add ${later} dev lo`);
      await until(async () => (await sourceOf(later)) === later);
    }
    await listener.close();
    // Every socket is closed, or this would fail.
    const probe = createSocket("udp4").bind(port);
    await once(probe, "listening");
    probe.close();
  }
}

if (process.argv[1] === import.meta.filename) await check();

/** The comparison of this machine's clock with an SNTP server. */

import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { type TestContext, test } from "node:test";
import type { CodedLine } from "@quorate/foundation/log-events";
import { queryTime, type TimeServer, watchClock } from "../src/clock-check.ts";

/** A synchronised server on loopback whose clock is `aheadMs()` ahead; `alter` changes its responses. */
async function timeServer(
  context: TestContext,
  aheadMs: () => number,
  alter: (response: Buffer) => unknown = () => undefined,
): Promise<TimeServer> {
  const server = createSocket("udp4");
  context.after(() => server.close());
  server.on("message", (request, { port, address }) => {
    const response = Buffer.alloc(48);
    response[0] = 0x24;
    response[1] = 2;
    request.copy(response, 24, 40, 48);
    const nowMs = Date.now() + aheadMs();
    for (const at of [32, 40]) {
      response.writeUInt32BE((Math.floor(nowMs / 1000) + 2_208_988_800) % 2 ** 32, at);
      response.writeUInt32BE(Math.floor(((nowMs % 1000) / 1000) * 2 ** 32), at + 4);
    }
    alter(response);
    server.send(response, port, address);
  });
  await new Promise<void>((resolve) => server.bind(0, "127.0.0.1", resolve));
  return { host: "127.0.0.1", port: server.address().port };
}

/** The first lines that a watch of the clock logs; `onLine` runs after each. */
async function logOf(
  server: TimeServer,
  count: number,
  onLine: () => void = () => undefined,
): Promise<string[]> {
  const lines: string[] = [];
  const done = Promise.withResolvers<void>();
  const write = (...[code]: CodedLine): void => {
    if (lines.push(code) === count) done.resolve();
    onLine();
  };
  const end = watchClock(server, { write }, 10);
  await done.promise;
  end();
  return lines;
}

test("clock skew against a time server is reported", async (context) => {
  let aheadMs = 2000;
  const lines = await logOf(await timeServer(context, () => aheadMs), 2, () => {
    aheadMs = 0;
  });
  assert.deepEqual(lines, ["clock-offset", "clock-agrees"]);
});

test("a name that cannot be resolved is a warning", async () => {
  // Too long for DNS, so that no query is sent.
  const host = `${"a".repeat(300)}.invalid`;
  assert.deepEqual(await logOf({ host, port: 123 }, 1), ["time-server-failed"]);
});

const unsynchronised: Record<string, (response: Buffer) => unknown> = {
  "the leap indicator 3": (response) => response.writeUInt8(0xe4, 0),
  "stratum 0": (response) => response.writeUInt8(0, 1),
  "stratum 16": (response) => response.writeUInt8(16, 1),
  "no transmit timestamp": (response) => response.fill(0, 40),
  "a root dispersion of 16 s": (response) => response.writeUInt32BE(16 << 16, 8),
};

for (const [what, alter] of Object.entries(unsynchronised)) {
  test(`a response with ${what} is discarded, and the check is repeated`, async (context) => {
    let isBad = true;
    const server = await timeServer(
      context,
      () => 0,
      (response) => isBad && alter(response),
    );
    const lines = await logOf(server, 2, () => {
      isBad = false;
    });
    assert.deepEqual(lines, ["time-server-failed", "clock-agrees"]);
  });
}

test("a time after 2036, when NTP's seconds wrap, is not taken for 1900", async (context) => {
  const aheadMs = Date.UTC(2040, 0) - Date.now();
  const { offsetMs, uncertaintyMs } = await queryTime(await timeServer(context, () => aheadMs));
  assert.ok(Math.abs(offsetMs - aheadMs) <= uncertaintyMs + 1000);
});

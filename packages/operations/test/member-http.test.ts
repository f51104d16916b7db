import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { requestMember } from "../src/member-http.ts";

/** The timer that Linux runs for the connection between two local ports; "02" is TCP keepalive. See proc_net_tcp(5). */
function timerOf(localPort: number, remotePort: number): string | undefined {
  const hex = (port: number) => `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const rows = readFileSync("/proc/net/tcp", "utf8").split("\n");
  const row = rows
    .map((line) => line.trim().split(/ +/))
    .find(([, local, remote]) => local?.endsWith(hex(localPort)) && remote?.endsWith(hex(remotePort)));
  return row?.[5]?.slice(0, 2);
}

const options = { timeout: 10_000, skip: process.platform !== "linux" };

test("a long-running request has TCP keepalive enabled", options, async (context) => {
  const server = createServer(({ socket }, response) => {
    // The headers also acknowledge the request, which ends the client's retransmission timer.
    response.flushHeaders();
    setImmediate(() => response.end(timerOf(socket.remotePort ?? 0, socket.localPort ?? 0)));
  });
  context.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { body } = await requestMember({}, endpoint, { endpoint, path: "/", timeoutMs: 600_000 });
  assert.equal(Buffer.from(body).toString(), "02");
});

/** A real member under the system's limits on open files and on address space. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { connect as connectTcp, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, scratch } from "@quorate/testkit";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";

const options = {
  timeout: 120_000,
  skip: process.platform === "linux" ? false : "only Linux reports its limits",
};

/** Opens a connection and sends a request. Resolves with the socket if it is served, and with null if it is closed. */
function tryConnection(url: string): Promise<Socket | null> {
  return new Promise((resolve) => {
    const socket = connectTcp(Number(new URL(url).port), "127.0.0.1");
    socket
      .on("error", () => undefined)
      .once("close", () => resolve(null))
      .once("data", () => resolve(socket));
    socket.write("GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n");
  });
}

test(
  "under ulimit -n and -v a member rejects excess clients, and keeps writing to disk",
  options,
  async (context) => {
    const dir = scratch(context);
    const { flags, client: url } = await onlyMember(dir);
    const probes = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const args = ["serve", ...flags, "--listen-metrics-urls", probes];
    const member = quorate(context, args, {}, "ulimit -n 200 && ulimit -v 16000000");
    await member.line(
      /address space is limited.*64 GiB: writes are rejected when the database file reaches \d+ MiB/,
    );
    await member.line(/ready to serve client requests/);
    assert.equal((await runCommand(["defrag", "--endpoints", url])).code, 0);
    await using client = await connect({ endpoints: [url] });
    await client.put("first", "opens the connection");

    const sockets = await Promise.all(Array.from({ length: 300 }, () => tryConnection(url)));
    const served = sockets.filter((socket) => socket !== null);
    context.after(() => {
      for (const socket of served) socket.destroy();
    });
    assert.ok(served.length > 90 && served.length < 100, `${served.length} connections`);
    await member.line(/100 are open, and the remaining file descriptors are reserved.*ulimit -n/);
    assert.equal((await fetch(`${probes}/health`)).status, 200);

    // More than the log's first segment holds.
    const files = (): number => readdirSync(join(dir, "a", "log"), { recursive: true }).length;
    const before = files();
    for (let at = 0; at < 10; at++) await client.put(`large/${at}`, new Uint8Array(1_000_000));
    assert.ok(files() > before, "the log has a new segment");

    for (const socket of served) socket.destroy();
    await client.put("last", "follows the closed connections");
    const again = await runCommand(["get", "first", "--endpoints", url]);
    assert.match(again.stdout, /opens the connection/, again.stderr);
  },
);

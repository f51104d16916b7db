import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { consumeSocket } from "../src/sockets.ts";

test("a consumer gets all bytes in order, none while it has paused, and then the end", {
  timeout: 20_000,
}, async () => {
  const bytes = randomBytes(8 * 1024 * 1024);
  await using server = createServer((accepted) => accepted.end(bytes)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  await once(socket, "connect");
  const chunks: Buffer[] = [];
  let whilePaused = 0;
  consumeSocket(socket, (chunk) => {
    if (socket.isPaused()) whilePaused++;
    if (chunks.push(chunk) % 5 !== 0) return;
    socket.pause();
    setTimeout(() => socket.resume(), 1);
  });
  await once(socket, "end");
  assert.ok(Buffer.concat(chunks).equals(bytes));
  assert.equal(whilePaused, 0);
});

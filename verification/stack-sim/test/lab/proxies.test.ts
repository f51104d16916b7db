import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { RandomStreams } from "@quorate/sim";
import { Proxies } from "../../src/lab/network/proxies.ts";

const nothing = {
  ...{ isCut: false, isClogged: false, delayUs: 0, jitterUs: 0, bytesPerSecond: 0 },
  ...{ lossPerMillion: 0, duplicatePerMillion: 0, reorderPerMillion: 0, reorderByUs: 0 },
};

/** Member 1 has dialled member 0. */
async function linked(t: TestContext) {
  const proxies = new Proxies(Number, new RandomStreams(1).stream("test"));
  const [seat] = await proxies.open(1);
  const portOf = (url = "") => Number(new URL(url).port);
  const server = createServer().listen(portOf(seat?.peerUrl), "127.0.0.1");
  await once(server, "listening");
  const dialer = connect(portOf(seat?.advertisedUrl), "127.0.0.1");
  dialer.write("GET /raft HTTP/1.1\r\nX-Server-From: 1\r\n\r\n");
  const [acceptor] = (await once(server, "connection")) as [Socket];
  await once(acceptor, "data");
  t.after(() => {
    for (const socket of [dialer, acceptor]) socket.destroy();
    server.close();
    return proxies.close();
  });
  return { proxies, dialer, acceptor };
}

test("a one-way partition buffers data until it heals, and the other direction keeps working", async (t) => {
  const { proxies, dialer, acceptor } = await linked(t);
  const mend = proxies.afflict([[1, 0]], { ...nothing, isCut: true });
  const { bytesRead } = acceptor;
  dialer.end("held");
  for (const word of ["one", "two", "three"]) {
    acceptor.write(word);
    assert.equal(String(await once(dialer, "data")), word);
  }
  assert.equal(acceptor.bytesRead, bytesRead);
  mend();
  assert.equal(String(await buffer(acceptor)), "held");
});

test("a stream arrives complete and in order over a slow, lossy, low-bandwidth link", async (t) => {
  const { proxies, dialer, acceptor } = await linked(t);
  const bad = {
    delayUs: 2000,
    jitterUs: 5000,
    lossPerMillion: 100_000,
    reorderPerMillion: 300_000,
    reorderByUs: 9000,
  };
  proxies.afflict([[1, 0]], { ...nothing, ...bad, bytesPerSecond: 50_000_000 });
  const sent = Buffer.from(Uint32Array.from({ length: 1_500_000 }, (_, at) => at).buffer);
  dialer.end(sent);
  assert.ok(sent.equals(await buffer(acceptor)));
});

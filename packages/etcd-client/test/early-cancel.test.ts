import { once } from "node:events";
import { createServer, type ServerHttp2Session } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { kvService, watchService } from "@quorate/etcd-api";
import type { Connection } from "../src/calls/connection.ts";
import { dialGrpc } from "../src/calls/grpc-dial.ts";

const { watch } = watchService.methods;

const cancellations: Readonly<Record<string, (connection: Connection) => Promise<unknown> | void>> = {
  "a stream with a listener": (connection) =>
    connection.open(watch, {}, { onMessage: () => undefined, onEnd: () => undefined }).cancel(),
  "a duplex stream": (connection) => connection.duplex(watch, {}, null).cancel(),
  "a unary call": (connection) => {
    const controller = new AbortController();
    const limits = { timeoutMs: Infinity, signal: controller.signal };
    const call = connection.unary(kvService.methods.range, Buffer.alloc(0), {}, limits);
    controller.abort();
    return call.catch(() => undefined);
  },
};

for (const [kind, startAndCancel] of Object.entries(cancellations)) {
  test(`${kind} that is cancelled at once does not keep the connection open`, {
    timeout: 5_000,
  }, async (t) => {
    // The server never responds, so only the client can end a stream.
    const server = createServer().on("stream", (stream) => stream.on("error", () => undefined).resume());
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const accepted = once(server, "session");
    const connection = dialGrpc(`127.0.0.1:${(server.address() as AddressInfo).port}`, {});
    await connection.ready({ timeoutMs: 5_000, signal: null });
    const [session] = (await accepted) as [ServerHttp2Session];
    t.after(() => session.destroy());
    const closed = once(session, "close");
    await startAndCancel(connection);
    // The library sends the call only after the current microtasks.
    await new Promise((resolve) => setImmediate(resolve));
    connection.close();
    await closed;
  });
}

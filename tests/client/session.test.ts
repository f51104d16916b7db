/** A session reopens its stream after an interruption that a retry can fix. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, type SessionStream } from "@quorate/client";
import { LeaseKeepAliveRequest, leaseService } from "@quorate/etcd-api";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { onBothServers } from "./both-servers.ts";

onBothServers("sessions", {}, (start) => {
  test("a session reopens its stream after its endpoint fails, and after leave()", async () => {
    const cluster = await start();
    const [target = ""] = cluster.endpoints;
    const ways = [new Proxy(target), new Proxy(target)];
    await Promise.all(ways.map((way) => way.start()));
    try {
      await using client = await connect({ endpoints: ways.map(({ url }) => url) });
      let answered = Promise.withResolvers<void>();
      let stream: SessionStream<LeaseKeepAliveRequest> | null = null;
      const interruptions: string[] = [];
      const session = client.rpcSession(leaseService.methods.leaseKeepAlive, {
        onOpen: (opened) => {
          stream = opened;
          opened.send(LeaseKeepAliveRequest.create({ id: 1n }));
        },
        onMessage: () => answered.resolve(),
        onInterrupted: ({ message }) => void interruptions.push(message),
      });
      await answered.promise;
      const present = (): SessionStream<LeaseKeepAliveRequest> => {
        if (stream === null) throw new Error("there is no stream");
        return stream;
      };
      const first = present().endpoint;
      answered = Promise.withResolvers();
      await ways.find(({ url }) => url === first)?.stop();
      await answered.promise;
      const second = present().endpoint;
      assert.notEqual(second, first);
      await ways.find(({ url }) => url === first)?.start();
      answered = Promise.withResolvers();
      present().leave("does not please");
      await answered.promise;
      assert.match(interruptions.at(-1) ?? "", /does not please|no connection/);
      session.close();
    } finally {
      await Promise.all(ways.map((way) => way.stop()));
      await cluster.stop();
    }
  });
});

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { freePort, until } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { TcpTransport } from "../src/tcp/tcp-transport.ts";
import { RecordingMember } from "./recording-member.ts";
import { clusterId, largest } from "./tcp-network.ts";

for (const secret of ["the secret of these members", null])
  test(`a transport ${secret ? "with" : "without"} a secret does not report the other protocol of a node that it has just turned away`, {
    timeout: 30_000,
  }, async (context) => {
    const [clock, port] = [new TestClock(1000), await freePort()];
    const causes: string[] = [];
    const tcp = await TcpTransport.listen({
      ...{ clusterId, self: 1, incarnation: 1, listen: { host: "127.0.0.1", port } },
      ...{ clock, wallNow: () => 0, random: largest, secret },
      onEvent: (event) => event.kind === "stranger-dropped" && causes.push(event.cause),
    });
    context.after(() => tcp.close());
    const send = async (text: string): Promise<void> => {
      const socket = connect(port, "127.0.0.1").resume();
      socket.write(text);
      await once(socket, "close").catch(() => undefined);
    };
    await send("");
    tcp.start(new RecordingMember(1, tcp, clock, {}));
    await send("bytes of another protocol");
    assert.equal(causes.length, 0);
    await clock.advance(10_000);
    await send("bytes of another protocol");
    await until(() => causes.length > 0);
    assert.deepEqual(causes, [secret ? "error" : "garbage"]);
  });

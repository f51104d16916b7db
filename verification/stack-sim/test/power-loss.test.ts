/** What the network shows of a machine whose server has ended. */

import assert from "node:assert/strict";
import { seededTest, VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";

for (const [how, expected] of [
  ["kill", "ECONNREFUSED"],
  ["power-loss", "no response"],
] as const)
  seededTest(`after a ${how}, a connection gets ${expected} until the server starts again`, (seed) => {
    const virtual = new VirtualScenario(seed);
    const [machine = assert.fail()] = virtual.testbed.machines;
    const { ip, gate, host } = virtual.testbed.startApplication("caller");
    const sockets = virtual.testbed.tcp.attach({ ip, gate, clock: host.clock });
    const dial = (): Promise<string | undefined> => {
      const { hostname, port } = new URL(machine.clientUrl);
      const socket = sockets.connect({ host: hostname, port: Number(port) });
      return new Promise((resolve) => {
        socket.on("connect", () => resolve("connected"));
        socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code));
        void virtual.sleep(5000).then(() => resolve("no response"));
      });
    };
    const startAndDial = async (): Promise<void> => {
      machine.start();
      await virtual.sleep(5000);
      assert.equal(await dial(), "connected");
    };
    const script = async (): Promise<void> => {
      await startAndDial();
      await machine.stop(how);
      assert.equal(await dial(), expected);
      await startAndDial();
    };
    return virtual.run(script());
  });

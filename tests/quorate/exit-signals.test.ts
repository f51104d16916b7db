/**
 * An exit aborts the signals of all holds before the application's listeners, and releases nothing.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { join } from "@quorate/quorate";
import { Subprocess, scratch } from "@quorate/testkit";

const entry = JSON.stringify(import.meta.resolve("@quorate/quorate"));
const discovery = JSON.stringify(import.meta.resolve("@quorate/discovery"));

for (const how of ["join", "connect"])
  for (const ending of ["process.exit(1)", 'throw new Error("a bug")'])
    test(`${how}(): ${ending} aborts the signal of every kind of hold, and releases none`, async (context) => {
      const dataDir = scratch(context);
      await using cluster = await join({ dataDir, clientPort: 0 });
      const options = how === "join" ? { dataDir, clientPort: 0 } : { endpoints: cluster.urls };
      const program = `const signals = {};
        process.on("exit", () => {
          console.log("live: [" + Object.keys(signals).filter((kind) => !signals[kind].aborted) + "]");
          process.getBuiltinModule("fs").readSync(0, Buffer.alloc(1));
        });
        const { ${how} } = await import(${entry});
        const { openRegistry } = await import(${discovery});
        const client = await ${how}({ ...${JSON.stringify(options)}, coordination: { ttlSeconds: 600 } });
        const during = (kind, start) => new Promise((started) =>
          start(({ signal }) => new Promise(() => started((signals[kind] = signal)))));
        await during("mutex", (work) => client.mutex("mutex").run(work));
        await during("names", (work) => client.mutex(["a", "b"]).run(work));
        await during("singleton", (work) => client.singleton("singleton", work));
        await during("run", (work) => client.schedule("job", "* * * * * *", work));
        signals.permit = (await client.semaphore("permit", { limit: 1 }).acquire()).signal;
        signals.lock = (await client.lock("lock", { ttlSeconds: 600 })).signal;
        signals.election = (await client.campaign("election", "")).signal;
        const registry = await openRegistry({ client, mode: "cp", namespace: "roles" });
        const role = await registry.register({ service: "db", address: "127.0.0.1", port: 1, role: "primary" });
        signals.role = role.hold().signal;
        setTimeout(() => { ${ending} });`;
      const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], {
        test: context,
      });
      assert.match(await app.line("live: "), /live: \[\]/);
      assert.equal((await cluster.semaphore("permit", { limit: 1 }).requests()).length, 1);
      assert.equal(await cluster.count({ prefix: "lock/" }), 1);
      app.write("");
      assert.equal((await app.ended).code, 1);
    });

test("all clients share one exit listener, which goes with the last of them", async (context) => {
  // In a process of its own, because a client of another test file may still have the listener.
  const program = `const { createClient } = await import(${JSON.stringify(import.meta.resolve("@quorate/client"))});
    const before = process.listenerCount("exit");
    const clients = Array.from({ length: 20 }, () => createClient({ endpoints: ["http://127.0.0.1:1"] }));
    const added = process.listenerCount("exit") - before;
    await Promise.all(clients.map((client) => client.close()));
    console.log("added", added, "left", process.listenerCount("exit") - before);`;
  const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], { test: context });
  await app.ended;
  assert.match(app.output, /^added 1 left 0$/m);
});

// What every test runner must be able to do with join(), with real or fake timers.
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");

module.exports = async function useCluster({ join, ClientError }) {
  const cluster = await join();
  try {
    await cluster.put(Buffer.from("bytes"), new TextEncoder().encode("value"));
    assert.equal((await cluster.get("bytes")).text(), "value");
    await cluster.counter("visits").add();
    assert.equal(await cluster.counter("visits").add(), 2);
    await (await cluster.map("flags")).set("limits", { most: [1] });
    await cluster.withLock("lock", async () => {
      await assert.rejects(
        cluster.lock("lock", { waitMs: 20 }),
        (error) => error instanceof ClientError && error instanceof Error && error.code === "lock-timeout",
      );
    });
    // Node's AbortError comes from outside Jest's sandbox, and must not be reported as the task's failure.
    const errors = [];
    const started = Promise.withResolvers();
    const task = ({ signal }) => {
      started.resolve();
      return sleep(60_000, null, { signal });
    };
    const singleton = cluster.singleton("task", task, { onError: (error) => errors.push(error) });
    await started.promise;
    await singleton.stop();
    assert.deepEqual(errors, []);
  } finally {
    await cluster.close();
  }
};

import assert from "node:assert/strict";
import { type Client, ClientError, createClient } from "@quorate/client";
import { type SelfFormingCluster, scenario } from "./self-forming-cluster.ts";

scenario(
  "a lock holder notices the deletion of its key although the server has ended its watch",
  async (cluster) => {
    cluster.makeStatic("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    const clientOf = (username: string) =>
      createClient({
        endpoints: cluster.machines("a").map(({ clientUrl }) => clientUrl),
        credentials: { username, password: "password" },
        ...cluster.testbed.startApplication(username).clientSeams({}),
      });
    const root = clientOf("root");
    for (const name of ["root", "app"]) {
      await root.auth.addUser(name, "password");
      await root.auth.addRole(name);
      await root.auth.grantRole(name, name);
    }
    await root.auth.grantPermission("app", "readwrite", { prefix: "job" });
    await root.auth.enable();
    const lock = await clientOf("app").lock("job", { ttlSeconds: 600 });
    await cluster.sleep(1000);
    await root.auth.revokeRole("app", "app");
    await cluster.sleep(3000);
    await root.delete({ prefix: "job" });
    await root.auth.grantRole("app", "app");
    await cluster.until(() => lock.signal.aborted);
    await root.auth.disable();
  },
);

/** Starts one member. `onResponse` gets the method of each response to the client, and may delay it or lose it. */
async function startWithClient(
  cluster: SelfFormingCluster,
  onResponse: (method: string) => unknown,
): Promise<Client> {
  cluster.makeStatic("a");
  cluster.start("a");
  await cluster.until(() => cluster.roles === "a+");
  const seams = cluster.testbed.startApplication("app").clientSeams({});
  return createClient({
    ...seams,
    endpoints: cluster.machines("a").map(({ clientUrl }) => clientUrl),
    dial(...target) {
      const connection = seams.dial?.(...target) ?? assert.fail();
      const unary = connection.unary.bind(connection);
      connection.unary = async (method, ...rest) => {
        const response = await unary(method, ...rest);
        await onResponse(method.name);
        return response;
      };
      return connection;
    },
  });
}

function loseResponse(): never {
  throw new ClientError("unavailable", "the response was lost", { outcome: "unknown", isTransient: true });
}

scenario("withLock succeeds although the response to its release is lost", async (cluster) => {
  let transactions = 0;
  const client = await startWithClient(cluster, (method) => {
    if (method === "Txn" && ++transactions === 2) loseResponse();
  });
  const lease = await client.lease({ ttlSeconds: 60 });
  assert.equal(await client.withLock("job", () => "done", { lease }), "done");
  assert.equal(transactions, 3);
});

scenario("the polls for a late copy of a lock's key end, although its lease lasts", async (cluster) => {
  let [transactions, reads] = [0, 0];
  const client = await startWithClient(cluster, (method) => {
    if (method === "Range") reads++;
    if (method === "Txn" && ++transactions === 1) loseResponse();
  });
  const lease = await client.lease({ ttlSeconds: 600 });
  await (await client.lock("job", { lease })).release();
  await cluster.sleep(540_000);
  assert.ok(reads > 300);
  reads = 0;
  await cluster.sleep(10_000);
  assert.deepEqual([reads, lease.isHeld()], [0, true]);
});

scenario("a lock that is released during the periodic read of its key is not read again", async (cluster) => {
  let reads = 0;
  const client = await startWithClient(cluster, async (method) => {
    if (method !== "Range") return;
    reads++;
    await cluster.sleep(500);
  });
  const lock = await client.lock("job", { ttlSeconds: 5 });
  await cluster.sleep(2000);
  reads = 0;
  await cluster.until(() => reads === 1);
  await lock.release();
  await cluster.sleep(15_000);
  assert.equal(reads, 1);
});

import { setTimeout as sleep } from "node:timers/promises";
import Fastify from "fastify";
import { join } from "quorate";

const { HOST: host = "127.0.0.1", PEERS: peers, SECRET: secret, DATA_DIR: dataDir } = process.env;
const { PORT = 3000, PEER_PORT = 2380 } = process.env;
const cluster = await join({ peers, expect: 3, secret, dataDir, host, port: Number(PEER_PORT) });
const tenants = await cluster.map<{ everyMs: number }>("tenants");

const pollers = cluster.shards(
  "pollers",
  async ({ key, signal, fencingToken }) => {
    for (;;) {
      // Pass the signal to your request, and the token to the store of its result.
      console.log(`polling ${key} with token ${fencingToken}`);
      await sleep(tenants.get(key)?.everyMs ?? 5_000, null, { signal });
    }
  },
  { keys: tenants, meta: `${host}:${PORT}` },
);

const app = Fastify().addHook("onClose", () => cluster.close());
type Route = { Params: { tenant: string } };
app.get("/", () =>
  Object.fromEntries([...tenants.keys()].map((key) => [key, pollers.holder(key)?.meta ?? null])),
);
app.put<Route>("/:tenant", async ({ params }) => void (await tenants.set(params.tenant, { everyMs: 5_000 })));
app.delete<Route>("/:tenant", async ({ params }) => void (await tenants.delete(params.tenant)));

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void app.close());
console.log(`listening on ${await app.listen({ host, port: Number(PORT) })}`);

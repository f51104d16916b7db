/**
 * A Fastify application whose replicas share cron jobs, a singleton, feature flags and a rate limit, with no other server.
 */

import Fastify from "fastify";
import { join } from "quorate";
import { bill, consumeQueue, sendHeartbeat } from "./jobs.ts";

const { HOST: host = "127.0.0.1", PEERS: peers, SECRET: secret, DATA_DIR: dataDir } = process.env;
const [httpPort = 3000, port = 2380, clientPort] = ["PORT", "PEER_PORT", "DASHBOARD_PORT"].map((name) =>
  process.env[name] === undefined ? undefined : Number(process.env[name]),
);
// Running alone is asked for by name, so that an unset variable is an error.
const place = process.argv.includes("--alone") ? {} : { peers, expect: 3, secret, dataDir, host, port };
const app = Fastify();

// Coordination begins.
const cluster = await join({ ...place, clientPort });
cluster.schedule("heartbeat", "* * * * * *", sendHeartbeat);
cluster.schedule("billing", "* * * * * *", bill, { delivery: "at-least-once" });
cluster.singleton("queue-consumer", consumeQueue);
const flags = await cluster.map<boolean>("flags");
const limiter = cluster.rateLimit("requests", { limit: 100, windowMs: 60_000 });
app.addHook("onRequest", async ({ ip }, reply) => {
  if (!(await limiter.consume(ip)).isAllowed) await reply.code(429).send("Too many requests\n");
});
app.addHook("onClose", () => cluster.close());
app.get("/", () => (flags.get("beta") ? "Hello from the beta\n" : "Hello\n"));
app.put("/beta", () => flags.set("beta", true).then(() => "on\n"));
app.delete("/beta", () => flags.delete("beta").then(() => "off\n"));
// Coordination ends.

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void app.close());
console.log(`listening on ${await app.listen({ host, port: httpPort })}`);

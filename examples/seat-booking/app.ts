import Fastify from "fastify";
import { ClientError, join } from "quorate";
import { booking } from "./booking.ts";

const { HOST: host = "127.0.0.1", PEERS: peers, SECRET: secret, DATA_DIR: dataDir } = process.env;
const { PORT = 3000, PEER_PORT = 2380 } = process.env;
const cluster = await join({ peers, expect: 3, secret, dataDir, host, port: Number(PEER_PORT) });
const seats = await cluster.machine("seats", booking);

const app = Fastify().addHook("onClose", () => cluster.close());
type Route = { Params: { show: string; order: string }; Body: string };
app.get<Route>("/:show", ({ params }) => seats.read(({ shows }) => shows.get(params.show) ?? []));
app.put<Route>("/:show/:order", async ({ params: { show, order }, body: guest }, reply) => {
  try {
    // A repeated order gets its first seat, from any replica.
    return { seat: await seats.propose("book", { show, guest }, { id: order }) };
  } catch (error) {
    const isFinal = error instanceof ClientError && ["command-failed", "invalid"].includes(error.code);
    return reply.code(isFinal ? 409 : 503).send(error);
  }
});

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void app.close());
console.log(`listening on ${await app.listen({ host, port: Number(PORT) })}`);

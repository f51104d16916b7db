/** Serves the shop over HTTP. A client may repeat each request at any replica. */

import Fastify from "fastify";
import { ClientError } from "quorate";
import { host } from "./settings.ts";
import { cluster, shop } from "./shop.ts";

const { PORT = 3000, PAY_WITHIN_MS = 900_000 } = process.env;

shop.onChange(({ command, input }) => {
  if (command === "expire") console.log(`${new Date().toISOString()} expired ${input}`);
});

const app = Fastify({ forceCloseConnections: true }).addHook("onClose", () => cluster.close());
app.setErrorHandler((error, _request, reply) => {
  const isFinal = error instanceof ClientError && ["command-failed", "invalid"].includes(error.code);
  return reply.code(isFinal ? 409 : 503).send(error);
});

type Route = { Params: { id: string }; Body: string };
app.get("/orders", () => shop.read(({ orders }) => [...orders.values()]));
app.put<Route>("/orders/:id", ({ params: { id }, body: email }) =>
  shop.propose("place", { id, email, payWithinMs: Number(PAY_WITHIN_MS) }, { id: `place ${id}` }),
);
app.put<Route>("/orders/:id/payment", ({ params: { id } }) => shop.propose("pay", id, { id: `pay ${id}` }));

for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => void app.close());
console.log(`listening on ${await app.listen({ host, port: Number(PORT) })}`);

/**
 * A Fastify service that registers itself as `web`, and calls `greeter` over gRPC by its service name. See README.md.
 *
 * ```
 * node examples/services/web.ts http://127.0.0.1:2379
 * ```
 */

import type { AddressInfo } from "node:net";
import { credentials, makeGenericClientConstructor, type ServiceError } from "@grpc/grpc-js";
import { fastify } from "fastify";
import { openRegistry } from "quorate/discovery";
import { resolveGrpc } from "quorate/discovery/grpc";
import { type GreetRequest, type GreetResponse, greeting } from "./greeting.ts";

const registry = openRegistry({ endpoints: process.argv.slice(2) });
resolveGrpc(registry);
const Greeter = makeGenericClientConstructor(greeting, "Greeting");
const greeter = new Greeter("quorate:///greeter", credentials.createInsecure());

function greet(request: GreetRequest): Promise<GreetResponse> {
  const { path, requestSerialize, responseDeserialize } = greeting.greet;
  return new Promise((resolve, reject) => {
    const settle = (error: ServiceError | null, response?: GreetResponse): void =>
      response === undefined ? reject(error ?? new Error("no response")) : resolve(response);
    greeter.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, settle);
  });
}

const server = fastify();
server.get("/motto", () => "with enough members present.");
server.get<{ Params: GreetRequest }>("/hello/:name", async ({ params }) => (await greet(params)).text);
await server.listen({ host: "127.0.0.1", port: 0 });
const { port } = server.server.address() as AddressInfo;

registry.leaveOnSignal({ signals: ["SIGTERM", "SIGINT"], finish: () => server.close() });
await registry.register({ service: "web", address: "127.0.0.1", port });
console.log(`web: registered, http://127.0.0.1:${port}/hello/Ada`);

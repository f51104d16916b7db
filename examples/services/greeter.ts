/**
 * A gRPC service that registers itself as `greeter`, and fetches a motto from `web`. See README.md.
 *
 * ```
 * node examples/services/greeter.ts http://127.0.0.1:2379
 * ```
 */

import { Server, ServerCredentials, type ServerUnaryCall, type sendUnaryData, status } from "@grpc/grpc-js";
import { openRegistry } from "quorate/discovery";
import { type GreetRequest, type GreetResponse, greeting } from "./greeting.ts";

const registry = openRegistry({ endpoints: process.argv.slice(2) });
const server = new Server();

async function greet({ name }: GreetRequest): Promise<GreetResponse> {
  const motto = await registry.service("web").fetch("/motto");
  return { text: `Hello ${name}, ${await motto.text()}` };
}

server.addService(greeting, {
  greet: (
    { request }: ServerUnaryCall<GreetRequest, GreetResponse>,
    respond: sendUnaryData<GreetResponse>,
  ) => {
    greet(request).then(
      (response) => respond(null, response),
      (error: unknown) => respond({ code: status.UNAVAILABLE, details: (error as Error).message }),
    );
  },
});
const port = await new Promise<number>((resolve, reject) => {
  server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
    error === null ? resolve(bound) : reject(error),
  );
});

registry.leaveOnSignal({
  signals: ["SIGTERM", "SIGINT"],
  finish: () => new Promise<void>((resolve) => server.tryShutdown(() => resolve())),
});
await registry.register({ service: "greeter", address: "127.0.0.1", port });
console.log(`greeter: registered, port ${port}`);

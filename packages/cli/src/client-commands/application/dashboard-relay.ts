/**
 * The port of `quorate dashboard`. Every user of the machine can reach it, whereas the replica's socket is private. So only HTTP/1
 * requests with this run's token are relayed, and neither gRPC nor WebSockets.
 *
 * A browser must load the page before it can send the token. The pages hold no data, and are served from here, so that nothing without
 * the token reaches the replica.
 */

import { hash, randomBytes, timingSafeEqual } from "node:crypto";
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { pipeline } from "node:stream/promises";
import { type PageName, portTokenFragment, portTokenHeader } from "@quorate/dashboard";
import { pageOf } from "@quorate/sim/playground";
import { messageOf } from "../command-failure.ts";

const pages = new Map<string, PageName>([
  ["/dashboard", "dashboard"],
  ["/dashboard/", "dashboard"],
  ["/dashboard/playground", "playground"],
]);

/**
 * Creates a server that does not listen yet. `path` is that of the page, with the token. `warn` gets the reason whenever `open` fails to
 * connect to the replica.
 */
export function createDashboardRelay(
  open: () => Promise<Socket>,
  warn: (message: string) => void,
): { readonly server: Server; readonly path: string } {
  const token = randomBytes(16).toString("hex");
  const digestOf = (text: string): Buffer => hash("sha256", text, "buffer");
  const serve = async (incoming: IncomingMessage, response: ServerResponse): Promise<void> => {
    const page = pages.get(incoming.url?.replace(/\?.*/s, "") ?? "");
    if (page !== undefined) {
      const { html, headers } = await pageOf(page);
      response.writeHead(200, headers).end(html);
    } else if (timingSafeEqual(digestOf(String(incoming.headers[portTokenHeader])), digestOf(token))) {
      const socket = await open().catch((error: unknown) => warn(messageOf(error)));
      if (socket === undefined) response.destroy();
      else await relay(incoming, response, socket);
    } else {
      const message =
        "This port needs a token. Open the whole address that the running `quorate dashboard` has printed.";
      response.writeHead(403, { "content-type": "application/json", connection: "close" });
      response.end(JSON.stringify({ message }));
    }
  };
  const server = createServer((incoming, response) => {
    serve(incoming, response).catch(() => response.destroy());
  });
  return { server, path: `/dashboard${portTokenFragment}${token}` };
}

/** `Host` and `Origin` are passed on, so the replica still rejects foreign pages. */
async function relay(incoming: IncomingMessage, response: ServerResponse, socket: Socket): Promise<void> {
  const { [portTokenHeader]: _token, upgrade: _upgrade, ...passed } = incoming.headers;
  const headers = { ...passed, connection: "close" };
  try {
    if (response.destroyed) return;
    response.once("close", () => socket.destroy());
    const reply = await new Promise<IncomingMessage>((resolve, reject) => {
      const options = {
        method: incoming.method,
        path: incoming.url,
        headers,
        createConnection: () => socket,
      };
      incoming.pipe(request(options, resolve).on("error", reject));
      socket.resume();
    });
    await pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers));
  } finally {
    socket.destroy();
  }
}

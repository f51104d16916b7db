/**
 * The HTTP server of an instance, for health checks and calls. It ends with its process.
 */

import { once } from "node:events";
import type { Application } from "@quorate/testkit/testbed";

export type InstanceResponse = {
  readonly status: number;
  readonly body?: string;
  readonly location?: string;
};

/** Where an instance listens. */
export type Place = { readonly address: string; readonly port: number; readonly url: string };

/** A port of the process on which nothing listens yet. */
export function reservePlace(application: Application): Place {
  const port = application.reservePort();
  return { address: application.ip, port, url: `http://${application.ip}:${port}` };
}

/** Responds to one request per connection. `head` is the request line with the headers. */
export async function serve(
  application: Application,
  respond: (path: string, head: string) => InstanceResponse = () => ({ status: 200 }),
): Promise<Place> {
  const place = reservePlace(application);
  const server = application.host.sockets.createServer();
  server.on("connection", (socket) => {
    let head = "";
    socket.on("error", () => undefined);
    socket.on("data", (bytes: Buffer) => {
      head += bytes.toString();
      if (!head.includes("\r\n\r\n") || socket.writableEnded) return;
      const { status, body = "", location } = respond(head.split(" ")[1] ?? "", head);
      const redirect = location === undefined ? "" : `Location: ${location}\r\n`;
      socket.end(
        `HTTP/1.1 ${status} X\r\n${redirect}Connection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
      );
    });
  });
  await once(server.listen({ host: place.address, port: place.port }), "listening");
  return place;
}

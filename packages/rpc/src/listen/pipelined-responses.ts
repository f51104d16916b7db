/**
 * HTTP/1.1 pipelining: Node starts the handler of each request at once, and queues its response behind the earlier ones. When the
 * connection closes, the queued responses do not emit `close` if an upgrade or a CONNECT followed them.
 * A queued watch or lock would never end.
 */

import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { FullClock } from "@quorate/foundation";

const queues = new WeakMap<Socket, Set<ServerResponse>>();

/** Makes a queued response emit `close` if its connection closes before it has reached the front. */
export function closeWithConnection(socket: Socket, response: ServerResponse, clock: FullClock): void {
  const queue = queues.get(socket) ?? watch(socket, clock);
  queue.add(response);
  const forget = (): void => void queue.delete(response);
  response.once("socket", forget).once("close", forget);
}

/**
 * Whether a response is being sent on a connection. Node hands over the socket for an upgrade regardless, and two protocols would
 * then share it. Node has no public property for this.
 */
export function isResponding(socket: Socket): boolean {
  return Boolean(Reflect.get(socket, "_httpMessage"));
}

function watch(socket: Socket, clock: FullClock): Set<ServerResponse> {
  const queue = new Set<ServerResponse>();
  queues.set(socket, queue);
  socket.once("close", () => {
    // After Node has closed those that it closes itself.
    clock.defer(() => {
      for (const response of queue) response.destroy().emit("close");
    });
  });
  return queue;
}

/**
 * Stands between a client and its connections, as a proxy or a firewall does.
 */

import { ClientError, statusError } from "@quorate/client";
import { RpcCode, registryService } from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import { type Dial, wrapDial } from "../wrap-dial.ts";

const { listNamespaces, report } = registryService.methods;

export type DialFilter = {
  /** Makes the members look like etcd, so that the discovery library uses plain keys. */
  readonly hidesRegistry?: boolean;
  /** From the moment that this is aborted, nothing passes in either direction. */
  readonly partition?: AbortSignal;
  /** Reports each heartbeat that passes, and delays the responses. */
  readonly heartbeats?: { readonly clock: Clock; readonly delayMs: number; onSend(): void } | undefined;
};

export function filteredDial(dial: Dial | undefined, filter: DialFilter): Dial {
  const { hidesRegistry = false, partition } = filter;
  const isPartitioned = (): boolean => partition?.aborted === true;
  return wrapDial(dial, (connection) => ({
    ready: (limits) =>
      isPartitioned()
        ? Promise.reject(new ClientError("unavailable", "the network is unreachable", { isTransient: true }))
        : connection.ready(limits),
    unary: (method, ...rest) =>
      hidesRegistry && method.path === listNamespaces.path
        ? Promise.reject(statusError(RpcCode.unimplemented, "unknown service", null))
        : connection.unary(method, ...rest),
    open(method, metadata, listener) {
      const heartbeats = method.path === report.path ? filter.heartbeats : undefined;
      let isOver = false;
      const stream = connection.open(method, metadata, {
        onMessage(response) {
          const deliver = (): void => void (isOver || isPartitioned() || listener.onMessage(response));
          if (heartbeats === undefined) deliver();
          else heartbeats.clock.setTimer(deliver, heartbeats.delayMs);
        },
        onEnd(error) {
          isOver = true;
          if (!isPartitioned()) listener.onEnd(error);
        },
      });
      return {
        send(request) {
          if (isPartitioned()) return;
          heartbeats?.onSend();
          stream.send(request);
        },
        cancel() {
          isOver = true;
          stream.cancel();
        },
      };
    },
  }));
}

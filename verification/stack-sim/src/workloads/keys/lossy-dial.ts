/**
 * Connections that lose responses: those to some writes, or the rest of a stream. Faults do that too, but rarely for any one kind of
 * request, error or watch.
 */

import { statusError } from "@quorate/client";
import {
  countersService,
  type DeleteRangeResponse,
  kvService,
  RpcCode,
  type TxnResponse,
} from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import type { Round } from "../../run/round.ts";
import { type Dial, wrapDial } from "../wrap-dial.ts";

const { put, deleteRange, txn } = kvService.methods;
const { add } = countersService.methods;

/** Statuses that a server or the gRPC library can return after a write has taken effect. */
const statuses = [
  [RpcCode.unavailable, "etcdserver: request timed out"],
  [RpcCode.unavailable, "etcdserver: request timed out, possibly due to previous leader failure"],
  [RpcCode.unavailable, "etcdserver: request timed out, possibly due to connection lost"],
  [RpcCode.unavailable, "etcdserver: server stopped"],
  [RpcCode.canceled, "etcdserver: request canceled"],
  [RpcCode.unavailable, "Connection dropped"],
  [RpcCode.deadlineExceeded, "Deadline exceeded"],
  [RpcCode.internal, "Received RST_STREAM with code 2"],
] as const;

/**
 * Replaces the responses to some writes with errors that leave the outcome unknown. `mayRepeat`: the client sends writes that are
 * marked as repeatable.
 */
export function lossyDial(round: Round, dial: Dial | undefined, { mayRepeat = false } = {}): Dial {
  const { random } = round;
  /** The client encodes a request once for all its attempts. */
  const applied = new WeakSet<Buffer>();
  return wrapDial(dial, (connection) => ({
    async unary(method, message, ...rest) {
      if (!mayRepeat && applied.has(message))
        round.fail("XK3", `the client sent a ${method.name} again, whose outcome it did not know`);
      const response = await connection.unary(method, message, ...rest);
      const isConditional = method.path === txn.path || method.path === add.path;
      if (!hasWritten(method.path, response) || !random.chance(isConditional ? 250_000 : 80_000))
        return response;
      applied.add(message);
      round.mark("response replaced");
      const [code, text] = random.pick(statuses);
      throw statusError(code, text, null);
    },
  }));
}

/** Breaks each stream soon after it opens, during the active phase. The client notices a little later, and has missed responses by then. */
export function breakingDial(round: Round, dial: Dial | undefined, clock: Clock): Dial {
  const { random } = round;
  return wrapDial(dial, (connection) => ({
    open(method, metadata, listener) {
      const onEnd: typeof listener.onEnd = (error) => {
        cancelTimer();
        listener.onEnd(error);
      };
      let cancelTimer = clock.setTimer(() => {
        if (!round.isActive) return;
        round.mark("stream broken");
        stream.cancel();
        const error = statusError(RpcCode.unavailable, "Connection dropped", null);
        cancelTimer = clock.setTimer(() => onEnd(error), random.below(300));
      }, random.below(600));
      const stream = connection.open(method, metadata, {
        onMessage: (response) => listener.onMessage(response),
        onEnd,
      });
      return {
        send: (request) => stream.send(request),
        cancel() {
          cancelTimer();
          stream.cancel();
        },
      };
    },
  }));
}

function hasWritten(path: string, response: object): boolean {
  if (path === deleteRange.path) return (response as DeleteRangeResponse).deleted > 0;
  return path === put.path || path === add.path || (path === txn.path && hasWrites(response as TxnResponse));
}

function hasWrites({ responses }: TxnResponse): boolean {
  return responses.some(({ response }) =>
    response?.case === "responseTxn"
      ? hasWrites(response.value)
      : response !== null && response.case !== "responseRange",
  );
}

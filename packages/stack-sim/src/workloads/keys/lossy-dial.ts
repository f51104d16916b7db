/**
 * Replaces the responses to some writes with errors that leave the outcome unknown. Faults do that too, but rarely for any one kind of
 * request and error.
 */

import { statusError } from "@quorate/client";
import { type DeleteRangeResponse, kvService, RpcCode, type TxnResponse } from "@quorate/etcd-api";
import type { Round } from "../../run/round.ts";
import { type Dial, wrapDial } from "../wrap-dial.ts";

const { put, deleteRange, txn } = kvService.methods;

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

/** `mayRepeat`: the client sends writes that are marked as repeatable. */
export function lossyDial(round: Round, dial: Dial | undefined, { mayRepeat = false } = {}): Dial {
  const { random } = round;
  /** The client encodes a request once for all its attempts. */
  const applied = new WeakSet<Buffer>();
  return wrapDial(dial, (connection) => ({
    async unary(method, message, ...rest) {
      if (!mayRepeat && applied.has(message))
        round.fail("XK3", `the client sent a ${method.name} again, whose outcome it did not know`);
      const response = await connection.unary(method, message, ...rest);
      if (!hasWritten(method.path, response) || !random.chance(method.path === txn.path ? 250_000 : 80_000))
        return response;
      applied.add(message);
      round.mark("response replaced");
      const [code, text] = random.pick(statuses);
      throw statusError(code, text, null);
    },
  }));
}

function hasWritten(path: string, response: object): boolean {
  if (path === deleteRange.path) return (response as DeleteRangeResponse).deleted > 0;
  return path === put.path || (path === txn.path && hasWrites(response as TxnResponse));
}

function hasWrites({ responses }: TxnResponse): boolean {
  return responses.some(({ response }) =>
    response?.case === "responseTxn"
      ? hasWrites(response.value)
      : response !== null && response.case !== "responseRange",
  );
}

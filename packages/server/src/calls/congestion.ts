/**
 * What happens to calls that were already accepted when their connection reaches its bound of unsent bytes.
 */

import { kvService } from "@quorate/etcd-api";
import type { CallWire } from "./call-wire.ts";
import type { Route } from "./router.ts";
import { RpcCode, RpcError } from "./rpc-error.ts";

/** These have no effect, so their responses can be dropped. That of a write must be sent. */
const droppable: ReadonlySet<string> = new Set([
  kvService.methods.range.path,
  kvService.methods.rangeStream.path,
]);

/** The status that takes the place of a call's next message; null if the message is to be sent. */
export function congestionError(route: Route, wire: CallWire): RpcError | null {
  if (wire.isCongested !== true || !droppable.has(route.method.path)) return null;
  return new RpcError(
    RpcCode.resourceExhausted,
    "too many responses on this connection have not been read; read them, then retry",
  );
}

/**
 * An admitted caller of any API, for a feature that checks permissions on keys itself.
 */

import type { CallContext } from "@quorate/rpc";
import { hostOf } from "@quorate/rpc";
import type { Result } from "@quorate/store";
import type { StoreCallOptions } from "@quorate/store-member";
import { rejectionError } from "../protocol/error-table.ts";
import type { BaseCore } from "./core.ts";

/** A caller, with its permissions on keys. */
export type KeyCaller = {
  /** The caller's address without a port. */
  readonly address: string;
  /** Runs an operation of the store as the caller. @throws RpcError if the operation is rejected; MemberError */
  readonly ask: <Answer>(
    operation: (options: StoreCallOptions) => Promise<Result<Answer>>,
  ) => Promise<Answer>;
  /** Rejects a caller without this permission on the key range. @throws RpcError */
  readonly demand: (access: "read" | "write", key: Uint8Array, rangeEnd: Uint8Array) => void;
};

/** Returns the caller of an admitted request. */
export function makeKeyCaller(core: BaseCore, context: CallContext): KeyCaller {
  return {
    address: hostOf(context.peer),
    ask: (ask) => core.asCaller(context, ask),
    demand: (access, key, rangeEnd) => {
      const principal = core.access.current(context)?.principal ?? null;
      const code = core.access.view.authorizeRange(principal, key, rangeEnd, access);
      if (code !== null) throw rejectionError(code);
    },
  };
}

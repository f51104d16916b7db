/**
 * Builds the registry's view of a caller, for any API.
 */

import type { RegistryCaller } from "@quorate/registry-server";
import type { CallContext } from "@quorate/rpc";
import { hostOf } from "@quorate/rpc";
import { rejectionError } from "../protocol/error-table.ts";
import type { BaseCore } from "./core.ts";

/** Returns the registry's view of an admitted caller. */
export function makeCaller(core: BaseCore, context: CallContext): RegistryCaller {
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

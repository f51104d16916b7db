/**
 * Connections that record how the store has added to counters, or that lack the service, as those to etcd do.
 */

import { statusError } from "@quorate/client";
import { type AdditionResult, countersService, RpcCode } from "@quorate/etcd-api";
import type { Round } from "../../run/round.ts";
import { type Dial, wrapDial } from "../wrap-dial.ts";

export function additionDial(round: Round, dial: Dial | undefined, hasService: boolean): Dial {
  return wrapDial(dial, (connection) => ({
    unary(method, ...rest) {
      if (method.path !== countersService.methods.add.path) return connection.unary(method, ...rest);
      if (!hasService) {
        round.mark("addition by comparison");
        return Promise.reject(statusError(RpcCode.unimplemented, "unknown service", null));
      }
      return connection.unary(method, ...rest).then((response) => {
        const { results } = response as { readonly results?: readonly AdditionResult[] };
        const added = results?.filter(({ isAdded }) => isAdded).length ?? 0;
        if (added > 0) round.mark("addition in the store");
        if (added > 1) round.mark("additions share an entry");
        if (results?.some(({ isOvertaken }) => isOvertaken)) round.mark("addition overtaken");
        return response;
      });
    },
  }));
}

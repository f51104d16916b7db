/**
 * quorate.imports.Imports: keeps the fencing tokens and slots of an import's source from repeating in this cluster.
 */

import { importsService } from "@quorate/etcd-api";
import type { Router } from "@quorate/rpc";
import type { ServerCore } from "./core.ts";

/** Registers the service. */
export function registerImports(router: Router, core: ServerCore): void {
  const { storeMember } = core;
  router.unary(importsService.methods.succeed, async ({ sourceRevision, skipsSlots }, context) => {
    await storeMember.confirm(core.callOptions(context));
    for (const command of storeMember.start.commandsOfImport(sourceRevision, skipsSlots))
      await core.asCaller(context, (options) => storeMember.execute(command, options));
    return { header: core.header(storeMember.store.revision) };
  });
}

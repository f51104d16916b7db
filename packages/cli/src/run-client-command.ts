/**
 * The entry of the package's script of the client commands (`scripts/package/start-scripts.ts`).
 */

import { runCommand } from "./run-command.ts";

/** Defined by the script's loader, if it has no valid cache. */
declare const saveScriptCache: (() => void) | undefined;

/** Like `runCommand`, and caches the compiled code. A failed command has run too little of it, or may be a typo. */
export async function runClientCommand(): Promise<void> {
  await runCommand();
  if (!process.exitCode && typeof saveScriptCache === "function") saveScriptCache();
}

/**
 * Connects the daemon to this process: signals, standard error and the exit code.
 */

import { flushCompileCache } from "node:module";
import { isCodeCacheMissing, type Log, runDaemon, saveCodeCache } from "@quorate/daemon";
import { type EarlyPorts, failureReasonOf, type Given } from "@quorate/daemon/config";
import { StopRequest } from "@quorate/daemon/stop-request";
import { ExitCode } from "@quorate/terminal/exit-code";
import { writeError } from "@quorate/terminal/terminal-text";
import { isUnderInitShell } from "../follow-launcher.ts";
import { readVersions } from "../version-text.ts";
import { exitCodeOf } from "./daemon-exit-code.ts";
import { trimHeapAfterCollections } from "./heap-trim.ts";
import { applyV8Settings } from "./v8-settings.ts";

const shellWarning =
  "a shell is the first process of this container, and does not forward SIGTERM: put exec before the command, or write the command as a list";

/**
 * Runs a member until it is stopped or fails, and then exits the process.
 * @throws DaemonError if the start fails before the log is open
 */
export async function serve(given: Given, earlyPorts: EarlyPorts): Promise<void> {
  trimHeapAfterCollections();
  const outcome = await runDaemon(given, {
    versions: readVersions(),
    warnings: isUnderInitShell() ? [shellWarning] : [],
    environment: process.env,
    earlyPorts,
    onLoaded: () => {
      // Node writes its cache on exit, so a member that is only ever killed would compile everything at every start.
      flushCompileCache();
      // The next start would reject code that was saved after the flags had changed.
      if (!isCodeCacheMissing) applyV8Settings();
    },
    onReady: () => {
      saveCodeCache();
      if (isCodeCacheMissing) applyV8Settings();
    },
    isColoured: (stream) => (process.env["NO_COLOR"] ?? "") === "" && process[stream].isTTY,
    printError: (line) => writeError(`quorate: ${line}\n`),
    onReload: (listener) => process.on("SIGHUP", listener),
    untilStopRequested: (log) => {
      exitOnUncaughtException(log);
      return new StopRequest(log).requested;
    },
  });
  if (outcome.kind === "start-failed") process.exit(exitCodeOf(outcome.error));
  process.exit(outcome.kind === "stopped" ? ExitCode.ok : ExitCode.memberFailed);
}

/** After a bug the state in memory cannot be trusted. The state on disk can, so a restart is safe. */
function exitOnUncaughtException(log: Log): void {
  process.on("uncaughtException", (error) => {
    const { message, stack } = error;
    log.write("uncaught-exception", `a bug, please report it: ${message}`, {
      reason: failureReasonOf(error),
      error: message,
      stack,
    });
    log.flushNow();
    process.exit(ExitCode.memberFailed);
  });
}

/**
 * Detects requests to stop the server: a signal, or the exit of its parent process.
 */

import type { Log } from "./log/log.ts";

/**
 * A terminal sends Ctrl-C to a whole process group, and launchers such as npx forward it. A second signal within this time is
 * the same request.
 */
export const sameRequestMs = 250;

/** A parent process sends this over Node's IPC channel in the place of SIGTERM, which Windows does not have. */
export const shutdownMessage = "shutdown";

const signalNumbers = { SIGINT: 2, SIGTERM: 15 } as const;

/** Installs the signal handlers. The first signal requests a shutdown; the second exits immediately. */
export class StopRequest {
  /** Resolves when the server should stop. */
  readonly requested: Promise<null>;

  constructor(log: Log) {
    const controller = new AbortController();
    let askedAtMs = 0;
    this.requested = new Promise((resolve) => {
      controller.signal.addEventListener("abort", () => resolve(null), { once: true });
    });
    for (const signal of ["SIGINT", "SIGTERM"] as const) {
      process.on(signal, () => {
        if (controller.signal.aborted && performance.now() - askedAtMs < sameRequestMs) return;
        if (controller.signal.aborted) {
          log.write("stop-forced", `${signal} received again: exiting immediately`);
          log.flushNow();
          process.exit(128 + signalNumbers[signal]);
        }
        askedAtMs = performance.now();
        log.write("stopping", `${signal} received: shutting down`);
        controller.abort();
      });
    }
    // `quorate cluster` holds a channel to its members: when it closes, even by kill -9, they stop.
    process.once("disconnect", () => {
      if (controller.signal.aborted) return;
      log.write("parent-exited", "the parent process exited: shutting down");
      controller.abort();
    });
    process.on("message", (message) => {
      if (message !== shutdownMessage || controller.signal.aborted) return;
      log.write("stopping", "shutdown requested by the parent process");
      controller.abort();
    });
    process.on("SIGHUP", () => {
      log.reopen();
      log.write("log-reopened", "SIGHUP received: log files were reopened");
    });
  }
}

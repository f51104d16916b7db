/**
 * Process warnings from background work.
 */

import { systemClock } from "@quorate/foundation/system-clock";

const ignore = (): void => undefined;

/**
 * Emits a process warning, and ignores a failure to print it. Otherwise a warning would end an application whose log collector has
 * closed the pipe.
 */
export function emitWarning(text: string, options: NodeJS.EmitWarningOptions): void {
  const { stderr } = process;
  if (stderr.listenerCount("error", ignore) === 0) {
    stderr.on("error", ignore);
    systemClock.defer(() => stderr.off("error", ignore));
  }
  process.emitWarning(text, options);
}

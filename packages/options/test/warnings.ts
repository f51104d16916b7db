/** Collects the warnings about unknown options that a piece of work causes. */

import { setImmediate } from "node:timers/promises";

export async function optionWarnings(work: () => unknown): Promise<readonly string[]> {
  const messages: string[] = [];
  const listener = (warning: Error & { code?: string }): void => {
    if (warning.code === "QUORATE_UNKNOWN_OPTION") messages.push(warning.message);
  };
  process.on("warning", listener);
  try {
    await work();
    // Node emits warnings on the next tick.
    await setImmediate();
  } finally {
    process.off("warning", listener);
  }
  return messages;
}

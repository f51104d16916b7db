/**
 * Prompts for confirmation before an irreversible action.
 */

import { once } from "node:events";
import { createInterface } from "node:readline";
import { badArguments, CommandFailure, clientExitCode } from "./command-failure.ts";
import type { CommandIo } from "./command-io.ts";

/** The texts of a confirmation prompt. */
export type Confirmation = {
  /** Ends where `yes` is to be typed. */
  readonly question: string;
  /** What to do where there is no terminal. */
  readonly remedy: string;
  /** The error message for any other input. */
  readonly refusal: string;
};

/** Returns if the user types `yes`. Throws CommandFailure otherwise, and if there is no terminal. */
export async function confirm(io: CommandIo, { question, remedy, refusal }: Confirmation): Promise<void> {
  if (io.stdin.isTTY !== true) throw badArguments(`cannot prompt without a terminal: ${remedy}`);
  io.stderr.write(question);
  const lines = createInterface({ input: io.stdin });
  try {
    for await (const line of lines) {
      if (line.trim() === "yes") return;
      break;
    }
  } finally {
    lines.close();
  }
  throw new CommandFailure(clientExitCode.interrupted, refusal);
}

/** Like {@link confirm}, and throws the signal's reason on Ctrl-C. */
export async function confirmUntilAborted(
  io: CommandIo,
  signal: AbortSignal,
  confirmation: Confirmation,
): Promise<void> {
  signal.throwIfAborted();
  const interrupted = once(signal, "abort").then(() => {
    io.stdin.destroy();
    signal.throwIfAborted();
  });
  await Promise.race([confirm(io, confirmation), interrupted]);
}

/**
 * Runs a function of `@quorate/operations` for a command, with Ctrl-C handling and a progress bar.
 */

import type * as operations from "@quorate/operations";
import { ProgressBar } from "@quorate/terminal/progress";
import { type CommandIo, interruptSignal } from "./command-io.ts";
import { byteSize } from "./output/go-text.ts";

/** Loads the library, which `--help` does not need, and calls `work`. The bar is cleared before the promise settles. */
export async function runOperation<Result>(
  io: CommandIo,
  work: (library: typeof operations, controls: Required<operations.OperationOptions>) => Promise<Result>,
): Promise<Result> {
  const interrupt = interruptSignal(io);
  const shown: { bar: ProgressBar | null; phase: string; done: number } = { bar: null, phase: "", done: 0 };
  const onProgress = ({ phase, unit, done, total }: operations.Progress): void => {
    if (shown.bar === null || phase !== shown.phase) {
      shown.bar = new ProgressBar(io, phase, total, unit === "bytes" ? byteSize : String);
      shown.phase = phase;
      shown.done = 0;
    }
    shown.bar.total = total;
    shown.bar.add(done - shown.done);
    shown.done = done;
  };
  try {
    return await work(await import("@quorate/operations"), { signal: interrupt.signal, onProgress });
  } finally {
    shown.bar?.finish();
    interrupt.dispose();
  }
}

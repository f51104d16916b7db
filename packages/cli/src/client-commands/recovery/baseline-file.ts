/**
 * The baseline file of `recover-check`: the metrics of an earlier run.
 */

import { decodeFileText, readBoundedSync } from "@quorate/foundation/bounded-read";
import type { LoadMetrics, LoadShape } from "@quorate/operations";
import { badInput, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";

const metricNames = [
  "writesPerSecond",
  "medianMs",
  "p99Ms",
  "errors",
  "memoryMiB",
  "cpuMsPerThousand",
] as const;

/** The contents of the file. */
export type Baseline = {
  readonly format: 1;
  readonly takenAt: string;
  readonly load: LoadShape;
  readonly figures: LoadMetrics;
};

/** Reads a baseline; null if there is no such file. @throws CommandFailure if it is invalid or used a different load */
export function readBaseline(path: string, load: LoadShape): Baseline | null {
  let text: string;
  try {
    text = decodeFileText(readBoundedSync(path));
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw new CommandFailure(clientExitCode.io, `--baseline ${path}: ${messageOf(cause)}`, { cause });
  }
  const found = parse(text);
  if (found === null)
    throw badInput(`--baseline ${path} is not a baseline file; name another file, or delete it`);
  const flagsOf = ({ seconds, workers, valueBytes }: LoadShape): string =>
    `--seconds ${seconds} --workers ${workers} --value-bytes ${valueBytes}`;
  if (flagsOf(found.load) !== flagsOf(load))
    throw badInput(
      `--baseline ${path} was recorded with ${flagsOf(found.load)}: use the same flags, or name another file`,
    );
  return found;
}

function parse(text: string): Baseline | null {
  try {
    const found = JSON.parse(text) as Partial<Baseline> | null;
    const { format, takenAt, load, figures } = found ?? {};
    const isWhole =
      format === 1 &&
      typeof takenAt === "string" &&
      [load?.seconds, load?.workers, load?.valueBytes].every(Number.isFinite) &&
      metricNames.every((name) => Number.isFinite(figures?.[name]));
    return isWhole ? (found as Baseline) : null;
  } catch {
    return null;
  }
}

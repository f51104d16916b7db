/**
 * Runs a program in a process of its own, with a capped heap and a time limit.
 */

import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type * as Quorate from "@quorate/quorate";

/** What a program gets. `heapBytes` collects garbage first. */
export type Context<Given> = {
  readonly quorate: typeof Quorate;
  readonly dataDir: string;
  readonly given: Given;
  readonly heapBytes: () => number;
};

export type Limits<Given> = {
  readonly given?: Given;
  readonly heapMiB?: number;
  readonly timeoutMs?: number;
};

/** Resolves to the program's result, as JSON, and rejects if its process fails. The program sees nothing of the file around it. */
export async function runCapped<Result, Given = undefined>(
  program: (context: Context<Given>) => Promise<Result>,
  { given, heapMiB = 512, timeoutMs = 170_000 }: Limits<Given> = {},
): Promise<Result> {
  const folder = mkdtempSync(join(tmpdir(), "limits-"));
  const [file, resultFile] = [join(folder, "program.mjs"), join(folder, "result.json")];
  writeFileSync(
    file,
    `import { writeFileSync } from "node:fs";
import * as quorate from ${JSON.stringify(import.meta.resolve("@quorate/quorate"))};
const heapBytes = () => (gc(), process.memoryUsage().heapUsed);
const result = await (${program.toString()})({ quorate, heapBytes, ...${JSON.stringify({ given, dataDir: join(folder, "data") })} });
writeFileSync(${JSON.stringify(resultFile)}, JSON.stringify(result ?? null));
process.exit();`,
  );
  try {
    const flags = [`--max-old-space-size=${heapMiB}`, "--expose-gc"];
    await promisify(execFile)(process.execPath, [...flags, file], {
      timeout: timeoutMs,
      killSignal: "SIGKILL",
    });
    return JSON.parse(readFileSync(resultFile, "utf8")) as Result;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

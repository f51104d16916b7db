/**
 * The directories of temporary replicas, as the application's thread sees them. One with a fixed place in a deployment gets a
 * `ResumableDirectory`. Any other gets a random one, which ends with its process.
 */

import { randomBytes } from "node:crypto";
import { mkdtempSync, renameSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { errorMessage, isNoSpace } from "@quorate/foundation";
import { JoinError, type JoinErrorCode } from "../protocol/join-error.ts";
import { randomPrefix } from "./replica-directories.ts";

/** The failures after which a temporary replica's data are of no use. */
export const uselessDataCodes: readonly JoinErrorCode[] = [
  ...(["corrupt-log", "corrupt-state", "corrupt-snapshot"] as const),
  ...(["wrong-data", "data-missing", "newer-format", "other-incarnation"] as const),
];

const codes: Readonly<Record<string, JoinErrorCode>> = {
  EROFS: "read-only-disk",
  EACCES: "permission-denied",
  EPERM: "permission-denied",
};

/** @throws JoinError */
export function makeRandomDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), randomPrefix));
  } catch (error) {
    throw unusableFolder(tmpdir(), error);
  }
}

export function unusableFolder(folder: string, cause: unknown): JoinError {
  return new JoinError(
    isNoSpace(cause)
      ? "disk-full"
      : (codes[(cause as NodeJS.ErrnoException).code ?? ""] ?? "bad-configuration"),
    `a replica without dataDir needs a directory in ${folder} (${errorMessage(cause)}). Mount a writable volume there, such as an emptyDir, or set TMPDIR or dataDir`,
    { cause },
  );
}

/** Renames a temporary directory, so that no replica cleans it up. Returns the remedy, which is also a process warning. */
export function keepUnsaved(path: string, reason: string): string {
  const kept = join(dirname(path), `quorate-unsaved-${randomBytes(4).toString("hex")}`);
  renameSync(path, kept);
  const text = `${reason}. Its data are kept in ${kept}. To archive them, run one replica with that dataDir before any other starts; otherwise delete the directory`;
  process.emitWarning(text, { code: "QUORATE_UNSAVED_DATA" });
  return text;
}

/**
 * Classifies the error that stops a member, for the `reason` field of its last log line.
 */

import { isNoSpace } from "@quorate/foundation";
import type { FailureReason } from "@quorate/foundation/log-events";
import { DaemonError } from "./daemon-error.ts";

type CodedError = Error & { readonly code?: unknown; readonly file?: unknown; readonly syscall?: unknown };

/** By the `code` of a system error, or of one of Quorate's error classes. */
const reasonsByCode = new Map<unknown, FailureReason>([
  ["EADDRINUSE", "address-in-use"],
  ["EADDRNOTAVAIL", "address-unavailable"],
  ["EACCES", "permission-denied"],
  ["EPERM", "permission-denied"],
  ["EROFS", "read-only-disk"],
  ["EIO", "io-error"],
  ["EMFILE", "open-files"],
  ["ENFILE", "open-files"],
  ["full", "disk-full"],
  ["locked", "data-locked"],
  ["wrong-member", "wrong-data"],
  ["wiped", "data-missing"],
  ["version", "newer-format"],
  ["format", "newer-format"],
  ["encryption-key", "encryption-key"],
  ["address-unavailable", "address-unavailable"],
  ["lost-majority", "lost-majority"],
  ["other-incarnation", "other-incarnation"],
  ["removed", "removed"],
  ["archive-recovery", "archive-recovery"],
  ["certificate", "certificate"],
  // LMDB reports numbers: the system's, and its own from MDB_PAGE_NOTFOUND on.
  [5, "io-error"],
  [13, "permission-denied"],
  [-30797, "corrupt-state"],
  [-30796, "corrupt-state"],
  [-30793, "corrupt-state"],
  [-30792, "address-space"],
]);

const causesMax = 16;

/** The reason of the outermost error in a chain of causes that has one. */
export function failureReasonOf(error: unknown): FailureReason {
  let at = error;
  for (let depth = 0; at instanceof Error && depth < causesMax; depth++) {
    const reason = isNoSpace(at) ? "disk-full" : ownReason(at);
    if (reason !== null) return reason;
    at = at.cause;
  }
  return error instanceof DaemonError && error.kind === "configuration" ? "bad-configuration" : "other";
}

function ownReason({ name, code, file, syscall, message }: CodedError): FailureReason | null {
  if (name === "ArchiveError") return code === "invalid" ? "bad-configuration" : "archive";
  // LMDB reports a short write on a full disk as EIO; the store has checked the free space.
  if (code === "io" && message.includes("the disk is full")) return "disk-full";
  if ((syscall === "listen" || syscall === "bind") && code === "EACCES") return "address-unavailable";
  if (code !== "corrupt") return reasonsByCode.get(code) ?? null;
  if (typeof file !== "string" || file.endsWith(".mdb")) return "corrupt-state";
  return /(?:^|[\\/])snapshot[^\\/]*$/.test(file) ? "corrupt-snapshot" : "corrupt-log";
}

/** The last line of a process on standard error, without the program's name: the text, then the code and the reason. */
export function withExitReason(
  code: "start-failed" | "member-failed",
  reason: FailureReason,
  text: string,
): string {
  return text.replace(/$/m, ` (event=${code} reason=${reason})`);
}

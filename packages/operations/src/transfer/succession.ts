/**
 * Makes the target of an import the successor of its source, which may have granted more holds and run more slots since it was read.
 */

import { importsService } from "@quorate/etcd-api";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { quote } from "../text.ts";
import type { ImportSource } from "./import-source.ts";
import type { PrimitiveFinder } from "./primitive-finder.ts";

/** Why a target cannot become a successor, and the remedy, by the code of its error. */
const obstacles = new Map([
  [
    "unimplemented",
    {
      cause: "the target is etcd or an earlier release of Quorate, which cannot raise its revision",
      remedy: "Import into a member of this release",
    },
  ],
  ["permission-denied", { cause: "only root can raise the target's revision", remedy: "Import as root" }],
]);

/** Why the target's revision was not raised, and the remedy. */
export type Obstacle = { readonly cause: string; readonly remedy: string };

/**
 * Raises the target's revision above the source's, and has it skip the at-most-once slots up to now. Resolves to null if that is done.
 * @throws ClientError
 */
export async function succeedSource(
  target: RpcClient,
  source: ImportSource,
  primitives: PrimitiveFinder,
): Promise<Obstacle | null> {
  const request = { sourceRevision: source.revision, skipsSlots: primitives.mayHaveSlots(source.prefix) };
  try {
    await target.rpc(importsService.methods.succeed, request);
    return null;
  } catch (error) {
    // Not `instanceof ClientError`: the client may belong to another copy of its package.
    const obstacle = error instanceof Error && "code" in error && obstacles.get(String(error.code));
    if (obstacle) return obstacle;
    throw error;
  }
}

/** The error for primitives whose target cannot become a successor. `key` is one of theirs. */
export function unsafeImportError({ cause, remedy }: Obstacle, key: Uint8Array): OperationError {
  const text = `the source has keys of primitives, such as ${quote(key)}, but ${cause}, so fencing tokens could fall and at-most-once slots could repeat`;
  const details = [
    `Nothing was written. ${remedy}, give a prefix without primitives, or accept that with --allow-repeats (the option allowRepeats).`,
  ];
  return new OperationError("rejected", text, { details });
}

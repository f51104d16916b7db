/**
 * Recognizes a full volume and a full disk quota, which a member treats alike.
 */

import { isError } from "./thrown.ts";

/**
 * LMDB reports numbers. libuv has no name for EDQUOT, which is 122 on Linux and 69 on macOS, so Node's code for it is
 * `Unknown system error -122`.
 */
const noSpaceCodes: ReadonlySet<unknown> = new Set([
  ...["ENOSPC", 28, "EDQUOT"],
  ...[122, 69].flatMap((number) => [number, `Unknown system error -${number}`]),
]);

/** The same errors in a line of a log, as Node, Go and the C library word them. @internal */
export const noSpaceText: RegExp =
  /[Nn]o space left on device|[Dd]is[ck] quota exceeded|not enough space on the disk|ENOSPC|EDQUOT|Unknown system error -(?:122|69)\b/;

/** Whether an error of Node or LMDB says that a volume or a disk quota is full. @internal */
export function isNoSpace(error: unknown): boolean {
  return isError(error) && "code" in error && noSpaceCodes.has(error.code);
}

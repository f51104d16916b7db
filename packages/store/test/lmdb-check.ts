import { checkLmdbPages, type LmdbUse } from "../src/backend/lmdb-pages.ts";
import { StoreError } from "../src/index.ts";

/** What the page check finds in the contents of a file; null if it passes. */
export function pageDamage(file: Uint8Array, use: LmdbUse): string | null {
  const check = checkLmdbPages(file.length, use);
  try {
    for (let step = check.next(); step.done !== true; )
      step = check.next(file.subarray(step.value.position, step.value.position + step.value.length));
    return null;
  } catch (error) {
    if (error instanceof StoreError && error.code === "corrupt") return error.message;
    throw error;
  }
}

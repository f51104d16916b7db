/**
 * The memory that this process may use, and the default budgets that follow from it.
 */

import { totalmem } from "node:os";
import { memoryBudgetBytesMin } from "@quorate/budget";

/** The limit of this process's container, or else the machine's memory, in bytes. */
export function memoryLimitBytes(): number {
  const constrained = process.constrainedMemory();
  return constrained > 0 && constrained < totalmem() ? constrained : totalmem();
}

/** A fraction of {@link memoryLimitBytes}, but enough for the largest request. */
export function defaultMemoryBudgetBytes(fraction: number, requestBytesMax: number): number {
  return Math.max(Math.floor(fraction * memoryLimitBytes()), memoryBudgetBytesMin(requestBytesMax));
}

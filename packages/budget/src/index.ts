/**
 * The public interface of `@quorate/budget`. See README.md.
 */

export type { ClientUsage, HeavyClient } from "./clients.ts";
export { FairQueue } from "./fair-queue.ts";
export { type CallAccount, callEnded, MemoryBudget } from "./memory-budget.ts";
export type { ResidentShare } from "./memory-pool.ts";
export { type MemoryShares, memoryBudgetBytesMin, memoryShares } from "./memory-shares.ts";
export { restartResponse, smallResponseBytes } from "./response-memory.ts";
export { RowMemory } from "./row-memory.ts";
export { sliceUnits, workUnitBytes } from "./time-slices.ts";

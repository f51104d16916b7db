/**
 * The public interface of `@quorate/foundation`. See README.md.
 */

export type { ClientUsage, HeavyClient } from "./budget/clients.ts";
export { FairQueue } from "./budget/fair-queue.ts";
export {
  type BudgetStatistics,
  type CallAccount,
  callEnded,
  MemoryBudget,
  type WorkClass,
} from "./budget/memory-budget.ts";
export type { ResidentShare } from "./budget/memory-pool.ts";
export { type MemoryShares, memoryBudgetBytesMin, memoryShares } from "./budget/memory-shares.ts";
export { OverloadError } from "./budget/overload-error.ts";
export { restartResponse, smallResponseBytes } from "./budget/response-memory.ts";
export { RowMemory } from "./budget/row-memory.ts";
export { sliceUnits, workUnitBytes } from "./budget/time-slices.ts";
export { channelBindingHeader, channelBindingOf } from "./channel-binding.ts";
export { aborted, type CancelTimer, type Clock, pause, timerMsMax, type WallClock } from "./clock.ts";
export { type ConnectionError, connectionErrorOf } from "./connection-error.ts";
export { formatDuration, parseDaysMs, parseDurationMs } from "./duration.ts";
export { compareHashes, type HashComparison, type MemberHash } from "./hash-comparison.ts";
export { bytesText, median } from "./measurements.ts";
export { nearest } from "./nearest.ts";
export { nodeVersionProblem } from "./node-version.ts";
export { RisingMap } from "./rising-map.ts";
export {
  isCertainSecret,
  isSecretComment,
  isWrappedSecret,
  readClusterSecrets,
  secretLengthMin,
  secretLinesOf,
} from "./secrets.ts";
export { shellWord } from "./shell-word.ts";
export { describeMember, settingName, useJoinTerms } from "./terms.ts";
export { errorMessage, errorStack, isError, toError } from "./thrown.ts";
export { type Rate, TokenBucket } from "./token-bucket.ts";

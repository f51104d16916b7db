/**
 * The public interface of `@quorate/foundation`. See README.md.
 */

export { additionMagnitudeMax, additionsMax } from "./addition-limits.ts";
export { type BackoffLimits, backoffMs } from "./backoff.ts";
export { channelBindingHeader, channelBindingOf } from "./channel-binding.ts";
export {
  aborted,
  type CancelTimer,
  type Clock,
  type FullClock,
  pause,
  timerMsMax,
  type WallClock,
} from "./clock.ts";
export { type ConnectionError, connectionErrorOf, looksLikeLoopback } from "./connection-error.ts";
export { Deadline, deadlineClock, setDeadline, withDeadline } from "./deadline.ts";
export { formatDuration, parseDaysMs, parseDurationMs } from "./duration.ts";
export { compareHashes, type HashComparison } from "./hash-comparison.ts";
export { isoTimeRule, parseIsoTimeMs } from "./iso-time.ts";
export { bytesText, median, spanText } from "./measurements.ts";
export { describeMiswrittenOption, findMiswriting } from "./miswritten.ts";
export { nearest } from "./nearest.ts";
export { isNoSpace, noSpaceText } from "./no-space.ts";
export { nodeVersionProblem } from "./node-version.ts";
export {
  actionLifetimeMs,
  preconditionsHeader,
  unknownOutcomeStart,
  unknownOutcomeText,
} from "./operator-action.ts";
export { OverloadError } from "./overload-error.ts";
export { platformCauseOf } from "./platform-cause.ts";
export { RisingMap } from "./rising-map.ts";
export { shellWord } from "./shell-word.ts";
export { momentMsOf, temporalClassOf } from "./temporal.ts";
export { errorMessage, errorStack, isCausedBy, isError, toError } from "./thrown.ts";
export { type Rate, TokenBucket } from "./token-bucket.ts";
export { describeVolume, lowVolumeBytes, otherFiles, type VolumeReport } from "./volume-report.ts";

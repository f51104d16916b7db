/**
 * The public interface of `@quorate/doctor`. See README.md.
 */

export { type Diagnosis, diagnose, type Stretch, type TermRow } from "./diagnosis.ts";
export type { Level, LogEvent } from "./event.ts";
export type { Evidence, Finding, Severity } from "./finding.ts";
export type { Judgement, Outcome } from "./judgement.ts";
export { isArchiveLate } from "./live/archive.ts";
export { isSameAddress } from "./live/availability.ts";
export { countMajority, isLinkAlive, type Majority } from "./live/cluster.ts";
export { usageOf } from "./live/data.ts";
export { type Examination, examine } from "./live/examine.ts";
export { type Account, accountElection, accountWrite, msText } from "./live/latency.ts";
export { directionOf } from "./live/links.ts";
export { readMetrics, sumOf } from "./live/metrics.ts";
export { isLagging } from "./live/performance.ts";
export {
  alarmText,
  blankReading,
  type Limit,
  type ListedMember,
  type MemberStatus,
  type Reading,
  statusFromMetrics,
} from "./live/reading.ts";
export { checkStatus, examinedMetrics, stateRules } from "./live/rules.ts";
export { thresholds } from "./live/thresholds.ts";
export { type MemberTimings, readTimings, type Spread } from "./live/timings.ts";
export { LogReader, type ReadLogs } from "./log-reader.ts";

/**
 * The public interface of `@quorate/doctor`. See README.md.
 */

export { type Diagnosis, diagnose, type Stretch, type TermRow } from "./diagnosis.ts";
export type { EventKind, LogEvent, Place } from "./event.ts";
export type { Evidence, Finding, Severity } from "./findings/finding.ts";
export {
  type Examination,
  examine,
  examinedMetrics,
  type MemberStatus,
  type Reading,
} from "./live/examine.ts";
export { readMetrics } from "./live/metrics.ts";
export { LogReader, type ReadLogs } from "./log-reader.ts";
export { shellWord } from "./shell-word.ts";

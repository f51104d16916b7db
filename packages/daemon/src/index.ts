/**
 * Runs a member as a long-lived service. `./config` and `./embedded` are separate entries because they load faster.
 */

export { isCodeCacheMissing, saveCodeCache } from "./code-cache.ts";
export { EventLog } from "./log/event-log.ts";
export { type Log, type LogFields, makeLogger, writerFor } from "./log/log.ts";
export { RecentLines } from "./log/recent-lines.ts";
export { untilCurrent } from "./readiness.ts";
export { runDaemon } from "./run-daemon.ts";
export type { Server } from "./server.ts";
export { hasData, prepareDirectories } from "./settings/data-directory.ts";
export { readSettings } from "./settings/settings.ts";
export { startFailure } from "./start-failure.ts";

/**
 * The log's level, format and destinations, from flags.
 */

import type { FlagValues } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";

/** Levels of lines. */
export type LogLevel = "debug" | "info" | "warn" | "error" | "fatal";

/** A destination of log lines. */
export type LogTarget =
  { readonly kind: "stderr" | "stdout" } | { readonly kind: "file"; readonly path: string };

export type LogSettings = {
  readonly level: LogLevel;
  readonly format: "json" | "console";
  readonly targets: readonly LogTarget[];
};

/** @throws DaemonError */
export function readLogSettings(values: FlagValues): LogSettings {
  const given = values.list("log-outputs");
  const outputs = given.length === 0 ? ["default"] : given;
  if (outputs.includes("default") && outputs.length > 1)
    throw configError(
      `${values.shown("log-outputs")}: "default" cannot be combined with other outputs; use stderr instead`,
    );
  const targets = outputs.map((output): LogTarget => {
    if (output === "default" || output === "stderr" || output === "/dev/stderr") return { kind: "stderr" };
    if (output === "stdout" || output === "/dev/stdout") return { kind: "stdout" };
    if (output === "systemd/journal")
      throw configError(`${values.shown("log-outputs")}: use stderr, which systemd forwards to its journal`);
    return { kind: "file", path: output };
  });
  const level = values.choice("log-level");
  return {
    level: level === "dpanic" || level === "panic" ? "fatal" : level,
    format: values.choice("log-format"),
    targets,
  };
}

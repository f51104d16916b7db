/**
 * The flags of continuous backup.
 */

import { decodeFileText, readFailureOf } from "@quorate/foundation/bounded-read";
import type { ServerSettings } from "@quorate/server";
import { flagNamed } from "../config/flag-table.ts";
import type { FlagValues } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";
import { type ReadFile, secretPath } from "./auth-settings.ts";

const dependentFlags = [
  "archive-secret-file",
  "archive-encrypt",
  "archive-lag",
  "archive-retention",
  "archive-auto-recover",
  "archive-outage-limit",
] as const;

/** Empty without `--archive`. The archive checks the values when it is opened. @throws DaemonError */
export function readArchive(values: FlagValues, readFile: ReadFile): Pick<ServerSettings, "archive"> {
  const url = values.text("archive");
  if (url === "") {
    const stray = dependentFlags.find(
      (flag) => values.has(flag) && values.text(flag) !== flagNamed(flag).default,
    );
    if (stray === undefined) return {};
    throw configError(`${values.shown(stray)} needs --archive with a bucket or a directory`);
  }
  const path = secretPath(values, "archive-secret-file");
  let text = "";
  try {
    if (path !== "") text = decodeFileText(readFile(path));
  } catch (error) {
    const why = readFailureOf(error);
    const remedy =
      why === "ENOENT" ? "; create it with: openssl rand -hex 32 > FILE, and keep a copy elsewhere" : "";
    throw configError(`${values.shown("archive-secret-file")}: the file cannot be read (${why})${remedy}`);
  }
  return {
    archive: {
      url,
      ...(path !== "" && { secret: text }),
      ...(values.has("archive-encrypt") && { encrypt: values.isOn("archive-encrypt") }),
      lagMs: values.durationMs("archive-lag"),
      retentionMs: values.durationMs("archive-retention"),
      autoRecover: values.isOn("archive-auto-recover"),
      outageLimitMs: values.durationMs("archive-outage-limit"),
    },
  };
}

/**
 * Identifies the commit that is being simulated.
 */

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { packagedBuild } from "@quorate/foundation/packaged-build";

/** The commit of the code, with `-dirty` if there are changes; `unknown` if it cannot be determined. */
export function commit(): string {
  if (packagedBuild !== null) return packagedBuild.commit ?? "unknown";
  try {
    const folder = fileURLToPath(new URL(".", import.meta.url));
    return execFileSync("git", ["-C", folder, "describe", "--always", "--dirty"], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    }).trim();
  } catch {
    return "unknown";
  }
}

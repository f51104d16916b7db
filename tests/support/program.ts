/** The command, for tests that start it as a process. */

import { resolve } from "node:path";
import { memberEnvironment, memberNodeFlags } from "../../packages/cli/src/serve/node-settings.ts";

/** Its launcher: of the bundled program that `npm test` makes, or else of the sources. */
export const program: string =
  process.env["TESTED_QUORATE"] ?? resolve(import.meta.dirname, "../../packages/cli/bin/quorate.js");

/** Begins a member at once; without its settings `serve` would begin anew to have them. */
export const memberStart: {
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
} = { flags: memberNodeFlags, environment: memberEnvironment };

/** Flags of a member, of etcd too: passwords are hashed with the least work. */
export const cheapPasswords: readonly string[] = ["--bcrypt-cost", "4"];

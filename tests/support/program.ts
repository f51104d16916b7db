/** The command, for tests that start it as a process. */

import { resolve } from "node:path";
import { memberEnvironment, memberNodeFlags } from "../../packages/cli/src/serve/node-settings.ts";

/** The launcher of the bundle that `npm test` builds, or else that of the sources. */
export const program: string =
  process.env["TESTED_QUORATE"] ?? resolve(import.meta.dirname, "../../packages/cli/bin/quorate.js");

/** The Node settings that save `serve` from re-executing itself. */
export const memberStart: {
  readonly flags: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
} = { flags: memberNodeFlags, environment: memberEnvironment };

/** Flags for the cheapest password hashing, in Quorate and etcd. */
export const cheapPasswords: readonly string[] = ["--bcrypt-cost", "4"];

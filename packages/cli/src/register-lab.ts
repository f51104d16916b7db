/**
 * Gives the lab this program to start its members with.
 */

import { fileURLToPath } from "node:url";
import { addLab } from "@quorate/commands/register-lab";
import type { Command } from "commander";

/** Adds `quorate lab` to the program. */
export function registerLab(program: Command): void {
  addLab(program, fileURLToPath(new URL("./main.ts", import.meta.url)));
}

/**
 * How the lab starts Quorate members.
 */

import { memberNodeFlags } from "@quorate/daemon/node-settings";

/** The command that starts a member of `program`, or else of the script `mainFile`, without its flags. */
export function memberCommand(program: string | undefined, mainFile: string): readonly string[] {
  return program === undefined
    ? [process.execPath, ...memberNodeFlags, mainFile, "serve"]
    : [program, "serve"];
}

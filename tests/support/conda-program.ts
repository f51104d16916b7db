/** Finds a third-party program for a drill, or installs it from conda-forge. */

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isInstalled } from "@quorate/testkit";
import { programPath } from "../server/go-client.ts";

/** The executable, or the reason why there is none. */
export type FoundProgram =
  | { readonly program: string; readonly missing: false }
  | { readonly program: null; readonly missing: string };

/** Where to look for a program. */
export type WantedProgram = {
  readonly command: string;
  /** The environment variable that may name it. */
  readonly variable: string;
  readonly condaPackage: string;
  /** Its folder in the cache. */
  readonly folder: string;
};

const installMsMax = 600_000;

/** Takes the program that the variable names or the one on the PATH, or else installs conda-forge's into the cache folder. */
export function findProgram({ command, variable, condaPackage, folder }: WantedProgram): FoundProgram {
  const named = process.env[variable] ?? "";
  if (named !== "" && !isInstalled(named))
    return { program: null, missing: `${variable} is ${named}, which is not an executable` };
  const prefix = programPath(folder);
  const cached = join(prefix, "bin", command);
  const program = [named, command, cached].find((each) => each !== "" && isInstalled(each));
  if (program !== undefined) return { program, missing: false };
  const absent = `${command} is not in ${variable} or on the PATH`;
  if (!isInstalled("micromamba"))
    return { program: null, missing: `${absent}, and micromamba, which would install it, is missing` };
  process.stderr.write(`installing conda-forge's ${condaPackage} with micromamba\n`);
  const args = ["create", "-qy", "-p", prefix, "--override-channels", "-c", "conda-forge", condaPackage];
  const { status, stderr } = spawnSync("micromamba", args, { encoding: "utf8", timeout: installMsMax });
  if (status === 0 && existsSync(cached)) return { program: cached, missing: false };
  return { program: null, missing: `${absent}, and micromamba failed: ${stderr.trim().split("\n").at(-1)}` };
}

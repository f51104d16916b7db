/**
 * Runs `quorate serve`. The daemon parses the flags as Go does, so the program's parser is not loaded. The server's code is loaded
 * only after the client ports have been opened.
 */

import {
  DaemonError,
  failureReasonOf,
  openEarlyPorts,
  readConfigText,
  readGiven,
  serveHelp,
  withExitReason,
} from "@quorate/daemon/config";
import { platformProblem } from "@quorate/foundation/platform-problems";
import { CommandError, failure, invalidTextError } from "@quorate/terminal/command-error";
import { isText, rawArguments } from "@quorate/terminal/raw-arguments";
import { endWithReader } from "../broken-pipe.ts";
import { followLauncher } from "../follow-launcher.ts";
import { reportFailure } from "../report-failure.ts";
import { exitCodeOf } from "./daemon-exit-code.ts";

/** Runs the command with the arguments of this process, whose first is `serve`, and sets the exit code; does not throw. */
export async function runServeCommand(): Promise<void> {
  const args = rawArguments().slice(1);
  followLauncher();
  endWithReader();
  try {
    await runServe(args);
  } catch (error) {
    process.exitCode = reportFailure(error);
  }
}

/** Runs the command with the arguments after `serve`. @throws CommandError */
export async function runServe(args: readonly string[]): Promise<void> {
  if (!args.every(isText)) throw invalidTextError("serve");
  try {
    await run(args[0] === "--" ? args.slice(1) : args);
  } catch (error) {
    throw withEventCode(error);
  }
}

/** Marks an error that occurred before the log was open as the member's last line. */
function withEventCode(error: unknown): unknown {
  if (!(error instanceof DaemonError)) return error;
  const text = withExitReason("start-failed", failureReasonOf(error), error.message);
  return new CommandError(exitCodeOf(error), text, { cause: error });
}

async function run(args: readonly string[]): Promise<void> {
  const request = readGiven(args, process.env, readConfigText);
  if (request.wants === "help") {
    process.stdout.write(serveHelp());
    return;
  }
  if (request.wants === "version") {
    const { readVersions, versionText } = await import("../version-text.ts");
    process.stdout.write(versionText(readVersions()));
    return;
  }
  const problem = platformProblem({ syncs: true, scopes: ["worker", "addon", "net"] });
  if (problem !== null) throw failure(problem);
  const earlyPorts = await openEarlyPorts(request);
  try {
    const { serve } = await import("./serve.ts");
    await serve(request, earlyPorts);
  } finally {
    earlyPorts.close();
  }
}

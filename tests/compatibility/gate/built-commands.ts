/** The releases' tests run client commands in their own process. This module runs the built command for them instead. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Command } from "commander";
import type { CommandIo } from "../../../packages/cli/src/client-commands/command-io.ts";

/** Makes `program` pass its arguments to a process that is connected to `io`. */
export function registerClientCommands(program: Command, io: CommandIo): void {
  const { TESTED_QUORATE, NODE_COMPILE_CACHE } = process.env;
  assert.ok(TESTED_QUORATE !== undefined);
  program.parseAsync = async (args = []) => {
    const terminals = (["stdout", "stderr"] as const)
      .filter((name) => io[name].isTTY === true)
      .map(
        (name) =>
          `--import=data:text/javascript,Object.assign(process.${name},{isTTY:true,columns:${io[name].columns}})`,
      );
    const child = spawn(process.execPath, [...terminals, TESTED_QUORATE, ...args], {
      env: { NODE_COMPILE_CACHE, ...io.env },
    });
    const kill = (): boolean => child.kill("SIGKILL");
    process.once("exit", kill);
    // A command may exit without reading its input.
    io.stdin.pipe(child.stdin).on("error", () => undefined);
    child.stdout.pipe(io.stdout, { end: false });
    child.stderr.pipe(io.stderr, { end: false });
    io.onInterrupt(() => child.kill("SIGINT"));
    await once(child, "close");
    process.off("exit", kill);
    io.setExitCode(child.exitCode ?? 130);
    return program;
  };
}

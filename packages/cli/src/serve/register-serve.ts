/**
 * Registers `quorate serve` for the program's help and completion. Its flags are passed through unparsed.
 */

import { serveHelp } from "@quorate/daemon/config";
import type { Command } from "commander";

export function registerServe(program: Command): void {
  const command = program.command("serve");
  command.helpInformation = serveHelp;
  command
    .summary("run a member; takes etcd's flags")
    .usage("[FLAG…]")
    .argument("[flags...]")
    .allowUnknownOption()
    .passThroughOptions()
    .helpOption(false)
    .action(async (args: string[]) => (await import("./run-serve.ts")).runServe(args));
}

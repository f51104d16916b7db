/**
 * The root command: its help, its version and its exit handling.
 */

import { ExitCode } from "@quorate/terminal/exit-code";
import { writeError } from "@quorate/terminal/terminal-text";
import { Command, CommanderError, Help } from "commander";
import { endWithReader } from "./broken-pipe.ts";
import { followLauncher } from "./follow-launcher.ts";
import { reportFailure } from "./report-failure.ts";

const description =
  "Consensus for TypeScript. Run an etcd-compatible cluster, manage it, or operate an application that calls join().";

const examples = `
Examples:
  $ quorate cluster                       three members on this machine
  $ quorate serve --name a …              one member; accepts etcd's flags
  $ quorate put greeting hello            write a key
  $ quorate get greeting                  read it
  $ quorate holders                       who holds an application's locks
  $ quorate help serve                    help for a command

Exit codes:
  0 success   1 failure   2 invalid usage   70 a member failed
  Client commands use etcdctl's codes, such as 128 for invalid arguments.`;

/** An empty program; commands are registered with it. */
export function makeProgram(): Command {
  return new Command("quorate")
    .description(description)
    .usage("COMMAND [ARGUMENT…]")
    .option("-V, --version", "print versions")
    .addHelpText("after", examples)
    .commandsGroup("Members:")
    .enablePositionalOptions()
    .showSuggestionAfterError()
    .configureHelp({
      subcommandTerm: (command) => command.name(),
      // The connection's flags are many, and would bury a list of commands. Every client command's own help lists them.
      visibleOptions: (command) =>
        new Help()
          .visibleOptions(command)
          .filter((option) => command.commands.length === 0 || option.helpGroupHeading === undefined),
    })
    .configureOutput({
      writeErr: writeError,
      outputError: (text, write) => write(text.replace(/^error: /, "quorate: ")),
    })
    .exitOverride();
}

/** `quorate version`, the same as `--version`. */
export function registerVersion(program: Command): void {
  program.commandsGroup("About:").helpCommand("help [command]", "show the help of a command");
  program
    .command("version")
    .summary("print versions of the API, Quorate and Node")
    .description("Prints the etcd API version that members implement, and the versions of Quorate and Node.")
    .action(async () => {
      const { printVersions } = await import("./version-text.ts");
      printVersions();
    });
}

/** Runs the requested command and sets the exit code; does not throw. */
export async function runProgram(program: Command, args: readonly string[]): Promise<void> {
  followLauncher();
  endWithReader();
  try {
    if (args.length === 0) program.outputHelp();
    else await program.parseAsync(args, { from: "user" });
  } catch (error) {
    process.exitCode = await reportError(error);
  }
}

async function reportError(error: unknown): Promise<number> {
  // The parser has already printed the error.
  if (error instanceof CommanderError) {
    const option = /^error: unknown option '--?([^'=]+)/.exec(error.message)?.[1];
    if (option !== undefined) {
      const { findFlag } = await import("@quorate/daemon/config");
      if (findFlag(option) !== undefined)
        writeError(`--${option} is a flag of a member: quorate serve --${option} …\n`);
    }
    return error.exitCode === 0 ? ExitCode.ok : ExitCode.usage;
  }
  return reportFailure(error);
}

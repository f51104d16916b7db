/**
 * Renders docs/reference/commands.md from the program's commands, as `--help` describes them.
 */

import { ExitCode } from "@quorate/terminal/exit-code";
import type { Command, Option } from "commander";
import { globalGroup } from "../src/client-commands/command-definition.ts";
import { clientExitCode } from "../src/client-commands/command-failure.ts";
import { makeWholeProgram } from "../src/whole-program.ts";

/** The command that checks the page, and regenerates it with `QUORATE_UPDATE=1`. */
export const testCommand = "npm test -- packages/cli/test/commands-reference.test.ts";

const introduction = `# Command line

This page lists every command of \`quorate\`, with its flags and their defaults. \`quorate COMMAND --help\` also shows examples.
\`QUORATE_UPDATE=1 ${testCommand}\` generates the page from the same definitions as the help.`;

const clientNotes = `## Client commands

The commands with \`[flags]\` in their usage are client commands, and take the flags below. The commands that etcdctl also has work with
Quorate or etcd. Scripts for etcdctl keep working, with [a few differences](../../packages/cli/README.md#differences-from-etcdctl-34).

Write these flags before or after the command, or set them in the environment. \`QUORATE_DIAL_TIMEOUT\` or \`ETCDCTL_DIAL_TIMEOUT\` sets
\`--dial-timeout\`, and the other variables are named in the same way. A flag overrides both variables, and \`QUORATE_…\` overrides \`ETCDCTL_…\`.

If no server listens at the default endpoint, some commands use [a replica of \`join()\`](../guide-operating.md) on the same machine
instead. They report that on standard error.`;

const serveNote =
  "Runs one member of a cluster. [Configuration](configuration.md) lists its flags, variables and signals.";

const memberCodes: Readonly<Record<keyof typeof ExitCode, string>> = {
  ok: "The command succeeded. A member stopped gracefully, or was removed from its cluster.",
  failure: "The command failed, for example because a port is in use or a directory is unusable.",
  usage: "A flag is unknown, or its value is invalid.",
  memberFailed:
    "The member exited because continuing would be unsafe, for example after a failed write to its disk.",
};

const clientCodes: Readonly<Record<keyof typeof clientExitCode, string>> = {
  ok: "The command succeeded.",
  failure: "The cluster rejected the request, or did not respond in time.",
  badConnection: "There is no endpoint to connect to, or a flag is unknown.",
  badInput: "Standard input is invalid.",
  badFeature: "A flag's value is unknown or unsupported.",
  interrupted: "A wait or a transfer was interrupted.",
  io: "A file could not be read or written.",
  imperfect: "A check found a problem that does not make calls fail.",
  wrong: "A check found a problem that makes calls fail.",
  badArguments: "An argument is missing or invalid, or there are too many.",
  signalled: "Ctrl-C stopped the command, or the program that `lock` was running.",
};

const exitNotes = `Any command exits with 141 if the reader of its output closes the pipe, as \`head\` does. A second SIGINT or SIGTERM stops a member
at once, with 130 or 143. \`doctor\`, \`sim\` and \`lab\` have their own codes, which their sections list.

As in etcdctl, these cases exit with 0, and report the problem only in their output:

- \`lease timetolive\` and \`lease keep-alive\` for an expired lease
- a \`txn\` whose comparison fails
- \`endpoint status\` without a leader
- \`endpoint hashkv\` with differing hashes`;

/** The whole page. */
export function referencePage(): string {
  const program = makeWholeProgram();
  const groups = [...Map.groupBy(program.commands, (command) => command.helpGroup().replace(/:$/, ""))];
  const link = (command: Command): string => `[${command.name()}](#quorate-${command.name()})`;
  const blocks = [
    introduction,
    table(
      ["Topic", "Commands"],
      groups.map(([heading, commands]) => [heading, commands.map(link).join(", ")]),
    ),
    clientNotes,
    ...flagTable(program, program.options.filter(isGlobal)),
    "## Exit codes",
    "`serve` and `cluster` exit with these codes:",
    codeTable(ExitCode, memberCodes),
    "Client commands use etcdctl's codes, and add 7 and 8:",
    codeTable(clientExitCode, clientCodes),
    exitNotes,
    ...groups.flatMap(([heading, commands]) => [
      `## ${heading}`,
      ...commands.flatMap((each) => section(each, [])),
    ]),
  ];
  return `${blocks.join("\n\n")}\n`;
}

/** A command and its subcommands. `shown` are the flags that its parent has listed. */
function section(command: Command, shown: readonly Option[]): string[] {
  const path = pathOf(command);
  const heading = `${command.parent?.parent === null ? "###" : "####"} ${path}`;
  const usage = `\`${path} ${command.usage()}\``;
  if (command.name() === "serve") return [heading, usage, serveNote];
  const isClient = command.options.some(isGlobal);
  if (isClient && command.commands.length > 0) {
    const [first = [], ...others] = command.commands.map(ownFlags);
    const common = first.filter((flag) => others.every((flags) => includes(flags, flag)));
    const shared = ownFlags(command).length > 0 ? ownFlags(command) : common;
    const exceptions = command.commands
      .filter((each) => !shared.every((flag) => includes(each.options, flag)))
      .map((each) => `\`${each.name()}\``);
    const who = exceptions.length === 0 ? "They" : `All but ${exceptions.join(" and ")}`;
    return [
      heading,
      `These commands ${prose(command.description())}.${shared.length === 0 ? "" : ` ${who} take these flags:`}`,
      ...flagTable(command, shared),
      ...command.commands.flatMap((each) => section(each, shared)),
    ];
  }
  const notes = isClient ? "" : helpAfterFlags(command);
  return [
    heading,
    usage,
    ...command.description().split("\n\n").map(paragraph),
    ...flagTable(
      command,
      ownFlags(command).filter((flag) => !includes(shown, flag)),
    ),
    ...(notes === "" ? [] : [fence(notes)]),
    ...command.commands.flatMap((each) => section(each, [])),
  ];
}

/** The preformatted text at the end of a command's help, without the examples. */
function helpAfterFlags(command: Command): string {
  let help = "";
  command.configureOutput({ writeOut: (text) => void (help += text) }).outputHelp();
  const paragraphs = help.slice(command.helpInformation().length).trim().split("\n\n");
  return paragraphs.filter((text) => !text.startsWith("Examples:")).join("\n\n");
}

function flagTable(command: Command, flags: readonly Option[]): string[] {
  const help = command.createHelp();
  const rows = flags.map((flag) => {
    const text = help.optionDescription(flag).replace(/, default: (?=[^()]*\)$)/, ") (default: ");
    const [, description = text, initial = ""] = /^(.*) \(default: "?(.*?)"?\)$/.exec(text) ?? [];
    return [`\`${flag.flags}\``, prose(initial), prose(description)];
  });
  return rows.length === 0 ? [] : [table(["Flag", "Default", "Description"], rows)];
}

function codeTable<Name extends string>(codes: Record<Name, number>, meanings: Record<Name, string>): string {
  const names = Object.keys(meanings) as Name[];
  return table(
    ["Code", "Meaning"],
    names.map((name) => [String(codes[name]), meanings[name]]),
  );
}

function ownFlags(command: Command): Option[] {
  return command.options.filter((flag) => !flag.hidden && !isGlobal(flag));
}

function isGlobal(flag: Option): boolean {
  return flag.helpGroupHeading === globalGroup;
}

function includes(flags: readonly Option[], flag: Option): boolean {
  return flags.some((each) => each.flags === flag.flags && each.description === flag.description);
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

function paragraph(text: string): string {
  return text.startsWith(" ") ? fence(text) : prose(text.replaceAll("\n", " "));
}

/** Marks flags, quoted commands, URLs and variables as code, and escapes what Markdown would read as markup. */
function prose(text: string): string {
  return text.replaceAll(
    /`[^`]*`|'(quorate [^']*|--?)'|(?<![\w-])--[a-z][\w-]*|\b\w+:\/\/(?:[\w:/]*[\w/])?|\b[A-Z]+_[A-Z_]+|[<*\\]/g,
    (found, quoted?: string) => {
      if (found.length === 1) return `\\${found}`;
      return found.startsWith("`") ? found : `\`${quoted ?? found}\``;
    },
  );
}

function fence(text: string): string {
  return `\`\`\`text\n${text}\n\`\`\``;
}

function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  return [columns, columns.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`)
    .join("\n");
}

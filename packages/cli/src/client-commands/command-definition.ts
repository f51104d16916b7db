/**
 * Declarative client commands. A definition gets its own flags and the connection flags, help with examples, one-line
 * errors and an exit code.
 *
 * The parser is commander. This module adds the behaviour of Go's flag packages that commander lacks: switches with a
 * value (`--prefix=true`), `-w=json`, connection flags before as well as after the command, and the position of `--`
 * among the arguments, which `watch` and `lock` need.
 */

import { isText } from "@quorate/terminal/raw-arguments";
import { Command } from "commander";
import { type CommandContext, createContext, reportFailure } from "./command-context.ts";
import { badArguments, badInput } from "./command-failure.ts";
import type { CommandIo } from "./command-io.ts";
import { type ConnectionFlags, connectionFlags, flagFromEnvironment } from "./connection-flags.ts";
import { fallbackOf } from "./endpoint-choice.ts";
import { attributeOf, type Flag, type Flags, type FlagValues, parseFlagValue, toOption } from "./flags.ts";

/** The parsed arguments and flags of a command. */
export type CommandInput<F extends Flags> = {
  /** All arguments, without the flags and without `--`. */
  readonly args: readonly string[];
  /** The number of arguments before `--`; -1 if there was none. */
  readonly dashAt: number;
  readonly flags: FlagValues<F>;
};

/** A range of argument positions, counted from 0. Without `to`, it includes all remaining arguments. */
export type ByteArguments = { readonly from: number; readonly to?: number };

/** A command. */
export type CommandDefinition<F extends Flags> = {
  readonly name: string;
  /** The arguments in the usage line: `<key> [range_end]`. */
  readonly usage: string;
  readonly summary: string;
  /** The help text that follows the summary. */
  readonly details?: string;
  /** Lines without the prompt. */
  readonly examples: readonly string[];
  readonly flags: F;
  /** The arguments that may contain arbitrary bytes, such as keys and values. All others must be UTF-8. */
  readonly bytes?: ByteArguments;
  /** For a command that is meant for a `join()` application, and so does not wait for a server at the default endpoint. */
  readonly isForApplications?: true;
  run(input: CommandInput<F>, context: CommandContext): Promise<void>;
};

/** The heading of the connection flags in the help. */
export const globalGroup = "Flags of all client commands:";

/** The position of `--` in each command's arguments; set during parsing, read when the command runs. */
const dashPlaces = new WeakMap<Command, number>();

/** Makes the program accept the connection flags before a command. */
export function prepareProgram(program: Command): void {
  program.enablePositionalOptions();
  addConnectionFlags(program);
  supportGoFlags(program, connectionFlags);
}

/** Adds a command that has only subcommands, such as `lease`. `flags` may also precede the subcommand. */
export function defineGroup(
  parent: Command,
  io: CommandIo,
  name: string,
  summary: string,
  flags: Flags = {},
): Command {
  const group = parent.command(name).description(summary).enablePositionalOptions();
  for (const [flagName, flag] of Object.entries(flags)) group.addOption(toOption(flagName, flag));
  addConnectionFlags(group);
  supportGoFlags(group, { ...connectionFlags, ...flags });
  useEtcdctlErrors(group, io);
  return group;
}

/** Adds a command to its parent. */
export function defineCommand<const F extends Flags>(
  parent: Command,
  io: CommandIo,
  definition: CommandDefinition<F>,
): void {
  const { name, usage, summary, details, flags } = definition;
  const command = parent.command(name).summary(summary).usage(`[flags] ${usage}`.trimEnd());
  const sentence = `${summary.charAt(0).toUpperCase()}${summary.slice(1)}.`;
  // The lines of a paragraph are joined, because the help wraps them to the terminal's width. An indented line stays.
  const paragraphs = details?.replaceAll(/(?<!\n)\n(?![\n ])/g, " ");
  command.description(paragraphs === undefined ? sentence : `${sentence}\n\n${paragraphs}`);
  command.argument("[args...]").allowExcessArguments();
  command.configureHelp({ visibleArguments: () => [] });
  for (const [flagName, flag] of Object.entries(flags)) command.addOption(toOption(flagName, flag));
  addConnectionFlags(command);
  supportGoFlags(command, { ...connectionFlags, ...flags });
  useEtcdctlErrors(command, io);
  const heading = definition.examples.length === 1 ? "Example:" : "Examples:";
  command.addHelpText(
    "after",
    `\n${heading}\n${definition.examples.map((line) => `  $ ${line}`).join("\n")}`,
  );
  command.action(async (args: string[]) => {
    let context: CommandContext | null = null;
    io.prepare();
    try {
      const hasEndpoints =
        (givenValue(command, "endpoints") ?? flagFromEnvironment("endpoints", io.env)) !== undefined;
      const fallback = hasEndpoints ? "never" : fallbackOf(name, definition.isForApplications === true);
      context = createContext(io, readConnectionFlags(command, io.env), fallback);
      const input = { args, dashAt: dashPlaces.get(command) ?? -1, flags: readFlags(command, flags) };
      rejectInvalidText(command, args, definition.bytes, { ...connectionFlags, ...flags });
      await definition.run(input, context);
    } catch (error) {
      reportFailure(io, error);
    } finally {
      await context?.close();
    }
  });
}

/** Rejects invalid UTF-8 in text arguments, which would otherwise be sent as different bytes. */
function rejectInvalidText(
  command: Command,
  args: readonly string[],
  { from, to = Infinity }: ByteArguments = { from: Infinity },
  flags: Flags,
): void {
  const why = "is not valid UTF-8, and this command needs text there";
  const at = args.findIndex((arg, index) => !isText(arg) && (index < from || index >= to));
  if (at >= 0) throw badArguments(`argument ${at + 1} of ${pathOf(command)} ${why}`);
  for (const [name, flag] of Object.entries(flags)) {
    const value = givenValue(command, name);
    if (typeof value !== "string" || isText(value)) continue;
    if (flag.kind !== "text" || flag.isBytes !== true) throw badArguments(`--${name} ${why}`);
  }
}

/** The values of a command's own flags. An omitted flag has the value given to an enclosing group, or its default. */
export function readFlags<F extends Flags>(command: Command, flags: F): FlagValues<F> {
  const values: Record<string, unknown> = {};
  for (const [name, flag] of Object.entries(flags)) values[name] = givenValue(command, name) ?? flag.initial;
  return values as FlagValues<F>;
}

function readConnectionFlags(command: Command, env: CommandIo["env"]): ConnectionFlags {
  const values: Record<string, unknown> = {};
  for (const [name, flag] of Object.entries(connectionFlags)) {
    const known = name as keyof ConnectionFlags;
    values[name] = givenValue(command, name) ?? flagFromEnvironment(known, env) ?? flag.initial;
  }
  return values as ConnectionFlags;
}

/** The value given on the command line, to this command or to one of its parents. */
function givenValue(command: Command, name: string): unknown {
  const attribute = attributeOf(name);
  for (let at: Command | null = command; at !== null; at = at.parent) {
    if (at.getOptionValueSource(attribute) === "cli") return at.getOptionValue(attribute) as unknown;
  }
  return undefined;
}

function addConnectionFlags(command: Command): void {
  for (const [name, flag] of Object.entries(connectionFlags)) {
    command.addOption(toOption(name, flag).helpGroup(globalGroup));
  }
}

/** Makes a command accept the syntax of Go's flag packages. */
function supportGoFlags(command: Command, flags: Flags): void {
  const parse = command.parseOptions.bind(command);
  command.parseOptions = (argv: string[]) => {
    const own = argv.slice(0, ownLength(command, argv));
    const dash = own.indexOf("--");
    const before = (dash < 0 ? own : own.slice(0, dash)).flatMap((arg) =>
      rewriteArgument(command, flags, arg),
    );
    const result = parse([...before, ...(dash < 0 ? [] : own.slice(dash)), ...argv.slice(own.length)]);
    dashPlaces.set(command, dash < 0 ? -1 : result.operands.length - (own.length - dash - 1));
    return result;
  };
}

/** The number of arguments before the name of a subcommand, which parses the rest. */
function ownLength(command: Command, argv: readonly string[]): number {
  const names = new Set(command.commands.flatMap((each) => [each.name(), ...each.aliases()]));
  const at = argv.findIndex((arg) => names.has(arg));
  return at < 0 ? argv.length : at;
}

/** Rewrites an argument for the parser, and drops a switch whose value has been recorded. */
function rewriteArgument(command: Command, flags: Flags, arg: string): string[] {
  const short = /^-([a-z])=(.*)$/s.exec(arg);
  if (short !== null) return [`-${short[1]}`, short[2] ?? ""];
  const long = /^--([^=]+)=(.*)$/s.exec(arg);
  const flag: Flag | undefined = long === null ? undefined : flags[long[1] ?? ""];
  if (long === null || flag?.kind !== "switch") return [arg];
  const name = long[1] ?? "";
  const value = parseFlagValue(flag, long[2] ?? "");
  if (value === null) command.error(`error: --${name}=${long[2]}: expected true or false`);
  command.setOptionValueWithSource(attributeOf(name), value, "cli");
  return [];
}

/** Prints parser errors on one line, in etcdctl's wording, with a pointer to the help. */
function useEtcdctlErrors(command: Command, io: CommandIo): void {
  command.configureOutput({
    writeOut: (text) => void io.stdout.write(text),
    writeErr: (text) => void io.stderr.write(text),
    outputError: (text, write) => write(`Error: ${plainError(text)}; see '${pathOf(command)} --help'\n`),
  });
}

/** Rewrites a message of the parser. */
function plainError(text: string): string {
  return text
    .trim()
    .replaceAll(/(?<!\s)[^\S\n]*\n\s*/g, " ")
    .replace(/^error: /i, "")
    .replace(/^unknown option '(.+?)'/, "unknown flag: $1")
    .replace(
      /^option '(?:-., )?(\S+)(?: <\S+>)?' argument '(.*)' is invalid\. Expected (.*)\.$/s,
      'bad $1 "$2": expected $3',
    )
    .replace(/^option '(?:-., )?(\S+)(?: <\S+>)?' argument missing$/, "$1 has no value");
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** Parses a script line with a command's own grammar: `put key value --lease=1f`. Throws a CommandFailure. */
export function parseWords<const F extends Flags>(
  name: string,
  flags: F,
  words: readonly string[],
): CommandInput<F> {
  const command = new Command(name).helpOption(false).argument("[args...]").allowExcessArguments();
  for (const [flagName, flag] of Object.entries(flags)) command.addOption(toOption(flagName, flag));
  supportGoFlags(command, flags);
  command.configureOutput({ outputError: () => {} }).exitOverride((error) => {
    throw badInput(plainError(error.message));
  });
  command.parse(words, { from: "user" });
  return { args: command.args, dashAt: dashPlaces.get(command) ?? -1, flags: readFlags(command, flags) };
}

/** Rejects an empty argument, as from an unset shell variable, where a request would read it as "all". */
export function rejectEmpty(args: readonly string[], what: string): void {
  if (args.includes("")) throw badArguments(`an argument is empty; give ${what}`);
}

/** Rejects arguments beyond `max`; `what` describes the arguments that the command takes. */
export function rejectExtraArguments(args: readonly string[], max: number, what: string): void {
  if (args.length > max) throw badArguments(`too many arguments at "${args[max]}": ${what}`);
}

/**
 * `map get|set|delete`: the entries of an application's shared maps.
 */

import { escapeName } from "@quorate/coordination/key-layout";
import { decodeFileText } from "@quorate/foundation/bounded-read";
import { checkJsonLimits } from "@quorate/foundation/input-limits";
import type { Command } from "commander";
import { defineCommand, defineGroup, rejectEmpty, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import { type CommandIo, readAll } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { prefixFlags, prefixOf, readPrimitives, showRows } from "./primitive-keys.ts";

/** Adds the commands. */
export function addMapCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "map", "get, set and delete the entries of an application's maps");
  addGet(group, io);
  addSet(group, io);
  addDelete(group, io);
}

function addGet(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "get",
    usage: "[map] [key]",
    summary: "print an entry as JSON, or list a map's entries, or list the maps",
    examples: ["quorate map get", "quorate map get flags", "quorate map get flags beta"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 2, "give a map's name and a key");
      rejectEmpty(args, "a map's name and a key");
      const [name, key] = args;
      const maps = `${await prefixOf(flags, context)}map/`;
      if (name === undefined)
        return showRows(context, {
          columns: [
            { title: "MAP", cell: ({ map }) => map },
            { title: "ENTRIES", isNumber: true, cell: ({ entries }) => String(entries) },
          ],
          rows: Array.from(await readPrimitives(context, maps, true), ([map, { length }]) => ({
            map,
            entries: length,
          })),
          whenEmpty: `There are no maps with entries under ${maps}`,
        });
      const prefix = `${maps}${escapeName(name)}/`;
      const { client } = await context.connect();
      const stored = key === undefined ? await client.getAll(prefix) : [await client.get(prefix + key)];
      const rows = stored.flatMap((keyValue) => {
        if (keyValue === null) return [];
        const row = { key: keyValue.keyText().slice(prefix.length), json: keyValue.text() };
        if (parse(row.json) !== undefined) return row;
        io.stderr.write(
          `Warning: the value of "${row.key}" is not JSON, so the application does not see it\n`,
        );
        return [];
      });
      const { output } = context;
      if (key === undefined && output.format === "json")
        return output.line(JSON.stringify(Object.fromEntries(rows.map((row) => [row.key, parse(row.json)]))));
      if (key === undefined)
        return showRows(context, {
          columns: [
            { title: "KEY", cell: (row) => row.key },
            { title: "VALUE", cell: ({ json }) => JSON.stringify(parse(json)) },
          ],
          ...{ rows, whenEmpty: `The map ${name} has no entries; see quorate map get` },
        });
      if (rows[0] === undefined) throw missingEntry(name, key);
      output.line(JSON.stringify(parse(rows[0].json)));
    },
  });
}

function addSet(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "set",
    usage: "<map> <key> [json]",
    summary: "write an entry, which keeps its remaining lifetime",
    details: `If the value is omitted, it is read from standard input. The command cannot check the map's schema: the application
treats a value that fails it as missing. A value of another type than the present one is therefore rejected without --force.`,
    examples: [
      "quorate map set flags beta true",
      `quorate map set flags color '"blue"'`,
      "quorate map set limits api < api.json",
    ],
    flags: { ...prefixFlags, force: toggle("allow a value of another type") },
    isForApplications: true,
    async run({ args, flags }, context) {
      const { connect, output } = context;
      rejectExtraArguments(args, 3, "give a map's name, a key and one JSON value in quotes");
      const [name = "", key = "", given] = args;
      if (name === "" || key === "") throw badArguments("give a map's name, a key and a JSON value");
      rejectOtherFormats(output);
      if (given === undefined && io.stdin.isTTY === true)
        io.stderr.write("reading the value from the terminal; end it with Ctrl-D\n");
      const input = given ?? (await readAll(io.stdin));
      let json: string;
      try {
        json = typeof input === "string" ? input : decodeFileText(input);
        checkJsonLimits(json);
      } catch (error) {
        throw badArguments(`the value of "${key}": ${(error as Error).message}`);
      }
      const value = parseValue(key, json, given !== undefined);
      rejectRoundedIntegers(json);
      const { ClientError, createClient } = await import("@quorate/client");
      const client = createClient({
        ...(await connect()).clientOptions(),
        coordination: { prefix: await prefixOf(flags, context) },
      });
      try {
        // Other entries may be invalid, which is no reason to fail.
        const map = await client.map(name, { onError: () => undefined });
        if (map.size === 0) io.stderr.write(`Warning: the map "${name}" had no entries; check its name\n`);
        let previous: unknown;
        const replacing = map.update(key, (current) => {
          const [before, after] = [typeOf(current), typeOf(value)];
          if (!flags.force && current !== undefined && before !== after)
            throw badArguments(
              `"${key}" is ${before}, and the new value is ${after}; add --force if the application expects that`,
            );
          previous = current;
          return value;
        });
        await replacing.catch(async (error: unknown) => {
          if (!(error instanceof ClientError) || !error.message.includes("would lose data")) throw error;
          if (!flags.force)
            throw badArguments(`the present value of "${key}" is not exact JSON; add --force to replace it`);
          await client.put(
            `${client.coordination.prefix}map/${escapeName(name)}/${key}`,
            JSON.stringify(value),
            { keepLease: true },
          );
        });
        output.line(output.format === "json" ? JSON.stringify({ key, value, previous }) : "OK");
      } finally {
        await client.close();
      }
    },
  });
}

function addDelete(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "delete",
    usage: "<map> <key>",
    summary: "delete an entry",
    details: "The command fails if the entry does not exist. With -w json, it prints the deleted value.",
    examples: ["quorate map delete flags beta"],
    flags: prefixFlags,
    isForApplications: true,
    async run({ args, flags }, context) {
      const { connect, output } = context;
      rejectExtraArguments(args, 2, "give a map's name and one key");
      const [name = "", key = ""] = args;
      if (name === "" || key === "") throw badArguments("give a map's name and a key");
      rejectOtherFormats(output);
      const stored = `${await prefixOf(flags, context)}map/${escapeName(name)}/${key}`;
      const { client } = await connect();
      const [deleted] = (await client.delete(stored, { withPrevious: true })).previous;
      if (deleted === undefined) throw missingEntry(name, key);
      output.line(output.format === "json" ? JSON.stringify({ key, previous: parse(deleted.text()) }) : "OK");
    },
  });
}

function missingEntry(name: string, key: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `the map "${name}" has no entry "${key}"; see quorate map get`,
  );
}

/** Parses the value that an operator has given. @throws the parser's message as bad arguments */
function parseValue(
  key: string,
  json: string,
  isFromShell: boolean,
): string | number | boolean | object | null {
  try {
    return JSON.parse(json) as ReturnType<typeof parseValue>;
  } catch (error) {
    const cause = json.trim() === "" ? "it is empty" : (error as Error).message;
    const advice = isFromShell ? `; a text needs quotes inside the shell's, as in '"blue"'` : "";
    throw badArguments(`the value of "${key}" is not JSON: ${cause}${advice}`);
  }
}

/** Undefined if the text is not JSON. */
function parse(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

/** An ID of 64 bits would be stored as another number. */
function rejectRoundedIntegers(json: string): void {
  JSON.parse(json, (_, value: unknown, { source = "" }: { source?: string } = {}) => {
    if (/^-?\d{16,}$/.test(source) && !Number.isSafeInteger(value))
      throw badArguments(
        `${source} is too large for an exact number in JavaScript; store it as a text, in quotes`,
      );
    return value;
  });
}

function typeOf(value: unknown): string {
  if (value === null) return "null";
  if (typeof value === "object") return Array.isArray(value) ? "an array" : "an object";
  return `a ${typeof value}`;
}

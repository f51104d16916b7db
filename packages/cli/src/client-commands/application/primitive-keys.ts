/**
 * What the commands for an application's primitives share: the prefix of their keys, and their tables.
 */

import type { KeyValue } from "@quorate/client";
import { completePrefix, unescapeName } from "@quorate/coordination/key-layout";
import { type Column, columnTable, framed, paint, type RowColour, styleOf } from "@quorate/terminal/table";
import { escapeText } from "@quorate/terminal/terminal-text";
import type { CommandContext } from "../command-context.ts";
import { text } from "../flags.ts";
import type { GoJson } from "../output/go-json.ts";

export const prefixFlags = {
  prefix: text(
    "prefix",
    "the application's coordination.prefix (default: that of the local replica, or /quorate/)",
    {
      isNeverEmpty: true,
    },
  ),
} as const;

/** A key of a primitive, and the part of it after the primitive's name. */
export type PrimitiveKey = { readonly rest: string; readonly keyValue: KeyValue };

/** The start of the keys of all primitives. */
export async function prefixOf(
  { prefix }: { readonly prefix: string },
  context: CommandContext,
): Promise<string> {
  return completePrefix(prefix || (await context.coordinationPrefix()));
}

/** The keys under a prefix by the primitive's name, oldest first. */
export async function readPrimitives(
  { connect }: CommandContext,
  prefix: string,
  isKeysOnly = false,
): Promise<ReadonlyMap<string, readonly PrimitiveKey[]>> {
  const { client } = await connect();
  const found = new Map<string, PrimitiveKey[]>();
  for await (const keyValue of client.iterate({ prefix }, { keysOnly: isKeysOnly })) {
    const [escaped = "", ...rest] = keyValue.keyText().slice(prefix.length).split("/");
    const name = unescapeName(escaped);
    if (!found.has(name)) found.set(name, []);
    found.get(name)?.push({ rest: rest.join("/"), keyValue });
  }
  for (const keys of found.values())
    keys.sort((one, other) => one.keyValue.createRevision - other.keyValue.createRevision);
  return found;
}

/** Prints rows as columns, or as they are with `-w json`. `whenEmpty` goes to standard error. */
export function showRows<Row extends GoJson>(
  { io, output }: CommandContext,
  table: {
    readonly columns: readonly Column<Row>[];
    readonly rows: readonly Row[];
    readonly whenEmpty: string;
    readonly colourOf?: (row: Row) => RowColour;
    /** A last column whose text may have several lines. They are printed below the row, indented. */
    readonly errorColumn?: Column<Row>;
  },
): void {
  const { columns, rows, whenEmpty, colourOf, errorColumn } = table;
  const errorLines = (row: Row): readonly string[] =>
    errorColumn?.cell(row).trimEnd().replaceAll("\t", "  ").split(/\r?\n/) ?? [];
  const withError = (cell: (row: Row) => string): readonly Column<Row>[] =>
    errorColumn === undefined ? columns : [...columns, { ...errorColumn, cell }];
  output.show({
    simple() {
      if (rows.length === 0) return void io.stderr.write(`${whenEmpty}\n`);
      const style = styleOf(io);
      const shown = withError((row) => errorLines(row)[0] ?? "");
      for (const [at, line] of columnTable(shown, rows, style, colourOf).entries()) {
        output.line(line);
        const row = rows[at - 1];
        if (row === undefined) continue;
        for (const further of errorLines(row).slice(1))
          output.line(paint(`    ${escapeText(further)}`, colourOf?.(row) ?? null, style));
      }
    },
    table: () =>
      framed(
        withError((row) =>
          errorLines(row)
            .map((line) => line.trim())
            .join(" "),
        ),
        rows,
      ),
    json: () => rows,
  });
}

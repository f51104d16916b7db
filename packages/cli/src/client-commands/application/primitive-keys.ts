/**
 * What the commands for an application's primitives share: the prefix of their keys, and their tables.
 */

import type { KeyValue } from "@quorate/client";
import { completePrefix, unescapeName } from "@quorate/client/key-layout";
import { type Column, columnTable, framed, type RowColour, styleOf } from "../../terminal/table.ts";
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
  },
): void {
  const { columns, rows, whenEmpty, colourOf } = table;
  output.show({
    simple() {
      if (rows.length === 0) io.stderr.write(`${whenEmpty}\n`);
      else for (const line of columnTable(columns, rows, styleOf(io), colourOf)) output.line(line);
    },
    table: () => framed(columns, rows),
    json: () => rows,
  });
}

/**
 * A command's output in the requested format. Text is always escaped; bytes are escaped only on a terminal.
 */

import { once } from "node:events";
import type { Writable } from "node:stream";
import { encode, type MessageType } from "@quorate/etcd-api";
import { drawTable } from "@quorate/terminal/table";
import { encodeLine, escapeBytes } from "@quorate/terminal/terminal-text";
import { badFeature } from "../command-failure.ts";
import { type GoJson, stringify, toGoJson } from "./go-json.ts";
import { hexEscape } from "./go-text.ts";

const formats = ["simple", "json", "table", "fields", "protobuf"] as const;

/** The values of `--write-out`. */
export type OutputFormat = (typeof formats)[number];

/** Parses the name of a format. Throws a CommandFailure if it is unknown. */
export function parseOutputFormat(name: string): OutputFormat {
  const format = formats.find((each) => each === name);
  if (format === undefined)
    throw badFeature(`unsupported output format "${name}"; use ${formats.join(", ")}`);
  return format;
}

/** How to print a result in each format; an omitted format is rejected. */
export type Presentation = {
  readonly simple: () => void;
  readonly fields?: () => void;
  readonly json?: () => GoJson;
  readonly table?: () => {
    readonly headings: readonly string[];
    readonly rows: readonly (readonly string[])[];
  };
  readonly protobuf?: () => Uint8Array;
};

/** Where one command writes. */
export class Output {
  readonly format: OutputFormat;
  /** Whether byte strings are shown in hex. */
  readonly hex: boolean;
  private readonly stream: Writable;
  private readonly isTerminal: boolean;

  constructor(stream: Writable & { readonly isTTY?: boolean }, format: OutputFormat, hex: boolean) {
    this.stream = stream;
    this.isTerminal = stream.isTTY === true;
    this.format = format;
    this.hex = hex;
  }

  /** One line of texts and bytes. Control characters in the texts are escaped, newlines included. */
  line(...parts: readonly (string | Uint8Array)[]): void {
    this.stream.write(
      Buffer.concat([
        ...parts.map((part) =>
          typeof part === "string" ? encodeLine(part, this.isTerminal) : this.shown(part),
        ),
        Buffer.from("\n"),
      ]),
    );
  }

  /** Bytes as a line of their own: as they are, or in hex. */
  bytesLine(bytes: Uint8Array): void {
    this.line(this.hex ? hexEscape(bytes) : bytes);
  }

  /** A field of the `fields` format. */
  field(name: string, value: string | number | bigint | boolean): void {
    this.line(`"${name}" : ${value}`);
  }

  raw(bytes: Uint8Array): void {
    this.stream.write(this.shown(bytes));
  }

  private shown(bytes: Uint8Array): Uint8Array {
    return this.isTerminal ? escapeBytes(bytes) : bytes;
  }

  /** Resolves when the output buffer has drained. */
  async drained(): Promise<void> {
    if (this.stream.writableNeedDrain) await once(this.stream, "drain");
  }

  /** Prints a result in the requested format. Throws a CommandFailure if the result does not support that format. */
  show(presentation: Presentation): void {
    const { simple, fields, json, table, protobuf } = presentation;
    if (this.format === "simple") simple();
    else if (this.format === "fields" && fields !== undefined) fields();
    else if (this.format === "json" && json !== undefined) this.line(stringify(json()));
    else if (this.format === "protobuf" && protobuf !== undefined) this.raw(protobuf());
    else if (this.format === "table" && table !== undefined) {
      const { headings, rows } = table();
      for (const line of drawTable(headings, rows).split("\n")) this.line(line);
    } else {
      const known = formats.filter((format) => presentation[format] !== undefined).join(", ");
      // The command has already taken effect, so this failure must not look like a reason to repeat it.
      throw badFeature(
        `${this.format} not supported as output format (use ${known}); the command itself has run`,
      );
    }
  }

  /** Shows a message; JSON and protobuf come from its type. */
  showMessage<T extends object>(type: MessageType<T>, message: T, presentation: Presentation): void {
    this.show({
      json: () => toGoJson(type, message),
      protobuf: () => encode(type, message),
      ...presentation,
    });
  }
}

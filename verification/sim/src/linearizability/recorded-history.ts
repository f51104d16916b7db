/**
 * Reads histories recorded by other tools: Jepsen's log of an etcd register, and string maps as lines of EDN.
 *
 * Operations that definitely failed and reads without a response are omitted. A write without a response is kept, because
 * it may have taken effect at any later time.
 */

import type { Model, Operation } from "./history.ts";

/** A parsed history file: a register history or a string map history. */
export type RecordedHistory =
  | { readonly format: "register"; readonly operations: readonly Operation<RegisterInput, RegisterOutput>[] }
  | { readonly format: "text-map"; readonly operations: readonly Operation<TextMapInput, TextMapOutput>[] };

/** A history file that has an unknown format or is malformed. */
export class HistoryFormatError extends Error {
  constructor(line: number, what: string) {
    super(`line ${line}: ${what}`);
    this.name = "HistoryFormatError";
  }
}

type Line = {
  readonly client: number;
  readonly type: string;
  readonly name: string;
  readonly argument: string;
};
type Pending<Input> = { readonly input: Input; readonly calledAt: number };

const jepsenLine =
  /^INFO\s+jepsen\.util\s+-\s+(\d+)\s+:(invoke|ok|fail|info)\s+:(read|write|cas)\s+(\S(?:.*\S)?)\s*$/;
const ednLine =
  /^\{:process (\d+), :type :(invoke|ok|fail|info), :f :(get|put|append), :key "((?:[^"\\]|\\.)*)", :value (nil|"(?:[^"\\]|\\.)*")\}$/;

/**
 * Reads a recorded history, detecting the format from its first line.
 *
 * @throws HistoryFormatError
 */
export function readHistory(text: string): RecordedHistory {
  const lines = text.split("\n");
  const first = lines.findIndex((line) => line.trim() !== "");
  const sample = lines[first] ?? "";
  if (sample.startsWith("{:process")) return { format: "text-map", operations: readTextMap(lines) };
  if (sample.startsWith("INFO")) return { format: "register", operations: readRegister(lines) };
  throw new HistoryFormatError(
    first + 1,
    'unrecognized history format: expected a Jepsen log ("INFO  jepsen.util - …") or lines of EDN ("{:process …}")',
  );
}

function readRegister(lines: readonly string[]): Operation<RegisterInput, RegisterOutput>[] {
  const parse = (text: string): Line | null => {
    const found = jepsenLine.exec(text);
    if (found === null) return null;
    const [, client = "", type = "", name = "", argument = ""] = found;
    return { client: Number(client), type, name, argument };
  };
  return pairUp(lines, parse, registerInput, (line) => registerOutput(line));
}

function registerInput({ name, argument }: Line): RegisterInput | null {
  if (name === "read") return { kind: "read" };
  if (name === "write") {
    return /^-?\d+$/.test(argument) ? { kind: "write", value: Number(argument) } : null;
  }
  const found = /^\[(-?\d+) (-?\d+)\]$/.exec(argument);
  return found === null ? null : { kind: "cas", expected: Number(found[1]), value: Number(found[2]) };
}

function registerOutput({ type, name, argument }: Line): RegisterOutput | "none" | "did-not-happen" {
  if (type === "info") return "none";
  if (type === "fail") {
    if (name === "cas" && argument !== ":timed-out") return { kind: "cas", succeeded: false };
    return name === "read" || argument !== ":timed-out" ? "did-not-happen" : "none";
  }
  if (name === "read") return { kind: "read", value: argument === "nil" ? null : Number(argument) };
  return name === "write" ? { kind: "write" } : { kind: "cas", succeeded: true };
}

function readTextMap(lines: readonly string[]): Operation<TextMapInput, TextMapOutput>[] {
  const keys = new WeakMap<Line, string>();
  const parse = (text: string): Line | null => {
    const found = ednLine.exec(text);
    if (found === null) return null;
    const [, client = "", type = "", name = "", key = "", value = ""] = found;
    const line = { client: Number(client), type, name, argument: value };
    keys.set(line, unescape(key));
    return line;
  };
  const text = (argument: string): string => (argument === "nil" ? "" : unescape(argument.slice(1, -1)));
  return pairUp(
    lines,
    parse,
    (line) => ({
      kind: line.name as TextMapInput["kind"],
      key: keys.get(line) ?? "",
      value: line.name === "get" ? "" : text(line.argument),
    }),
    ({ type, name, argument }) => {
      if (type === "ok") return { value: name === "get" ? text(argument) : "" };
      return type === "fail" ? "did-not-happen" : "none";
    },
  );
}

function unescape(text: string): string {
  return text.replaceAll(/\\(.)/g, (_, letter: string) =>
    letter === "n" ? "\n" : letter === "t" ? "\t" : letter,
  );
}

/** Joins invocations with what became of them. Time is the line. */
function pairUp<Input extends { readonly kind: string }, Output>(
  lines: readonly string[],
  parse: (text: string) => Line | null,
  inputOf: (line: Line) => Input | null,
  outputOf: (line: Line) => Output | "none" | "did-not-happen",
): Operation<Input, Output>[] {
  const pending = new Map<number, Pending<Input>>();
  const operations: Operation<Input, Output>[] = [];
  const leaveOpen = (client: number, { input, calledAt }: Pending<Input>): void => {
    if (isRead(input)) return;
    operations.push({ client, input, output: null, calledAt, returnedAt: Number.POSITIVE_INFINITY });
  };
  for (const [position, raw] of lines.entries()) {
    const number = position + 1;
    if (raw.trim() === "") continue;
    const line = parse(raw.trimEnd());
    if (line === null) throw new HistoryFormatError(number, `not an operation: ${raw.slice(0, 80)}`);
    const { client } = line;
    const begun = pending.get(client);
    if (line.type === "invoke") {
      if (begun !== undefined)
        throw new HistoryFormatError(number, `process ${client} already has an operation in progress`);
      const input = inputOf(line);
      if (input === null) throw new HistoryFormatError(number, `not a valid argument: ${raw.slice(0, 80)}`);
      pending.set(client, { input, calledAt: number });
      continue;
    }
    if (begun === undefined)
      throw new HistoryFormatError(number, `process ${client} has no operation in progress`);
    pending.delete(client);
    const output = outputOf(line);
    if (output === "none") leaveOpen(client, begun);
    else if (output !== "did-not-happen") {
      operations.push({ client, input: begun.input, output, calledAt: begun.calledAt, returnedAt: number });
    }
  }
  for (const [client, begun] of pending) leaveOpen(client, begun);
  return operations;
}

function isRead({ kind }: { readonly kind: string }): boolean {
  return kind === "read" || kind === "get";
}

/** An operation on a register. */
export type RegisterInput =
  | { readonly kind: "read" }
  | { readonly kind: "write"; readonly value: number }
  | { readonly kind: "cas"; readonly expected: number; readonly value: number };

/** A value that was read, whether a cas succeeded, or that a write was acknowledged. */
export type RegisterOutput =
  | { readonly kind: "read"; readonly value: number | null }
  | { readonly kind: "write" }
  | { readonly kind: "cas"; readonly succeeded: boolean };

/** One register with read, write and compare-and-set: its value, or null before the first write. */
export const registerModel: Model<number | null, RegisterInput, RegisterOutput> = {
  name: "register",
  initial: null,
  step(state, input, output) {
    switch (input.kind) {
      case "read":
        return output?.kind !== "read" || output.value === state ? state : undefined;
      case "write":
        return input.value;
      case "cas": {
        const matches = state === input.expected;
        if (output?.kind === "cas" && output.succeeded !== matches) return undefined;
        return matches ? input.value : state;
      }
    }
  },
  key: (state) => `${state}`,
  describe(input, output) {
    switch (input.kind) {
      case "read":
        return `read → ${output?.kind === "read" ? (output.value ?? "nil") : "?"}`;
      case "write":
        return `write ${input.value}${output === null ? " → ?" : ""}`;
      case "cas": {
        const answer = output?.kind === "cas" ? (output.succeeded ? "yes" : "no") : "?";
        return `cas ${input.expected} to ${input.value} → ${answer}`;
      }
    }
  },
};

/** An operation on a map of strings. */
export type TextMapInput = {
  readonly kind: "get" | "put" | "append";
  readonly key: string;
  /** What is written; empty for a get. */
  readonly value: string;
};

/** The value that a get returned; empty for other operations. */
export type TextMapOutput = { readonly value: string };

/** A map of strings with get, put and append. Every key starts empty and is checked independently. */
export const textMapModel: Model<string, TextMapInput, TextMapOutput> = {
  name: "map of texts",
  initial: "",
  step(state, input, output) {
    switch (input.kind) {
      case "get":
        return output === null || output.value === state ? state : undefined;
      case "put":
        return input.value;
      case "append":
        return state + input.value;
    }
  },
  key: (state) => state,
  part: ({ key }) => key,
  describe({ kind, key, value }, output) {
    if (kind === "get") return `get ${key} → ${output === null ? "?" : JSON.stringify(output.value)}`;
    return `${kind} ${key} ${JSON.stringify(value)}${output === null ? " → ?" : ""}`;
  },
};

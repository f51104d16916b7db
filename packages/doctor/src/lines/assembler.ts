/**
 * Turns the physical lines of a file into log lines. Some log lines span several: indented JSON, lines that a container runtime
 * split, and Go's crash reports with their stack traces.
 */

import { ownText } from "../own-text.ts";
import { crashStart, type Line, parseLine } from "./line.ts";
import { Rejoiner } from "./rejoiner.ts";
import { type Unwrapped, unwrap } from "./unwrap.ts";

/** A log line, its wrapper, and the number of its first physical line. */
export type Assembled = { readonly line: Line; readonly wrapper: Unwrapped; readonly number: number };

/** The rest of a longer line is data, and is ignored. */
export const lineCharactersMax = 64 * 1024;
const functionsKept = 12;
/** The number of streams that may be in the middle of a crash report at once. */
const crashesMax = 64;

const stackFunction =
  /^(?:created by )?([\w@/-]+\.(?:[\w.@/[\]\xb7-]|\(\*[\w.[\]]+\))+|panic)(?:\((?!\*)[^"]*\)| in goroutine \d+)?$/;
const stackOther =
  /^(?:goroutine \d+ |runtime stack:|\[signal |exit status \d|\S+\.(?:go|s):\d+(?: \+0x| fp=|$)|\w{2,6} +0x[\da-f]+$|-{3,}$)/;
/** `tail` and `head` write this before each file. */
const fileHeader = /^==> (\S+) <==\s*$/;

type Crash = Assembled & { readonly functions: string[] };

/** The assembler of one file. */
export class Assembler {
  private readonly emit: (assembled: Assembled) => void;
  private readonly rejoiner = new Rejoiner((text, number) => this.takeRejoined(text, number));
  private number = 0;
  private section = "";
  private json: { text: string; readonly end: string; readonly number: number } | null = null;
  private partial: { readonly text: string; readonly stream: string; readonly number: number } | null = null;
  /** By stream. */
  private readonly crashes = new Map<string, Crash>();

  constructor(emit: (assembled: Assembled) => void) {
    this.emit = emit;
  }

  /** Takes the next physical line. */
  take(raw: string): void {
    this.number++;
    const text = raw.slice(
      0,
      raw.endsWith("\r") ? Math.min(raw.length - 1, lineCharactersMax) : lineCharactersMax,
    );
    this.rejoiner.take(text, this.number);
  }

  /** Emits what is still incomplete. */
  flush(): void {
    this.rejoiner.flush();
    this.flushJson();
    this.flushPartial();
    for (const stream of [...this.crashes.keys()]) this.flushCrash(stream);
  }

  private takeRejoined(text: string, number: number): void {
    if (this.takeJson(text, number) || text === "") return;
    const header = text.startsWith("==>") ? fileHeader.exec(text) : null;
    if (header === null) this.takeWhole(text.slice(0, lineCharactersMax), number);
    else this.section = ownText(header[1] ?? "");
  }

  /** Collects an indented JSON object; returns false for a line that is not part of one. */
  private takeJson(text: string, number: number): boolean {
    const { json } = this;
    if (json !== null && /^\s*(?:["\]}[\d]|\{$)/.test(text) && !/^\d/.test(text)) {
      if (json.text.length < lineCharactersMax) json.text += text.trim();
      if (text.startsWith(json.end)) this.flushJson();
      return true;
    }
    this.flushJson();
    if (text.length > 16 || text.trim() !== "{") return false;
    this.json = { text: "{", end: text.trimEnd().replace("{", "}"), number };
    return true;
  }

  private flushJson(): void {
    const { json } = this;
    this.json = null;
    if (json !== null) this.takeWhole(json.text.replace(/,$/, ""), json.number);
  }

  private takeWhole(text: string, number: number): void {
    const { partial } = this;
    const wrapper = unwrap(text);
    if (partial !== null && partial.stream === wrapper.stream) {
      const rest = / std(?:out|err) [FP] (.*)$/s.exec(text)?.[1] ?? "";
      this.partial = { ...partial, text: (partial.text + rest).slice(0, lineCharactersMax) };
      if (!wrapper.isPartial) this.flushPartial();
      return;
    }
    this.flushPartial();
    if (wrapper.isPartial) this.partial = { text, stream: wrapper.stream, number };
    else this.takeUnwrapped(wrapper, number);
  }

  private flushPartial(): void {
    const { partial } = this;
    this.partial = null;
    if (partial !== null)
      this.takeUnwrapped(unwrap(partial.text.replace(/ (std(?:out|err)) P /, " $1 F ")), partial.number);
  }

  private takeUnwrapped(wrapper: Unwrapped, number: number): void {
    if (wrapper.stream === "") wrapper.stream = this.section;
    const line = parseLine(wrapper.content, wrapper.level);
    if (line === null || (line.message === "" && line.format !== "member")) return;
    if (line.format === "unknown" && this.takeCrash({ line, wrapper, number })) return;
    if (this.crashes.size > 0) this.flushCrash(wrapper.stream);
    this.emit({ line, wrapper, number });
  }

  /** Returns whether the line belongs to a crash report or to the stack trace of a logged error. */
  private takeCrash(assembled: Assembled): boolean {
    const { message } = assembled.line;
    const { stream } = assembled.wrapper;
    const crash = this.crashes.get(stream);
    if (crashStart.test(message)) {
      // A panic in a deferred function follows the first one, before the stack trace.
      if (crash?.functions.length === 0) return true;
      this.flushCrash(stream);
      if (this.crashes.size >= crashesMax) return false;
      this.crashes.set(stream, { ...assembled, functions: [] });
      return true;
    }
    if (message.startsWith("[signal ") && crash?.functions.length === 0) crash.functions.push(message);
    if (stackOther.test(message)) return true;
    const name = stackFunction.exec(message)?.[1];
    if (name !== undefined && crash !== undefined && crash.functions.length < functionsKept)
      crash.functions.push(name);
    return name !== undefined;
  }

  private flushCrash(stream: string): void {
    const crash = this.crashes.get(stream);
    if (crash === undefined) return;
    this.crashes.delete(stream);
    const { line, wrapper, number, functions } = crash;
    this.emit({ line: { ...line, fields: { stacktrace: functions.join("\n") } }, wrapper, number });
  }
}

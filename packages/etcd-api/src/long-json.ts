/**
 * Parses long JSON text incrementally. The members of an array or object are passed to `JSON.parse` in short runs, and
 * the parser descends into any member that is too long by itself.
 */

import { errorMessage } from "@quorate/foundation";
import { JsonError } from "./json-error.ts";
import { parseJson } from "./json-input.ts";

/** Text that is parsed at once, where it can be divided. */
const pieceChars = 16 * 1024;
/** Text between two yields: a few milliseconds. */
const turnChars = 128 * 1024;
/**
 * The maximum depth that the parser descends to. Each level is rescanned from its start, so the depth must be bounded.
 */
const enteredMax = 32;

/** The longest escape, as `\u00e9`. */
const escapeChars = 6;

const quote = 0x22;
const comma = 0x2c;
const colon = 0x3a;
const backslash = 0x5c;
const openList = 0x5b;
const closeList = 0x5d;
const openObject = 0x7b;
const closeObject = 0x7d;

/** Data as {@link parseJson} makes them of the same text. @throws {JsonError} */
export function* parseJsonInParts(text: string): Generator<void, unknown, void> {
  if (text.length <= pieceChars) return parseJson(text);
  const reader = new LongJson(text);
  const json = yield* reader.value(0);
  reader.end();
  return json;
}

/** A place in a text. */
class LongJson {
  private readonly text: string;
  private at = 0;
  private yieldedAt = 0;

  constructor(text: string) {
    this.text = text;
  }

  /** Reads a value that is long, or has a long name, with `depth` others around it. */
  *value(depth: number): Generator<void, unknown, void> {
    const first = this.next();
    if (first === quote) return yield* this.longString();
    if (first === openList) return yield* this.members(depth, closeList);
    if (first !== openObject) return this.parse("", depth === 0 ? this.text.length : this.endOfWord(), "");
    return Object.fromEntries((yield* this.members(depth, closeObject)) as [string, unknown][]);
  }

  /** Nothing may follow. */
  end(): void {
    if (!Number.isNaN(this.next())) throw this.unexpected();
  }

  /** The members of the list or the object that begins here; those of an object are pairs of a name and a value. */
  private *members(depth: number, close: number): Generator<void, unknown[], void> {
    const members: unknown[] = [];
    const isList = close === closeList;
    do {
      this.at++;
      const end = this.endOfPiece(depth);
      if (end < 0) {
        const name = isList ? null : this.name();
        const value = yield* this.value(depth + 1);
        members.push(name === null ? value : [name, value]);
      } else {
        const piece = isList ? this.parse("[", end, "]") : this.parse("{", end, "}");
        const some = isList ? (piece as unknown[]) : Object.entries(piece as object);
        // Nothing at all is right only between the brackets.
        if (some.length === 0 && (members.length > 0 || this.text.charCodeAt(end) === comma))
          throw this.unexpected();
        for (const member of some) members.push(member);
      }
      if (this.at - this.yieldedAt >= turnChars) {
        this.yieldedAt = this.at;
        yield;
      }
    } while (this.next() === comma);
    if (this.next() !== close) throw this.unexpected();
    this.at++;
    return members;
  }

  /** Reads a string piece by piece. A piece ends before an escape that would be cut. */
  private *longString(): Generator<void, string, void> {
    const end = this.endOfString(this.at);
    const pieces: string[] = [];
    for (let from = this.at + 1; from < end;) {
      let to = Math.min(end, from + turnChars);
      const escape = to === end ? -1 : this.text.lastIndexOf("\\", to - 1);
      if (escape > to - escapeChars) {
        to = escape;
        while (to > from && this.text.charCodeAt(to - 1) === backslash) to--;
        // Nothing but backslashes: they come in pairs, the last with what it escapes.
        if (to === from) to = end;
      }
      this.at = from;
      pieces.push(this.parse('"', to, '"') as string);
      from = to;
      this.yieldedAt = to;
      yield;
    }
    this.at = end + 1;
    return pieces.join("");
  }

  /**
   * Where to stop for now: at the last comma between members that makes a short piece, or where they end. −1: the next member
   * is too long, and has members itself.
   */
  private endOfPiece(depth: number): number {
    const charsMax = depth < enteredMax ? pieceChars : Number.POSITIVE_INFINITY;
    let opened = 0;
    let end = -1;
    for (let at = this.at; at < this.text.length; at++) {
      const char = this.text.charCodeAt(at);
      if (char === quote) at = this.endOfString(at);
      else if (char === openList || char === openObject) opened++;
      else if (char === comma && opened === 0) end = at;
      else if ((char === closeList || char === closeObject) && opened-- === 0) return at;
      if (at - this.at <= charsMax) continue;
      if (end >= 0 || opened > 0 || char === quote) return end;
    }
    throw new JsonError("", "the text ends within an object or a list");
  }

  /** Where a number, a truth value or null ends that begins here. */
  private endOfWord(): number {
    for (let at = this.at; at < this.text.length; at++) {
      const char = this.text.charCodeAt(at);
      if (char === comma || char === closeList || char === closeObject) return at;
    }
    return this.text.length;
  }

  /** The quote that ends the string that begins at `from`. */
  private endOfString(from: number): number {
    for (let at = this.text.indexOf('"', from + 1); at >= 0; at = this.text.indexOf('"', at + 1)) {
      let before = at;
      while (this.text.charCodeAt(before - 1) === backslash) before--;
      if ((at - before) % 2 === 0) return at;
    }
    throw new JsonError("", "the text ends within a string");
  }

  /** The name of a member, which must come next, with its colon. */
  private name(): string {
    if (this.next() !== quote) throw this.unexpected();
    const name = this.parse("", this.endOfString(this.at) + 1, "") as string;
    if (this.next() !== colon) throw this.unexpected();
    this.at++;
    return name;
  }

  /** Parses what comes up to `end`, between brackets if they are given, and goes there. */
  private parse(open: string, end: number, close: string): unknown {
    const from = this.at;
    this.at = end;
    try {
      return parseJson(open + this.text.slice(from, end) + close);
    } catch (error) {
      throw new JsonError("", `between characters ${from} and ${end}: ${errorMessage(error)}`);
    }
  }

  /** The next non-whitespace character; NaN at the end. */
  private next(): number {
    for (;;) {
      const char = this.text.charCodeAt(this.at);
      if (char !== 0x20 && char !== 0x0a && char !== 0x0d && char !== 0x09) return char;
      this.at++;
    }
  }

  private unexpected(): JsonError {
    const what = this.at < this.text.length ? `"${this.text[this.at]}"` : "its end";
    return new JsonError("", `the text is not valid JSON: ${what} at character ${this.at}`);
  }
}

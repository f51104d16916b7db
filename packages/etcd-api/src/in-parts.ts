/**
 * Incremental encoding and decoding of messages with very long lists, as bytes or text. These generators yield
 * periodically, so that a server can do other work in between. Their results equal those of the one-shot functions.
 */

import { messageFromJson, namesOf } from "./json-input.ts";
import { toJson } from "./json-output.ts";
import { parseJsonInParts } from "./long-json.ts";
import type { Field, MessageType } from "./message-type.ts";
import { delimitedSize, varintSize, writeVarint } from "./wire-writer.ts";

/** Items of lists between two yields: a few milliseconds. */
const portionItems = 2000;
/** An item counts once more for this many bytes of its `value`. */
const itemBytes = 1024;
/** The same where they are made of JSON, which takes longer. */
const readItems = 500;
const splitItems = 256;
/** The pieces that are measured, or printed as JSON, between two yields. */
const measuredPieces = 16;
const printedPieces = 4;
/** The wire type of messages. */
const delimited = 2;

type Properties = Readonly<Record<string, unknown>>;
type Choice = { readonly case: string; readonly value: unknown };

/** A field through which lists of messages are reached, and the same fields of its messages. */
type Way = { readonly field: Field; readonly further: readonly Way[] };

/** By type. Most types have none. */
const ways = new WeakMap<MessageType<object>, readonly Way[]>();

/** Whether a message has lists so long, or so large, that it is worth encoding in parts. Quick for those that can have none. */
export function isLong<T extends object>(type: MessageType<T>, message: T): boolean {
  return countItems(type, message) > portionItems;
}

/** The encoded size of a message, like `type.size`, computed incrementally. */
export function* sizeInParts<T extends object>(
  type: MessageType<T>,
  message: T,
): Generator<void, number, void> {
  const properties = message as Properties;
  let size = 0;
  let counted = 0;
  for (const field of type.fields) {
    const inner = field.message?.();
    const items = inner === undefined ? [] : itemsOf(field, properties);
    if (inner === undefined || items.length === 0) {
      size += type.size(only(type, field, properties));
      continue;
    }
    const tagBytes = varintSize(field.number * 8 + delimited);
    for (const item of items) {
      size +=
        tagBytes + delimitedSize(isLong(inner, item) ? yield* sizeInParts(inner, item) : inner.size(item));
      if (++counted % portionItems === 0) yield;
    }
  }
  return size;
}

/** Writes a message as `type.write` does, a part at a time; returns where it begins. */
export function* writeInParts<T extends object>(
  type: MessageType<T>,
  message: T,
  target: Uint8Array,
  end: number,
): Generator<void, number, void> {
  const properties = message as Properties;
  let at = end;
  let written = 0;
  for (const field of type.fields.toReversed()) {
    const inner = field.message?.();
    const items = inner === undefined ? [] : itemsOf(field, properties);
    if (inner === undefined || items.length === 0) {
      at = type.write(only(type, field, properties), target, at);
      continue;
    }
    for (const item of items.toReversed()) {
      const stop = at;
      if (isLong(inner, item)) at = yield* writeInParts(inner, item, target, at);
      else at = inner.write(item, target, at);
      at = writeVarint(target, at, stop - at);
      at = writeVarint(target, at, field.number * 8 + delimited);
      written += weightOf(item);
      if (written < portionItems) continue;
      written = 0;
      yield;
    }
  }
  return at;
}

/**
 * Splits a field into messages whose encodings, joined, equal its own. A list is split into parts of at most 256 items or about 256 KiB of
 * values. A long item is a part of its own, and is also given as `long`.
 */
function* splitField<T extends object>(
  type: MessageType<T>,
  field: Field,
  message: T,
): Generator<{ readonly part: T; readonly long: object | undefined }, void, void> {
  const properties = message as Properties;
  const inner = field.message?.();
  const items = inner === undefined ? [] : itemsOf(field, properties);
  const longAt = (at: number): object | undefined =>
    inner !== undefined && at < items.length && isLong(inner, items[at] as object) ? items[at] : undefined;
  if (!field.repeated || inner === undefined) {
    yield { part: only(type, field, properties), long: longAt(0) };
    return;
  }
  for (let [from, to] = [0, 0]; from < items.length; from = to) {
    const long = longAt(from);
    if (long !== undefined) to++;
    else
      for (let weight = 0; weight < splitItems && to < items.length && longAt(to) === undefined; to++) {
        const item = items[to] as object;
        weight += "value" in item ? weightOf(item) : 1 + inner.size(item) / itemBytes;
      }
    yield { part: only(type, field, { [field.property]: items.slice(from, to) }), long };
  }
}

/** A part of an encoded message. `write` fills a buffer of `size` bytes, and returns where it began: 0. @internal */
export type MessagePiece = { readonly size: number; readonly write: (target: Uint8Array) => number };

/** Measures a message, and returns the pieces of its encoding in order. Lists are split at any depth. @internal */
export function* toPieces(type: MessageType<object>, message: object): Generator<void, MessagePiece[], void> {
  let pieces: MessagePiece[] = [];
  for (const field of type.fields)
    for (const { part, long } of splitField(type, field, message)) {
      if (long === undefined) {
        const size = type.size(part);
        if (
          size > 0 &&
          pieces.push({ size, write: (target) => type.write(part, target, size) }) % measuredPieces === 0
        )
          yield;
        continue;
      }
      const inner = yield* toPieces(field.message?.() as MessageType<object>, long);
      const length = inner.reduce((sum, piece) => sum + piece.size, 0);
      const tag = field.number * 8 + delimited;
      const size = varintSize(tag) + varintSize(length);
      pieces.push({ size, write: (target) => writeVarint(target, writeVarint(target, size, length), tag) });
      pieces = pieces.concat(inner);
      yield;
    }
  return pieces;
}

/** The JSON text of a message in pieces, none of them empty. Lists are split at any depth. @internal */
export function* toJsonPieces(type: MessageType<object>, message: object): Generator<string, void, void> {
  let separator = "{";
  for (const field of type.fields) {
    const isList = field.repeated && field.message?.() !== undefined;
    const name = `${JSON.stringify(field.name)}:${isList ? "[" : ""}`;
    let isNamed = false;
    for (const { part, long } of splitField(type, field, message)) {
      const text = long === undefined ? JSON.stringify(toJson(type, part)) : "";
      if (text === "{}") continue;
      yield `${separator}${isNamed ? "" : name}${text.slice(1 + name.length, isList ? -2 : -1)}`;
      if (long !== undefined) yield* toJsonPieces(field.message?.() as MessageType<object>, long);
      separator = ",";
      isNamed = true;
    }
    if (isList && isNamed) yield "]";
  }
  yield separator === "{" ? "{}" : "}";
}

/** A message as JSON text, a part at a time. */
export function* toJsonTextInParts<T extends object>(
  type: MessageType<T>,
  message: T,
): Generator<void, string, void> {
  const texts: string[] = [];
  for (const text of toJsonPieces(type, message)) if (texts.push(text) % printedPieces === 0) yield;
  return texts.join("");
}

/** Parses a message from JSON text, incrementally. @throws {JsonError} */
export function* fromJsonTextInParts<T extends object>(
  type: MessageType<T>,
  text: string,
): Generator<void, T, void> {
  const json = yield* parseJsonInParts(text);
  if (typeof json !== "object" || json === null || Array.isArray(json))
    return messageFromJson(type, json, "", 0);
  const short: Record<string, unknown> = {};
  const long: Record<string, unknown[]> = {};
  const fields = namesOf(type);
  for (const [name, value] of Object.entries(json)) {
    const inner = fields.get(name)?.message?.();
    const isList = inner !== undefined && fields.get(name)?.repeated === true && Array.isArray(value);
    if (!isList || value.length <= readItems) {
      short[name] = value;
      continue;
    }
    // An empty list holds its place, so that a property that is given twice is found.
    short[name] = [];
    const items: unknown[] = [];
    for (let at = 0; at < value.length; at++) {
      items.push(messageFromJson(inner, value[at], `${name}[${at}]`, 1));
      if (at % readItems === readItems - 1) yield;
    }
    long[fields.get(name)?.property ?? name] = items;
  }
  return Object.assign(messageFromJson(type, short, "", 0), long);
}

/** The messages that a field holds; none if it is not set. */
function itemsOf(field: Field, properties: Properties): readonly object[] {
  if (field.oneof !== null) {
    const choice = properties[field.oneof] as Choice | null;
    return choice?.case === field.property ? [choice.value as object] : [];
  }
  const value = properties[field.property];
  if (field.repeated) return value as readonly object[];
  return value === null ? [] : [value as object];
}

/** A message with nothing set but one field. */
function only<T extends object>(type: MessageType<T>, field: Field, properties: Properties): T {
  const name = field.oneof ?? field.property;
  const value = properties[name];
  const isOther = field.oneof !== null && (value as Choice | null)?.case !== field.property;
  return type.create((isOther ? {} : { [name]: value }) as Partial<T>);
}

function weightOf({ value }: { readonly value?: unknown }): number {
  return value instanceof Uint8Array ? 1 + Math.floor(value.length / itemBytes) : 1;
}

function countItems(type: MessageType<object>, message: object): number {
  return countAlong(waysOf(type), message);
}

/** Runs for every response. Its arrays are of many kinds, for which V8 does not optimize iterators. */
function countAlong(along: readonly Way[], message: object): number {
  let count = 0;
  for (let way = 0; way < along.length; way++) {
    const { field, further } = along[way] as Way;
    const items = itemsOf(field, message as Properties);
    const { repeated } = field;
    for (let at = 0; at < items.length; at++) {
      const item = items[at] as object;
      if (repeated) count += weightOf(item);
      if (further.length > 0) count += countAlong(further, item);
    }
  }
  return count;
}

function waysOf(type: MessageType<object>): readonly Way[] {
  const known = ways.get(type);
  if (known !== undefined) return known;
  // A message may contain itself.
  const found: Way[] = [];
  ways.set(type, found);
  for (const field of type.fields) {
    const inner = field.message?.();
    if (inner === undefined) continue;
    const further = waysOf(inner);
    if (field.repeated || inner === type || further.length > 0) found.push({ field, further });
  }
  return found;
}

/**
 * The log entries and snapshots of a typed machine. Values are encoded by `value-codec.ts`; numbers are varints.
 *
 * ```
 *  entry     format, flag [, initial state as a block], kind, then for kind 0: name, input; for kind 1: version;
 *            for kind 2: version, change count
 *  state     version, value
 *  snapshot  "QMCH", format, change count, state
 * ```
 *
 * Entries carry their proposer's initial state until it has applied one. The first entry in the log thus decides the initial state, even
 * if the founders' definitions differ, as with `initial: { createdAt: new Date() }`.
 */

import { ByteWriter, encodeText, startsWith } from "@quorate/bytes";
import { ByteReader, FormatError } from "../format.ts";
import { readValue, writeValue } from "./value-codec.ts";

const format = 1;
const magic = encodeText("QMCH");
const commandKind = 0;
const switchKind = 1;
const conditionalSwitchKind = 2;

/** A state, and the version of the code that it belongs to. */
export type VersionedState = { readonly version: number; readonly value: object };

/** The request in a log entry. */
export type MachineRequest =
  | { readonly kind: "command"; readonly name: string; readonly input: unknown }
  /** With `changeCount`, it takes effect only if exactly that many commands and switches were applied before it. */
  | { readonly kind: "switch"; readonly version: number; readonly changeCount?: number };

/** `initial` is from {@link encodeState}. @throws UnsupportedValueError */
export function encodeEntry(request: MachineRequest, initial: Uint8Array | null = null): Uint8Array {
  const writer = new ByteWriter().varint(format).flag(initial !== null);
  if (initial !== null) writer.block(initial);
  if (request.kind === "command")
    return writeValue(writer.varint(commandKind).text(request.name), "the input", request.input).copy();
  if (request.changeCount === undefined) return writer.varint(switchKind).varint(request.version).copy();
  return writer.varint(conditionalSwitchKind).varint(request.version).varint(request.changeCount).copy();
}

/** @throws FormatError */
export function decodeEntry(bytes: Uint8Array): {
  readonly request: MachineRequest;
  readonly initial: VersionedState | null;
} {
  const reader = new ByteReader(bytes);
  checkFormat(reader, "entry");
  const initial = reader.flag() ? readState(new ByteReader(reader.block())) : null;
  const request = readRequest(reader);
  reader.finish();
  return { request, initial };
}

function readRequest(reader: ByteReader): MachineRequest {
  const kind = reader.varint();
  switch (kind) {
    case commandKind:
      return { kind: "command", name: reader.exactText(), input: readValue(reader) };
    case switchKind:
      return { kind: "switch", version: reader.varint() };
    case conditionalSwitchKind:
      return { kind: "switch", version: reader.varint(), changeCount: reader.varint() };
    default:
      throw new FormatError(`the entry has the unknown kind ${kind}`);
  }
}

/** @throws UnsupportedValueError */
export function encodeState(state: VersionedState, name: string, writer = new ByteWriter()): Uint8Array {
  return writeValue(writer.varint(state.version), name, state.value).detach();
}

export function encodeSnapshot(state: VersionedState, changeCount: number): Uint8Array {
  return encodeState(state, "the state", new ByteWriter().raw(magic).varint(format).varint(changeCount));
}

/** @throws FormatError */
export function decodeSnapshot(bytes: Uint8Array): {
  readonly state: VersionedState;
  readonly changeCount: number;
} {
  if (!startsWith(bytes, magic))
    throw new FormatError(
      "the data were not written by a machine from defineMachine; use another data directory",
    );
  const reader = new ByteReader(bytes, magic.length);
  checkFormat(reader, "snapshot");
  const changeCount = reader.varint();
  return { state: readState(reader), changeCount };
}

function readState(reader: ByteReader): VersionedState {
  const version = reader.varint();
  const value = readValue(reader);
  reader.finish();
  if (typeof value !== "object" || value === null)
    throw new FormatError("a machine's state is not an object");
  return { version, value };
}

function checkFormat(reader: ByteReader, what: string): void {
  const found = reader.varint();
  if (found !== format)
    throw new FormatError(
      `the machine's ${what} has format ${found}, but this release of Quorate supports only ${format}`,
    );
}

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
import { ByteReader, FormatError } from "@quorate/bytes/record-reader";
import { Decoder, Encoder, readValue, writeValue } from "./value-codec.ts";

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
  const initial = reader.flag() ? decodeState(reader.block()) : null;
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
export function encodeState(state: VersionedState, name: string): Uint8Array {
  return writeValue(new ByteWriter().varint(state.version), name, state.value).detach();
}

function decodeState(bytes: Uint8Array): VersionedState {
  const decoder = new StateDecoder("state");
  decoder.write(bytes);
  return decoder.finish().state;
}

/** Encodes a state or a snapshot in chunks, as it was when the encoder was created. */
export class StateEncoder {
  private readonly writer = new ByteWriter();
  /** Null when it is done. */
  private encoder: Encoder | null;

  /** With `changeCount`, it writes a snapshot. @throws UnsupportedValueError */
  constructor(state: VersionedState, name: string, changeCount: number | null = null) {
    if (changeCount !== null) this.writer.raw(magic).varint(format).varint(changeCount);
    this.encoder = new Encoder(this.writer.varint(state.version), [[name, state.value]]);
  }

  get isDone(): boolean {
    return this.encoder === null;
  }

  /** Must be called before an object of the state changes. */
  preserve(value: object): void {
    this.encoder?.preserve(value);
  }

  /** The next chunk, of about `size` elements; null at the end. @throws UnsupportedValueError */
  next(size: number): Uint8Array | null {
    if (this.encoder === null) return null;
    if (this.encoder.writeContents(size)) this.close();
    const chunk = this.writer.copy();
    this.writer.reset();
    return chunk;
  }

  close(): void {
    this.encoder = null;
  }
}

type DecodedState = { readonly state: VersionedState; readonly changeCount: number };

/** Decodes a state or a snapshot as its chunks arrive. They may be split anywhere. */
export class StateDecoder {
  private readonly kind: "state" | "snapshot";
  /** The bytes that are not decoded yet. */
  private readonly pending = new ByteWriter();
  private readonly reader = new ByteReader();
  private readonly decoder = new Decoder(this.reader);
  private decoded: DecodedState | null = null;

  constructor(kind: "state" | "snapshot") {
    this.kind = kind;
  }

  write(chunk: Uint8Array): void {
    const { pending, decoder } = this;
    pending.raw(chunk);
    try {
      this.decode();
    } catch (error) {
      // The element continues in the next chunk. If it is invalid instead, it fails again in `finish`.
      if (!(error instanceof FormatError)) throw error;
    }
    if (decoder.position === 0) return;
    pending.bytes.copyWithin(0, decoder.position, pending.length);
    pending.length -= decoder.position;
    decoder.position = 0;
  }

  /** @throws FormatError */
  finish(): DecodedState {
    const decoded = this.decode();
    this.reader.finish();
    return decoded;
  }

  private decode(): DecodedState {
    this.reader.open(this.pending.view());
    this.decoded ??= this.readRoot();
    this.decoder.readContents();
    return this.decoded;
  }

  private readRoot(): DecodedState {
    const { reader } = this;
    let changeCount = 0;
    if (this.kind === "snapshot") {
      if (!startsWith(this.pending.view(), magic))
        throw new FormatError(
          "the data were not written by a machine from defineMachine; use another data directory",
        );
      reader.view(magic.length);
      checkFormat(reader, "snapshot");
      changeCount = reader.varint();
    }
    const version = reader.varint();
    const value = this.decoder.read();
    if (typeof value !== "object" || value === null)
      throw new FormatError("a machine's state is not an object");
    return { state: { version, value }, changeCount };
  }
}

function checkFormat(reader: ByteReader, what: string): void {
  const found = reader.varint();
  if (found !== format)
    throw new FormatError(
      `the machine's ${what} has format ${found}, but this release of Quorate supports only ${format}`,
    );
}

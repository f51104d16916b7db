/**
 * The log entries and snapshots of a typed machine. Values are encoded by `value-codec.ts`; numbers are varints.
 *
 * ```
 *  entry     format, flag [, initial state as a block], kind, then for kind 0: name, input; for kind 1: version;
 *            for kind 2: version, change count; for kind 3: time, command; for kind 4: a mark or report of `outcome-comparison.ts`
 *  command   ID or an empty text, then as a block: name, input
 *  state     version, value
 *  snapshot  "QMCH", format, change count, state; before it, if the machine has a clock: "QMCH", 2, the ledger's blocks, an empty block;
 *            before all that, if outcomes are compared: "QMCH", 3, the comparison's state as a block
 * ```
 *
 * Kind 3 and the ledger appear only after a command has used `nowMs` or an `id`; kind 4 and the comparison once all members know them.
 *
 * Entries carry their proposer's initial state until it has applied one. The first entry in the log thus decides the initial state, even
 * if the founders' definitions differ, as with `initial: { createdAt: new Date() }`. Later commands have a claim there; see `command-claim.ts`.
 */

import { ByteWriter, crc32c, encodeText, startsWith } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { CommandLedger } from "./command-ledger.ts";
import type { ComparisonEntry, ComparisonState } from "./outcome-comparison.ts";
import { type CopyRules, Decoder, Encoder, readValue, writeValue } from "./value-codec.ts";

const format = 1;
const magic = encodeText("QMCH");
const commandKind = 0;
const switchKind = 1;
const conditionalSwitchKind = 2;
const stampedCommandKind = 3;
const comparisonKind = 4;
const ledgerMagic = Uint8Array.of(...magic, 2);
const comparisonMagic = Uint8Array.of(...magic, 3);

/** A state, and the version of the code that it belongs to. */
export type VersionedState = { readonly version: number; readonly value: object };

/** A command as the log has it. */
export type LoggedCommand = {
  readonly name: string;
  readonly input: unknown;
  readonly id?: string | undefined;
  /** With an ID: a checksum of the name and the input. */
  readonly check?: number;
};

/** The request in a log entry. */
export type MachineRequest =
  /** An ID needs `stampMs`, the proposer's time. */
  | (LoggedCommand & { readonly kind: "command"; readonly stampMs?: number | undefined })
  /** With `changeCount`, it takes effect only if exactly that many commands and switches were applied before it. */
  | { readonly kind: "switch"; readonly version: number; readonly changeCount?: number }
  | ComparisonEntry;

/** `initial` is from {@link encodeState}. @throws UnsupportedValueError */
export function encodeEntry(request: MachineRequest, initial: Uint8Array | null = null): Uint8Array {
  const writer = new ByteWriter().varint(format).flag(initial !== null);
  if (initial !== null) writer.block(initial);
  if (request.kind === "command" && request.stampMs !== undefined)
    return writer.varint(stampedCommandKind).varint(request.stampMs).raw(encodeCommand(request)).copy();
  if (request.kind === "command")
    return writeValue(writer.varint(commandKind).text(request.name), "the input", request.input).copy();
  if (request.kind !== "switch")
    return writeValue(writer.varint(comparisonKind), "the entry", request).copy();
  if (request.changeCount === undefined) return writer.varint(switchKind).varint(request.version).copy();
  return writer.varint(conditionalSwitchKind).varint(request.version).varint(request.changeCount).copy();
}

/** Whether an entry without an initial state is a mark or a report. */
export function isComparisonEntry(bytes: Uint8Array): boolean {
  return bytes[1] === 0 && bytes[2] === comparisonKind;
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
    case stampedCommandKind:
      return { kind: "command", stampMs: reader.varint(), ...readCommand(reader) };
    case switchKind:
      return { kind: "switch", version: reader.varint() };
    case conditionalSwitchKind:
      return { kind: "switch", version: reader.varint(), changeCount: reader.varint() };
    case comparisonKind:
      return readValue(reader) as ComparisonEntry;
    default:
      throw new FormatError(`the entry has the unknown kind ${kind}`);
  }
}

/** @throws UnsupportedValueError */
export function encodeCommand({ name, input, id = "" }: LoggedCommand): Uint8Array {
  const call = writeValue(new ByteWriter().text(name), "the input", input);
  return new ByteWriter().text(id).block(call.bytes, 0, call.length).copy();
}

/** @throws FormatError */
export function readCommand(reader: ByteReader): LoggedCommand & { readonly inputBytes: Uint8Array } {
  const [id, bytes] = [reader.exactText(), reader.block()];
  const call = new ByteReader(bytes);
  const name = call.exactText();
  const [inputBytes, input] = [bytes.subarray(call.position), readValue(call)];
  call.finish();
  return { name, input, inputBytes, id: id === "" ? undefined : id, check: id === "" ? 0 : crc32c(bytes) };
}

/** The first chunk of a snapshot whose members compare their outcomes. */
export function frameComparison(comparison: ComparisonState): Uint8Array {
  const block = writeValue(new ByteWriter(), "the comparison", comparison).view();
  return new ByteWriter().raw(comparisonMagic).block(block).detach();
}

/** The chunks that precede the state in a snapshot. */
export function* frameLedger(blocks: Iterable<Uint8Array>): Generator<Uint8Array, void, undefined> {
  yield ledgerMagic;
  for (const block of blocks) yield new ByteWriter().block(block).detach();
  yield Uint8Array.of(0);
}

/** @throws UnsupportedValueError */
export function encodeState(state: VersionedState, name: string): Uint8Array {
  return writeValue(new ByteWriter().varint(state.version), name, state.value).detach();
}

function decodeState(bytes: Uint8Array): VersionedState {
  const reader = new ByteReader(bytes);
  const [version, value] = [reader.varint(), readValue(reader)];
  reader.finish();
  if (typeof value !== "object" || value === null)
    throw new FormatError("a machine's state is not an object");
  return { version, value };
}

/** Encodes a state or a snapshot in chunks, as it was when the encoder was created. */
export class StateEncoder {
  /** The size of the chunks so far, and the memory for their values. */
  bytes = 0;
  heapBytes = 0;
  private readonly writer = new ByteWriter();
  /** Null when it is done. */
  private encoder: Encoder | null;

  /** With `changeCount`, it writes a snapshot. @throws UnsupportedValueError */
  constructor(state: VersionedState, name: string, changeCount: number | null = null, rules: CopyRules = {}) {
    if (changeCount !== null) this.writer.raw(magic).varint(format).varint(changeCount);
    this.encoder = new Encoder(this.writer.varint(state.version), [[name, state.value]], rules);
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
    const isDone = this.encoder.writeContents(size);
    [this.bytes, this.heapBytes] = [this.bytes + this.writer.length, this.encoder.heapBytes];
    if (isDone) this.close();
    const chunk = this.writer.copy();
    this.writer.reset();
    return chunk;
  }

  close(): void {
    this.encoder = null;
  }
}

type DecodedState = {
  readonly state: VersionedState;
  readonly changeCount: number;
  readonly ledger: CommandLedger;
  readonly comparison: ComparisonState | null;
};

/** Decodes a state or a snapshot as its chunks arrive. They may be split anywhere. */
export class StateDecoder {
  private readonly kind: "state" | "snapshot";
  /** The bytes that are not decoded yet. */
  private readonly pending = new ByteWriter();
  private readonly reader = new ByteReader();
  private readonly decoder = new Decoder(this.reader);
  private decoded: DecodedState | null = null;
  private readonly ledger = new CommandLedger();
  /** How many blocks of the ledger were read; null before and after them. */
  private blocks: number | null = null;
  private hasLedger = false;
  private comparison: ComparisonState | null = null;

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
      this.readLedger();
      reader.view(magic.length);
      checkFormat(reader, "snapshot");
      changeCount = reader.varint();
    }
    const version = reader.varint();
    const value = this.decoder.read();
    if (typeof value !== "object" || value === null)
      throw new FormatError("a machine's state is not an object");
    return { state: { version, value }, changeCount, ledger: this.ledger, comparison: this.comparison };
  }

  private readLedger(): void {
    const { reader, decoder } = this;
    const isAt = (prefix: Uint8Array): boolean =>
      startsWith(this.pending.view().subarray(reader.position), prefix);
    if (!this.hasLedger && isAt(comparisonMagic)) {
      reader.view(comparisonMagic.length);
      this.comparison = readValue(new ByteReader(reader.block())) as ComparisonState;
      decoder.position = reader.position;
    }
    if (!this.hasLedger) {
      this.hasLedger = isAt(ledgerMagic);
      if (!this.hasLedger && !isAt(magic))
        throw new FormatError(
          "the data were not written by a machine from defineMachine; use another data directory",
        );
      if (!this.hasLedger) return;
      reader.view(ledgerMagic.length);
      [this.blocks, decoder.position] = [0, reader.position];
    }
    while (this.blocks !== null) {
      const block = reader.block();
      if (block.length === 0) this.blocks = null;
      else this.ledger.readBlock(block, this.blocks++ === 0);
      decoder.position = reader.position;
    }
  }
}

/** @throws FormatError */
export function checkFormat(reader: ByteReader, what: string, expected = format): void {
  const found = reader.varint();
  if (found !== expected)
    throw new FormatError(
      `the machine's ${what} has format ${found}, but this release of Quorate supports only ${expected}`,
    );
}

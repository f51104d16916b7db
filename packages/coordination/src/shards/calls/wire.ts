/**
 * One end of a link between two processes: its frames, its flow control, and its check that the other end still responds.
 *
 * ```
 *  frame  length of the rest (4 bytes, big endian), kind (1 byte), number (varint), the kind's fields
 * ```
 *
 * The end that accepts a link begins with `welcome`, whose number is the version of this protocol. Until then the other sends nothing, so a link
 * that fails to open has run no call. *Ordered* frames leave in order while there is credit, which the receiver returns as it reads them.
 * The others leave at once. Unknown kinds are ignored.
 */

import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import type { FullClock } from "@quorate/foundation";
import { ByteWriter, readU32be, writeU32be } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { valueBytesMax } from "../exchange.ts";
import type { Pipe, PipeListener } from "../process-links.ts";

/** The number of `cancel` and `widen`, and of the ordered frames but `bye`, is that of a request. */
export const FrameKind = {
  welcome: 0,
  /** Its number is in bytes. */
  credit: 1,
  ping: 2,
  pong: 3,
  cancel: 4,
  /** Has the bytes by which a stream's window grows. */
  widen: 5,
  /** The holder's process has lost its address, so the pipe will end soon. The caller closes it when its calls have ended. */
  retire: 6,
  /** The first ordered kind. A request has a token, a process, a shard, a key, a method, a flag (nested), and then its input. */
  call: 32,
  stream: 33,
  result: 34,
  item: 35,
  started: 36,
  end: 37,
  moved: 38,
  failed: 39,
  /** The holder's process closes. No request that has had no reply has begun, or will. */
  bye: 40,
} as const;

/** A frame that is still to be written. */
export type Frame = {
  readonly kind: number;
  readonly number: number;
  readonly writeFields?: (writer: ByteWriter) => unknown;
  readonly payload?: Uint8Array;
};

export type WireOwner = {
  /** Throws if the frame is invalid, which closes the link. It must not keep the reader. */
  onFrame(kind: number, number: number, fields: ByteReader): void;
  /** Called once, also after {@link Wire.close}. */
  onClose(): void;
  /** Whether some request depends on the link. Only then is it checked. */
  isBusy(): boolean;
  /** For how long the other end may be silent. */
  silenceMsMax(): number;
};

const version = 1;
const creditBytes = 1024 * 1024;
const lengthBytes = 4;
const frameBytesMax = valueBytesMax + 64 * 1024;
const checksPerSilence = 5;

/** Frames on a pipe. All that one task sends leaves in one write. */
export class Wire implements PipeListener {
  /** The ordered frames that wait for credit. They count against the memory budget. */
  readonly unsent = new Set<Frame>();
  /** Whether the other end has accepted the link. */
  isWelcomed = false;
  isClosed = false;
  private readonly clock: FullClock;
  private readonly budget: HeapBudget;
  private readonly owner: WireOwner;
  private readonly output = new ByteWriter({ capacityBytes: 4096 });
  private pipe: Pipe | null = null;
  private creditBytes = 0;
  private unreturnedBytes = 0;
  private input: Uint8Array[] = [];
  private inputBytes = 0;
  private neededBytes = lengthBytes;
  private silentChecks = 0;
  private cancelCheck: (() => void) | null = null;

  constructor(
    { clock, budget }: { readonly clock: FullClock; readonly budget: HeapBudget },
    owner: WireOwner,
  ) {
    this.clock = clock;
    this.budget = budget;
    this.owner = owner;
  }

  /** Gives it the pipe that this end has opened. */
  attach(pipe: Pipe): void {
    this.pipe = pipe;
  }

  /** Gives it the pipe that this end accepts. */
  accept(pipe: Pipe): void {
    [this.pipe, this.creditBytes, this.isWelcomed] = [pipe, creditBytes, true];
    this.send({ kind: FrameKind.welcome, number: version });
  }

  send(frame: Frame): void {
    if (this.isClosed) return;
    this.watch();
    if (frame.kind < FrameKind.call || (this.creditBytes > 0 && this.unsent.size === 0))
      return this.write(frame);
    this.unsent.add(frame);
    this.budget.add(frame.payload?.length ?? 0);
  }

  /** Returns whether the frame was still waiting. It is then never sent. */
  withdraw(frame: Frame): boolean {
    if (!this.unsent.delete(frame)) return false;
    this.budget.add(-(frame.payload?.length ?? 0));
    return true;
  }

  onData(chunk: Uint8Array): void {
    this.silentChecks = 0;
    this.input.push(chunk);
    this.inputBytes += chunk.length;
    if (this.inputBytes < this.neededBytes) return;
    const bytes = this.input.length === 1 ? chunk : Buffer.concat(this.input);
    const reader = new ByteReader();
    let at = 0;
    try {
      while (!this.isClosed) {
        this.neededBytes = lengthBytes + (bytes.length - at < lengthBytes ? 0 : readU32be(bytes, at));
        if (this.neededBytes > frameBytesMax) return this.close();
        if (bytes.length - at < this.neededBytes) break;
        this.read(reader.open(bytes, at + lengthBytes, (at += this.neededBytes)));
      }
    } catch {
      return this.close();
    }
    this.inputBytes = bytes.length - at;
    this.input = this.inputBytes === 0 ? [] : [bytes.subarray(at)];
    this.watch();
  }

  onClose(): void {
    this.close();
  }

  close(): void {
    if (this.isClosed) return;
    this.flush();
    this.isClosed = true;
    this.cancelCheck?.();
    this.pipe?.close();
    this.owner.onClose();
    for (const frame of this.unsent) this.withdraw(frame);
  }

  private read(reader: ByteReader): void {
    const bytes = lengthBytes + reader.remaining;
    const kind = reader.u8();
    const number = reader.varint();
    if (kind === FrameKind.welcome && !this.isWelcomed) {
      this.isWelcomed = true;
      return this.addCredit(creditBytes);
    }
    if (kind === FrameKind.credit) return this.addCredit(number);
    if (kind === FrameKind.ping) return this.write({ kind: FrameKind.pong, number: 0 });
    if (kind >= FrameKind.call && (this.unreturnedBytes += bytes) >= creditBytes / 4) {
      this.write({ kind: FrameKind.credit, number: this.unreturnedBytes });
      this.unreturnedBytes = 0;
    }
    this.owner.onFrame(kind, number, reader);
  }

  private addCredit(bytes: number): void {
    this.creditBytes += bytes;
    for (const frame of this.unsent) {
      if (this.creditBytes <= 0) return;
      this.withdraw(frame);
      this.write(frame);
    }
  }

  private write({ kind, number, writeFields, payload }: Frame): void {
    const { output } = this;
    const start = output.length;
    if (start === 0) this.clock.afterTask(this.flush);
    output.u32be(0).u8(kind).varint(number);
    writeFields?.(output);
    if (payload !== undefined) output.raw(payload);
    writeU32be(output.bytes, start, output.length - start - lengthBytes);
    if (kind >= FrameKind.call) this.creditBytes -= output.length - start;
  }

  private readonly flush = (): void => {
    if (this.output.length > 0 && !this.isClosed) this.pipe?.write(this.output.copy());
    this.output.reset();
  };

  /** It counts checks, and not time, so that a stall of this process does not end the link. */
  private watch(): void {
    if (this.cancelCheck !== null || this.isClosed) return;
    const check = (): void => {
      this.cancelCheck = null;
      if (!this.owner.isBusy() && this.unsent.size === 0) return void (this.silentChecks = 0);
      if (++this.silentChecks >= checksPerSilence) return this.close();
      if (this.silentChecks > 1 && this.isWelcomed) this.write({ kind: FrameKind.ping, number: 0 });
      this.watch();
    };
    this.cancelCheck = this.clock.setTimer(check, this.owner.silenceMsMax() / checksPerSilence);
  }
}

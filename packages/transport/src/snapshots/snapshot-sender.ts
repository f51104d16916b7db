/**
 * Sends one snapshot to one peer: opens it, offers it, streams it, and resumes after a broken connection.
 */

import { errorMessage } from "@quorate/foundation";
import { varintBytesMax } from "@quorate/foundation/bytes";
import type { Message, NodeId } from "@quorate/raft";
import type { Connection } from "../connections/connection.ts";
import { type DialOutcome, dial } from "../connections/dial.ts";
import type { Environment } from "../connections/environment.ts";
import { redialDelayMs } from "../limits.ts";
import {
  type SnapshotReader,
  type SnapshotSource,
  snapshotChecksumBytesMax,
  snapshotIdBytesMax,
} from "../transport.ts";
import { WireError } from "../transport-error.ts";
import { FrameType, type Unit } from "../wire/frame.ts";
import { Lane, laneName } from "../wire/lane.ts";
import {
  decodePosition,
  decodeSnapshotResult,
  encodePosition,
  encodeSnapshotOffer,
  type SnapshotResultPayload,
} from "../wire/payload.ts";
import { RateLimit } from "./rate-limit.ts";
import { Waker } from "./waker.ts";

/**
 * Snapshots use larger frames than messages: nothing queues behind them, and each frame costs several event-loop
 * iterations.
 */
const chunkParts = 4;

export type SnapshotSenderOptions = {
  readonly peer: NodeId;
  readonly message: Message;
  readonly source: SnapshotSource;
  /** The peer's current addresses; empty if unknown. */
  addresses(): readonly string[];
  onProgress(storedBytes: number, totalBytes: number): void;
  /** Reports the transfer's result. Not called after `cancel`. */
  onResult(ok: boolean): void;
  /** Called when a connection of the transfer has closed. */
  onClosed(connection: Connection): void;
};

export class SnapshotSender {
  private readonly environment: Environment;
  private readonly options: SnapshotSenderOptions;
  private readonly waker: Waker = new Waker();
  private readonly rate: RateLimit;
  private cancelled = false;
  // The connection in use.
  private current: Connection | null = null;
  private resumeFrom: number | null = null;
  private result: SnapshotResultPayload | null = null;
  /** What the peer reported as stored, over all connections. */
  private storedBytes = -1;
  private progressed = false;
  private totalBytes = 0;
  private heardAtMs = 0;

  constructor(environment: Environment, options: SnapshotSenderOptions) {
    this.environment = environment;
    this.options = options;
    this.rate = new RateLimit(environment.limits.snapshotBytesPerSecond, environment.clock.now());
  }

  /** The connection that is open now. */
  get connection(): Connection | null {
    return this.current?.isClosed === false ? this.current : null;
  }

  /** Runs to the end; never rejects. */
  async run(): Promise<void> {
    let failure: string | null;
    try {
      failure = await this.transfer();
    } catch (error) {
      failure = errorMessage(error);
    }
    this.current?.close("local", "the transfer has finished");
    if (this.cancelled) return;
    if (failure !== null) this.fail(failure);
    this.options.onResult(failure === null);
  }

  /** Cancels the transfer without reporting a result. */
  cancel(): void {
    this.cancelled = true;
    this.current?.close("local", "the transfer was replaced or cancelled");
    this.waker.wake();
  }

  private fail(text: string): void {
    this.environment.emit({ kind: "snapshot-failed", peer: this.options.peer, direction: "out", text });
  }

  /** Returns null on success, and otherwise the reason for the failure. */
  private async transfer(): Promise<string | null> {
    const { peer, message, source } = this.options;
    if (message.snapshot === null) return "a MsgSnap without a snapshot";
    const reader = await source.open(peer, message.snapshot);
    try {
      if (
        Buffer.byteLength(reader.id) > snapshotIdBytesMax ||
        reader.checksum.length > snapshotChecksumBytesMax
      ) {
        return `the id or checksum of snapshot ${reader.id} is too long`;
      }
      this.totalBytes = reader.totalBytes;
      return await this.attempts(reader);
    } finally {
      await reader.close();
    }
  }

  private async attempts(reader: SnapshotReader): Promise<string | null> {
    const { limits, random } = this.environment;
    let failures = 0;
    let turn = 0;
    while (!this.cancelled) {
      this.progressed = false;
      const lost = await this.attempt(reader, turn++);
      const result = this.result;
      if (result !== null) return result.ok ? null : `the peer could not store the snapshot: ${result.text}`;
      failures = this.progressed ? 1 : failures + 1;
      if (failures >= limits.snapshotAttemptsMax) return `gave up after ${failures} connections: ${lost}`;
      await this.pause(redialDelayMs(failures, limits, random));
    }
    return "cancelled";
  }

  /** Runs one connection and returns why it closed. `result` shows whether the transfer is finished. */
  private async attempt(reader: SnapshotReader, turn: number): Promise<string> {
    const lost = await this.connect(turn);
    const connection = this.current;
    if (connection === null) return lost;
    const { message, peer } = this.options;
    const { id, totalBytes, checksum } = reader;
    connection.write(FrameType.snapshotOffer, 0, encodeSnapshotOffer({ id, totalBytes, checksum, message }));
    await this.until(() => this.resumeFrom !== null || this.result !== null);
    const offset = this.resumeFrom;
    if (offset !== null && this.result === null && !connection.isClosed) {
      if (offset > totalBytes) throw new Error(`the peer has ${offset} of ${totalBytes} bytes`);
      this.environment.emit({ kind: "snapshot-sending", peer, id, offset, totalBytes });
      await this.stream(connection, reader, offset);
      await this.until(() => this.result !== null);
    }
    const result = this.result;
    if (result?.ok === true) this.environment.emit({ kind: "snapshot-sent", peer, id, totalBytes });
    connection.close("local", "the attempt has finished");
    this.current = null;
    return "the connection was closed";
  }

  private async stream(connection: Connection, reader: SnapshotReader, from: number): Promise<void> {
    const { limits, clock } = this.environment;
    const chunkBytes = Math.min(chunkParts * limits.chunkBytes, limits.frameBytesMax - varintBytesMax);
    let offset = from;
    while (offset < reader.totalBytes) {
      const bytes = await reader.read(offset, Math.min(chunkBytes, reader.totalBytes - offset));
      if (bytes.length === 0 || bytes.length > reader.totalBytes - offset) {
        throw new Error(
          `snapshot ${reader.id} returned ${bytes.length} bytes at ${offset} of ${reader.totalBytes}`,
        );
      }
      const waitMs = this.rate.take(bytes.length, clock.now());
      await this.pause(waitMs);
      await this.until(() => connection.isWritable || this.result !== null);
      if (this.isOver(connection) || this.result !== null) return;
      connection.writePieces(FrameType.snapshotChunk, 0, [encodePosition(offset), bytes]);
      offset += bytes.length;
    }
  }

  /** Waits until a condition holds or the connection closes. Times out if the peer makes no progress. */
  private async until(condition: () => boolean): Promise<void> {
    const { clock, limits } = this.environment;
    const connection = this.current;
    this.heardAtMs = clock.now();
    while (connection !== null && !condition() && !this.isOver(connection)) {
      const leftMs = this.heardAtMs + limits.stallMs - clock.now();
      if (leftMs <= 0) connection.close("silent", `no progress for ${limits.stallMs} ms`);
      else await this.sleep(leftMs);
    }
  }

  private isOver(connection: Connection): boolean {
    return this.cancelled || connection.isClosed;
  }

  /** Waits for `delayMs`, unless the transfer or its connection ends. */
  private async pause(delayMs: number): Promise<void> {
    const { clock } = this.environment;
    const untilMs = clock.now() + delayMs;
    const connection = this.current;
    for (let leftMs = delayMs; leftMs > 0; leftMs = untilMs - clock.now()) {
      if (this.cancelled || connection?.isClosed === true) return;
      await this.sleep(leftMs);
    }
  }

  /** Waits for the next event, for at most `delayMs`. */
  private async sleep(delayMs: number): Promise<void> {
    const cancelTimer = this.environment.clock.setTimer(() => this.waker.wake(), delayMs);
    await this.waker.wait();
    cancelTimer();
  }

  /** Sets `connection`, or returns why it could not. */
  private async connect(turn: number): Promise<string> {
    const addresses = this.options.addresses();
    const address = addresses[turn % Math.max(1, addresses.length)];
    if (address === undefined) return "the peer's address is unknown";
    const { peer } = this.options;
    const cell: { outcome: DialOutcome | null } = { outcome: null };
    const cancelDial = dial(this.environment, { peer, address, lane: Lane.snapshot }, (settled) => {
      cell.outcome = settled;
      if (settled.ok) this.open(settled.connection, settled.rest);
      this.waker.wake();
    });
    while (cell.outcome === null && !this.cancelled) await this.waker.wait();
    if (cell.outcome === null) {
      cancelDial();
      return "cancelled";
    }
    return cell.outcome.ok ? "" : cell.outcome.text;
  }

  private open(connection: Connection, rest: Uint8Array): void {
    this.current = connection;
    this.resumeFrom = null;
    const { peer, lane, direction } = connection.identity;
    connection.start(
      {
        onUnit: (unit) => this.onUnit(unit),
        onWritable: () => {
          this.heardAtMs = this.environment.clock.now();
          this.waker.wake();
        },
        onClosed: (cause, text) => {
          this.options.onClosed(connection);
          this.environment.emit({
            kind: "disconnected",
            peer,
            lane: laneName(lane),
            direction,
            cause,
            text,
          });
          this.waker.wake();
        },
      },
      rest,
    );
    if (this.cancelled) connection.close("local", "the transfer was replaced or cancelled");
  }

  private onUnit(unit: Unit): void {
    this.heardAtMs = this.environment.clock.now();
    if (unit.type === FrameType.snapshotResume) {
      this.resumeFrom = decodePosition(unit.payload);
      this.noteStored(this.resumeFrom);
    } else if (unit.type === FrameType.snapshotProgress) {
      this.noteStored(decodePosition(unit.payload));
    } else if (unit.type === FrameType.snapshotResult) {
      this.result = decodeSnapshotResult(unit.payload);
    } else {
      throw new WireError("forbidden", `frame type ${unit.type} on a snapshot's connection`);
    }
    this.waker.wake();
  }

  private noteStored(storedBytes: number): void {
    if (storedBytes <= this.storedBytes) return;
    this.progressed = this.storedBytes >= 0;
    this.storedBytes = storedBytes;
    this.options.onProgress(storedBytes, this.totalBytes);
  }
}

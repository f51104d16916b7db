/**
 * A log destination: a file descriptor that is written in order and asynchronously. One write is in flight at a time, and later
 * lines form the next write. Lines beyond the limit are dropped and counted, so a slow reader costs neither memory nor time.
 */

import { close, closeSync, constants, openSync, write, writeSync } from "node:fs";

/** Bytes that wait for one sink at most. */
const queuedBytesMax = 8 * 1024 * 1024;
/** The delay before a write to a full pipe is retried. */
const retryMs = 20;

/**
 * Opens a path for appending. If it is a pipe, a reader that has stalled or gone must block neither this call nor a write: the
 * process cannot exit while a thread is blocked in one. @throws the system's error, `ENXIO` for a pipe without a reader
 */
function openNonBlocking(path: string): number {
  const { O_WRONLY, O_APPEND, O_CREAT, O_NONBLOCK } = constants;
  return openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK, 0o600);
}

/** At the start a named pipe's reader is waited for. */
function openFirst(path: string): number {
  const waited = openSync(path, "a", 0o600);
  try {
    return openNonBlocking(path);
  } finally {
    closeSync(waited);
  }
}

/** Writes lines to one target. */
export class LogSink {
  /** Lines dropped since the count was last read. */
  private dropped = 0;
  private fd: number;
  private readonly path: string | null;
  private queue: Buffer[] = [];
  private queuedBytes = 0;
  /** The data being written, or null. */
  private current: Buffer | null = null;
  private drained: (() => void)[] = [];

  /** `target`: a descriptor that is open, or a file to append to. @throws the system's error */
  constructor(target: number | string) {
    this.path = typeof target === "string" ? target : null;
    this.fd = typeof target === "string" ? openFirst(target) : target;
  }

  write(text: string): void {
    const bytes = Buffer.from(text);
    if (this.queuedBytes + bytes.length > queuedBytesMax) {
      this.dropped += 1;
      return;
    }
    this.queue.push(bytes);
    this.queuedBytes += bytes.length;
    if (this.current === null) this.writeNext();
  }

  /** How many lines were dropped since the last call. */
  takeDropped(): number {
    const { dropped } = this;
    this.dropped = 0;
    return dropped;
  }

  /** Resolves when everything up to now is written, or can never be. */
  drain(): Promise<void> {
    if (this.current === null) return Promise.resolve();
    return new Promise((resolve) => {
      this.drained.push(resolve);
    });
  }

  /** Writes the queued lines synchronously, before an immediate exit. A write in flight may complete after them. */
  flushNow(): void {
    try {
      for (const bytes of this.queue.splice(0)) writeSync(this.fd, bytes);
    } catch {
      // The reader is gone or stalled, and the error cannot be reported anywhere.
    }
  }

  /** Reopens the file by its name, after log rotation. */
  reopen(): void {
    if (this.path === null) return;
    let fd: number;
    try {
      fd = openNonBlocking(this.path);
    } catch {
      // The old file still takes lines.
      return;
    }
    const old = this.fd;
    this.fd = fd;
    // The write in flight uses the old descriptor. A network file system may report a failed write only on close; the
    // member keeps running.
    void this.drain().then(() => close(old, () => undefined));
  }

  private writeNext(): void {
    if (this.queue.length === 0) {
      this.current = null;
      for (const resolve of this.drained.splice(0)) resolve();
      return;
    }
    // The bytes in flight still count.
    this.current = Buffer.concat(this.queue);
    this.queue = [];
    this.writeCurrent(this.current, this.fd);
  }

  /** Writes the rest of the current bytes to the descriptor that they began in: a line is never torn between files. */
  private writeCurrent(rest: Buffer, fd: number): void {
    write(fd, rest, (error, written) => {
      if (error?.code === "EAGAIN") {
        setTimeout(() => this.writeCurrent(rest, fd), retryMs);
        return;
      }
      if (error === null && written < rest.length) {
        this.writeCurrent(rest.subarray(written), fd);
        return;
      }
      // The reader is gone, or the disk is full; the member continues without this log.
      if (error !== null) this.dropped += 1;
      this.queuedBytes -= this.current?.length ?? 0;
      this.writeNext();
    });
  }
}

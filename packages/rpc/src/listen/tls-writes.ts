/**
 * Node keeps the buffer of a TLS connection's largest write for as long as that is open, outside of V8's statistics. One large event for
 * a thousand watchers would so fill a small container. Some connections get such a buffer, and the others write a record at a time.
 */

/* oxlint-disable eslint/no-underscore-dangle -- the methods that implement a stream of Node */

import type { Socket } from "node:net";
import type { MemoryBudget } from "@quorate/budget";

/** The most that a TLS record holds (RFC 8446 §5.1). */
const recordBytes = 16 * 1024;
/** What a connection with large writes may keep. */
const keptBytes = 512 * 1024;

type Chunk = { readonly chunk: Uint8Array | string; readonly encoding: BufferEncoding };
type Done = (error?: Error | null) => void;

/** Call before the first write. */
export function limitTlsWrites(socket: Socket, { pool, shares }: MemoryBudget): void {
  const [write, writeAll] = [socket._write.bind(socket), socket._writev?.bind(socket)];
  if (writeAll === undefined) return;
  let hasBuffer = false;
  const mayWrite = (bytes: number): boolean => {
    if (hasBuffer || bytes <= recordBytes || socket.destroyed) return true;
    if (pool.tlsBuffers * keptBytes >= shares.totalBytes / 4) return false;
    pool.tlsBuffers++;
    socket.once("close", () => pool.tlsBuffers--);
    return (hasBuffer = true);
  };
  const writeRecords = (chunks: readonly Chunk[], done: Done): void => {
    const records = recordsOf(chunks);
    const next: Done = (error) => {
      const record = error ? undefined : records.next().value;
      if (record === undefined) done(error);
      else writeAll(record, next);
    };
    next();
  };
  socket._write = (chunk: Chunk["chunk"], encoding, done) =>
    mayWrite(chunk.length) ? write(chunk, encoding, done) : writeRecords([{ chunk, encoding }], done);
  socket._writev = (chunks: Chunk[], done) =>
    mayWrite(chunks.reduce((sum, { chunk }) => sum + chunk.length, 0))
      ? writeAll(chunks, done)
      : writeRecords(chunks, done);
}

function* recordsOf(chunks: readonly Chunk[]): Generator<Chunk[], undefined> {
  let [record, leftBytes]: [Chunk[], number] = [[], recordBytes];
  for (const { chunk, encoding } of chunks) {
    for (let rest = typeof chunk === "string" ? Buffer.from(chunk, encoding) : chunk; rest.length > 0;) {
      const piece = rest.subarray(0, leftBytes);
      record.push({ chunk: piece, encoding });
      rest = rest.subarray(piece.length);
      leftBytes -= piece.length;
      if (leftBytes > 0) continue;
      yield record;
      [record, leftBytes] = [[], recordBytes];
    }
  }
  if (record.length > 0) yield record;
}

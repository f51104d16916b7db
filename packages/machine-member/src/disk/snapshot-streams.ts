/**
 * Adapts Node's streams to the readers and writers of snapshots, whose methods are synchronous.
 */

import { PassThrough, type Readable } from "node:stream";
import { toError } from "@quorate/foundation";
import type { PacedWriter, SnapshotReader } from "@quorate/foundation/state-machine";

const chunkBytesMax = 1024 * 1024;

/** Reads the chunks that `opening` resolves to. `onClose` is called once, when the reader is closed. */
export function streamReader(
  opening: Promise<AsyncIterable<Uint8Array>>,
  onClose: () => void,
): SnapshotReader {
  const opened = opening.then((chunks) => chunks[Symbol.asyncIterator]());
  opened.catch(() => undefined);
  let rest: Uint8Array | Error | null = new Uint8Array(0);
  return {
    next() {
      if (rest instanceof Error) throw rest;
      const chunk = rest?.subarray(0, chunkBytesMax) ?? null;
      rest = rest?.subarray(chunkBytesMax) ?? null;
      return chunk;
    },
    async wait() {
      try {
        const step = await (await opened).next();
        rest = step.done === true ? null : step.value;
      } catch (error) {
        rest = toError(error);
      }
    },
    close() {
      void opened
        .then((iterator) => iterator.return?.())
        .catch(() => undefined)
        .then(onClose);
    },
  };
}

/** Feeds `consume`, which has resolved before the writer may finish. */
export function streamWriter(
  consume: (stream: Readable) => Promise<void>,
  onEnd: PacedWriter["finish"],
): PacedWriter {
  const stream = new PassThrough({ highWaterMark: chunkBytesMax }).on("error", () => undefined);
  const consumed = consume(stream).then(() => null, toError);
  let failure: Error | null = null;
  let resume: (error: Error | null) => void = () => undefined;
  const proceed = (): void => {
    const done = resume;
    resume = () => undefined;
    done(failure);
  };
  stream.on("drain", proceed);
  void consumed.then((error) => {
    failure = error;
    proceed();
  });
  return {
    write: (chunk) => void stream.write(Buffer.from(chunk)),
    settle(isLast, done) {
      if (isLast) stream.end();
      // A stream that its consumer has destroyed takes no more, and the consumer's error follows.
      // oxlint-disable-next-line promise/no-callback-in-promise -- the writer's contract has a callback
      if (isLast || stream.destroyed) void consumed.then(done);
      else if (failure === null && stream.writableNeedDrain) resume = done;
      else done(failure);
    },
    finish: onEnd,
    abort() {
      stream.destroy(new Error("the restore was cancelled"));
      void consumed.then(() => onEnd());
    },
  };
}

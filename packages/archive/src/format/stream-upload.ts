/**
 * Uploads a snapshot or a copy of the registry in the background, while segments keep being archived. Its end stays in memory until the
 * uploader puts it into a record.
 */

import { toError } from "@quorate/foundation";
import type { Head } from "./head.ts";
import type { Objects } from "./objects.ts";
import { encodeHeader, keyOf, type Mark, partKey, type RecordName } from "./records.ts";

export const partBytes = 2 * 1024 * 1024;
/** Parts that no record refers to are deleted at twice this age, so no upload may take longer. */
export const uploadMsMax = 12 * 3_600_000;

/** What is uploaded, and the state that it holds. */
export type StreamSource = {
  readonly mark: Mark;
  readonly term: number;
  readonly chunks: AsyncIterable<Uint8Array>;
};

export type UploadedStream = Omit<StreamSource, "chunks"> & {
  readonly parts: number;
  readonly bytes: number;
  readonly end: Uint8Array;
};

/** Uploads the record that follows a head's last one, and returns the head that leads to it. */
export function appendRecord(
  objects: Objects,
  head: Head,
  name: Omit<RecordName, "sequence" | "generation" | "previous">,
  body: readonly Uint8Array[],
): Promise<Head> {
  const sequence = head.last.sequence + 1;
  const key = keyOf({ ...name, sequence, generation: head.generation, previous: head.last.id });
  return objects.write(key, body).then(() => ({ ...head, last: { sequence, id: name.id } }));
}

export class StreamUpload {
  readonly id: string;
  readonly startedAtMs: number;
  /** Null while it is in progress. */
  outcome: UploadedStream | Error | null = null;
  /** Never rejects. */
  readonly ended: Promise<void>;
  private readonly objects: Objects;
  private readonly aborting = new AbortController();

  constructor(objects: Objects, open: (signal: AbortSignal) => Promise<StreamSource>) {
    this.objects = objects;
    this.id = objects.newId();
    this.startedAtMs = Math.floor(objects.host.wallNow());
    this.ended = open(this.aborting.signal)
      .then((source) => this.upload(source))
      .catch(toError)
      .then((outcome) => void (this.outcome = outcome));
  }

  /** The result, if the upload is complete. */
  get uploaded(): UploadedStream | null {
    return this.outcome instanceof Error ? null : this.outcome;
  }

  /** Puts the end of the stream into a record; see {@link appendRecord}. */
  record(
    head: Head,
    kind: "snapshot" | "registry",
    { mark: { index, revision, atMs, digest }, term, parts, bytes, end }: UploadedStream,
  ): Promise<Head> {
    const { objects, startedAtMs } = this;
    // An earlier attempt may have stored this stream after other records, and a link must not lead to that one.
    const id = `${this.id}_${objects.newId()}`;
    const header = encodeHeader({ startedAtMs, parts, bytes, cluster: head.cluster, term, digest });
    return appendRecord(objects, head, { kind, first: index, index, revision, atMs, id }, [header, end]);
  }

  abort(): void {
    this.aborting.abort(new Error("the upload was cancelled"));
  }

  private async upload({ chunks, ...state }: StreamSource): Promise<UploadedStream> {
    const { objects, id, startedAtMs } = this;
    const { signal } = this.aborting;
    const buffer = Buffer.allocUnsafeSlow(partBytes);
    let parts = 0;
    let filled = 0;
    for await (const chunk of chunks) {
      signal.throwIfAborted();
      for (let at = 0; at < chunk.length;) {
        const piece = chunk.subarray(at, at + partBytes - filled);
        buffer.set(piece, filled);
        at += piece.length;
        filled += piece.length;
        if (filled < partBytes) continue;
        const key = partKey(startedAtMs, id, parts++);
        await objects.retrying(() => objects.write(key, [buffer]), signal);
        filled = 0;
      }
    }
    return { ...state, parts, bytes: parts * partBytes + filled, end: buffer.subarray(0, filled) };
  }
}

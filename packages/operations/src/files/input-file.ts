/**
 * Large inputs that are read more than once, such as snapshots and exports. They may be files, pipes or streams, and may be
 * compressed with gzip.
 */

import { createReadStream, createWriteStream } from "node:fs";
import { mkdtemp, open, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Readable, Transform } from "node:stream";
import { pipeline } from "node:stream/promises";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";

/** The path of a file or pipe, or a stream with a name for error messages. The contents may be compressed with gzip. */
export type FileInput = string | { readonly name: string; readonly stream: Readable };

/**
 * Calls `use` with the path of a regular, uncompressed file that has the contents of `input`. That is the input itself if possible,
 * and otherwise a temporary copy, which is removed afterwards and never named in an error.
 * @throws OperationError if the copy fails; whatever `use` throws
 */
export async function withRegularFile<Value>(
  input: FileInput,
  signal: AbortSignal,
  use: (path: string) => Promise<Value>,
): Promise<Value> {
  const isPath = typeof input === "string";
  const name = isPath ? input : input.name;
  const found = isPath ? await stat(input).catch(() => null) : null;
  if (found?.isDirectory() === true) throw new OperationError("io", `${name} is a directory; name a file`);
  const isStream = !isPath || found?.isFile() === false;
  if (!isStream && !(await isCompressed(name))) return use(name);
  const folder = await mkdtemp(join(tmpdir(), "quorate-input-"));
  let copy = name;
  try {
    try {
      if (isStream) {
        copy = join(folder, "received");
        const stream = isPath ? createReadStream(input) : input.stream;
        await pipeline(stream, checkStart(), createWriteStream(copy, { mode: 0o600 }), { signal });
      }
      if (await isCompressed(copy)) {
        const { createGunzip } = await import("node:zlib");
        const compressed = createReadStream(copy);
        copy = join(folder, "decompressed");
        await pipeline(compressed, createGunzip(), checkStart(), createWriteStream(copy, { mode: 0o600 }), {
          signal,
        });
      }
    } catch (cause) {
      const text = `${name} could not be read into a temporary file in ${tmpdir()}: ${messageOf(cause)}`;
      throw new OperationError("io", text, { cause });
    }
    return await use(copy);
  } catch (error) {
    if (error instanceof Error) error.message = error.message.replaceAll(copy, () => name);
    throw error;
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

const headBytes = 64 * 1024;
/** The offsets and bytes that mark gzip, a snapshot of Quorate, and one of etcd. */
const magics = [
  [0, "\x1f\x8b"],
  [0, "QSNP"],
  [16, "\xed\xda\x0c\xed"],
] as const;

/** Rejects a stream that is neither a snapshot nor an export, so that an endless one does not fill the disk. */
function checkStart(): Transform {
  let head = "";
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      if (head.length >= headBytes) return done(null, chunk);
      head += chunk.toString("latin1");
      const isExport = head.includes("quorate-export");
      const isExpected = isExport || magics.some(([offset, magic]) => head.startsWith(magic, offset));
      if (isExpected || head.length < headBytes) done(null, chunk);
      else
        done(new Error("it is neither a snapshot nor an export in UTF-8; check that it is the right input"));
    },
  });
}

/** A regular file that is open for reading. `read` returns the number of bytes read, which is 0 at the end. */
export type OpenInput = {
  read(buffer: Uint8Array, position: number): Promise<number>;
  close(): Promise<void>;
};

/** Opens a regular file. @throws an error of `node:fs` */
export async function openInput(path: string): Promise<OpenInput> {
  const handle = await open(path, "r");
  return {
    read: async (buffer, position) => (await handle.read(buffer, 0, buffer.length, position)).bytesRead,
    close: () => handle.close(),
  };
}

/** False for a file that cannot be opened: its reader reports that. */
async function isCompressed(path: string): Promise<boolean> {
  const file = await open(path, "r").catch(() => null);
  if (file === null) return false;
  try {
    const { buffer } = await file.read(Buffer.alloc(2), 0, 2, 0);
    return buffer.readUInt16BE() === 0x1f8b;
  } finally {
    await file.close();
  }
}

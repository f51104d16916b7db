/**
 * Finds log files and reads their lines: files, folders and pipes, compressed or not, in UTF-8.
 */

import { createReadStream, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { pipeline, Readable, type Transform } from "node:stream";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { notUtf8Text } from "@quorate/foundation/bounded-read";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";

/** The first bytes of compressed files. */
const packings: readonly (readonly [begin: readonly number[], unpack: () => Transform])[] = [
  [[0x1f, 0x8b], createGunzip],
  [[0x28, 0xb5, 0x2f, 0xfd], createZstdDecompress],
];

/** The first bytes of formats that Node cannot unpack, and the program that can. */
const otherPackings: readonly (readonly [begin: readonly number[], program: string])[] = [
  [[0xfd, 0x37, 0x7a, 0x58], "xz -dc"],
  [[0x42, 0x5a, 0x68], "bzip2 -dc"],
  [[0x50, 0x4b, 0x03, 0x04], "unzip -p"],
  [[0x4c, 0x50, 0x4b, 0x53], "journalctl --file"],
];

/** The given files, and those in the given folders that may be logs. @throws CommandFailure if one does not exist */
export function findLogs(given: readonly string[]): readonly string[] {
  const paths = given.flatMap((path) => {
    if (path === "-") return [path];
    // A comma-separated list, unless a file has that name.
    if (!existsSync(path) && path.includes(","))
      return findLogs(path.split(",").filter((part) => part !== ""));
    if (!existsSync(path)) throw badArguments(`there is no file ${path}`);
    if (!statSync(path).isDirectory()) return [path];
    const names = readdirSync(path, { recursive: true, withFileTypes: true })
      .filter(({ name }) =>
        /\.(?:log|txt|json|out|err|gz|zst)$|\.log|^(?:stdout|stderr|syslog|messages)/i.test(name),
      )
      .map((entry) => join(entry.parentPath, entry.name))
      // Follows links, of which a Kubernetes node's log folder consists.
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true);
    if (names.length === 0) throw badArguments(`there are no logs in the directory ${path}`);
    return names.sort();
  });
  return [...new Set(paths)];
}

/**
 * Reads a file (`-`: standard input) and passes its lines to `take`, without their line endings. `onBytes` reports how much more of
 * the file was read. Rejects with a CommandFailure.
 */
export async function readLines(
  path: string,
  stdin: () => Readable,
  take: (line: string) => void,
  onBytes: (bytes: number) => void,
): Promise<void> {
  try {
    const source = path === "-" ? stdin() : createReadStream(path);
    const { head, all } = await peek(await unpacked(counted(source, onBytes)));
    // The splitter drops zero bytes, and would hide those between the letters of UTF-16.
    if (/[^\0]\0{1,3}[^\0]/.test(String.fromCharCode(...head.subarray(0, 64)))) throw new Error(notUtf8Text);
    const decoder = new TextDecoder();
    const splitter = new LineSplitter(take);
    for await (const bytes of all) splitter.write(decoder.decode(bytes, { stream: true }));
    splitter.write(`${decoder.decode()}\n`);
  } catch (error) {
    throw new CommandFailure(clientExitCode.io, `${path} cannot be read: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

type Chunks = AsyncIterable<Uint8Array>;

async function* counted(source: Chunks, onBytes: (bytes: number) => void): Chunks {
  for await (const bytes of source) {
    onBytes(bytes.length);
    yield bytes;
  }
}

async function unpacked(source: Chunks): Promise<Chunks> {
  const { head, all } = await peek(source);
  const begins = ([magic]: readonly [readonly number[], unknown]): boolean =>
    magic.every((byte, at) => head[at] === byte);
  const program = otherPackings.find(begins)?.[1];
  if (program !== undefined)
    throw new Error(`it is not text; pipe the output of ${program} FILE into --logs -`);
  const unpack = packings.find(begins)?.[1];
  // An error destroys the last stream, and so reaches its reader.
  return unpack === undefined ? all : pipeline(Readable.from(all), unpack(), () => undefined);
}

/** The first eight bytes or more, and everything. A pipe can be read only once, and may deliver a byte at a time. */
async function peek(source: Chunks): Promise<{ readonly head: Uint8Array; readonly all: Chunks }> {
  const chunks = source[Symbol.asyncIterator]();
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < 8) {
    const next = await chunks.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  async function* all(): Chunks {
    yield head;
    yield* { [Symbol.asyncIterator]: () => chunks };
  }
  return { head, all: all() };
}

/** The rest of a longer line is dropped, so that a file without line endings does not fill the memory. */
const lineCharactersMax = 1024 * 1024;

/** Splits text into lines. */
class LineSplitter {
  private readonly take: (line: string) => void;
  private rest = "";
  private ending: "\n" | "\r" | null = null;

  constructor(take: (line: string) => void) {
    this.take = take;
  }

  write(chunk: string): void {
    // logrotate's copytruncate and power failures leave runs of zeros.
    const text = chunk.includes("\0") ? chunk.replaceAll(/\0+/g, "") : chunk;
    if (text.includes("\n")) this.ending ??= "\n";
    else if (this.ending === null && /\r./.test(text)) this.ending = "\r";
    const lines = text.split(this.ending === "\r" ? /[\r\n]/ : "\n");
    for (const [at, part] of lines.entries()) {
      this.rest += part.slice(0, lineCharactersMax - this.rest.length);
      if (at === lines.length - 1) return;
      this.take(this.rest);
      this.rest = "";
    }
  }
}

/**
 * Logs from files and pipes, as they lie around: packed or not, in any encoding that says what it is, or whole folders of them.
 */

import { createReadStream, existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { pipeline, Readable, type Transform } from "node:stream";
import { TextDecoder } from "node:util";
import { createGunzip, createZstdDecompress } from "node:zlib";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";

/** How packed files begin. */
const packings: readonly (readonly [begin: readonly number[], unpack: () => Transform])[] = [
  [[0x1f, 0x8b], createGunzip],
  [[0x28, 0xb5, 0x2f, 0xfd], createZstdDecompress],
];

/** The files that were named: of a folder all that may be logs. @throws CommandFailure for one that there is not */
export function findLogs(given: readonly string[]): readonly string[] {
  const paths = given.flatMap((path) => {
    if (path === "-") return [path];
    // A list with commas, unless a file is called so.
    if (!existsSync(path) && path.includes(","))
      return findLogs(path.split(",").filter((part) => part !== ""));
    if (!existsSync(path)) throw badArguments(`there is no file ${path}`);
    if (!statSync(path).isDirectory()) return [path];
    const names = readdirSync(path, { recursive: true, withFileTypes: true })
      .filter(({ name }) => /\.(?:log|txt|json|out|err|gz|zst)$|\.log|^(?:stdout|stderr)/i.test(name))
      .map((entry) => join(entry.parentPath, entry.name))
      // Follows links, of which a Kubernetes node's log folder consists.
      .filter((file) => statSync(file, { throwIfNoEntry: false })?.isFile() === true);
    if (names.length === 0) throw badArguments(`there are no logs in the folder ${path}`);
    return names.sort();
  });
  return [...new Set(paths)];
}

/** Reads a file (`-`: standard input) and hands on its lines, without their ends. Rejects with a CommandFailure. */
export async function readLines(path: string, stdin: Readable, take: (line: string) => void): Promise<void> {
  try {
    const source = path === "-" ? stdin : createReadStream(path, { highWaterMark: 256 * 1024 });
    const { head, all } = await peek(await unpacked(source));
    const decoder = new TextDecoder(encodingOf(head));
    let rest = "";
    for await (const bytes of all) rest = split(rest + decoder.decode(bytes, { stream: true }), take);
    rest = split(rest + decoder.decode(), take);
    if (rest !== "") take(rest);
  } catch (error) {
    throw new CommandFailure(clientExitCode.io, `${path} cannot be read: ${messageOf(error)}`, {
      cause: error,
    });
  }
}

type Chunks = AsyncIterable<Uint8Array>;

async function unpacked(source: Chunks): Promise<Chunks> {
  const { head, all } = await peek(source);
  const unpack = packings.find(([magic]) => magic.every((byte, at) => head[at] === byte))?.[1];
  // An error destroys the last stream, and so reaches its reader.
  return unpack === undefined ? all : pipeline(Readable.from(all), unpack(), () => undefined);
}

/** The first four bytes or more, and everything. A pipe can be read only once, and may deliver a byte at a time. */
async function peek(source: Chunks): Promise<{ readonly head: Uint8Array; readonly all: Chunks }> {
  const chunks = source[Symbol.asyncIterator]();
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < 4) {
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

/** By the mark at its beginning; without one it is UTF-8. */
function encodingOf(bytes: Uint8Array): string {
  if (bytes[0] === 0xff && bytes[1] === 0xfe) return "utf-16le";
  return bytes[0] === 0xfe && bytes[1] === 0xff ? "utf-16be" : "utf-8";
}

/** Hands on the whole lines; gives what is left of the last one. */
function split(text: string, take: (line: string) => void): string {
  let from = 0;
  for (let to = text.indexOf("\n"); to >= 0; to = text.indexOf("\n", from)) {
    take(text.slice(from, to));
    from = to + 1;
  }
  return text.slice(from);
}

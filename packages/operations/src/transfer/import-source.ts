/**
 * The source of an import: a running cluster at one revision, or an export file. Both can be read a second time, for verification.
 */

import { createHash } from "node:crypto";
import { StringDecoder } from "node:string_decoder";
import { getHeapStatistics } from "node:v8";
import { toWireRange } from "@quorate/client";
import { notUtf8Text } from "@quorate/foundation/bounded-read";
import { startsWith } from "@quorate/foundation/bytes";
import { InputLimitError, inputBytesMax, lineLimiter } from "@quorate/foundation/input-limits";
import { type OpenInput, openInput } from "../files/input-file.ts";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf } from "../text.ts";
import { type ExportHeader, type ExportLine, type ExportRecord, parseLine } from "./export-format.ts";
import { grantedSeconds } from "./export-keys.ts";
import { readKeyPages } from "./key-pages.ts";
import { type FoundMachine, MachineFinder } from "./machine-finder.ts";
import { PrimitiveFinder } from "./primitive-finder.ts";

/** What the keys of a source belong to. */
export type Survey = { readonly machines: readonly FoundMachine[]; readonly primitives: PrimitiveFinder };

/** Where an import reads from. */
export type ImportSource = {
  readonly revision: number;
  readonly clusterId: bigint;
  /** The cluster, if the source is one. */
  readonly client: RpcClient | null;
  /** The prefix to which the export or the import is limited. */
  readonly prefix: Uint8Array;
  /** The number of keys that {@link pages} yields. */
  readonly keys: number;
  /** The granted TTL of a lease, in seconds; 0 if it has expired. */
  leaseSeconds(id: bigint): Promise<number>;
  /** The keys in ascending order. */
  pages(): AsyncIterable<readonly ExportRecord[]>;
  survey(signal: AbortSignal): Promise<Survey>;
  close(): Promise<void>;
};

const pageRecords = 1000;
const pageBytes = 4 * 1024 * 1024;

/** Opens a cluster at its current revision. */
export async function openClusterSource(client: RpcClient, prefix: Uint8Array): Promise<ImportSource> {
  const range = toWireRange({ prefix });
  const first = await readKeyPages(client, range, 0).next();
  if (first.done === true) throw new Error("there is always a page");
  const { revision, clusterId, count } = first.value;
  const seconds = new Map<bigint, Promise<number>>();
  return {
    revision,
    clusterId,
    client,
    prefix,
    keys: count,
    leaseSeconds(id) {
      return seconds.getOrInsertComputed(id, () => grantedSeconds(client, id));
    },
    async *pages() {
      for await (const page of readKeyPages(client, range, revision)) yield page.kvs;
    },
    async survey(signal) {
      const finder = new MachineFinder();
      const primitives = new PrimitiveFinder();
      for await (const page of readKeyPages(client, { ...range, keysOnly: true }, revision)) {
        signal.throwIfAborted();
        for (const record of page.kvs) {
          finder.note(record);
          primitives.note(record);
        }
      }
      for (const { key } of finder.machines().flatMap(({ ends }) => ends))
        for await (const page of readKeyPages(client, toWireRange({ key }), revision))
          for (const record of page.kvs) finder.note(record);
      return { machines: finder.machines(), primitives };
    },
    async close() {},
  };
}

/** An open file. It stays the same while it is read three times, even if a new export takes its name. */
type ExportFile = { readonly path: string; readonly handle: OpenInput; readonly signal: AbortSignal };

/** Opens a regular file and validates all of it. Throws an OperationError that names the line. */
export async function openFileSource(
  path: string,
  prefix: Uint8Array,
  signal: AbortSignal,
  open: typeof openInput = openInput,
): Promise<ImportSource> {
  const handle = await open(path).catch((cause: unknown) => {
    throw new OperationError("io", `${path}: ${messageOf(cause)}`, { cause });
  });
  const file = { path, handle, signal };
  try {
    const { header, leases, keys, survey } = await checkFile(file, prefix);
    return {
      revision: header.revision,
      clusterId: header.clusterId,
      client: null,
      prefix: header.prefix.length > prefix.length ? header.prefix : prefix,
      keys,
      leaseSeconds: async (id) => leases.get(id) ?? 0,
      pages: () => filePages(file, prefix),
      survey: async () => survey,
      close: () => handle.close(),
    };
  } catch (error) {
    await handle.close();
    throw error;
  }
}

async function* filePages(
  file: ExportFile,
  prefix: Uint8Array,
): AsyncGenerator<readonly ExportRecord[], void, undefined> {
  let page: ExportRecord[] = [];
  let bytes = 0;
  for await (const lines of readLines(file))
    for (const { line } of lines) {
      if (line.kind !== "record" || !startsWith(line.record.key, prefix)) continue;
      page.push(line.record);
      bytes += line.record.key.length + line.record.value.length;
      if (page.length < pageRecords && bytes < pageBytes) continue;
      yield page;
      page = [];
      bytes = 0;
    }
  yield page;
}

type CheckedFile = {
  readonly header: ExportHeader;
  readonly leases: ReadonlyMap<bigint, number>;
  readonly keys: number;
  readonly survey: Survey;
};

async function checkFile(file: ExportFile, prefix: Uint8Array): Promise<CheckedFile> {
  const { path } = file;
  const hash = createHash("sha256");
  const leases = new Map<bigint, number>();
  const finder = new MachineFinder();
  const primitives = new PrimitiveFinder();
  let header: ExportHeader | null = null;
  let all = 0;
  let wanted = 0;
  let end: Extract<ExportLine, { kind: "end" }> | null = null;
  for await (const lines of readLines(file))
    for (const { line, text, number } of lines) {
      if (end !== null)
        throw new OperationError(
          "invalid-input",
          `${path}: line ${number}: unexpected data after the final line`,
        );
      if ((header === null) !== (line.kind === "header")) {
        throw new OperationError(
          "invalid-input",
          `${path}: line ${number}: ${header === null ? "the header is missing" : "a second header"}`,
        );
      }
      if (line.kind === "end") {
        end = line;
        continue;
      }
      hash.update(`${text}\n`);
      if (line.kind === "header") header = line.header;
      else if (line.kind === "lease") leases.set(line.id, line.ttlSeconds);
      else {
        all += 1;
        if (!startsWith(line.record.key, prefix)) continue;
        wanted += 1;
        finder.note(line.record);
        primitives.note(line.record);
      }
    }
  if (header === null || end === null || end.keys !== all) {
    throw new OperationError(
      "invalid-input",
      `${path}: the export is incomplete: its last line is missing or has a different key count; export again`,
    );
  }
  if (end.sha256.toLowerCase() !== hash.digest("hex"))
    throw new OperationError(
      "invalid-input",
      `${path}: the content does not match the SHA-256 in the last line`,
    );
  return { header, leases, keys: wanted, survey: { machines: finder.machines(), primitives } };
}

type NumberedLine = { readonly line: ExportLine; readonly text: string; readonly number: number };

/** A server can be set to accept larger values, so the limit rises with the heap, up to what a string holds. */
function lineLengthMax(): number {
  const mebibytes = Math.min(511, Math.floor(getHeapStatistics().heap_size_limit / 2 ** 20 / 8));
  return Math.max(inputBytesMax.exportLine, mebibytes * 2 ** 20);
}

async function* readText({ handle, signal }: ExportFile): AsyncGenerator<string, void, undefined> {
  const buffer = Buffer.alloc(256 * 1024);
  // Not fatal: the checksum covers every character, and an error of the parser names its line.
  const decoder = new StringDecoder();
  const checkLines = lineLimiter(lineLengthMax());
  for (let position = 0; ;) {
    signal.throwIfAborted();
    const bytesRead = await handle.read(buffer, position);
    position += bytesRead;
    const text = bytesRead > 0 ? decoder.write(buffer.subarray(0, bytesRead)) : decoder.end();
    checkLines(text);
    yield text;
    if (bytesRead === 0) return;
  }
}

/** Yields the whole lines of each read. A line ends with LF, CR LF or CR, or with the file. */
async function* splitLines(file: ExportFile): AsyncGenerator<readonly string[], void, undefined> {
  let rest = "";
  let isAfterReturn = false;
  try {
    for await (const text of readText(file)) {
      if (text === "") continue;
      const fresh: string = isAfterReturn && text.startsWith("\n") ? text.slice(1) : text;
      isAfterReturn = text.endsWith("\r");
      const lines = fresh.split(fresh.includes("\r") ? /\r\n?|\n/ : "\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      yield lines;
    }
  } catch (cause) {
    if (cause instanceof OperationError) throw cause;
    throw new OperationError(
      cause instanceof InputLimitError ? "invalid-input" : "io",
      `${file.path}: ${messageOf(cause)}`,
      { cause },
    );
  }
  yield [rest];
}

/**
 * Yields the lines of each read, which are parsed as they are taken. Blank lines, and spaces around a line, are ignored and do
 * not count for the checksum.
 */
async function* readLines(file: ExportFile): AsyncGenerator<Iterable<NumberedLine>, void, undefined> {
  let number = 0;
  function* parse(lines: readonly string[]): Generator<NumberedLine, void, undefined> {
    for (const saved of lines) {
      number += 1;
      const text = saved.trim();
      if (text !== "") yield { line: parseNumbered(file.path, text, number), text, number };
    }
  }
  for await (const lines of splitLines(file)) yield parse(lines);
}

function parseNumbered(path: string, text: string, number: number): ExportLine {
  try {
    return parseLine(text);
  } catch (cause) {
    const code = number === 1 ? "not-an-export" : "invalid-input";
    throw new OperationError(
      code,
      `${path}: line ${number}: ${/[\0\ufffd]/.test(text) ? notUtf8Text : messageOf(cause)}`,
    );
  }
}

/**
 * Loads a CommonJS script with a code cache that includes its functions. Node's compile cache holds only a file's top level, so
 * every function would be compiled at every start.
 *
 * The cache is one file in the directory of Node's compile cache, and is disabled with it. V8 checks only its own version, its flags
 * and the script's length, so the file ends with a CRC-32 of the script and the code.
 */

import type { Script } from "node:vm";

// An import statement would also load what these modules defer.
const fs = process.getBuiltinModule("node:fs");
const modules = process.getBuiltinModule("node:module");
const { fileURLToPath } = process.getBuiltinModule("node:url");

const checksumBytes = 4;

/**
 * Runs an ASCII script and returns its exports. If it has no valid cache, it gets a function `saveScriptCache`, whose first call writes one.
 * @param variant uses that run different parts of the script each have a cache, under this name
 */
export function loadScript(url: URL, variant: string): unknown {
  const path = fileURLToPath(url);
  const require = modules.createRequire(path);
  const folder = modules.getCompileCacheDir?.();
  if (typeof folder !== "string") return require(path);
  const { crc32 } = process.getBuiltinModule("node:zlib");
  const vm = process.getBuiltinModule("node:vm");
  const source = readAsFunction(path);
  const seed = crc32(source);
  const file = `${folder}/quorate-${crc32(path + variant).toString(16)}`;
  const cachedData = readCache(file, (code) => crc32(code, seed));
  const script = new vm.Script(source.toString("latin1"), { filename: path, cachedData });
  const isCached = cachedData !== undefined && !script.cachedDataRejected;
  const exports = {};
  const run = script.runInThisContext() as (...parameters: readonly unknown[]) => void;
  run(exports, require, path, isCached ? undefined : saver(script, file, seed));
  return exports;
}

/** Reads the script into the middle of a function's text. Joining strings would copy its 3 MB once more. */
function readAsFunction(path: string): Buffer {
  const [head, tail] = ["(function (exports, require, __filename, saveScriptCache) {", "\n})"];
  const descriptor = fs.openSync(path, "r");
  try {
    const text = Buffer.allocUnsafe(head.length + fs.fstatSync(descriptor).size + tail.length);
    let end = text.write(head);
    for (let read = 1; read > 0; end += read)
      read = fs.readSync(descriptor, text, end, text.length - tail.length - end, null);
    return text.subarray(0, end + text.write(tail, end));
  } finally {
    fs.closeSync(descriptor);
  }
}

/** This is not a closure of `loadScript`, which would keep the file's contents alive. */
function saver(compiled: Script, file: string, seed: number): () => void {
  const { crc32 } = process.getBuiltinModule("node:zlib");
  let script: Script | null = compiled;
  return () => {
    const code = script?.createCachedData();
    script = null;
    if (code !== undefined) writeCache(file, crc32(code, seed), code);
  };
}

function readCache(file: string, checksumOf: (code: Buffer) => number): Buffer | undefined {
  try {
    // NODE_COMPILE_CACHE may name a folder that other users can write.
    const { uid, mode } = fs.lstatSync(file);
    const user = process.geteuid?.();
    if (user !== undefined && (![0, user].includes(uid) || (mode & 0o022) !== 0)) return undefined;
    const bytes = fs.readFileSync(file);
    const code = bytes.subarray(0, -checksumBytes);
    return bytes.readUInt32LE(code.length) === checksumOf(code) ? code : undefined;
  } catch {
    return undefined;
  }
}

function writeCache(file: string, checksum: number, code: Buffer): void {
  const trailer = Buffer.alloc(checksumBytes);
  trailer.writeUInt32LE(checksum);
  try {
    // The old file may be another user's, or a link. A member that reads half of the new one finds that the checksum fails.
    fs.rmSync(file, { force: true });
    fs.writeFileSync(file, Buffer.concat([code, trailer]), { flag: "wx", mode: 0o600 });
  } catch {
    // The directory is full or read-only, or another member was faster.
  }
}

/**
 * What a command reads from and writes to. Tests give streams of their own, so that commands run in their process.
 */

import { type Readable, Writable } from "node:stream";
import { encodeLines } from "../terminal-text.ts";

/** The outside of a command. */
export type CommandIo = {
  readonly stdin: Readable & { readonly isTTY?: boolean };
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Aborted by the first SIGINT or SIGTERM that arrives while somebody listens; see {@link onInterrupt}. */
  onInterrupt(listener: () => void): () => void;
  setExitCode(code: number): void;
  /** Called before a command runs. */
  prepare(): void;
};

const signals = ["SIGINT", "SIGTERM"] as const;

/** This process. A signal that nobody listens for ends it at once, as the system does. */
export function processIo(): CommandIo {
  return {
    // Each is made by Node when it is first asked for.
    get stdin() {
      return process.stdin;
    },
    get stdout() {
      return process.stdout;
    },
    get stderr() {
      return process.stderr;
    },
    env: process.env,
    onInterrupt(listener) {
      for (const signal of signals) process.once(signal, listener);
      return () => {
        for (const signal of signals) process.off(signal, listener);
      };
    },
    setExitCode(code) {
      process.exitCode = code;
    },
    prepare() {
      // They tell developers about libraries, not the person at the keyboard about the cluster.
      process.noDeprecation = true;
    },
  };
}

/**
 * The same streams, but strings written to standard error have their control characters escaped. Bytes pass unchanged: the output
 * of a child process, and the cursor movements of a progress bar. Standard output is escaped by `Output`.
 */
export function withEscapedStderr(io: CommandIo): CommandIo {
  const stderr = new Writable({
    decodeStrings: false,
    write(chunk: string | Uint8Array, _encoding, done) {
      io.stderr.write(typeof chunk === "string" ? encodeLines(chunk, io.stderr.isTTY === true) : chunk);
      done();
    },
  });
  Object.defineProperties(stderr, {
    isTTY: { get: () => io.stderr.isTTY },
    columns: { get: () => io.stderr.columns },
  });
  // Not a spread: that would open standard input.
  return Object.create(io, { stderr: { value: stderr } }) as CommandIo;
}

/** A signal that is aborted by an interrupt; `dispose` when it is no longer waited for. */
export function interruptSignal(io: CommandIo): { readonly signal: AbortSignal; dispose(): void } {
  const controller = new AbortController();
  const dispose = io.onInterrupt(() => controller.abort());
  return { signal: controller.signal, dispose };
}

/** Everything on standard input. */
export async function readAll(stream: Readable): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream)
    chunks.push(typeof chunk === "string" ? Buffer.from(chunk) : (chunk as Uint8Array));
  return Buffer.concat(chunks);
}

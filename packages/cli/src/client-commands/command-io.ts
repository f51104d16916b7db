/**
 * The input and output of a command. Tests supply their own streams to run commands in-process.
 */

import { type Readable, Writable } from "node:stream";
import { readBounded } from "@quorate/foundation/bounded-read";
import { InputLimitError, inputBytesMax } from "@quorate/foundation/input-limits";
import { encodeLines } from "@quorate/terminal/terminal-text";
import { badInput } from "./command-failure.ts";

/** The streams, environment and signals of a command. */
export type CommandIo = {
  readonly stdin: Readable & { readonly isTTY?: boolean };
  readonly stdout: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly stderr: Writable & { readonly isTTY?: boolean; readonly columns?: number };
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Listens for SIGINT and SIGTERM, and returns a function that removes the listener. */
  onInterrupt(listener: () => void): () => void;
  setExitCode(code: number): void;
  /** Called before a command runs. */
  prepare(): void;
};

const signals = ["SIGINT", "SIGTERM"] as const;

/** The I/O of this process. A signal without a listener terminates it immediately, as by default. */
export function processIo(): CommandIo {
  return {
    // Node creates each stream on first access.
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
      // Node's warnings are about libraries, and of no use to the user of a command.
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

/** An AbortSignal that an interrupt aborts. Call `dispose` when it is no longer needed. */
export function interruptSignal(io: CommandIo): { readonly signal: AbortSignal; dispose(): void } {
  const controller = new AbortController();
  const dispose = io.onInterrupt(() => controller.abort());
  return { signal: controller.signal, dispose };
}

/** Resolves when one of the signals is aborted. */
export function untilOver(...signals: readonly AbortSignal[]): Promise<void> {
  const any = AbortSignal.any([...signals]);
  if (any.aborted) return Promise.resolve();
  return new Promise((resolve) => any.addEventListener("abort", () => resolve(), { once: true }));
}

/** Everything on standard input. @throws CommandFailure if it is too large for a value */
export function readAll(stream: Readable): Promise<Uint8Array> {
  return readBounded(stream, inputBytesMax.value).catch((error: unknown) => {
    throw error instanceof InputLimitError ? badInput(`standard input: ${error.message}`) : error;
  });
}

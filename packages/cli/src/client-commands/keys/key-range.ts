/**
 * Parses keys and key ranges from arguments.
 */

import { prefixEnd } from "@quorate/client";
import { bytesOfArgument, textOfBytes } from "@quorate/terminal/raw-arguments";
import { badArguments } from "../command-failure.ts";

/** A range `[key, rangeEnd)`, as used in requests. */
export type KeyRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

const none = new Uint8Array(0);
/** One zero byte: the smallest key, or as a range end "all keys from the key onwards". */
const zero = Uint8Array.of(0);

/** The bytes of an argument, as typed. Throws a CommandFailure if the platform does not provide them. */
export function bytesOf(text: string): Uint8Array {
  const bytes = bytesOfArgument(text);
  if (bytes !== null) return bytes;
  const instead = `write it in a script for 'quorate txn', as in put "k\\xff" "v", or give a value on standard input`;
  throw badArguments(
    `an argument is not valid UTF-8, and this system cannot pass such bytes to a program; ${instead}`,
  );
}

/** Bytes as a text, for messages; {@link bytesOf} gives them back. */
export function textOf(bytes: Uint8Array): string {
  return textOfBytes(Buffer.from(bytes));
}

/** All keys that begin with the prefix; all keys if it is empty. */
export function prefixRange(prefix: Uint8Array): KeyRange {
  return prefix.length === 0 ? { key: zero, rangeEnd: zero } : { key: prefix, rangeEnd: prefixEnd(prefix) };
}

/**
 * The range of `KEY [RANGE_END]` with `--prefix` or `--from-key`, as `get` and `del` take it. Throws a CommandFailure if
 * they contradict each other.
 */
export function readKeyRange(
  command: string,
  args: readonly Uint8Array[],
  { prefix, fromKey }: { readonly prefix: boolean; readonly fromKey: boolean },
): KeyRange {
  const [key, rangeEnd] = args;
  if (key === undefined || args.length > 2) {
    throw badArguments(`${command} command needs one argument as key and an optional argument as range_end`);
  }
  if (prefix && fromKey) {
    throw badArguments("`--prefix` and `--from-key` cannot be set at the same time, choose one");
  }
  if ((prefix || fromKey) && rangeEnd !== undefined) {
    const only = "too many arguments, only accept one argument when `--prefix` or `--from-key` is set";
    throw badArguments(`${only}; leave out "${textOf(rangeEnd)}"`);
  }
  if (prefix) return prefixRange(key);
  if (fromKey) return { key: key.length === 0 ? zero : key, rangeEnd: zero };
  return { key, rangeEnd: rangeEnd ?? none };
}

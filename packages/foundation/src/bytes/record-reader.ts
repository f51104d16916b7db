/**
 * The reader for the records of members and state machines. Malformed bytes raise a {@link FormatError}.
 */

import { ByteReader as Reader } from "./byte-reader.ts";
import { decodeText as decodeStrictly } from "./text.ts";

/** Bytes that are not what this package writes. */
export class FormatError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "FormatError";
  }
}

/** Reads records. Every method throws a {@link FormatError} where the bytes are not what they must be. */
export type ByteReader = Reader;
export const ByteReader: new (bytes?: Uint8Array, position?: number) => Reader = Reader.bind(
  null,
  (message) => new FormatError(message),
);

/** The text of UTF-8 bytes. @throws FormatError if they are not. */
export function decodeText(bytes: Uint8Array): string {
  const text = decodeStrictly(bytes);
  if (text === null) throw new FormatError("the bytes are not UTF-8");
  return text;
}

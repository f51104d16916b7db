/**
 * What the log keeps of a command's error, so that a repeat of its `id` at any replica gets an equal one.
 */

import { isError } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { type CopyRules, Encoder, readValue, setProperty } from "./value-codec.ts";

/** An error's name and properties, or the plain value that was thrown in place of an error. */
export type LoggedError =
  | { readonly name: string; readonly properties: readonly (readonly [string, unknown])[] }
  | { readonly value: unknown };

const bytesMax = 4096;
const nameLengthMax = 200;

/** Keeps the enumerable properties that are plain data, as far as they fit. Never throws. */
export function logError(thrown: unknown, rules: CopyRules): LoggedError {
  let leftBytes = bytesMax;
  /** An empty list stands for a value that is left out. */
  const copy = (read: () => unknown, extraBytes = 0): unknown[] => {
    try {
      const writer = new ByteWriter();
      if (!new Encoder(writer, [["", read()]], rules).writeAll(leftBytes - extraBytes)) return [];
      leftBytes -= writer.length + extraBytes;
      return [readValue(new ByteReader(writer.view()))];
    } catch {
      return [];
    }
  };
  try {
    const whole = isError(thrown) ? [] : copy(() => thrown);
    if (whole.length > 0) return { value: whole[0] };
    const error = thrown as Record<string, unknown>;
    const [name] = copy(() => error["name"]);
    // A long text must not displace a code.
    const keys = Object.keys(error).toSorted((one, other) => weightOf(error[one]) - weightOf(error[other]));
    const properties = keys.flatMap((key) =>
      copy(() => error[key], key.length + 4).map((value) => [key, value] as const),
    );
    return { name: typeof name === "string" ? name.slice(0, nameLengthMax) : "Error", properties };
  } catch {
    return { name: "Error", properties: [] };
  }
}

/** The error for a caller that has not run the command. */
export function reviveError(message: string, logged: LoggedError | undefined): unknown {
  if (logged !== undefined && "value" in logged) return logged.value;
  const error = new Error(message);
  if (logged === undefined) return error;
  Object.defineProperty(error, "name", { value: logged.name, writable: true, configurable: true });
  for (const [key, value] of logged.properties) setProperty(error, key, value);
  return error;
}

function weightOf(value: unknown): number {
  if (typeof value === "string") return value.length;
  return typeof value === "object" && value !== null ? 100 : 0;
}

/**
 * The export file format, which is JSON Lines.
 *
 * ```
 * {"format":"quorate-export","version":1,"revision":42,"clusterId":"48276a8f75b6a87","prefix":"","keys":2}
 * {"lease":"2040a1fd3900b843","ttl":600}
 * {"key":"Zm9v","value":"YmFy","createRevision":2,"modRevision":7,"version":3,"lease":"2040a1fd3900b843"}
 * {"key":"Zm9w","value":"","createRevision":9,"modRevision":9,"version":1}
 * {"end":true,"keys":2,"sha256":"…"}
 * ```
 *
 * A value that its cluster encrypts is stored as `sealed` instead of `value`. A file that may contain such values has version 2.
 *
 * Keys and values are in base64, IDs in hex. A lease precedes its first key, with its granted TTL in seconds, or 0 if it had
 * expired. The last line holds the SHA-256 of all bytes before it, which reveals a truncated or modified file.
 */

import { checkJsonLimits, InputLimitError } from "@quorate/foundation/input-limits";
import * as v from "valibot";
import { OperationError } from "../operation-error.ts";

const formatName = "quorate-export";
const formatVersion = 1;
const versionWithEncrypted = 2;

/** The first line. */
export type ExportHeader = {
  readonly revision: number;
  readonly clusterId: bigint;
  readonly prefix: Uint8Array;
  readonly keys: number;
  /** Whether values may be encrypted. Default false. */
  readonly hasEncrypted?: boolean;
};

/** A key with its value. */
export type ExportRecord = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** 0 for none. */
  readonly lease: bigint;
  /** Whether the value is encrypted. Default false. */
  readonly isEncrypted?: boolean;
};

/** A line. */
export type ExportLine =
  | { readonly kind: "header"; readonly header: ExportHeader }
  | { readonly kind: "lease"; readonly id: bigint; readonly ttlSeconds: number }
  | { readonly kind: "record"; readonly record: ExportRecord }
  | { readonly kind: "end"; readonly keys: number; readonly sha256: string };

/** Formats a line, including its newline. */
export function formatLine(line: ExportLine): string {
  return line.kind === "record" ? formatRecord(line.record) : `${JSON.stringify(toPlain(line))}\n`;
}

/** None of the fields needs escaping, for which `JSON.stringify` would scan each value. */
function formatRecord(record: ExportRecord): string {
  const { key, value, createRevision, modRevision, version, lease, isEncrypted = false } = record;
  const contents = `"key":"${toBase64(key)}","${isEncrypted ? "sealed" : "value"}":"${toBase64(value)}"`;
  const leased = lease === 0n ? "" : `,"lease":"${lease.toString(16)}"`;
  return `{${contents},"createRevision":${createRevision},"modRevision":${modRevision},"version":${version}${leased}}\n`;
}

function toPlain(line: Exclude<ExportLine, { kind: "record" }>): object {
  switch (line.kind) {
    case "header": {
      const { revision, clusterId, prefix, keys, hasEncrypted = false } = line.header;
      const identity = { format: formatName, version: hasEncrypted ? versionWithEncrypted : formatVersion };
      return { ...identity, revision, clusterId: clusterId.toString(16), prefix: toBase64(prefix), keys };
    }
    case "lease":
      return { lease: line.id.toString(16), ttl: line.ttlSeconds };
    case "end":
      return { end: true, keys: line.keys, sha256: line.sha256 };
  }
}

const string = v.string("is not a string");
const count = v.message(v.pipe(v.number(), v.safeInteger(), v.minValue(0)), "is not a non-negative integer");
/** Signed, because clients may choose the ID of a lease. */
const id = v.pipe(
  string,
  v.regex(/^-?[0-9a-f]{1,16}$/i, "is not a hexadecimal ID"),
  v.transform((hex) => (hex.startsWith("-") ? -BigInt(`0x${hex.slice(1)}`) : BigInt(`0x${hex}`))),
);
const bytes = v.pipe(
  string,
  v.transform(fromBase64),
  v.custom<Uint8Array>((decoded) => decoded !== null, "is not valid base64"),
);
const fields = <const Entries extends v.ObjectEntries>(entries: Entries) => v.object(entries, "is missing");
const metadata = { createRevision: count, modRevision: count, version: count, lease: v.optional(id, "0") };
const schemas = {
  format: fields({ format: v.literal(formatName, `is not "${formatName}"`), version: count }),
  header: fields({ revision: count, clusterId: id, prefix: bytes, keys: count }),
  lease: fields({ lease: id, ttl: count }),
  record: fields({ key: bytes, value: bytes, ...metadata }),
  encrypted: fields({ key: bytes, sealed: bytes, ...metadata }),
  end: fields({ keys: count, sha256: string }),
};

/** Parses a line. @throws OperationError `invalid-input`, without the line number */
export function parseLine(text: string): ExportLine {
  const record = readUsualRecord(text);
  return record === null ? parseAnyLine(text) : { kind: "record", record };
}

/** A key without encryption, exactly as {@link formatLine} writes it. Fifteen digits are a safe integer. */
const usualRecord =
  /^\{"key":"([^"]*)","value":"([^"]*)","createRevision":(0|[1-9]\d{0,14}),"modRevision":(0|[1-9]\d{0,14}),"version":(0|[1-9]\d{0,14})(?:,"lease":"([0-9a-f]{1,16})")?\}$/;

/** Nearly every line has this form, and an import parses each three times. Null for any other line, valid or not. */
function readUsualRecord(text: string): ExportRecord | null {
  const match = usualRecord.exec(text);
  if (match === null) return null;
  const key = fromBase64(match[1] ?? "");
  const value = fromBase64(match[2] ?? "");
  if (key === null || value === null) return null;
  return {
    key,
    value,
    createRevision: Number(match[3]),
    modRevision: Number(match[4]),
    version: Number(match[5]),
    lease: match[6] === undefined ? 0n : BigInt(`0x${match[6]}`),
  };
}

function parseAnyLine(text: string): ExportLine {
  let plain: unknown;
  try {
    checkJsonLimits(text);
    plain = JSON.parse(text);
  } catch (cause) {
    throw new OperationError(
      "invalid-input",
      cause instanceof InputLimitError ? cause.message : "invalid JSON",
    );
  }
  if (typeof plain !== "object" || plain === null)
    throw new OperationError("invalid-input", "not a JSON object");
  if ("format" in plain) return { kind: "header", header: readHeader(plain) };
  if ("end" in plain) return { kind: "end", ...read(schemas.end, plain) };
  if (!("key" in plain)) {
    const { lease, ttl } = read(schemas.lease, plain);
    return { kind: "lease", id: lease, ttlSeconds: ttl };
  }
  if (!("sealed" in plain)) return { kind: "record", record: read(schemas.record, plain) };
  const { sealed, ...rest } = read(schemas.encrypted, plain);
  return { kind: "record", record: { ...rest, value: sealed, isEncrypted: true } };
}

function readHeader(plain: object): ExportHeader {
  const { version } = read(schemas.format, plain);
  if (version !== formatVersion && version !== versionWithEncrypted)
    throw new OperationError(
      "invalid-input",
      `the format has version ${version}, but the newest supported version is ${versionWithEncrypted}`,
    );
  return {
    ...read(schemas.header, plain),
    ...(version === versionWithEncrypted ? { hasEncrypted: true } : {}),
  };
}

function read<Output>(schema: v.GenericSchema<unknown, Output>, plain: object): Output {
  const result = v.safeParse(schema, plain, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  throw new OperationError("invalid-input", `"${v.getDotPath(issue)}" ${issue.message}`);
}

/** Null unless the text is canonical base64. Small results share Node's buffer pool. */
function fromBase64(text: string): Uint8Array | null {
  const decoded = Buffer.from(text, "base64");
  if (decoded.toString("base64") !== text) return null;
  return new Uint8Array(decoded.buffer, decoded.byteOffset, decoded.length);
}

function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
}

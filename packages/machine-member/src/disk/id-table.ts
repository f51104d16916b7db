/**
 * Makes the commands of a disk machine take effect once: their log entries, and the ledger of their results.
 *
 * ```
 * entry     format · flag (a retry) · time · serial number · key · the command, as a value
 * outcome   0 · why the result has no encoding, or 1 · the result, or 2 · why the command was rejected
 * ```
 *
 * With the serial number 0, the key is the caller's ID. A call without an ID takes a free *lane* of its member, and the lane's next
 * serial number. The ledger has one row per lane, so its size depends on the concurrent calls, and not on their rate.
 */

import { errorMessage } from "@quorate/foundation";
import { ByteWriter, crc32 } from "@quorate/foundation/bytes";
import { definiteError, indeterminateError, type MemberError } from "@quorate/foundation/member-error";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import {
  CommandLedger,
  findIdProblem,
  messageOf,
  outcomeLifetimeMs,
  readValue,
  reviveError,
  writeValue,
} from "@quorate/machine";
import type { Random } from "@quorate/raft";
import type { Thrown } from "./verdicts.ts";

const format = 1;
const outcomeKind = { unencodable: 0, returned: 1, rejected: 2 } as const;

/** A call of `propose`, with its encoded command. */
export type Call = { readonly key: string; readonly serial: number; readonly command: Uint8Array };

/** A decoded log entry. `check` is the serial number, or for an ID the command's checksum. */
export type Proposal = {
  readonly kind: "command";
  readonly isRetry: boolean;
  readonly stampMs: number;
  readonly isLane: boolean;
  readonly key: string;
  readonly check: number;
  readonly command: unknown;
};

/** A row of the ledger, as commit records store it. */
export type IdRow = readonly [isLane: boolean, key: string, atMs: number, check: number, outcome: Uint8Array];

/** For {@link resultOf}: an outcome, or what a rejected command has thrown here. Otherwise why the command has not run. */
export type DiskOutcome = Uint8Array | { readonly cause: unknown } | MemberError;

/** Names the calls of one member. */
export class Proposer {
  private readonly prefix: string;
  private readonly freeLanes: string[] = [];
  private count = 0;

  constructor(random: Random) {
    this.prefix = random.below(Number.MAX_SAFE_INTEGER).toString(36);
  }

  /** Copies the command. @throws MemberError `invalid` */
  begin(given: unknown, id: string | undefined): Call {
    const problem = id === undefined ? null : findIdProblem(id);
    if (problem !== null) throw definiteError("invalid", problem);
    let command: Uint8Array;
    try {
      command = writeValue(new ByteWriter(), "the command", given).copy();
    } catch (cause) {
      throw definiteError("invalid", errorMessage(cause), { cause });
    }
    if (id !== undefined) return { key: id, serial: 0, command };
    const serial = ++this.count;
    return { key: this.freeLanes.pop() ?? `${this.prefix}-${serial}`, serial, command };
  }

  /** No attempt of the call may follow. */
  end({ key, serial }: Call): void {
    if (serial > 0) this.freeLanes.push(key);
  }
}

export function encodeProposal(
  { key, serial, command }: Call,
  stampMs: number,
  isRetry: boolean,
): Uint8Array {
  const writer = new ByteWriter().varint(format).flag(isRetry).varint(stampMs);
  return writer.varint(serial).text(key).raw(command).copy();
}

/** @throws FormatError */
export function decodeProposal(bytes: Uint8Array): Proposal {
  const reader = new ByteReader(bytes);
  if (reader.varint() !== format)
    throw new FormatError("the command is of another kind of machine, or of a later release");
  const [isRetry, stampMs, serial, key] = [
    reader.flag(),
    reader.varint(),
    reader.varint(),
    reader.exactText(),
  ];
  const encoded = reader.rest();
  const command = readValue(new ByteReader(encoded));
  return {
    kind: "command",
    isRetry,
    stampMs,
    isLane: serial > 0,
    key,
    check: serial || crc32(encoded),
    command,
  };
}

export function encodeResult(result: unknown): Uint8Array {
  try {
    return writeValue(new ByteWriter().varint(outcomeKind.returned), "its result", result).copy();
  } catch (error) {
    return new ByteWriter().varint(outcomeKind.unencodable).text(errorMessage(error)).copy();
  }
}

export function encodeRejection(thrown: Thrown): Uint8Array {
  return writeValue(new ByteWriter().varint(outcomeKind.rejected), "the error", thrown).copy();
}

/** The checksum of {@link encodeResult}. Logs store it, so no error's text counts. */
export function sumOf(outcome: Uint8Array): number {
  return outcome[0] === outcomeKind.returned ? crc32(outcome) : 1;
}

/** @throws MemberError `command-failed`; `failed` if the result had no encoding */
export function resultOf(outcome: Exclude<DiskOutcome, MemberError>): unknown {
  if (!(outcome instanceof Uint8Array)) throw commandFailed(messageOf(outcome.cause), outcome.cause);
  const reader = new ByteReader(outcome);
  const kind = reader.varint();
  if (kind === outcomeKind.returned) return readValue(reader);
  if (kind === outcomeKind.unencodable)
    throw indeterminateError("failed", `the command has taken effect, but ${reader.exactText()}`);
  const { message, error } = readValue(reader) as Thrown;
  throw commandFailed(message, reviveError(message, error));
}

function commandFailed(message: string, cause: unknown): MemberError {
  return definiteError("command-failed", `the command failed: ${message}`, { cause });
}

/** The ledger, and its rows since the last commit. */
export class IdTable {
  readonly ledger = new CommandLedger();
  private newRows: IdRow[] = [];

  /** Replays a commit record. */
  load(nowMs: number, rows: readonly IdRow[]): void {
    for (const row of rows) this.add(row);
    this.ledger.advance(nowMs);
  }

  /** Without the rows that a later one of their lane has replaced. */
  takeNewRows(): readonly IdRow[] {
    const { ledger, newRows } = this;
    this.newRows = [];
    return newRows.filter(([isLane, key, , check]) => !isLane || ledger.lastBatchOf(key)?.check === check);
  }

  /** Moves the clock. Returns the outcome of a command that must not run, else null. */
  admit({ isRetry, stampMs, isLane, key, check }: Proposal): DiskOutcome | null {
    const { ledger } = this;
    ledger.advance(stampMs);
    const row = isLane ? ledger.lastBatchOf(key) : ledger.find(key);
    if (row?.check === check) return row.outcome;
    if (row !== undefined && !isLane)
      return definiteError(
        "invalid",
        `the id ${key} belongs to another command; give each command its own id`,
      );
    // Its caller has given up, or the row of an earlier attempt may have expired.
    if (check < (row?.check ?? 0) || (isRetry && ledger.nowMs - stampMs > outcomeLifetimeMs))
      return indeterminateError("refused", "the command is too old to be retried; check this member's clock");
    return null;
  }

  record({ isLane, key, check }: Proposal, outcome: Uint8Array): void {
    const row = [isLane, key, this.ledger.nowMs, check, outcome] as const;
    this.add(row);
    this.newRows.push(row);
  }

  private add([isLane, key, atMs, check, outcome]: IdRow): void {
    this.ledger.advance(atMs);
    if (isLane) this.ledger.recordBatch(key, check, outcome);
    else this.ledger.record(key, check, outcome);
  }
}

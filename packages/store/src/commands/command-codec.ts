/**
 * The binary encoding of commands, in the log and between members. It is versioned. The decoder trusts no length, and
 * either returns exactly what was encoded or throws `corrupt` (damaged) or `format` (written by a newer version).
 */

import { ByteWriter, lentBytesMin, Slab, withHeadRoom } from "@quorate/foundation/bytes";
import { readAgreement, writeAgreement } from "../encryption/encryption-state.ts";
import { finish, type Steps } from "../steps.ts";
import { ByteReader, StoreError } from "../store-error.ts";
import { commandCostBytes } from "./quota.ts";
import {
  type AddCommand,
  type AuthCommand,
  type Command,
  type Compare,
  isAuthCommand,
  type Operation,
  type Permission,
  type Principal,
  type PutRequest,
  type RangeRequest,
  type ReencryptCommand,
  systemPrincipal,
  type TokenEndCommand,
  type TxnRequest,
} from "./request.ts";
import { txnOperationsMax } from "./request-check.ts";
import { decodeStartRecord, encodeStartRecord } from "./start-record.ts";

/**
 * The first byte of every command, incremented when older members could not read what follows. Format 2 adds the
 * principal, which a member without user support must not execute. An anonymous client's command is still written in
 * format 1.
 */
export const commandFormat = 2;
const formatWithoutPrincipal = 1;
/** What the first byte is higher by where something in the command concerns encrypted values. */
const encryptionFormats = 2;

/** A command and its principal; null is an anonymous client. */
export type AttributedCommand = { readonly command: Command; readonly principal: Principal | null };

/** Kinds of commands and operations. The numbers are stored. */
const Kind = {
  put: 1,
  deleteRange: 2,
  txn: 3,
  compaction: 4,
  leaseGrant: 5,
  leaseRevoke: 6,
  leaseCheckpoint: 7,
  alarm: 8,
  range: 9,
  empty: 10,
  authEnable: 32,
  authDisable: 33,
  authUserAdd: 34,
  authUserDelete: 35,
  authUserChangePassword: 36,
  authUserGrantRole: 37,
  authUserRevokeRole: 38,
  authRoleAdd: 39,
  authRoleDelete: 40,
  authRoleGrantPermission: 41,
  authRoleRevokePermission: 42,
  authAuthenticate: 43,
  encryptionSet: 64,
  reseal: 65,
  guardedTxn: 66,
  raise: 67,
  skip: 68,
  wholeSkip: 69,
} as const;

/** The revision of the skip that carries a `token-end`, and the format of what follows it. */
const tokenEndMark = -1;
const tokenEndFormat = 1;
/** A retention follows the digest within its block. Migration: older logs have the digest alone. */
const tokenDigestBytes = 32;
const retentionFormat = 1;
/** The same for an `add`. */
const addMark = -2;
const addFormat = 1;

/** Kinds of principals. The numbers are stored. */
const PrincipalKind = { system: 1, user: 2 } as const;

const scratchBytes = 4 * 1024;
/** For one command after the other: a buffer for each would cost more than all the rest. */
let scratch = new ByteWriter({ capacityBytes: scratchBytes });
const slab = new Slab();
/**
 * Bytes of large values copied per event-loop iteration: a few milliseconds, because the memory is freshly allocated.
 */
const copiedBytes = 2 * 1024 * 1024;

/** Encodes a command and its principal. The result is a copy. */
export function encodeCommand(command: Command, principal: Principal | null = null): Uint8Array {
  const bytesMin = commandCostBytes(command);
  if (bytesMin >= lentBytesMin) return finish(encodeInSteps(command, principal));
  if (bytesMin > scratchBytes) {
    // A writer of its own, so its bytes need no other copy.
    const writer = new ByteWriter({ capacityBytes: bytesMin });
    write(writer, command, principal);
    return writer.view();
  }
  write(scratch.reset(), command, principal);
  const bytes = scratch.copyTo(slab.cut(scratch.length));
  // Release a buffer that has grown, because it never shrinks.
  if (bytes.length > scratchBytes) scratch = new ByteWriter({ capacityBytes: scratchBytes });
  return bytes;
}

/**
 * The same for a command with long values, which are copied in portions. The result has room before it, for the head of what it is
 * wrapped in (`putBefore` of `@quorate/foundation/bytes`).
 */
export function* encodeInSteps(command: Command, principal: Principal | null): Steps<Uint8Array> {
  const writer = new ByteWriter({ mayLend: true });
  write(writer, command, principal);
  const bytes = withHeadRoom(writer.totalBytes);
  let end = 0;
  let turnEnd = copiedBytes;
  for (const piece of writer.takePieces()) {
    for (let from = 0; from < piece.length;) {
      if (end === turnEnd) {
        yield;
        turnEnd += copiedBytes;
      }
      const part = piece.subarray(from, from + turnEnd - end);
      bytes.set(part, end);
      end += part.length;
      from += part.length;
    }
  }
  return bytes;
}

function write(writer: ByteWriter, command: Command, principal: Principal | null): void {
  const raisedBy = concernsEncryption(command) ? encryptionFormats : 0;
  if (principal === null) {
    writer.u8(formatWithoutPrincipal + raisedBy);
  } else {
    writer.u8(commandFormat + raisedBy);
    if (principal.kind === "system") writer.u8(PrincipalKind.system);
    else writer.u8(PrincipalKind.user).text(principal.name).varint(principal.authRevision);
  }
  if (isAuthCommand(command)) writeAuthCommand(writer, command);
  else writeCommand(writer, command);
}

/** Whether members that know nothing of encrypted values must not execute this. */
function concernsEncryption(command: Command | Operation): boolean {
  switch (command.kind) {
    case "put":
      return command.sealed === true;
    case "txn":
      return (
        command.guards !== undefined ||
        command.success.some(concernsEncryption) ||
        command.failure.some(concernsEncryption)
      );
    default:
      return command.kind === "encryption-set" || command.kind === "reseal";
  }
}

function writeCommand(writer: ByteWriter, command: Exclude<Command, AuthCommand>): void {
  switch (command.kind) {
    case "encryption-set":
      writer.u8(Kind.encryptionSet).varint(command.version);
      writeAgreement(writer, command);
      break;
    case "reseal":
      writer.u8(Kind.reseal).varint(command.values.length);
      for (const { key, modRevision, value } of command.values)
        writer.block(key).varint(modRevision).block(value);
      break;
    case "compaction":
      if (command.keepsHistory === "all") {
        writer.u8(Kind.wholeSkip).varint(command.revision);
        break;
      }
      writer
        .u8(command.keepsHistory ? Kind.skip : command.raises ? Kind.raise : Kind.compaction)
        .signed(command.revision);
      break;
    case "start-record":
      // Migration: logs hold this and the next two commands as skips with trailing bytes.
      writer
        .u8(Kind.skip)
        .signed(0)
        .block(encodeStartRecord({ ...command, due: null }));
      break;
    case "token-end":
      writer.u8(Kind.skip).signed(tokenEndMark).u8(tokenEndFormat).block(tokenEndBlock(command));
      break;
    case "add":
      writer.u8(Kind.skip).signed(addMark).u8(addFormat).varint(command.additions.length);
      for (const { key, amount } of command.additions) writer.block(key).signed(amount);
      break;
    case "lease-grant":
      writer.u8(Kind.leaseGrant).u64be(command.id).signed(command.ttlSeconds);
      break;
    case "lease-revoke":
      writer.u8(Kind.leaseRevoke).u64be(command.id);
      break;
    case "lease-checkpoint":
      writer.u8(Kind.leaseCheckpoint).varint(command.checkpoints.length);
      for (const { id, remainingTtlSeconds } of command.checkpoints)
        writer.u64be(id).signed(remainingTtlSeconds);
      break;
    case "alarm":
      writer.u8(Kind.alarm).signed(command.action).u64be(command.memberId).signed(command.alarm);
      break;
    default:
      if (command.kind === "txn" && command.guards !== undefined) {
        writer.u8(Kind.guardedTxn);
        writeCompares(writer, command.guards);
      }
      writeOperation(writer, command, 0);
  }
}

function writeOperation(writer: ByteWriter, operation: Operation, depth: number): void {
  switch (operation.kind) {
    case "put":
      writePut(writer, operation);
      break;
    case "delete-range":
      writer.u8(Kind.deleteRange).block(operation.key).block(operation.rangeEnd).flag(operation.prevKv);
      break;
    case "range":
      writeRange(writer, operation);
      break;
    case "txn":
      writeTxn(writer, operation, depth);
      break;
    case "empty":
      writer.u8(Kind.empty);
  }
}

function writePut(
  writer: ByteWriter,
  { key, value, lease, prevKv, ignoreValue, ignoreLease, sealed }: PutRequest,
): void {
  const isLeased = lease !== 0n;
  const flags = (prevKv ? 1 : 0) | (ignoreValue ? 2 : 0) | (ignoreLease ? 4 : 0) | (isLeased ? 8 : 0);
  writer.u8(Kind.put).u8(sealed === true ? flags | 16 : flags);
  if (isLeased) writer.u64be(lease);
  writer.block(key).block(value);
}

function writeRange(writer: ByteWriter, request: RangeRequest): void {
  writer
    .u8(Kind.range)
    .block(request.key)
    .block(request.rangeEnd)
    .signed(request.limit)
    .signed(request.revision)
    .signed(request.sortOrder)
    .signed(request.sortTarget)
    .flag(request.keysOnly)
    .flag(request.countOnly)
    .signed(request.minModRevision)
    .signed(request.maxModRevision)
    .signed(request.minCreateRevision)
    .signed(request.maxCreateRevision);
}

function writeTxn(writer: ByteWriter, request: TxnRequest, depth: number): void {
  if (depth > txnOperationsMax)
    throw new StoreError("invariant", "a transaction is nested too deeply to be encoded");
  writer.u8(Kind.txn);
  writeCompares(writer, request.compare);
  for (const operations of [request.success, request.failure]) {
    writer.varint(operations.length);
    for (const operation of operations) writeOperation(writer, operation, depth + 1);
  }
}

function writeCompares(writer: ByteWriter, conditions: readonly Compare[]): void {
  writer.varint(conditions.length);
  for (const { result, target, key, rangeEnd, number, value, lease } of conditions) {
    writer.signed(result).signed(target).block(key).block(rangeEnd).signed(number).block(value).u64be(lease);
  }
}

function writeAuthCommand(writer: ByteWriter, command: AuthCommand): void {
  switch (command.kind) {
    case "auth-enable":
      writer.u8(Kind.authEnable);
      break;
    case "auth-disable":
      writer.u8(Kind.authDisable);
      break;
    case "auth-user-add":
      writer.u8(Kind.authUserAdd).text(command.name).block(command.passwordHash).flag(command.noPassword);
      break;
    case "auth-user-delete":
      writer.u8(Kind.authUserDelete).text(command.name);
      break;
    case "auth-user-change-password":
      writer.u8(Kind.authUserChangePassword).text(command.name).block(command.passwordHash);
      break;
    case "auth-user-grant-role":
      writer.u8(Kind.authUserGrantRole).text(command.name).text(command.role);
      break;
    case "auth-user-revoke-role":
      writer.u8(Kind.authUserRevokeRole).text(command.name).text(command.role);
      break;
    case "auth-role-add":
      writer.u8(Kind.authRoleAdd).text(command.name);
      break;
    case "auth-role-delete":
      writer.u8(Kind.authRoleDelete).text(command.name);
      break;
    case "auth-role-grant-permission":
      writer
        .u8(Kind.authRoleGrantPermission)
        .text(command.name)
        .flag(command.permission !== null);
      if (command.permission !== null) writePermission(writer, command.permission);
      break;
    case "auth-role-revoke-permission":
      writer.u8(Kind.authRoleRevokePermission).text(command.name).block(command.key).block(command.rangeEnd);
      break;
    case "auth-authenticate":
      writer
        .u8(Kind.authAuthenticate)
        .text(command.name)
        .varint(command.authRevision)
        .block(command.tokenDigest);
  }
}

/** Writes a permission as commands and the records of roles hold it. */
export function writePermission(writer: ByteWriter, { type, key, rangeEnd }: Permission): void {
  // A number that etcd does not define is rejected during apply, identically on all members.
  writer.signed(type).block(key).block(rangeEnd);
}

/** Reads a permission. The byte strings may be views of the input. */
export function readPermission(reader: ByteReader): Permission {
  return { type: reader.signed(), key: reader.keptBlock(), rangeEnd: reader.keptBlock() };
}

/** Decodes a command. Its byte strings may be views of the input. */
export function decodeCommand(bytes: Uint8Array): Command {
  return decodeAttributed(bytes).command;
}

/** Decodes a command and its principal. The byte strings may be views of the input. */
export function decodeAttributed(bytes: Uint8Array): AttributedCommand {
  const reader = new ByteReader(bytes);
  const principal = readHead(reader);
  const command = readCommand(reader);
  reader.finish();
  return { command, principal };
}

/** The lease that an encoded command grants or revokes; null for any other command, and for bytes that cannot be read. @internal */
export function leaseChangedBy(bytes: Uint8Array): bigint | null {
  try {
    const reader = new ByteReader(bytes);
    readHead(reader);
    const kind = reader.u8();
    return kind === Kind.leaseGrant || kind === Kind.leaseRevoke ? reader.i64be() : null;
  } catch (error) {
    if (error instanceof StoreError) return null;
    throw error;
  }
}

/** Whether an encoded command may be an `add`, without decoding all of it. Throws `corrupt`, `format`. */
export function mayBeAdd(bytes: Uint8Array): boolean {
  const reader = new ByteReader(bytes);
  readHead(reader);
  return reader.u8() === Kind.skip;
}

/** Reads the format and the principal. */
function readHead(reader: ByteReader): Principal | null {
  const format = reader.u8();
  if (format < formatWithoutPrincipal || format > commandFormat + encryptionFormats)
    throw new StoreError(
      "format",
      `a command has format ${format}, but this version supports ${commandFormat + encryptionFormats}`,
    );
  const hasPrincipal = format === commandFormat || format === commandFormat + encryptionFormats;
  return hasPrincipal ? readPrincipal(reader) : null;
}

/** Throws `format` for a kind that a newer program may know. */
function readPrincipal(reader: ByteReader): Principal {
  const kind = reader.u8();
  if (kind === PrincipalKind.system) return systemPrincipal;
  if (kind !== PrincipalKind.user)
    throw new StoreError("format", `a command has the unknown principal kind ${kind}`);
  return { kind: "user", name: reader.exactText(), authRevision: reader.varint() };
}

function readCommand(reader: ByteReader): Command {
  const kind = reader.u8();
  switch (kind) {
    case Kind.compaction:
      return { kind: "compaction", revision: reader.signed() };
    case Kind.raise:
      return { kind: "compaction", revision: reader.signed(), raises: true };
    case Kind.skip: {
      const revision = reader.signed();
      if (revision === tokenEndMark && reader.remaining > 0) return readTokenEnd(reader);
      if (revision === addMark && reader.remaining > 0) return readAdd(reader);
      if (revision !== 0 || reader.remaining === 0)
        return { kind: "compaction", revision, raises: true, keepsHistory: true };
      const { atMs, lostRevision } = decodeStartRecord(reader.keptBlock());
      return { kind: "start-record", atMs, lostRevision };
    }
    case Kind.wholeSkip:
      return { kind: "compaction", revision: reader.varint(), raises: true, keepsHistory: "all" };
    case Kind.leaseGrant:
      return { kind: "lease-grant", id: reader.i64be(), ttlSeconds: reader.signed() };
    case Kind.leaseRevoke:
      return { kind: "lease-revoke", id: reader.i64be() };
    case Kind.leaseCheckpoint:
      return { kind: "lease-checkpoint", checkpoints: readList(reader, readCheckpoint) };
    case Kind.alarm:
      return { kind: "alarm", action: reader.signed(), memberId: reader.u64be(), alarm: reader.signed() };
    case Kind.encryptionSet:
      return { kind: "encryption-set", version: reader.varint(), ...readAgreement(reader) };
    case Kind.reseal:
      return { kind: "reseal", values: readList(reader, readReencrypted) };
    case Kind.guardedTxn: {
      const guards = readList(reader, readCompare);
      if (reader.u8() !== Kind.txn)
        throw new StoreError("corrupt", "guards are not followed by a transaction");
      return { ...readTxn(reader, 0), guards };
    }
    default: {
      if (kind >= Kind.authEnable && kind <= Kind.authAuthenticate) return readAuthCommand(reader, kind);
      const operation = readOperation(reader, kind, 0);
      if (operation.kind === "range" || operation.kind === "empty") {
        throw new StoreError("corrupt", `a command of kind ${operation.kind}`);
      }
      return operation;
    }
  }
}

function tokenEndBlock({ tokenDigest, retention }: TokenEndCommand): Uint8Array {
  if (retention === undefined) return tokenDigest;
  const { expiresAtMs, dropsBeforeMs } = retention;
  return new ByteWriter()
    .raw(tokenDigest)
    .u8(retentionFormat)
    .varint(expiresAtMs)
    .varint(dropsBeforeMs)
    .view();
}

function readTokenEnd(reader: ByteReader): Command {
  checkLogoutFormat(reader.u8(), tokenEndFormat);
  const block = reader.keptBlock();
  if (block.length <= tokenDigestBytes) return { kind: "token-end", tokenDigest: block };
  const rest = new ByteReader(block.subarray(tokenDigestBytes));
  checkLogoutFormat(rest.u8(), retentionFormat);
  const retention = { expiresAtMs: rest.varint(), dropsBeforeMs: rest.varint() };
  rest.finish();
  return { kind: "token-end", tokenDigest: block.subarray(0, tokenDigestBytes), retention };
}

function checkLogoutFormat(format: number, supported: number): void {
  if (format !== supported)
    throw new StoreError("format", `a logout has format ${format}, but this version supports ${supported}`);
}

function readAdd(reader: ByteReader): AddCommand {
  const format = reader.u8();
  if (format !== addFormat)
    throw new StoreError(
      "format",
      `an addition has format ${format}, but this version supports ${addFormat}`,
    );
  return {
    kind: "add",
    additions: readList(reader, () => ({ key: reader.keptBlock(), amount: reader.signed() })),
  };
}

function readCheckpoint(reader: ByteReader): { readonly id: bigint; readonly remainingTtlSeconds: number } {
  return { id: reader.i64be(), remainingTtlSeconds: reader.signed() };
}

function readReencrypted(reader: ByteReader): ReencryptCommand["values"][number] {
  return { key: reader.keptBlock(), modRevision: reader.varint(), value: reader.keptBlock() };
}

function readOperation(reader: ByteReader, kind: number, depth: number): Operation {
  switch (kind) {
    case Kind.put:
      return readPut(reader);
    case Kind.deleteRange:
      return {
        kind: "delete-range",
        key: reader.keptBlock(),
        rangeEnd: reader.keptBlock(),
        prevKv: reader.flag(),
      };
    case Kind.range:
      return readRange(reader);
    case Kind.txn:
      return readTxn(reader, depth);
    case Kind.empty:
      return { kind: "empty" };
    default:
      throw new StoreError(kind >= 32 ? "format" : "corrupt", `a command has kind ${kind}, which is unknown`);
  }
}

function readPut(reader: ByteReader): PutRequest {
  const flags = reader.u8();
  if (flags > 31) throw new StoreError("corrupt", `a put has flags ${flags}`);
  const lease = (flags & 8) === 0 ? 0n : reader.i64be();
  const put: PutRequest = {
    kind: "put",
    key: reader.keptBlock(),
    value: reader.keptBlock(),
    lease,
    prevKv: (flags & 1) !== 0,
    ignoreValue: (flags & 2) !== 0,
    ignoreLease: (flags & 4) !== 0,
  };
  return (flags & 16) === 0 ? put : { ...put, sealed: true };
}

function readRange(reader: ByteReader): RangeRequest {
  return {
    kind: "range",
    key: reader.keptBlock(),
    rangeEnd: reader.keptBlock(),
    limit: reader.signed(),
    revision: reader.signed(),
    sortOrder: reader.signed(),
    sortTarget: reader.signed(),
    keysOnly: reader.flag(),
    countOnly: reader.flag(),
    minModRevision: reader.signed(),
    maxModRevision: reader.signed(),
    minCreateRevision: reader.signed(),
    maxCreateRevision: reader.signed(),
  };
}

function readTxn(reader: ByteReader, depth: number): TxnRequest {
  if (depth > txnOperationsMax) throw new StoreError("corrupt", "a transaction is nested too deeply");
  return {
    kind: "txn",
    compare: readList(reader, readCompare),
    success: readOperations(reader, depth + 1),
    failure: readOperations(reader, depth + 1),
  };
}

function readCompare(reader: ByteReader): Compare {
  return {
    result: reader.signed(),
    target: reader.signed(),
    key: reader.keptBlock(),
    rangeEnd: reader.keptBlock(),
    number: reader.signed(),
    value: reader.keptBlock(),
    lease: reader.i64be(),
  };
}

function readOperations(reader: ByteReader, depth: number): Operation[] {
  const count = readCount(reader);
  const operations: Operation[] = [];
  for (let at = 0; at < count; at++) operations.push(readOperation(reader, reader.u8(), depth));
  return operations;
}

function readList<T>(reader: ByteReader, readElement: (reader: ByteReader) => T): T[] {
  const count = readCount(reader);
  const list: T[] = [];
  for (let at = 0; at < count; at++) list.push(readElement(reader));
  return list;
}

/** Reads the length of a list. Every element takes a byte at least, so a count beyond the remaining bytes is invalid. */
function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > reader.remaining)
    throw new StoreError("corrupt", `a list of ${count} in ${reader.remaining} bytes`);
  return count;
}

/** Reads the fields of a command about users. */
function readAuthCommand(reader: ByteReader, kind: number): AuthCommand {
  if (kind === Kind.authEnable) return { kind: "auth-enable" };
  if (kind === Kind.authDisable) return { kind: "auth-disable" };
  const name = reader.exactText();
  switch (kind) {
    case Kind.authUserAdd:
      return {
        kind: "auth-user-add",
        name,
        passwordHash: reader.keptBlock(),
        noPassword: reader.flag(),
      };
    case Kind.authUserDelete:
      return { kind: "auth-user-delete", name };
    case Kind.authUserChangePassword:
      return { kind: "auth-user-change-password", name, passwordHash: reader.keptBlock() };
    case Kind.authUserGrantRole:
      return { kind: "auth-user-grant-role", name, role: reader.exactText() };
    case Kind.authUserRevokeRole:
      return { kind: "auth-user-revoke-role", name, role: reader.exactText() };
    case Kind.authRoleAdd:
      return { kind: "auth-role-add", name };
    case Kind.authRoleDelete:
      return { kind: "auth-role-delete", name };
    case Kind.authRoleGrantPermission:
      return {
        kind: "auth-role-grant-permission",
        name,
        permission: reader.flag() ? readPermission(reader) : null,
      };
    case Kind.authRoleRevokePermission:
      return {
        kind: "auth-role-revoke-permission",
        name,
        key: reader.keptBlock(),
        rangeEnd: reader.keptBlock(),
      };
    default:
      return {
        kind: "auth-authenticate",
        name,
        authRevision: reader.varint(),
        tokenDigest: reader.keptBlock(),
      };
  }
}

/**
 * Rewrites commands for the log when values are encrypted, so that they contain no secret plaintext and apply needs no
 * key.
 *
 * Apply cannot compare or sort encrypted values, because its result must not depend on the keys that a member has. So
 * the proposer evaluates the comparisons and records what the result depends on as guards. If a guard no longer holds
 * at apply, the command has no effect and the proposer compares again. Results that are ordered by value are sorted
 * afterwards.
 */

import {
  activeKey,
  type Command,
  type Compare,
  CompareResult,
  CompareTarget,
  encryptValue,
  inOrderOfValues,
  isEncryptedKey,
  type Judgement,
  meetsEncrypted,
  type Operation,
  type OperationResponse,
  type PutRequest,
  type RangeRequest,
  type Response,
  SortTarget,
  type Store,
  type TxnRequest,
  type TxnResponse,
  type ValueKeys,
  withoutOrderOfValues,
} from "@quorate/store";

/** Whether a command writes a value under a prefix. */
export function writesUnder(prefixes: readonly Uint8Array[], command: Command | Operation): boolean {
  if (command.kind === "put") return !command.ignoreValue && isEncryptedKey(prefixes, command.key);
  if (command.kind !== "txn") return false;
  const writes = (inner: Operation): boolean => writesUnder(prefixes, inner);
  return command.success.some(writes) || command.failure.some(writes);
}

/** Encrypts the value of a put if its key is under an encrypted prefix. */
export function encryptPut(store: Store, keys: ValueKeys, put: PutRequest): PutRequest {
  const { encryption } = store;
  if (encryption === null || !writesUnder(encryption.prefixes, put)) return put;
  return { ...put, value: encryptValue(keys, activeKey(encryption).id, put.key, put.value), sealed: true };
}

/** The conditions of a command that compare encrypted values, nested ones included. */
export function secretConditions(
  prefixes: readonly Uint8Array[],
  command: Command | Operation,
): readonly Compare[] {
  if (command.kind !== "txn") return [];
  return [
    ...command.compare.filter((condition) => isSecret(prefixes, condition)),
    ...[...command.success, ...command.failure].flatMap((inner) => secretConditions(prefixes, inner)),
  ];
}

/** A transaction that apply can execute without a key. Conditions that are not among `judged` are compared now. */
export function encryptTxn(
  store: Store,
  keys: ValueKeys,
  request: TxnRequest,
  judged?: ReadonlyMap<Compare, Judgement>,
): TxnRequest {
  const prefixes = store.encryption?.prefixes ?? [];
  if (!looksAtValues(prefixes, request) && !writesUnder(prefixes, request)) return request;
  const guards: Compare[] = [];
  const encryptCondition = (condition: Compare): Compare => {
    if (!isSecret(prefixes, condition)) return condition;
    const judgement = judged?.get(condition) ?? store.judge(condition);
    guards.push(...judgement.guards);
    // Has the same result for any key, and still names the keys that the user needs permission to read.
    const result = judgement.holds ? CompareResult.notEqual : CompareResult.equal;
    return { ...condition, target: CompareTarget.version, result, number: -1, value: new Uint8Array(0) };
  };
  const encryptOperation = (operation: Operation): Operation => {
    if (operation.kind === "put") return encryptPut(store, keys, operation);
    if (operation.kind === "txn") return encryptAll(operation);
    return isSortedByValue(operation) ? withoutOrderOfValues(operation) : operation;
  };
  const encryptAll = ({ kind, compare, success, failure }: TxnRequest): TxnRequest => ({
    kind,
    compare: compare.map(encryptCondition),
    success: success.map(encryptOperation),
    failure: failure.map(encryptOperation),
  });
  const encrypted = encryptAll(request);
  return guards.length === 0 ? encrypted : { ...encrypted, guards };
}

/** Decrypts the response to a transaction from {@link encryptTxn} and gives it the form that the request asked for. */
export function finishTxn(request: TxnRequest, response: Response): Response {
  return response.kind === "txn" && sortsByValue(request) ? inOrder(request, response) : response;
}

function inOrder({ success, failure }: TxnRequest, response: TxnResponse): TxnResponse {
  const operations = response.succeeded ? success : failure;
  const responses = response.responses.map((inner, at): OperationResponse => {
    const operation = operations[at] as Operation;
    if (inner.kind === "txn" && operation.kind === "txn") return inOrder(operation, inner);
    return inner.kind === "range" && isSortedByValue(operation) ? inOrderOfValues(operation, inner) : inner;
  });
  return { ...response, responses };
}

function isSecret(prefixes: readonly Uint8Array[], condition: Compare): boolean {
  return condition.target === CompareTarget.value && meetsEncrypted(prefixes, condition);
}

function isSortedByValue(operation: Operation): operation is RangeRequest {
  return operation.kind === "range" && operation.sortTarget === SortTarget.value;
}

function sortsByValue({ success, failure }: TxnRequest): boolean {
  const sorts = (operation: Operation): boolean =>
    operation.kind === "txn" ? sortsByValue(operation) : isSortedByValue(operation);
  return success.some(sorts) || failure.some(sorts);
}

/** Whether a transaction compares encrypted values, or sorts by values. */
function looksAtValues(prefixes: readonly Uint8Array[], request: TxnRequest): boolean {
  return secretConditions(prefixes, request).length > 0 || sortsByValue(request);
}

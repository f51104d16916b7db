/**
 * Compares a response with the model's result, field by field, and describes the first difference.
 */

import type { KeyValue, OperationResponse, Outcome, Response, Result } from "@quorate/store";
import { isText, textOf } from "../text.ts";
import type { Change } from "./key-history.ts";
import type { Due, ModelResult } from "./store-model.ts";

/** How an outcome differs from the expected one; null if they match. */
export function differenceOf(due: Due, told: Outcome | Result<OperationResponse>): string | null {
  if (!told.ok) return told.code === due ? null : `rejected with ${told.code}, not ${describe(due)}`;
  if (typeof due === "string") return `succeeded, but should be rejected with ${due}`;
  return compareResults(due, told.response);
}

/** The same for several outcomes, any of which is correct. */
export function differenceOfAll(
  dues: readonly Due[],
  told: Outcome | Result<OperationResponse>,
): string | null {
  let difference: string | null = "succeeded, but no result is expected";
  for (const due of dues) {
    difference = differenceOf(due, told);
    if (difference === null) return null;
  }
  return difference;
}

function describe(due: Due): string {
  return typeof due === "string" ? due : `a result at revision ${due.revision}`;
}

function compareResults(due: ModelResult, told: Response | OperationResponse): string | null {
  if (told.revision !== due.revision) return `revision ${told.revision}, not ${due.revision}`;
  switch (due.kind) {
    case "put":
      return told.kind === "put"
        ? compareRow("the previous version", due.before, told.prevKv, false)
        : otherKind(due, told);
    case "range":
      if (told.kind !== "range") return otherKind(due, told);
      if (told.count !== due.count) return `a count of ${told.count}, not ${due.count}`;
      if (told.more !== due.more)
        return told.more ? "more is set, but no keys remain" : "more is not set, but keys remain";
      return compareRows(due.rows, told.kvs, due.keysOnly);
    case "delete-range":
      if (told.kind !== "delete-range") return otherKind(due, told);
      if (told.deleted !== due.deleted) return `${told.deleted} deleted, not ${due.deleted}`;
      return compareRows(due.before, told.prevKvs, false);
    case "txn":
      return told.kind === "txn" ? compareTxns(due, told) : otherKind(due, told);
    case "lease-grant":
      if (told.kind !== "lease-grant") return otherKind(due, told);
      return told.id === due.id && told.ttlSeconds === due.ttlSeconds
        ? null
        : `lease ${told.id} for ${told.ttlSeconds} s, not ${due.id} for ${due.ttlSeconds} s`;
    case "alarm": {
      if (told.kind !== "alarm") return otherKind(due, told);
      const isSame = due.alarms.every(
        ({ memberId, alarm }, position) =>
          told.alarms[position]?.memberId === memberId && told.alarms[position].alarm === alarm,
      );
      return isSame && told.alarms.length === due.alarms.length ? null : "the alarms differ from the model's";
    }
    default:
      return told.kind === due.kind ? null : otherKind(due, told);
  }
}

function otherKind(due: ModelResult, told: Response | OperationResponse): string {
  return `the response to a ${told.kind}, not to a ${due.kind}`;
}

type TxnResult = Extract<ModelResult, { readonly kind: "txn" }>;
type TxnResponse = Extract<OperationResponse, { readonly kind: "txn" }>;

function compareTxns({ succeeded, answers }: TxnResult, told: TxnResponse): string | null {
  if (told.succeeded !== succeeded) return told.succeeded ? "success, not failure" : "failure, not success";
  if (told.responses.length !== answers.length)
    return `${told.responses.length} nested responses, not ${answers.length}`;
  for (let at = 0; at < answers.length; at++) {
    const difference = compareResults(answers[at] as ModelResult, told.responses[at] as OperationResponse);
    if (difference !== null) return `in response ${at + 1}: ${difference}`;
  }
  return null;
}

function compareRows(due: readonly Change[], told: readonly KeyValue[], keysOnly: boolean): string | null {
  if (told.length !== due.length) return `${showAll(told)}, not ${showAll(due)}`;
  for (let at = 0; at < due.length; at++) {
    const difference = compareRow(`row ${at + 1}`, due[at] as Change, told[at] as KeyValue, keysOnly);
    if (difference !== null) return difference;
  }
  return null;
}

function compareRow(
  name: string,
  due: Change | null,
  told: KeyValue | null,
  keysOnly: boolean,
): string | null {
  if (due === null && told === null) return null;
  const isSame =
    due !== null &&
    told !== null &&
    told.modRevision === due.modRevision &&
    told.createRevision === due.createRevision &&
    told.version === due.version &&
    told.lease === due.lease &&
    isText(told.key, due.key) &&
    isText(told.value, keysOnly ? "" : due.value);
  return isSame ? null : `${name} is ${show(told)}, not ${show(due)}`;
}

type Row = Pick<Change, "createRevision" | "modRevision" | "version" | "lease"> & {
  readonly key: string | Uint8Array;
  readonly value: string | Uint8Array;
};

function showAll(rows: readonly Row[]): string {
  return rows.length === 0 ? "no rows" : rows.map(show).join(", ");
}

function show(row: Row | null): string {
  if (row === null) return "nothing";
  const { key, value, createRevision, modRevision, version, lease } = row;
  const attached = lease === 0n ? "" : `, lease ${lease}`;
  return `${word(key)} = ${word(value)} (created ${createRevision}, modified ${modRevision}, version ${version}${attached})`;
}

function word(part: string | Uint8Array): string {
  return typeof part === "string" ? part : textOf(part);
}

/**
 * Splits records into batches that fit into one request.
 */

import type { ExportRecord } from "./export-format.ts";

/** etcd's limit of operations in a transaction. */
const batchKeysMax = 128;
/** Below etcd's limit of 1.5 MiB for a request. */
const batchBytesMax = 1024 * 1024;

/** Batches that fit into a transaction, in which a record takes `operationsOf` operations. */
export function* splitBatches(
  records: readonly ExportRecord[],
  operationsOf: (record: ExportRecord) => number = () => 1,
): Generator<readonly ExportRecord[], void, undefined> {
  let batch: ExportRecord[] = [];
  let bytes = 0;
  let operations = 0;
  for (const record of records) {
    const size = record.key.length + record.value.length;
    const needed = operationsOf(record);
    if (operations + needed > batchKeysMax || (batch.length > 0 && bytes + size > batchBytesMax)) {
      yield batch;
      batch = [];
      bytes = 0;
      operations = 0;
    }
    batch.push(record);
    bytes += size;
    operations += needed;
  }
  if (batch.length > 0) yield batch;
}

/**
 * Encrypted values in exports. A value that the cluster encrypts stays encrypted in the file, and only a cluster with the same key
 * can import it. The members do the encryption, so the keys never leave them.
 */

import {
  EncryptionStatusRequest,
  encryptionService,
  type KeyedValue,
  OpenRequest,
  SealRequest,
} from "@quorate/etcd-api";
import { startsWith } from "@quorate/foundation/bytes";
import type { RpcClient } from "../operation.ts";
import type { ExportRecord } from "./export-format.ts";
import { splitBatches } from "./record-batches.ts";

/** The key prefixes whose values the cluster encrypts; none if it does not support encryption. */
export async function encryptedPrefixes(client: RpcClient): Promise<readonly Uint8Array[]> {
  try {
    const { status } = encryptionService.methods;
    return (await client.rpc(status, EncryptionStatusRequest.create())).prefixes;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "unimplemented") return [];
    throw error;
  }
}

/** Encrypts the values of the keys that begin with one of the prefixes. */
export function encryptRecords(
  client: RpcClient,
  prefixes: readonly Uint8Array[],
  records: readonly ExportRecord[],
): Promise<readonly ExportRecord[]> {
  const isSecret = ({ key }: ExportRecord): boolean => prefixes.some((prefix) => startsWith(key, prefix));
  const encrypt = async (values: readonly KeyedValue[]): Promise<readonly Uint8Array[]> =>
    (await client.rpc(encryptionService.methods.seal, SealRequest.create({ values }))).values;
  return replaceValues(records, isSecret, encrypt, true);
}

/** Decrypts the values that are encrypted in an export. */
export function decryptRecords(
  client: RpcClient,
  records: readonly ExportRecord[],
): Promise<readonly ExportRecord[]> {
  const open = async (values: readonly KeyedValue[]): Promise<readonly Uint8Array[]> =>
    (await client.rpc(encryptionService.methods.open, OpenRequest.create({ values }))).values;
  return replaceValues(records, ({ isEncrypted }) => isEncrypted === true, open, false);
}

async function replaceValues(
  records: readonly ExportRecord[],
  isConcerned: (record: ExportRecord) => boolean,
  replace: (values: readonly KeyedValue[]) => Promise<readonly Uint8Array[]>,
  isEncrypted: boolean,
): Promise<readonly ExportRecord[]> {
  const replaced = new Map<ExportRecord, ExportRecord>();
  for (const batch of splitBatches(records.filter(isConcerned))) {
    const values = await replace(batch.map(({ key, value }) => ({ key, value })));
    for (const [at, record] of batch.entries()) {
      const value = values[at];
      if (value === undefined) throw new Error("the member returned fewer values than it was sent");
      replaced.set(record, { ...record, value, isEncrypted });
    }
  }
  return replaced.size === 0 ? records : records.map((record) => replaced.get(record) ?? record);
}

/**
 * Replaces a machine's log by a checkpoint. It needs no definition, so the command line uses it too.
 */

import type { Compare } from "@quorate/etcd-api";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import type { ChangeLog } from "./change-log.ts";
import type { MachineKeys } from "./machine-keys.ts";
import { type ChangeHead, machineKeys, positionPrefix } from "./machine-layout.ts";
import { writeCheckpoint } from "./stored-chunks.ts";

/**
 * Stores the log's present state as the checkpoint of `head`, and deletes the entries that it has. Resolves to false if another writer
 * was faster. Throws ClientError.
 */
export async function trimLog(
  keys: MachineKeys,
  log: ChangeLog,
  head: ChangeHead,
  headGuard: Compare,
): Promise<boolean> {
  const { prefix } = keys;
  const { tip, position, nowMs, totals } = log;
  const idBytes = log.state.ledger.idUsage.bytes;
  // A restored store may have the same head, but not this entry.
  const guards = [headGuard, compare.exists(prefix + machineKeys.log + tip)];
  const rest = await writeCheckpoint(keys, log.state.checkpoint(), { present: head.checkpoint.id, guards });
  if (rest === null) return false;
  const next: ChangeHead = { ...head, checkpoint: { ...rest.checkpoint, tip, nowMs, totals, idBytes } };
  const trims = [machineKeys.log, machineKeys.parts].map((kind) =>
    op.delete({ from: prefix + kind, to: prefix + kind + positionPrefix(position + 1) }),
  );
  const putHead = op.put(prefix + machineKeys.head, JSON.stringify(next));
  return keys.write(rest.guards, ...rest.operations, ...trims, putHead);
}

/**
 * An operator's change of a machine. It is an entry of the log like any other, and needs neither the code nor a running replica.
 */

import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { noBytes } from "@quorate/foundation/bytes";
import { encodeChangeEntry, outcomeLifetimeMs, type TaskDraft } from "@quorate/machine";
import type { ChangeLog } from "./change-log.ts";
import type { MachineKeys } from "./machine-keys.ts";
import { machineKeys, type TurnRecord } from "./machine-layout.ts";

/** Resolves to the current log, given the one that it has returned last. */
export type LogReader = (known: ChangeLog | null) => Promise<ChangeLog>;

/** What an operator's entry changes: tasks, or the age by which IDs expire. `result` describes that for the caller. */
export type OperatorChange<Result> = {
  readonly result: Result;
  readonly tasks?: TaskDraft;
  /** By how much the tasks shrink the checkpoint. A full machine is measured again once that is enough. */
  readonly freedBytes?: number;
  readonly ageMs?: number;
};

/**
 * Logs one change, and resolves to its result, or to null if there is nothing to do. Throws ClientError.
 * @param decide makes the change for the current log, once for each attempt. It returns null if there is nothing to do.
 */
export async function writeOperatorEntry<Result>(
  keys: MachineKeys,
  readLog: LogReader,
  decide: (log: ChangeLog) => OperatorChange<Result> | null,
): Promise<Result | null> {
  const { prefix, id: proposer, coordinator } = keys;
  const turn = prefix + machineKeys.turns + keys.uniqueName();
  const leave = [op.delete(turn), op.put(prefix + machineKeys.pass, "")];
  const record: TurnRecord = { holder: proposer, patienceMs: 0 };
  let log = await readLog(null);
  let change = decide(log);
  if (change === null) return null;
  const earlierSerial = log.state.ledger.lastBatchOf(proposer)?.check ?? 0;
  for (let serial = earlierSerial + 1; ; serial++) {
    // Busy replicas wait for a turn, and delete one that is left.
    await keys.write([compare.missing(turn)], op.put(turn, JSON.stringify(record)));
    log = await readLog(log);
    const { ledger } = log.state;
    // An entry whose response was lost seems to have failed.
    const isLogged = (ledger.lastBatchOf(proposer)?.check ?? 0) > earlierSerial;
    if (!isLogged) change = decide(log);
    if (isLogged || change === null) {
      await keys.write([], ...leave);
      return change?.result ?? null;
    }
    const { result, tasks, freedBytes = 0, ageMs = ledger.nowMs } = change;
    const entry = encodeChangeEntry({
      ...{ proposer, serial, replica: coordinator.replica, ageMs, nowMs: log.nowMs },
      ...{
        firstIndex: ledger.index + 1,
        heapBytes: tasks?.heapBytes ?? 0,
        freedBytes,
        idLifetimeMs: outcomeLifetimeMs,
      },
      ...{ fields: [], filling: noBytes, tasks: tasks?.encode() ?? noBytes, commands: [] },
    });
    const write = await log.upload(proposer, serial, entry);
    if (write !== null && (await keys.write(write.guards, ...write.operations, ...leave))) return result;
  }
}

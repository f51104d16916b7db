/**
 * An operator's removal of timers and effects. It is an entry of the log like any other, and needs neither the code nor a running replica.
 */

import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { noBytes } from "@quorate/foundation/bytes";
import { encodeChangeEntry, outcomeLifetimeMs, TaskDraft } from "@quorate/machine";
import type { ChangeLog } from "../change-log.ts";
import type { MachineKeys } from "../machine-keys.ts";
import { machineKeys, type TurnRecord } from "../machine-layout.ts";

/**
 * Removes the tasks with these keys, and resolves to the keys that the machine has had. Throws ClientError.
 * @param readLog resolves to the current log, given the one that it has returned last
 */
export async function dropTasks(
  keys: MachineKeys,
  wanted: readonly string[],
  readLog: (known: ChangeLog | null) => Promise<ChangeLog>,
): Promise<string[]> {
  const { prefix, id: proposer, coordinator } = keys;
  const turn = prefix + machineKeys.turns + keys.uniqueName();
  const leave = [op.delete(turn), op.put(prefix + machineKeys.pass, "")];
  const record: TurnRecord = { holder: proposer, patienceMs: 0 };
  let log = await readLog(null);
  const findPresent = (): string[] => [...new Set(wanted)].filter((key) => log.state.tasks.get(key) !== null);
  if (findPresent().length === 0) return [];
  for (let serial = 1, dropped: string[] = []; ; serial++) {
    // Busy replicas wait for a turn, and delete one that is left.
    await keys.write([compare.missing(turn)], op.put(turn, JSON.stringify(record)));
    log = await readLog(log);
    const { tasks, ledger } = log.state;
    // An entry whose response was lost seems to have failed.
    const isLogged = ledger.lastBatchOf(proposer) !== undefined;
    if (!isLogged) dropped = findPresent();
    if (isLogged || dropped.length === 0) {
      await keys.write([], ...leave);
      return dropped;
    }
    const draft = new TaskDraft(tasks, log.nowMs);
    for (const key of dropped) draft.put(key, null);
    const entry = encodeChangeEntry({
      ...{ proposer, serial, replica: coordinator.replica, ageMs: ledger.nowMs, nowMs: log.nowMs },
      ...{
        firstIndex: ledger.index + 1,
        heapBytes: draft.heapBytes,
        freedBytes: 0,
        idLifetimeMs: outcomeLifetimeMs,
      },
      ...{ fields: [], filling: noBytes, tasks: draft.encode(), commands: [] },
    });
    const write = await log.upload(proposer, serial, entry);
    if (write !== null && (await keys.write(write.guards, ...write.operations, ...leave))) return dropped;
  }
}

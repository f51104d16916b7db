/**
 * Decides, before an import writes anything, what becomes of the shared machines in its source.
 */

import { machineKeys } from "@quorate/coordination/machine-layout";
import { equalBytes } from "@quorate/foundation/bytes";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { decryptRecords } from "./encrypted-records.ts";
import type { ExportRecord } from "./export-format.ts";
import type { ConflictMode } from "./import-writer.ts";
import { type FoundMachine, formatProblem, splitMachineKey } from "./machine-finder.ts";
import { TargetReader } from "./target-reader.ts";

/**
 * Resolves to a filter for the records to write. It leaves out the keys of running replicas, which would hold back an activation or a
 * removal. With the mode `keep`, it also leaves out each machine that the target has in another state.
 * @throws OperationError `invalid-input`, `failed`
 */
export async function planMachines(
  target: RpcClient,
  machines: readonly FoundMachine[],
  onConflict: ConflictMode,
): Promise<(record: ExportRecord) => boolean> {
  const isCopied = new Map<string, boolean>();
  for (const machine of machines) {
    const isOther = await hasOtherState(target, machine);
    isCopied.set(machine.prefix, !isOther);
    if (isOther && onConflict === "keep") continue;
    const details = ["Nothing was written. To import only other keys, give a prefix."];
    if (machine.needsRevisions)
      throw new OperationError("invalid-input", formatProblem(machine), { details });
    // Key by key, the two logs would be mixed, and neither state could be loaded.
    if (isOther)
      throw new OperationError(
        "failed",
        `${machine.subject} already exists with a different state; first delete it with quorate machine remove, or keep it with --on-conflict keep`,
        { details },
      );
  }
  return ({ key }) => {
    const [prefix = "", rest = ""] = (isCopied.size > 0 && splitMachineKey(key)) || [];
    const isTransient = rest.startsWith(machineKeys.running) || rest.startsWith(machineKeys.turns);
    return !isCopied.has(prefix) || (isCopied.get(prefix) === true && !isTransient);
  };
}

/** A missing key is no difference, because an interrupted import may have written the others. */
async function hasOtherState(target: RpcClient, { prefix, ends }: FoundMachine): Promise<boolean> {
  const [head, tip] = await decryptRecords(target, ends);
  if (head === undefined) return false;
  const tipKey = Buffer.from(prefix + machineKeys.tip, "latin1");
  const wanted = [head, tip ?? { ...head, key: tipKey, value: new Uint8Array() }];
  const present = await new TargetReader(target).read(wanted);
  return wanted.some(({ value }, at) => !equalBytes(present[at]?.value ?? value, value));
}

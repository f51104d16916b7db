/**
 * The state machines in the coordination section: their versions, sizes, replicas and problems.
 */

import {
  type KeyRead,
  type MachineStatus,
  type Machines,
  type ReadKey,
  readMachines,
} from "@quorate/coordination/machine-status";
import type { StoredKey } from "@quorate/coordination/shard-status";
import { sizeText } from "../assessment.ts";
import { bytesOf, fromBase64 } from "./bytes.ts";
import { textOf } from "./coordination-records.ts";
import { type Child, h } from "./dom.ts";
import { levelSign, quiet } from "./formatting.ts";
import type { ReadableKeys } from "./readable-keys.ts";
import { table } from "./tables.ts";

/** Each takes four requests. */
const machinesMax = 50;
const head = ["Name", "Active version", "State", "Command IDs", "Replicas", "Problems"];

/** Reads through the gateway. @throws ApiError */
export function fetchMachines(readable: ReadableKeys, prefix: string): Promise<Machines> {
  return readMachines(prefix, machinesMax, readerOf(readable));
}

/** Performs the reads of a status through the gateway. They throw ApiError. */
export function readerOf(readable: ReadableKeys): (request: KeyRead) => Promise<(ReadKey & StoredKey)[]> {
  const decode = (base64 = ""): string => new TextDecoder().decode(fromBase64(base64));
  return async ({ from, to, limit, keysOnly }) => {
    const { kvs = [] } = await readable.read(bytesOf(from), bytesOf(to), { limit, keys_only: keysOnly });
    return kvs.map(({ key, value, version, create_revision, lease = "0" }) => ({
      key: decode(key),
      value: decode(value),
      version: Number(version),
      createRevision: Number(create_revision),
      isLeased: lease !== "0",
    }));
  };
}

/** A heading and a table with one row for each machine. */
export function machineList({ machines, hasMore }: Machines): Child {
  const rows = machines.map((machine) => [machine.name, cellsOf(machine)] as const);
  return h(
    "div",
    { key: "Machines", class: "primitives", "data-kind": "Machines" },
    h("h3", {}, "State machines"),
    rows.length === 0 ? quiet("None under this prefix.") : table("Machines", head, rows),
    hasMore &&
      quiet(`Only the first ${rows.length} are shown. The command quorate machine list has the rest.`),
  );
}

function cellsOf(machine: MachineStatus): readonly Child[] {
  const { name, version, stateBytes, stateBytesMax, idBytes, idBytesMax, logBatches, replicas, problems } =
    machine;
  return [
    textOf(name),
    String(version ?? ""),
    stateBytes !== null && [
      h("p", {}, `${sizeText(stateBytes)} of ${sizeText(stateBytesMax)}`),
      h(
        "p",
        { class: "quiet" },
        `${logBatches} ${logBatches === 1 ? "batch" : "batches"} since the checkpoint`,
      ),
    ],
    idBytes !== null && `${sizeText(idBytes)} of ${sizeText(idBytesMax)}`,
    replicas.length === 0
      ? quiet("none")
      : replicas.map((one) =>
          h(
            "p",
            {},
            textOf(one.replica),
            quiet(` version ${one.version} `),
            one.stopped !== null && h("span", { class: "badge" }, "stopped"),
          ),
        ),
    problems.length === 0
      ? quiet("none")
      : problems.map(({ replica, message, isCritical }) =>
          h(
            "p",
            { class: "run" },
            levelSign(isCritical ? "critical" : "warning"),
            " ",
            replica !== "" && h("strong", {}, `${textOf(replica)}: `),
            textOf(message),
          ),
        ),
  ];
}

/**
 * The disk and the database of a simulated host.
 */

import type { StoreHost } from "@quorate/store-member/node";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import { JournalBackend } from "./journal-backend.ts";
import type { MachineDisk } from "./machine-disk.ts";

/** A machine's disk as one process sees it. Only one process uses a disk at a time. */
export function attachHostDisk(
  machine: MachineDisk,
  gate: ProcessGate,
): Pick<StoreHost, "disk" | "openBackend"> {
  const disk = machine.attach(gate);
  return { disk, openBackend: (file) => JournalBackend.open({ disk, memory: machine.memory, gate }, file) };
}

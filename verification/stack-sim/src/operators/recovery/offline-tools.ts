/**
 * Runs a rescue or a restore on a stopped machine as an operator would: it is interrupted, hits disk faults, and is repeated.
 */

import { OperationError } from "@quorate/operations";
import { DataPaths, DiskError } from "@quorate/storage";
import type { StoreHost } from "@quorate/store-member/node";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { pathsOf } from "../provisioning.ts";
import { writeBytes } from "./snapshot-contents.ts";

/** Runs a tool until it ends without a power failure or a disk fault. Returns its value or its OperationError. */
export async function runToEnd<Value>(
  round: Round,
  machine: ServerMachine,
  tool: (host: StoreHost) => Promise<Value>,
): Promise<Value | OperationError> {
  for (;;) {
    const ended = await runOnce(round, machine, tool);
    if (ended !== "killed" && ended !== "disk-fault") return ended;
    await round.sleep(300);
  }
}

/**
 * Has `tool` create `dataDir`, after attempts that are killed or aborted. Returns its report, or null if a killed attempt turns out
 * to have finished. The machine may lose power after any attempt.
 */
export async function createDataDirectory<Report extends object>(
  round: Round,
  machine: ServerMachine,
  dataDir: string,
  tool: (host: StoreHost, signal: AbortSignal) => Promise<Report>,
): Promise<Report | null> {
  const { random, testbed } = round;
  let wasKilled = false;
  for (;;) {
    const how = random.pick(["kill", "abort", "finish", "finish"] as const);
    const afterMs = random.below(random.pick([3, 20, 100]));
    const interrupt = new AbortController();
    const cancel = testbed.clock.setTimer(() => (how === "abort" ? interrupt.abort() : undefined), afterMs);
    const killAfterMs = how === "kill" && testbed.isSimulated ? afterMs : undefined;
    const ended = await runOnce(round, machine, (host) => tool(host, interrupt.signal), killAfterMs);
    cancel();
    if (random.below(2) === 0) await machine.stop("power-loss");
    if (ended === "killed") {
      wasKilled = true;
      round.mark("tool killed");
    } else if (ended === "disk-fault") {
      // The fault may have kept the tool from cleaning up.
      await removeTree(round, machine, dataDir);
      await round.sleep(300);
    } else if (!(ended instanceof OperationError)) return ended;
    else if (wasKilled && ended.message.includes("is not empty")) {
      round.mark("killed tool had finished");
      return null;
    } else if (ended.code !== "aborted") throw ended;
    else if (!wasKilled && (await exists(round, machine, dataDir)))
      round.fail("XB6", `"${ended.message}", but ${dataDir} exists on ${machine.name}`);
  }
}

export async function exists(round: Round, machine: ServerMachine, path: string): Promise<boolean> {
  const at = path.lastIndexOf("/");
  const names = await runToEnd(round, machine, ({ disk }) => disk.list(path.slice(0, at)));
  return !(names instanceof OperationError) && names.includes(path.slice(at + 1));
}

export async function removeTree(round: Round, machine: ServerMachine, path: string): Promise<void> {
  await runToEnd(round, machine, ({ disk }) => disk.removeTree(path));
}

async function runOnce<Value>(
  round: Round,
  machine: ServerMachine,
  tool: (host: StoreHost) => Promise<Value>,
  killAfterMs?: number,
): Promise<Value | OperationError | "killed" | "disk-fault"> {
  try {
    const ended = await machine.runTool(tool, killAfterMs);
    if (ended === null) round.note(`a tool on ${machine.name} was killed`);
    return ended === null ? "killed" : ended.result;
  } catch (error) {
    round.note(`a tool on ${machine.name} failed: ${error instanceof Error ? error.message : "?"}`);
    if (isDiskFault(error)) return "disk-fault";
    if (error instanceof OperationError) return error;
    throw error;
  }
}

function isDiskFault(error: unknown): boolean {
  if (error instanceof DiskError) return error.code === "io" || error.code === "full";
  return error instanceof Error && isDiskFault(error.cause);
}

/** Replaces `directory` with a machine's log and state as of one instant, as a volume snapshot has them. */
export async function copyData(
  from: ServerMachine,
  disk: StoreHost["disk"],
  directory: string,
): Promise<void> {
  const parts = (["logDir", "stateDir"] as const).map(async (part) => ({
    target: new DataPaths({ dataDir: directory })[part],
    files: await from.readFiles(pathsOf(from)[part]),
  }));
  const contents = await Promise.all(parts);
  await disk.removeTree(directory);
  for (const { target, files } of contents) {
    await disk.createDirectory(target);
    for (const [name, bytes] of files) await writeBytes(disk, `${target}/${name}`, bytes);
    await disk.syncDirectory(target);
  }
}

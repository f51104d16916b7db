/**
 * An operator who lists and drops the tasks of the shared machine during the faults.
 */

import { MachineTools } from "@quorate/client/machine-tools";
import type { Outcome, Round } from "../../run/round.ts";
import { machineName } from "./machine-deploys.ts";
import type { MachineTasks } from "./machine-tasks.ts";

/** Resolves when the active phase and its last call have ended. Half of the rounds have no operator, because a drop excuses a lost task. */
export async function dropTasksAtTimes(round: Round, tasks: MachineTasks): Promise<void> {
  if (round.random.chance(500_000)) return;
  const tools = new MachineTools(round.client(round.startApplication("operator")), round.prefix, machineName);
  const attempt = async <Value>(call: Promise<Value>): Promise<Outcome<Value>> => {
    const outcome = await round.attempt(call);
    if (outcome.kind !== "ok" && outcome.error.code === "machine-stopped")
      round.failUnlessRolledBack("XP76", `the operator gets: ${outcome.error.message}`);
    return outcome;
  };
  const wait = (): Promise<void> => round.think(round.random.below(round.activeMs) / 2);
  for (await wait(); round.isActive; await wait()) {
    const listed = await attempt(tools.readTasks());
    if (listed.kind !== "ok" || listed.value.length === 0) continue;
    const { key, input } = round.random.pick(listed.value);
    if (key.startsWith("effect/")) tasks.noteId("the operator", input as string, key.replace("effect/", ""));
    tasks.noteDrop(key, false);
    const dropped = await attempt(tools.dropTasks([key]));
    if (dropped.kind !== "ok" || dropped.value.length === 0) continue;
    tasks.noteDrop(key, true);
    round.note(`the operator has dropped ${key}`);
    round.mark("task dropped");
  }
}

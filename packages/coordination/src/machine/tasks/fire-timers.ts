/**
 * Fires a machine's timers. A timer's command and its removal are one entry of the log, so the command takes effect once.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { pause } from "@quorate/foundation";
import { DueQueue, reviveError } from "@quorate/machine";
import { type TaskDeps, untilDue } from "./due-wait.ts";

/** So many timers at most are ahead of a command of the application. */
const roundMax = 500;

/** Resolves once `stopping` is aborted, and its last round has ended. Never rejects. */
export async function fireTimers(deps: TaskDeps, stopping: AbortSignal): Promise<void> {
  const { context, proposer } = deps;
  const { clock, random } = context.coordinator;
  const fire = async (): Promise<void> => {
    const outcome = await proposer.takeStep({ kind: "fire" });
    if (outcome?.kind !== "threw") return;
    const cause = "cause" in outcome ? outcome.cause : reviveError(outcome.message, outcome.error);
    context.report(new ClientError("command-failed", outcome.message, { cause }));
  };
  for (let failures = 0; ;) {
    const due = await untilDue(
      deps,
      "timer",
      (name, { code }) => Object.hasOwn(code.commands, name),
      stopping,
    );
    if (due === null) return;
    const [first] = DueQueue.inOrder(due.queues);
    const count = due.queues.reduce((sum, queue) => sum + queue.countDue(due.nowMs, roundMax - sum), 0);
    await Promise.all(Array.from({ length: count }, fire));
    failures = due.table.get(first?.key ?? "") === first ? failures + 1 : 0;
    if (failures > 0) await pause(clock, retryDelayMs(failures, random), stopping);
  }
}

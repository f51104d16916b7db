/**
 * Fires a machine's timers. A timer's command and its removal are one entry of the log, so the command takes effect once.
 */

import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { ClientError } from "@quorate/etcd-client/error";
import { pause } from "@quorate/foundation";
import { reviveError } from "@quorate/machine";
import { untilDue } from "./due-wait.ts";
import { isWaiting, type TaskDeps, usableState } from "./task-deps.ts";
import { TaskShare } from "./task-share.ts";

/** So many timers at most are ahead of a command of the application. */
const roundMax = 500;

/** Resolves once `stopping` is aborted, and its last round has ended. Never rejects. */
export async function fireTimers(deps: TaskDeps, stopping: AbortSignal): Promise<void> {
  const { context, proposer } = deps;
  const { clock, random } = context.coordinator;
  const share = new TaskShare(deps, "timer", (name) =>
    Object.hasOwn(usableState(deps)?.code.commands ?? {}, name),
  );
  const choose = () => share.choose(roundMax);
  const fire = async (): Promise<void> => {
    const outcome = await proposer.takeStep({ kind: "fire", choose });
    if (outcome?.kind !== "threw") return;
    const cause = "cause" in outcome ? outcome.cause : reviveError(outcome.message, outcome.error);
    context.report(new ClientError("command-failed", outcome.message, { cause }));
  };
  for (let failures = 0; await untilDue(deps, share, stopping);) {
    const timers = [...choose()].slice(0, roundMax);
    await Promise.all(timers.map(fire));
    failures = isWaiting(deps, timers[0]) ? failures + 1 : 0;
    if (failures > 0) await pause(clock, retryDelayMs(failures, random), stopping);
  }
}

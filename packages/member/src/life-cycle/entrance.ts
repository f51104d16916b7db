/**
 * The life cycle of a node without data, from when it listens until it joins or founds a cluster.
 */

import { pause } from "@quorate/foundation";
import type { MemberClock } from "../clock.ts";
import { throwIfAborted } from "../start-signal.ts";
import type { Decision, LifeCycle } from "./life-cycle.ts";
import { RestartRequest } from "./outcome.ts";

const recheckMs = 250;

/** Runs `search` while the archive's head is watched. */
export async function whileEmpty<Value>(
  life: LifeCycle | undefined,
  signal: AbortSignal | undefined,
  search: () => Promise<Value>,
): Promise<Value> {
  if (life === undefined) return search();
  const over = new AbortController();
  const end = (): void => over.abort();
  signal?.addEventListener("abort", end);
  // A log that was never written to counts as none.
  life.noteContents({ data: "none" });
  life.notePeers("peers-unknown");
  try {
    await life.recovery?.watch(life, over.signal);
    throwIfAborted(signal, nextWhileEmpty(life).text);
    return await search();
  } finally {
    end();
    signal?.removeEventListener("abort", end);
  }
}

/** Returns `join`, `found` or `wait`. @throws RestartRequest for a step that the start must carry out */
export function nextWhileEmpty(life: LifeCycle): Decision {
  const step = life.next();
  if (step.kind === "restore" || step.kind === "stop")
    throw new RestartRequest("archive-recovery", step.text);
  return step;
}

/**
 * Resolves when a static member may be a founder of this cluster incarnation.
 * @throws RestartRequest; MemberError `aborted`, `timeout`
 */
export async function untilMayFound(
  life: LifeCycle,
  incarnation: number | null,
  {
    clock,
    guard,
  }: {
    readonly clock: MemberClock;
    readonly guard?: { hasRunningPeer(incarnation: number | null): Promise<boolean> };
  },
  onWaiting: (step: Decision) => void,
  signal: AbortSignal = new AbortController().signal,
): Promise<void> {
  for (let reported = ""; ; await pause(clock, recheckMs, signal)) {
    // The other founders may be running, and have begun the archive.
    const isUnknown =
      life.recovery !== null && (life.archive?.finding ?? "archive-unknown") === "archive-unknown";
    const lacksHead = life.archive?.finding === "archive-needs-restore" && life.archive.owner === undefined;
    const exists =
      isUnknown || lacksHead
        ? await guard?.hasRunningPeer(incarnation)
        : life.archive?.owner?.incarnation === incarnation;
    life.notePeers(exists === true ? "cluster-found" : "no-cluster");
    const step = nextWhileEmpty(life);
    if (step.kind !== "wait") return;
    throwIfAborted(signal, step.text);
    if (step.text !== reported) onWaiting(step);
    reported = step.text;
  }
}

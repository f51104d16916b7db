/**
 * `member replace`, interrupted and resumed until it reports success, and with arguments that it must reject.
 */

import { type ReplaceResult, replaceMember } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { OperationOutcome, OperatorSession } from "../operator-session.ts";
import { memberOn, removedExit } from "../provisioning.ts";
import { decommission, describeMembers, hasBeenAdded, join, type PlacedMember } from "./member-changes.ts";

/** An operator interrupts a replacement that takes longer than this, and runs it again. */
const patienceMs = 6000;

/** Replaces a member with a new one on a spare machine. */
export async function replace(
  session: OperatorSession,
  old: PlacedMember,
  spare: ServerMachine,
): Promise<PlacedMember> {
  const { round } = session;
  const { random } = round;
  let joining = null as Promise<void> | null;
  const run = (): Promise<OperationOutcome<ReplaceResult>> =>
    runReplace(session, {
      old: old.member.id.toString(16),
      name: spare.name,
      peerUrl: spare.peerUrl,
      interruptAfterMs: random.chance(300_000) ? random.below(1200) : patienceMs,
      onLearnerAdded: () => void (joining ??= join(session, spare)),
    });
  hasBeenAdded(session, spare);
  old.machine.expectedExits.add(removedExit);
  let outcomes: readonly OperationOutcome<ReplaceResult>[] = [];
  // A learner is replaced by a learner, so a run that finds that replacement complete cannot tell it from a mistake.
  const isFinal = (outcome: OperationOutcome<ReplaceResult>): boolean =>
    outcome.kind === "ok" ||
    (old.member.isLearner && outcome.error.code === "only-learner" && joining !== null);
  while (!outcomes.some(isFinal)) {
    if (outcomes.length > 0) await round.sleep(300);
    outcomes = await Promise.all(random.chance(200_000) ? [run(), run()] : [run()]);
  }
  const result = outcomes.find((outcome) => outcome.kind === "ok")?.value;
  const members = await session.members();
  const fresh = memberOn(spare, members);
  const isGone = members.every(({ id }) => id !== old.member.id);
  const isAsReported =
    result === undefined ||
    (fresh?.id.toString(16) === result.id && fresh.isLearner === (result.role === "learner"));
  if (!isGone || fresh?.isLearner !== old.member.isLearner || !isAsReported) {
    const report = `${spare.name} replaced ${old.machine.name} as a ${result?.role ?? "learner"}`;
    round.fail("XM3", `${report}, but the members are ${describeMembers(members)}`);
  }
  await joining;
  round.noteEffect("membership change");
  await decommission(session, old.machine);
  return { member: fresh ?? old.member, machine: spare };
}

/** Names the peer URL of an existing member for the new one. The caller checks that nothing has changed. */
export async function replaceAtTakenUrl(
  session: OperatorSession,
  old: PlacedMember,
  holder: PlacedMember,
): Promise<void> {
  const { round } = session;
  const outcome = await runReplace(session, {
    old: old.member.id.toString(16),
    name: round.random.pick(["newcomer", holder.machine.name]),
    peerUrl: holder.member.peerURLs[0] as string,
    interruptAfterMs: patienceMs,
  });
  if (outcome.kind === "ok")
    round.fail("XM3", `${old.machine.name} was "replaced" at the peer URL of ${holder.machine.name}`);
}

type ReplaceRun = {
  readonly old: string;
  readonly name: string;
  readonly peerUrl: string;
  readonly interruptAfterMs: number;
  readonly onLearnerAdded?: () => void;
};

function runReplace(
  session: OperatorSession,
  { peerUrl, interruptAfterMs, ...options }: ReplaceRun,
): Promise<OperationOutcome<ReplaceResult>> {
  const { round, application } = session;
  const interrupt = new AbortController();
  const cancel = application.clock.setTimer(() => interrupt.abort(), interruptAfterMs);
  const operation = replaceMember(session.access(), {
    ...options,
    peerUrls: [peerUrl],
    host: operationHostOn(application.host),
    signal: interrupt.signal,
    onStatus: (line) => round.note(line),
  });
  return session.attempt(`replace ${options.old} with ${options.name}`, operation.finally(cancel));
}

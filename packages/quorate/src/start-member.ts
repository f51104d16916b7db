/**
 * The published `startMember`: that of `@quorate/machine-member/node`, with the log of `join`.
 */

import { EventLog } from "@quorate/daemon/event-log";
import { type CodedLine, levelOfCode, levelOfLine } from "@quorate/foundation/log-events";
import { definiteError } from "@quorate/foundation/member-error";
import type { DiskMember, MachineMember } from "@quorate/machine-member";
import {
  type StartDiskSettings,
  type StartMachineSettings,
  startMember as start,
} from "@quorate/machine-member/node";
import { type Member, memberIdOf, type SourcedEvent } from "@quorate/member";
import { peerSpecs, type StartSettings } from "@quorate/member/node";
import type { ServerLog } from "@quorate/server";
import { logRule, toServerLog } from "./join/application-log.ts";
import { standardErrorLog } from "./join/standard-error-log.ts";

/**
 * Starts a member of a new or running cluster, or restarts one from its data. Resolves when the member participates;
 * the members of a new cluster wait for each other.
 *
 * It replicates either `machine`, from `defineMachine` or `defineDiskMachine`, or a `stateMachine` that handles bytes and snapshots itself.
 * The data directory records the member's ID, so `id` is needed only at the first start.
 * @throws MemberError, StorageError, TransportError; nothing is left running
 */
export function startMember<State, Commands>(
  settings: StartMachineSettings<State, Commands>,
): Promise<MachineMember<State, Commands>>;
export function startMember<State, Input, Result>(
  settings: StartDiskSettings<State, Input, Result>,
): Promise<DiskMember<State, Input, Result>>;
export function startMember<Result>(settings: StartSettings<Result>): Promise<Member<Result>>;
export async function startMember(
  given:
    | StartSettings<unknown>
    | StartMachineSettings<unknown, unknown>
    | StartDiskSettings<unknown, unknown, unknown>,
): Promise<unknown> {
  const { log, ...settings } = given;
  const destination = log === undefined ? standardErrorLog() : toServerLog(log);
  if (destination === null) throw definiteError("invalid", logRule);
  const { token = "quorate", peers, onEvent } = settings;
  const events = new EventLog(
    peerSpecs(peers).map(({ id, name }) => ({ id: id ?? memberIdOf(token, name), name })),
  );
  let lineCount = 0;
  const write: ServerLog["write"] = (...line) => {
    lineCount++;
    try {
      destination.write(...line);
    } catch {
      // This runs inside the member's loop, which a logger must not stop.
    }
  };
  events.open({
    write(...[event, message, fields]: CodedLine) {
      const level = levelOfLine(event, fields);
      write(level === "fatal" ? "error" : level, message, { event, ...fields });
    },
    isEnabled: (level) => level !== "debug",
    lineCount: () => lineCount,
  });
  const take = (sourced: SourcedEvent): void => {
    const { event } = sourced;
    if (event.kind === "bootstrap-waiting") write(...bootstrapLine(event));
    else if (event.kind !== "message-received" && event.kind !== "message-queued") events.take(sourced);
    onEvent?.(sourced);
  };
  const started: Member<unknown> | { readonly member: Member<unknown> } = await start({
    ...settings,
    onEvent: take,
  } as StartSettings<unknown>);
  // The member of a disk machine is replaced when it restarts.
  const owner = "member" in started ? (started as { readonly member: Member<unknown> }) : { member: started };
  events.name(() => owner.member.members());
  return started;
}

/** A server's line names flags and `quorate init`, which do not reach this member. */
function bootstrapLine({
  unheard,
  otherList,
  silent,
}: Extract<SourcedEvent["event"], { kind: "bootstrap-waiting" }>): Parameters<ServerLog["write"]> {
  if (otherList.length > 0)
    return [
      levelOfCode("bootstrap-mismatch"),
      `cannot bootstrap: ${otherList.join(", ")} started with a different member list; all members need the same peers`,
      { event: "bootstrap-mismatch", peer: otherList[0], unheard },
    ];
  const remedy = `: no response from ${silent.join(", ")}. Start those members, and compare their secret and token. If this member had data, check its volume`;
  return [
    levelOfCode("bootstrap-waiting"),
    `waiting for the other members to bootstrap the cluster${silent.length === 0 ? "" : remedy}`,
    { event: "bootstrap-waiting", unheard },
  ];
}

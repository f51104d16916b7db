/**
 * Judges from their records the schedules on which no process reports: those that nobody runs, and those of clients of `connect()`.
 */

import { unescapeName } from "@quorate/coordination/key-layout";
import { isFailing } from "@quorate/coordination/schedule-rules";
import { parseState, type ScheduleState, scheduleKeys } from "@quorate/coordination/schedule-state";
import type { Server } from "@quorate/daemon";
import { decodeText, encodeText } from "@quorate/foundation/bytes";
import { type RangeRequest, rangeRequest, systemPrincipal } from "@quorate/store";

/** After this time, the job is taken to have been removed on purpose. */
const overdueMsMax = 7 * 24 * 3_600_000;
const keysMax = 20_000;

/** The names of the schedules under a coordination prefix that fail, or have work due and no candidate. @throws MemberError */
export async function findUnreported(
  { storeMember, schedules }: Server,
  prefix: string,
  wallMs: number,
): Promise<string[]> {
  const folder = `${prefix}schedule/`;
  const read = async (key: string, more: Partial<RangeRequest> = {}) => {
    const request = rangeRequest({ ...more, key: encodeText(key) });
    const result = await storeMember.range(request, "serializable", { principal: systemPrincipal });
    return result.ok ? result.response.kvs : [];
  };
  const found: string[] = [];
  let attended = "";
  // A schedule's candidates and claims sort before its record.
  for (const { key } of await read(folder, {
    rangeEnd: encodeText(`${prefix}schedule0`),
    keysOnly: true,
    limit: keysMax,
  })) {
    const text = decodeText(key) ?? "";
    const [name = "", rest] = text.slice(folder.length).split("/");
    if (rest !== scheduleKeys.state && rest !== scheduleKeys.removed) attended = name;
    if (rest !== scheduleKeys.state || (name === attended && schedules.has(unescapeName(name)))) continue;
    const [stored] = await read(text);
    const state = stored && parseState(decodeText(stored.value) ?? "");
    if (state && (name === attended ? isFailing(state) : isNeglected(state, wallMs)))
      found.push(unescapeName(name));
  }
  return found;
}

/** Whether a schedule without a candidate has a slot, a request or an attempt waiting, or was failing. */
function isNeglected(state: ScheduleState, wallMs: number): boolean {
  const { next, active, request, history } = state;
  const dueTimes = [
    next,
    ...active.map(({ startedAt }) => startedAt),
    request?.isClaimed === false ? request.slot : null,
    isFailing(state) ? history[0]?.endedAt : null,
  ];
  return (
    state.isPaused !== true &&
    dueTimes.some((atMs) => typeof atMs === "number" && atMs < wallMs && wallMs - atMs < overdueMsMax)
  );
}

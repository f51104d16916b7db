/**
 * Finds the schedules that no replica runs. All other failures of a job are reported by the processes that have it.
 */

import { decodeText, encodeText } from "@quorate/bytes";
import { unescapeName } from "@quorate/client/key-layout";
import { parseState, scheduleKeys } from "@quorate/client/schedule-state";
import { type RangeRequest, rangeRequest, systemPrincipal } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";

/** After this time, the job is taken to have been removed on purpose. */
const overdueMsMax = 7 * 24 * 3_600_000;
const keysMax = 20_000;

/** The names of the schedules under a coordination prefix that have a slot due, and no candidate. @throws MemberError */
export async function findUnattended(
  storeMember: StoreMember,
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
    if (rest !== scheduleKeys.state) attended = name;
    if (name === attended) continue;
    const [stored] = await read(text);
    const state = stored && parseState(decodeText(stored.value) ?? "");
    const overdueMs = wallMs - (state?.next ?? wallMs);
    if (state?.isPaused !== true && overdueMs > 0 && overdueMs < overdueMsMax) found.push(unescapeName(name));
  }
  return found;
}

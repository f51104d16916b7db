/**
 * Sends the changes of a schedule through the JSON gateway. The client's functions decide what each change writes.
 */

import {
  comparedKeys,
  finishedUntil,
  leaseAfter,
  parseTiming,
  removalOf,
  withReschedule,
} from "@quorate/coordination/schedule-changes";
import {
  finishedFolder,
  formatFinished,
  formatState,
  type ScheduleState,
  scheduleKeys,
  withCancel,
  withPause,
  withRequest,
} from "@quorate/coordination/schedule-state";
import { ClientError } from "@quorate/etcd-client/error";
import { type Api, UnknownOutcome } from "./api.ts";
import { bytesOf, endOfPrefix, toBase64 } from "./bytes.ts";
import { nameOfGroup, stateOf } from "./coordination-records.ts";
import { type Group, readGroup } from "./key-groups.ts";
import type { ReadableKeys } from "./readable-keys.ts";

/** A change that the user has confirmed. */
export type ScheduleChange = {
  readonly action: "run" | "pause" | "resume" | "cancel" | "reschedule" | "remove";
  /** The schedule as the page showed it. */
  readonly group: Group;
  readonly isStored: boolean;
  /** The new times, for `reschedule`. */
  readonly when: string;
  readonly timezone: string;
};

const conflictsMax = 10;

/** Whether the user may change all keys that the action writes. */
export function mayChangeSchedule(
  readable: ReadableKeys,
  change: Pick<ScheduleChange, "action" | "group" | "isStored">,
): boolean {
  const { action, group } = change;
  return action === "remove"
    ? readable.mayChange(group.path, endOfPrefix(group.path)) && readable.mayChange(finishedKeyOf(change))
    : readable.mayChange(keyOf(group, scheduleKeys.state));
}

/** @throws the errors of {@link Api.change} */
export async function changeSchedule(api: Api, change: ScheduleChange, nowMs: () => number): Promise<void> {
  const marker = change.action === "remove" ? removalOf(change.isStored).marker : null;
  const lease =
    marker && (await api.post<{ readonly ID: string }>("/v3/lease/grant", { TTL: marker.ttlSeconds }));
  try {
    await commit(api, change, lease?.ID ?? "0", nowMs);
  } catch (error) {
    // A removal that can still take effect needs its lease. If the revocation fails too, the lease expires unused.
    if (lease !== null && !(error instanceof UnknownOutcome))
      await api.post("/v3/lease/revoke", { ID: lease.ID }).catch(() => undefined);
    throw error;
  }
}

/**
 * Runs change the record too, so a conflict is retried, as long as the schedule is the one that the user saw.
 * `markerLease` is for the marker of a removal.
 */
async function commit(
  api: Api,
  change: ScheduleChange,
  markerLease: string,
  nowMs: () => number,
): Promise<void> {
  for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
    const group = await readGroup(api, change.group);
    const difference = differenceOf(change, group);
    if (difference !== "")
      throw new Error(`${difference} after you opened this dialog; close it, and choose the action again`);
    const success = writesOf({ ...change, group }, markerLease, nowMs());
    if (success.length === 0) return;
    const compare = comparedKeys.map((name) => ({
      ...{ key: toBase64(keyOf(group, name)), target: "MOD", result: "EQUAL" },
      mod_revision: group.keys.find(({ rest }) => rest === name)?.mod_revision ?? "0",
    }));
    const { succeeded } = await api.change<{ readonly succeeded?: boolean }>("/v3/kv/txn", {
      compare,
      success,
    });
    if (succeeded === true) return;
  }
  throw new ClientError("busy", "the replicas kept changing the schedule", { remedy: "try again" });
}

/** What has happened since the page showed the schedule, if that matters to the change; otherwise empty. */
function differenceOf({ action, group }: ScheduleChange, current: Group): string {
  const [shownKey, currentKey] = [group, current].map(({ keys }) =>
    keys.find(({ rest }) => rest === scheduleKeys.state),
  );
  const [shown, now] = [stateOf(shownKey), stateOf(currentKey)];
  if (shown === null || now === null) return "";
  const differ = (part: (state: ScheduleState) => unknown): boolean =>
    JSON.stringify(part(shown)) !== JSON.stringify(part(now));
  if (shownKey?.create_revision !== currentKey?.create_revision)
    return "the schedule was removed and created again";
  if (differ(({ cron, timezone }) => [cron, timezone]))
    return `the times were changed to ${now.cron} (${now.timezone})`;
  if (differ(({ handler, argument }) => [handler, argument]))
    return "the handler or its argument was changed";
  const isNewRun = action === "cancel" && openSlots(now).some((slot) => !openSlots(shown).includes(slot));
  return isNewRun ? "another run was started or requested" : "";
}

/** The runs that a cancellation ends. */
function openSlots({ active, request }: ScheduleState): readonly number[] {
  return [...active, ...(request?.isClaimed === false ? [request] : [])].map(({ slot }) => slot);
}

function writesOf(change: ScheduleChange, markerLease: string, nowMs: number): readonly object[] {
  const { action, group, when, timezone } = change;
  const subject = `schedule "${nameOfGroup(group)}"`;
  const stored = group.keys.find(({ rest }) => rest === scheduleKeys.state);
  const before = stateOf(stored);
  if (before === null) throw new ClientError("not-found", "the schedule's record is gone or cannot be read");
  const put = (state: ScheduleState): readonly object[] => {
    const lease = leaseAfter(state, BigInt(stored?.lease ?? 0));
    return state === before
      ? []
      : [putOf(keyOf(group, scheduleKeys.state), formatState(state), String(lease))];
  };
  switch (action) {
    case "run":
      return put(withRequest(before, nowMs));
    case "pause":
    case "resume":
      return put(withPause(before, action === "pause", nowMs));
    case "cancel":
      return put(withCancel(before, "dashboard", nowMs));
    case "reschedule":
      return put(withReschedule(subject, before, parseTiming(when, timezone, before.timezone, nowMs), nowMs));
    case "remove":
      return [...removal(change, markerLease), ...remember(change, finishedUntil(before, nowMs))];
  }
}

function removal({ group, isStored }: ScheduleChange, markerLease: string): readonly object[] {
  const { key, prefix, marker } = removalOf(isStored);
  const claims = keyOf(group, prefix);
  const deletions = [
    { request_delete_range: { key: toBase64(keyOf(group, key)) } },
    { request_delete_range: { key: toBase64(claims), range_end: toBase64(endOfPrefix(claims)) } },
  ];
  return marker === null ? deletions : [...deletions, putOf(keyOf(group, marker.key), "", markerLease)];
}

/** Keeps a later schedule with this name from repeating a slot. */
function remember(change: ScheduleChange, untilMs: number): readonly object[] {
  if (untilMs <= 0) return [];
  const key = finishedKeyOf(change);
  const text = formatFinished(Math.floor(untilMs));
  const isLater = { key: toBase64(key), target: "VALUE", result: "GREATER", value: toBase64(bytesOf(text)) };
  return [{ request_txn: { compare: [isLater], failure: [putOf(key, text, "0")] } }];
}

function finishedKeyOf({
  group: { path, name },
  isStored,
}: Pick<ScheduleChange, "group" | "isStored">): Uint8Array {
  const prefix = path.subarray(0, -`${isStored ? "stored-schedule" : "schedule"}//`.length - name.length);
  return Uint8Array.of(...prefix, ...bytesOf(finishedFolder), ...name);
}

function putOf(key: Uint8Array, value: string, lease: string): object {
  return { request_put: { key: toBase64(key), value: toBase64(bytesOf(value)), lease } };
}

function keyOf({ path }: Group, name: string): Uint8Array {
  return Uint8Array.of(...path, ...bytesOf(name));
}

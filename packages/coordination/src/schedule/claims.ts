/**
 * The claims that one candidate makes on the runs of one schedule, from their sending until they have left the mirror. All functions are pure.
 */

import type { Candidate } from "./listing.ts";
import { type ActiveRun, scheduleKeys } from "./schedule-state.ts";
import type { ScheduleKeys } from "./schedule-status.ts";

/** The part of a candidate that only reads the mirror. */
export type CandidateView = Pick<
  Candidate,
  "value" | "sinceMs" | "createRevision" | "isListed" | "others" | "rivals" | "hasElder" | "rank"
> & { readonly lease: { readonly id: bigint } };

/** What the mirror shows of a schedule. It is valid until the runner next waits. */
export type Observation = { readonly keys: ScheduleKeys; readonly candidate: CandidateView | null };

/** One candidate's claims, by the names of their keys. */
export type Claims = {
  /** The value of the candidate's keys; null without a candidate. */
  readonly value: string | null;
  /** The claims that may be in the store, and are protected from the lease's audit. */
  readonly owned: readonly string[];
  /** The claims that were sent, and may still appear in the mirror. */
  readonly unseen: readonly string[];
  /** The revisions that the unseen claims compare. */
  readonly unseenGuard: string;
};

export const noClaims: Claims = { value: null, owned: [], unseen: [], unseenGuard: "" };

/** The claims of this candidate. Those of an earlier one have ended with its lease. */
export function claimsOf(claims: Claims, candidate: CandidateView | null): Claims {
  const value = candidate?.value ?? null;
  return value === claims.value ? claims : { ...noClaims, value };
}

/** Adds a claim whose transaction compares the observed revisions of the record and of the candidate key. */
export function withClaim(claims: Claims, run: ActiveRun, observation: Observation): Claims {
  const name = scheduleKeys.claim(run);
  const add = (names: readonly string[]): readonly string[] =>
    names.includes(name) ? names : [...names, name];
  return {
    ...claims,
    owned: add(claims.owned),
    unseen: add(claims.unseen),
    unseenGuard: guardOf(observation),
  };
}

/** Whether the mirror shows an attempt as claimed by this candidate. */
export function hasClaim({ value }: Claims, keys: ScheduleKeys, run: ActiveRun): boolean {
  return keys.get(scheduleKeys.claim(run))?.text() === value;
}

/** Finds the attempts whose claims have just appeared, each only once, and the claims that are over. */
export function takeGranted(
  claims: Claims,
  observation: Observation,
  active: readonly ActiveRun[],
): { readonly claims: Claims; readonly granted: readonly ActiveRun[]; readonly released: readonly string[] } {
  const { keys } = observation;
  const unseen = new Set(claims.unseen);
  const granted = active.filter(
    (run) => hasClaim(claims, keys, run) && unseen.delete(scheduleKeys.claim(run)),
  );
  if (claims.unseenGuard !== guardOf(observation)) unseen.clear();
  const owned = claims.owned.filter((name) => unseen.has(name) || keys.get(name)?.text() === claims.value);
  const released = claims.owned.filter((name) => !owned.includes(name));
  return { claims: { ...claims, owned, unseen: [...unseen] }, granted, released };
}

/** A claim can be granted only while this stays the same. */
function guardOf({ keys, candidate }: Observation): string {
  return `${keys.get(scheduleKeys.state)?.modRevision} ${candidate?.createRevision}`;
}

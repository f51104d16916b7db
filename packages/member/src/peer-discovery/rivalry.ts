/**
 * The rules for two clusters of one deployment. See "When two clusters meet" in the README.
 */

import { foundingTimeOf } from "../cluster/bootstrap.ts";
import type { Roster } from "../replica/roster.ts";
import type { Standing } from "./messages.ts";

/** More revisions than the younger cluster issues while its members yield. It is one second of a dated cluster's clock. */
export const tokenMargin = 1_000_000;

/** `startedAtMs` and `nowMs` are times since 1970: of this process's start, and the present. */
export function standingOf(roster: Roster, revision: number, startedAtMs: number, nowMs: number): Standing {
  const foundedAtUs = foundingTimeOf(roster.incarnation);
  const changedAtMs =
    roster.history().find(({ proposedAtMs }) => proposedAtMs > 0)?.proposedAtMs ?? startedAtMs;
  const sinceUs = foundedAtUs ?? Math.max(0, Math.floor(Math.min(changedAtMs, startedAtMs)) * 1000);
  return {
    ...{ revision, sinceUs, ageMs: Math.max(0, Math.floor(nowMs - sinceUs / 1000)) },
    isTemporary:
      foundedAtUs !== null && roster.list().every(({ placement }) => placement?.isTemporary === true),
  };
}

/**
 * Whether the first cluster gives way to the second. By the founding times, at most one of two does. The ages must agree, so that
 * founders with a slow clock do not displace the real original.
 */
export function yieldsTo(own: Standing | undefined, other: Standing | undefined): boolean {
  if (own === undefined || other === undefined) return false;
  return own.isTemporary && own.sinceUs > other.sinceUs && own.ageMs < other.ageMs + ageToleranceMs;
}

/** The two ages are not measured at the same moment. */
const ageToleranceMs = 5000;

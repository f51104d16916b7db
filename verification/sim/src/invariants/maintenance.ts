/**
 * The members' corruption checks must raise no false alarm (U1).
 */

import { AlarmType } from "@quorate/store";
import type { Checker } from "./checker.ts";

/** The member ID of an alarm that a fault raises manually. No member has this ID. */
export const manualAlarmMemberId = 1n;

/**
 * U1: no member is reported as corrupt. S5 and M3 establish that the states are equal, so a corruption check that finds a
 * difference has compared incomparable hashes, and its alarm stops the whole cluster.
 */
export function noFalseCorruptionChecker(): Checker {
  return {
    id: "U1",
    title: "no false corruption alarm",
    kinds: ["store"],
    see(observation) {
      if (observation.kind !== "store" || observation.event.kind !== "alarm-raised") return null;
      const { alarm, memberId } = observation.event.alarm;
      if (alarm !== AlarmType.corrupt || memberId === manualAlarmMemberId) return null;
      return `${memberId === 0n ? "the cluster" : memberId} is reported as corrupt, but all members applied the same entries`;
    },
  };
}

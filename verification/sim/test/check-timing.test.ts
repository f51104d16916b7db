/** Checkers T1, T2 and U1 report unjustified campaigns, election timeouts and alarms, and accept justified ones. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { resolveTiming } from "@quorate/member";
import { MessageType } from "@quorate/raft";
import { AlarmType } from "@quorate/store";
import type { MakeChecker } from "../src/invariants/checker.ts";
import { noFalseCorruptionChecker } from "../src/invariants/maintenance.ts";
import { electionTimeoutRangeChecker, readLeasePromiseChecker } from "../src/invariants/timing.ts";
import { Stage } from "./check-stage.ts";

function begun(make: MakeChecker, leaseReads = true): Stage {
  const stage = new Stage(make);
  stage.see(0, { kind: "setup", leaseReads, driftPpm: 0, timing: resolveTiming("default") });
  stage.life(2, "started");
  return stage;
}

function campaignAfter(stage: Stage, ms: number): string | null {
  stage.receive(2, 1, MessageType.MsgHeartbeat, { term: 3, context: 7 });
  stage.send(2, 1, MessageType.MsgHeartbeatResp, { term: 3, context: 7 });
  stage.nowUs += ms * 1000;
  return stage.raft(2, 3, { kind: "campaign-started", transfer: false });
}

test("T1 reports a campaign during the leader's lease, unless leases are off or it is a transfer", () => {
  assert.match(
    campaignAfter(begun(readLeasePromiseChecker), 100) ?? "",
    /2 campaigns 100 ms after a heartbeat of term 3/,
  );
  assert.equal(campaignAfter(begun(readLeasePromiseChecker), 140), null);
  assert.equal(campaignAfter(begun(readLeasePromiseChecker, false), 100), null);
  const stage = begun(readLeasePromiseChecker);
  stage.raft(1, 3, { kind: "timeout-now-sent", transferee: 2, atOnce: true });
  assert.equal(campaignAfter(stage, 1), null);
});

const adapt = (stage: Stage, lowMs: number) =>
  stage.see(2, { kind: "member", event: { kind: "election-window", lowMs, highMs: 2 * lowMs } });

test("T2 reports an election timeout outside its bounds", () => {
  assert.equal(adapt(begun(electionTimeoutRangeChecker), 600), null);
  for (const lowMs of [140, 610])
    assert.match(
      adapt(begun(electionTimeoutRangeChecker), lowMs) ?? "",
      /the configured range is 150 to 600 ms/,
    );
});

test("T2 reports a long election timeout that link and disk latency do not justify", () => {
  const stage = begun(electionTimeoutRangeChecker);
  adapt(stage, 600);
  const later = (durationMs: number, slowestMs: number) => {
    stage.nowUs += 3_000_000;
    stage.see(2, { kind: "member", event: { kind: "disk-write", entries: 1, durationMs } });
    return stage.see(2, { kind: "links-measured", slowestMs });
  };
  assert.deepEqual(
    [later(200, 1), later(200, 1), later(1, 400), later(1, 400), later(1, 1)].filter(Boolean),
    [],
  );
  assert.match(later(1, 1) ?? "", /still waits 600 ms/);
});

test("U1 reports a CORRUPT alarm but not a NOSPACE alarm", () => {
  const raise = (alarm: 1 | 2) =>
    new Stage(noFalseCorruptionChecker).see(1, {
      kind: "store",
      event: { kind: "alarm-raised", alarm: { memberId: 2n, alarm } },
    });
  assert.match(raise(AlarmType.corrupt) ?? "", /^2 is reported as corrupt/);
  assert.equal(raise(AlarmType.noSpace), null);
});

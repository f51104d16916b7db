/** Checkers V1-V6 report healed members that do not converge, and accept those that do. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Role } from "@quorate/raft";
import { putRequest } from "@quorate/store";
import {
  leaderIsElectedChecker,
  leasesExpireChecker,
  membersConvergeChecker,
  membershipChangesEndChecker,
  requestsGetResponsesChecker,
  termSettlesChecker,
} from "../src/invariants/liveness.ts";
import { bytes, Stage, voters } from "./check-stage.ts";

function begun(make: ConstructorParameters<typeof Stage>[0]): Stage {
  const stage = new Stage(make).view(1, {}).view(2, {});
  stage.see(0, { kind: "liveness-begun", core: [1, 2], electWithinMs: 100 });
  return stage;
}

const later = (stage: Stage): Stage => {
  stage.nowUs += 200_000;
  return stage;
};

describe("V1 a healed majority elects a leader", () => {
  test("reports that no leader is elected in time", () => {
    const stage = begun(leaderIsElectedChecker);
    stage.role(1, 2, Role.candidate);
    assert.equal(
      later(stage).role(1, 3, Role.candidate),
      "the healed members 1, 2 have no leader after 100 ms",
    );
    assert.equal(
      later(begun(leaderIsElectedChecker)).see(0, { kind: "liveness-ended" }),
      "the healed members 1, 2 have no leader after 100 ms",
    );
  });
  test("counts from the last progress of a healed member's migration", () => {
    const event = { kind: "migration", step: "progress", doneRecords: 1, totalRecords: 2 } as const;
    for (const [node, endUs, isLate] of [
      [1, 180_000, false],
      [1, 200_000, true],
      [3, 180_000, true],
    ] as const) {
      const stage = begun(leaderIsElectedChecker);
      stage.nowUs += 90_000;
      stage.see(node, { kind: "store", event });
      stage.nowUs += endUs - 90_000;
      assert.equal(stage.see(0, { kind: "liveness-ended" }) !== null, isLate);
    }
  });
  test("accepts a leader outside the healed set, unless its term differs from theirs", () => {
    const stage = begun(leaderIsElectedChecker)
      .view(1, { lead: 3, term: 4 })
      .view(3, { role: Role.leader, term: 4 });
    assert.equal(later(stage).see(0, { kind: "liveness-ended" }), null);
    const other = begun(leaderIsElectedChecker)
      .view(1, { lead: 3, term: 4 })
      .view(3, { role: Role.leader, term: 5 });
    assert.equal(
      later(other).see(0, { kind: "liveness-ended" }),
      "the healed members 1, 2 have no leader after 100 ms",
    );
  });
  test("requires no leader once a removal has left the healed members without a majority", () => {
    const stage = begun(leaderIsElectedChecker);
    stage.see(0, { kind: "liveness-begun", core: [1, 2], leaving: [2], electWithinMs: 100 });
    stage.config(1, 5, voters([1, 3]));
    assert.equal(later(stage).role(1, 3, Role.candidate), null);
  });
  test("reports healed members that are outvoted without a requested removal", () => {
    for (const ids of [
      [1, 3],
      [1, 2, 3, 4],
    ]) {
      const stage = begun(leaderIsElectedChecker);
      stage.config(1, 5, voters(ids));
      assert.match(later(stage).role(1, 3, Role.candidate) ?? "", /have no leader/);
    }
  });
  test("accepts a leader that is elected in time or already exists", () => {
    const stage = begun(leaderIsElectedChecker);
    stage.role(2, 2, Role.leader);
    assert.equal(later(stage).role(1, 3, Role.candidate), null);
    const other = new Stage(leaderIsElectedChecker).view(1, { role: Role.leader }).view(2, {});
    other.see(0, { kind: "liveness-begun", core: [1, 2], electWithinMs: 100 });
    assert.equal(later(other).role(2, 1, Role.follower), null);
    assert.equal(other.see(0, { kind: "liveness-ended" }), null);
  });
});

describe("V2 the term stabilizes", () => {
  test("reports endless elections", () => {
    const stage = later(begun(termSettlesChecker));
    for (let term = 2; term < 7; term++) assert.equal(stage.role(1 + (term % 2), term, Role.leader), null);
    assert.equal(
      stage.role(1, 7, Role.leader),
      "the healed members 1, 2 keep holding elections: there were leaders in terms 2, 3, 4, 5, 6, 7 after the term should have stabilized",
    );
  });
  test("reports members that still disagree when the run ends", () => {
    const stage = begun(termSettlesChecker).view(1, { term: 4, lead: 1 }).view(2, { term: 3, lead: 0 });
    assert.equal(
      stage.see(0, { kind: "liveness-ended" }),
      "the healed members 1, 2 are in terms 4, 3 and follow 1, none",
    );
  });
  test("accepts members that agree, and ignores non-members", () => {
    const stage = begun(termSettlesChecker).view(1, { term: 4, lead: 1 }).view(2, { term: 0, lead: 0 });
    stage.config(1, 5, voters([1]));
    assert.equal(stage.see(0, { kind: "liveness-ended" }), null);
  });
});

describe("V3 nothing stays pending", () => {
  test("reports a probe that gets no response", () => {
    const stage = begun(requestsGetResponsesChecker);
    stage.see(1, { kind: "probe-called", probe: 1 });
    stage.see(2, { kind: "probe-called", probe: 2 });
    stage.see(1, { kind: "probe-answered", probe: 1 });
    assert.equal(stage.see(0, { kind: "liveness-ended" }), "no response to probe 2 at 2");
  });
  test("accepts responses in any order", () => {
    const stage = begun(requestsGetResponsesChecker);
    stage.see(1, { kind: "probe-called", probe: 1 });
    stage.see(2, { kind: "probe-called", probe: 2 });
    stage.see(2, { kind: "probe-answered", probe: 2 });
    stage.see(1, { kind: "probe-answered", probe: 1 });
    assert.equal(stage.see(0, { kind: "liveness-ended" }), null);
  });
});

describe("V4 states converge", () => {
  const put = putRequest({ key: bytes("k") });
  test("reports a partly applied log, and diverging states", () => {
    const stage = begun(membersConvergeChecker)
      .view(1, { applied: 3, lastIndex: 3 })
      .view(2, { applied: 2, lastIndex: 3 });
    stage.apply(1, 2, put, { digest: "aa" });
    stage.apply(2, 2, put, { digest: "aa" });
    assert.equal(
      stage.see(0, { kind: "liveness-ended" }),
      "the healed members do not converge: 1 has applied 3 of 3, digest aa; 2 has applied 2 of 3, digest aa",
    );
    stage.view(2, { applied: 3 });
    assert.equal(stage.see(0, { kind: "liveness-ended" }), null);
    stage.see(2, { kind: "restored", index: 3, digest: "bb", by: "snapshot" });
    assert.match(stage.see(0, { kind: "liveness-ended" }) ?? "", /2 has applied 3 of 3, digest bb/);
  });
});

describe("V5 leases expire", () => {
  const granted = (): Stage => {
    const stage = begun(leasesExpireChecker);
    stage.apply(1, 2, { kind: "lease-grant", id: 5n, ttlSeconds: 2 });
    return stage;
  };
  test("reports a lease that exists long after its TTL", () => {
    const stage = granted();
    stage.nowUs += 20_000_000;
    assert.equal(
      stage.see(0, { kind: "liveness-ended" }),
      "lease 5, granted for 2 s, still exists 20000 ms after its last possible renewal",
    );
  });
  test("counts from the first response, since a revocation may wait behind a backlog", () => {
    const stage = granted();
    stage.nowUs += 30_000_000;
    stage.see(1, { kind: "probe-answered", probe: 1 });
    assert.equal(stage.see(0, { kind: "liveness-ended" }), null);
    stage.nowUs += 20_000_000;
    stage.see(2, { kind: "probe-answered", probe: 2 });
    assert.match(stage.see(0, { kind: "liveness-ended" }) ?? "", /lease 5, granted for 2 s, still exists/);
  });
  test("accepts an expired lease, and a run that ends before the deadline", () => {
    assert.equal(later(granted()).see(0, { kind: "liveness-ended" }), null);
    const stage = granted();
    stage.apply(1, 3, { kind: "lease-revoke", id: 5n });
    stage.nowUs += 20_000_000;
    assert.equal(stage.see(0, { kind: "liveness-ended" }), null);
  });
});

test("V6 reports a learner or a joint configuration only if it remains indefinitely", () => {
  const stage = begun(membershipChangesEndChecker);
  assert.equal(
    stage.see(0, { kind: "liveness-ended", awaitingVote: [2] }),
    "the healed members 2 were never promoted to voters",
  );
  stage.config(1, 5, voters([1, 2], { votersOutgoing: [1, 3] }));
  assert.match(stage.see(0, { kind: "liveness-ended" }) ?? "", /of 1, 3 and 1, 2 is never left/);
  stage.config(1, 6, voters([1, 2]));
  assert.equal(stage.see(0, { kind: "liveness-ended", awaitingVote: [] }), null);
});

test("V1 restarts its deadline when a leader outside the healed set steps down", () => {
  const stage = begun(leaderIsElectedChecker).view(1, { lead: 3 });
  stage.nowUs += 90_000;
  stage.role(3, 1, Role.follower);
  stage.nowUs += 90_000;
  assert.equal(stage.role(1, 2, Role.candidate), null);
  assert.match(later(stage).role(1, 3, Role.candidate) ?? "", /^the healed members 1, 2 have no leader/);
});

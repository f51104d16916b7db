import assert from "node:assert/strict";
import { test } from "node:test";
import { MessageType, Role } from "@quorate/raft";
import type { SourcedEvent } from "../src/event.ts";
import { LeaderLoss } from "../src/leader-loss.ts";

const lead = (id: number, term = 2): SourcedEvent => ({
  source: "member",
  event: { kind: "leader-changed", lead: id, term, role: Role.follower },
});
const core = { id: 1, term: 2 } as const;
const higherTerm = (from: number): SourcedEvent => ({
  source: "raft",
  event: { ...core, kind: "higher-term-seen", type: MessageType.MsgVote, from, messageTerm: 3 },
});

const cases: readonly (readonly [
  leader: number,
  events: readonly SourcedEvent[],
  reason: string,
  by: number,
])[] = [
  [
    2,
    [{ source: "raft", event: { ...core, kind: "campaign-started", transfer: false } }],
    "heartbeat-timeout",
    0,
  ],
  [2, [higherTerm(3)], "higher-term", 3],
  [
    1,
    [{ source: "raft", event: { ...core, kind: "stepped-down", cause: "quorum-inactive" } }],
    "no-quorum",
    0,
  ],
  [1, [{ source: "raft", event: { ...core, kind: "stepped-down", cause: "resigned" } }], "stepdown", 0],
  [
    1,
    [{ source: "raft", event: { ...core, kind: "transfer-started", transferee: 3 } }, higherTerm(3)],
    "transfer",
    3,
  ],
  [
    2,
    [{ source: "raft", event: { ...core, kind: "timeout-now-received", from: 2, role: Role.follower } }],
    "transfer",
    2,
  ],
];

test("the cause of a leader loss is derived from the preceding events", () => {
  for (const [leader, events, reason, by] of cases) {
    const loss = new LeaderLoss();
    assert.equal(loss.take(lead(leader)), null, "nobody was lost when the first was found");
    for (const event of events) assert.equal(loss.take(event), null);
    assert.deepEqual(loss.take(lead(0, 3)), { lead: leader, reason, by });
    assert.equal(loss.take(lead(3, 3)), null);
  }
});

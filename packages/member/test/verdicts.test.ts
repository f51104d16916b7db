/** Every input of the verdicts against their invariants. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { both, product } from "@quorate/testkit/fixtures/inputs";
import {
  admissible,
  type Claim,
  type ClaimEvidence,
  judgeClaim,
  judgeEmptyMember,
  judgeRemoval,
  judgeSoleVoter,
  nextClaim,
  type RemovalEvidence,
  type SoleVoterEvidence,
} from "../src/life-cycle/identity-verdicts.ts";
import {
  judgeResumption,
  judgeSuccession,
  judgeSurvival,
  type ResumptionEvidence,
  type SuccessionEvidence,
  type SurvivalEvidence,
} from "../src/life-cycle/majority-verdicts.ts";

/** Fails if an input breaks the invariant of its outcome, or if an outcome never occurs. */
function check<Input>(
  inputs: readonly Input[],
  outcomeOf: (input: Input) => string,
  invariants: Readonly<Record<string, (input: Input) => boolean>>,
): void {
  for (const input of inputs)
    assert.ok(invariants[outcomeOf(input)]?.(input), `${outcomeOf(input)}: ${JSON.stringify(input)}`);
  assert.deepEqual(new Set(inputs.map(outcomeOf)), new Set(Object.keys(invariants)));
}

test("a process takes its ID only when no other has it, and becomes a copy only on proof", () => {
  const inputs = product<ClaimEvidence & { claim: Claim }>({
    ...{
      claim: ["pending", "held", "copy"],
      isRestoredTwice: both,
      members: [0, 1],
      remainingMs: [-1, 0, 1],
    },
    twins: [[], ["pending"], ["held"], ["pending", "held"]],
  });
  const isFree = (one: ClaimEvidence): boolean =>
    one.twins.length === 0 && one.members > 0 && one.remainingMs <= 0;
  check(inputs, (one) => nextClaim(one.claim, judgeClaim(one)), {
    held: (one) => !one.isRestoredTwice && (one.claim === "held" || (one.claim === "pending" && isFree(one))),
    copy: (one) =>
      one.claim === "copy" || one.isRestoredTwice || (one.claim === "pending" && one.twins.includes("held")),
    pending: (one) =>
      one.claim === "pending" && !isFree(one) && !one.isRestoredTwice && !one.twins.includes("held"),
  });
  assert.deepEqual(
    (["pending", "copy"] as const).map((claim) => nextClaim(claim, "leader")),
    ["held", "copy"],
  );
});

test("only proof removes a member that found its cluster by name, and nobody holds back a working cluster", () => {
  const inputs = product<RemovalEvidence>({
    ...{ isProven: both, isWorking: both, hasOutlivedAccuser: both, isStatic: both },
    accuser: ["none", "own-cluster", "other-cluster"],
  });
  check(inputs, (one) => judgeRemoval(one).membership, {
    removed: (one) => one.isProven || (one.isStatic && !one.isWorking),
    accused: (one) => !one.isProven && !one.isWorking && !one.isStatic && one.accuser !== "none",
    member: (one) => !one.isProven && (one.isWorking || one.accuser === "none"),
  });
  const hasSuccessor = (one: RemovalEvidence): boolean =>
    one.accuser === "other-cluster" && !one.isProven && !one.hasOutlivedAccuser;
  check(inputs, (one) => judgeRemoval(one).replacement, {
    record: (one) => hasSuccessor(one) && !one.isWorking,
    revoke: (one) => one.isWorking,
    keep: (one) => !hasSuccessor(one) && !one.isWorking,
  });
});

test("the only voter leads only with current data, or after a search without an objection", () => {
  const inputs = product<SoleVoterEvidence>({
    ...{
      restore: ["none", "first", "second"],
      isCurrent: both,
      isCopyOrReplaced: both,
      isAccused: both,
      isBehind: both,
    },
    ...{
      waitedMs: [2000, 60_000],
      searchedMs: [Number.NEGATIVE_INFINITY, 100, 1500],
      othersAwaitedMs: [0, 3000],
    },
  });
  const hasWaited = (one: SoleVoterEvidence): boolean => one.waitedMs === 60_000;
  const isCleared = (one: SoleVoterEvidence): boolean =>
    one.searchedMs < 0
      ? hasWaited(one)
      : !one.isBehind && !one.isAccused && one.waitedMs >= one.othersAwaitedMs;
  check(inputs, judgeSoleVoter, {
    lead: (one) =>
      (one.restore === "none" || (one.restore === "first" && (one.searchedMs === 1500 || hasWaited(one)))) &&
      (one.isCurrent || (!one.isCopyOrReplaced && isCleared(one))),
    searching: (one) => !hasWaited(one),
    excluded: (one) => one.restore === "second" || one.isCopyOrReplaced || one.isAccused,
    "older-copy": (one) => one.isBehind && !one.isCurrent,
  });
});

test("a member that may still serve, or whose cluster needs an operator, never follows a later cluster", () => {
  const later = product({ hasGivenUp: both, serves: both }).map((one) => [one]);
  const inputs = product<SuccessionEvidence>({
    mayRecover: both,
    isTemporary: both,
    isServing: both,
    later: [[], ...later],
  });
  const isReplaced = (one: SuccessionEvidence): boolean =>
    one.mayRecover &&
    !one.isServing &&
    one.later.some((it) => it.hasGivenUp || (it.serves && one.isTemporary));
  check(inputs, (one) => judgeSuccession(one)?.verdict ?? "none", {
    outdated: isReplaced,
    none: (one) => !isReplaced(one),
  });
});

test("only the best survivor of a cluster without a quorum continues, and only a member without data makes way", () => {
  const inputs = product<SurvivalEvidence>({
    ...{
      isTemporary: both,
      leaderlessMs: [1000, 20_000],
      graceMs: [35_000],
      areOthersGone: both,
      lacksQuorum: both,
    },
    rank: [[], [1, 2, 5, 7]],
    otherRanks: [
      [],
      [[]],
      [[1, 2, 4, 9]],
      [[1, 2, 5, 6]],
      [[1, 2, 5, 8]],
      [
        [1, 2, 4, 9],
        [1, 3, 1, 8],
      ],
    ],
  });
  const isBest = ({ rank, otherRanks }: SurvivalEvidence): boolean =>
    rank.length > 0 && otherRanks.every((one) => one[3] !== 8);
  const mayContinue = (one: SurvivalEvidence): boolean => isBest(one) && one.areOthersGone && one.lacksQuorum;
  const isEmpty = (one: SurvivalEvidence): boolean =>
    one.rank.length === 0 && one.isTemporary && one.leaderlessMs > 1000;
  check(inputs, (one) => judgeSurvival(one)?.verdict ?? "none", {
    survivor: mayContinue,
    outdated: isEmpty,
    none: (one) => !mayContinue(one) && !isEmpty(one),
  });
});

test("a resumed directory is abandoned only beside a later cluster, or after it has blocked a new one", () => {
  const inputs = product<ResumptionEvidence>({
    ...{ isSucceeded: both, doAllAddressesRespond: both, startTimeoutMs: [20_000, Number.POSITIVE_INFINITY] },
    blockingMs: [null, 4999, 5000, 30_000],
  });
  const isOver = ({ blockingMs, doAllAddressesRespond, startTimeoutMs }: ResumptionEvidence): boolean =>
    blockingMs === 30_000 || (blockingMs === 5000 && (doAllAddressesRespond || startTimeoutMs === 20_000));
  check(inputs, (one) => judgeResumption(one)?.verdict ?? "none", {
    outdated: (one) => one.isSucceeded || isOver(one),
    none: (one) => !one.isSucceeded && !isOver(one),
  });
});

test("a member beside an archive starts again as a newcomer only if it has no entries and no leader", () => {
  check(
    product({ lastIndex: [0, 1], leaderlessMs: [0, 60_000] }),
    (one) => judgeEmptyMember(one)?.verdict ?? "none",
    {
      outdated: (one) => one.lastIndex === 0 && one.leaderlessMs > 0,
      none: (one) => one.lastIndex > 0 || one.leaderlessMs === 0,
    },
  );
});

test("a copy keeps its verdict, and a replaced member never continues", () => {
  const inputs = product({
    verdict: ["survivor", "outdated"] as const,
    claim: ["pending", "held", "copy"] as const,
    recorded: [null, "replaced"] as const,
  });
  check(
    inputs,
    (one) => admissible({ verdict: one.verdict, reason: "" }, one.claim, one.recorded)?.verdict ?? "none",
    {
      survivor: (one) => one.verdict === "survivor" && one.claim !== "copy" && one.recorded === null,
      outdated: (one) => one.verdict === "outdated" && one.claim !== "copy",
      none: (one) => one.claim === "copy" || (one.verdict === "survivor" && one.recorded === "replaced"),
    },
  );
});

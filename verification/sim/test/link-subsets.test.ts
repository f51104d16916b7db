/** Fails subsets of the directed links among three members, all 64 in drills, and checks the availability that remains. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import { describeVerdict } from "../src/invariants/verdict.ts";
import { allLinks, everyLinkSet, leftBy, sampleLinkSets } from "../src/scenario/link-subsets.ts";
import { studyLinkFailure } from "../src/study/link-failure-study.ts";

/** Longest time in which nobody is answered, where somebody could: two elections at the widest window, and a retry. */
const unansweredMsMax = 1200;

const everySet = [...everyLinkSet(3)];

test("three members have 64 link subsets: 37 leave a pair connected in both directions, 27 do not", () => {
  assert.equal(new Set(everySet.map(String)).size, 64);
  assert.deepEqual(allLinks(3), ["a>b", "a>c", "b>a", "b>c", "c>a", "c>b"]);
  const lefts = everySet.map((cut) => leftBy(3, cut));
  assert.deepEqual(
    ["majority", "hub", "nothing"].map((left) => lefts.filter((one) => one === left).length),
    [37, 0, 27],
  );
});

test("link failures among five members can leave a hub but no fully connected majority", () => {
  const toHub = new Set(["a>b", "b>a", "a>c", "c>a"]);
  const cut = allLinks(5).filter((link) => !toHub.has(link));
  assert.equal(leftBy(5, cut), "hub");
  assert.equal(leftBy(5, [...cut, "b>a"]), "nothing");
  assert.equal(
    leftBy(
      5,
      cut.filter((link) => link !== "b>c" && link !== "c>b"),
    ),
    "majority",
  );
  assert.equal(leftBy(5, allLinks(5)), "nothing");
  assert.equal(leftBy(1, []), "majority");
});

test("link subsets of every size are sampled from a seed", () => {
  const draw = (seed: number): string[] => {
    const drawn: string[] = [];
    for (const cut of sampleLinkSets(5, seed)) {
      if (drawn.push(String(cut)) === 500) break;
    }
    return drawn;
  };
  assert.deepEqual(draw(1), draw(1));
  assert.notDeepEqual(draw(1), draw(2));
  const sizes = new Set(draw(1).map((cut) => (cut === "" ? 0 : cut.split(",").length)));
  assert.equal(sizes.size, 21);
});

/** What the rules say becomes of a cluster of three: who may lead in the end, null if nobody. */
function whoMayLead(leader: string, cut: readonly string[]): readonly string[] | null {
  const areConnected = (one: string, other: string): boolean =>
    !cut.includes(`${one}>${other}`) && !cut.includes(`${other}>${one}`);
  const [one = "", other = ""] = ["a", "b", "c"].filter((name) => name !== leader);
  if (areConnected(leader, one) || areConnected(leader, other)) return [leader];
  return areConnected(one, other) ? [one, other] : null;
}

/** Bit masks of the links: every third, single links, and members that are deaf or isolated. */
const isSampled = (mask: number): boolean => mask % 3 === 0 || [1, 4, 8, 10, 20, 23, 58].includes(mask);
const isLong = process.env["QUORATE_LONG_TESTS"] !== undefined;

for (const cut of everySet.filter((_, mask) => isLong || isSampled(mask))) {
  test(`the cluster is as available as its links allow; failed: ${cut.join(" ") || "none"}`, async () => {
    const { leaders, elections, terms, committed, unansweredMs, verdict } = await studyLinkFailure({
      members: 3,
      cut,
      seed: 1,
      checkers: allCheckers,
    });
    assert.equal(describeVerdict(verdict), "pass");
    const [before, after] = leaders;
    assert.match(before, /^[abc]$/);
    const mayLead = whoMayLead(before, cut);
    const changes = mayLead !== null && mayLead.length > 1 ? 1 : 0;
    assert.deepEqual({ elections, terms }, { elections: [changes, 0], terms: [changes, 0] });
    assert.equal(committed > 0, mayLead !== null, `${committed} entries were committed`);
    if (mayLead === null) return;
    assert.ok(mayLead.includes(after), `${after} leads`);
    assert.ok(unansweredMs <= unansweredMsMax, `nobody was answered for ${unansweredMs} ms`);
  });
}

/** Every input of `decideFate` against its invariants. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { both, product } from "@quorate/testkit/fixtures/inputs";
import { decideFate, type Situation, type Stop } from "../src/join/directory/data-fate.ts";

type Of<Kind> = Extract<Situation, { kind: Kind }>;

const hourMs = 3_600_000;
const stops = product<Stop>({
  ...{ kind: ["stop"], directory: ["data-dir", "random", "resumable"], ending: ["close", "exit", "failure"] },
  ...{
    contents: ["data", "none", "unreadable"],
    cluster: ["has-disks", "recovers", "waits"],
  },
  ...{ wasReady: both, hasVote: both, hadGuests: both, isStranded: both },
  ...{ isUnarchived: both, isResumed: both, isBorrowed: both, hasLeftCopy: both },
});

const hasServed = (one: Stop): boolean => one.contents === "data" && one.wasReady;
const isVoter = (one: Stop): boolean => hasServed(one) && one.hasVote;

/** Fails unless the inputs have exactly these actions. */
function assertActions(inputs: readonly Situation[], ...actions: string[]): void {
  assert.deepEqual(new Set(inputs.map((one) => decideFate(one).action)), new Set(actions));
}

test("data fate: a dataDir is always kept where it is", () => {
  assertActions(
    stops.filter((one) => one.directory === "data-dir"),
    "keep",
  );
});

const neverDeleted: Readonly<Record<string, (one: Stop) => boolean>> = {
  "unarchived writes": (one) => one.isUnarchived && one.contents !== "none",
  "data after an exit without close()": (one) => one.contents === "data" && one.ending === "exit",
  "data of a member that has served and failed": (one) => hasServed(one) && one.ending === "failure",
  "resumed data after a failed start": (one) => one.contents === "data" && one.isResumed && !one.wasReady,
  "data that cannot be read": (one) => one.contents === "unreadable",
  "a voter's data that another process has used": (one) => isVoter(one) && (one.hadGuests || one.isBorrowed),
  "a voter's data beside a member with a disk": (one) => isVoter(one) && one.cluster === "has-disks",
  "data that an unavailable cluster can recover from": (one) =>
    hasServed(one) && one.isStranded && one.cluster === "recovers",
  "marks of a handover, until a replica is ready,": (one) => one.hasLeftCopy && !one.wasReady,
};

for (const [title, applies] of Object.entries(neverDeleted))
  test(`data fate: ${title} outlast a stop`, () =>
    assertActions(stops.filter(applies), "keep", "keep-unsaved"));

test("data fate: a stop leaves nothing else for a later process", () => {
  const rest = stops.filter(
    (one) =>
      one.directory === "resumable" &&
      !one.isUnarchived &&
      !Object.values(neverDeleted).some((applies) => applies(one)),
  );
  const served = rest.filter(hasServed);
  assertActions(
    rest.filter((one) => !hasServed(one)),
    "delete",
  );
  assertActions(
    served.filter((one) => one.hasVote),
    "keep-until-exit",
  );
  assertActions(
    served.filter((one) => !one.hasVote),
    "mark-until-exit",
  );
});

test("data fate: temporary data are renamed exactly if they are unarchived and no other process takes them over", () => {
  for (const one of stops)
    assert.equal(
      decideFate(one).action === "keep-unsaved",
      one.directory !== "data-dir" && one.isUnarchived && !one.hadGuests,
    );
});

test("data fate: a random directory outlasts its thread only with unarchived writes", () => {
  assertActions(
    stops.filter((one) => one.directory === "random"),
    "keep",
    "keep-unsaved",
  );
  assertActions([{ kind: "random", isUnarchived: true }], "keep-unsaved");
  assertActions([{ kind: "random", isUnarchived: false }], "delete");
});

test("data fate: the last copy returns after a crash, and only then", () => {
  const events = ["success", "failure", "timeout", "superseded"] as const;
  for (const one of product<Of<"closed">>({ kind: ["closed"], event: events }))
    assertActions([one], one.event === "failure" ? "keep" : "delete");
});

test("data fate: a new owner deletes a log only if it is damaged or keeps failing, and reports that", () => {
  const contents = ["data", "none", "damaged"] as const;
  for (const one of product<Of<"adoption">>({
    kind: ["adoption"],
    contents,
    failures: [0, 11, 12],
  })) {
    const isUseless = one.contents === "damaged" || one.failures === 12;
    assertActions([one], one.contents === "data" && !isUseless ? "keep" : "delete");
    assert.equal(decideFate(one).reason === "useless", isUseless);
  }
});

test("data fate: a clean-up waits an hour, except for a random directory that has lost its owner, and after a resumption", () => {
  for (const ageMs of [0, hourMs, hourMs + 1]) {
    const action = ageMs > hourMs ? "delete" : "keep";
    assertActions(
      [
        { kind: "vacant", vacantMs: ageMs },
        { kind: "set-aside", isJustResumed: false, ageMs },
      ],
      action,
    );
    assertActions([{ kind: "set-aside", isJustResumed: true, ageMs }], "delete");
  }
  for (const wasOwned of both)
    assertActions([{ kind: "vacant-random", wasOwned }], wasOwned ? "delete" : "keep");
});

/** Checkers W1-W7 report invalid watch deliveries and accept valid ones. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { deleteRangeRequest, putRequest, txnRequest } from "@quorate/store";
import type { EventSeen, GroupSeen } from "@quorate/testkit/models";
import type { MakeChecker } from "../src/invariants/checker.ts";
import {
  watchAtomicityChecker,
  watchCompletenessChecker,
  watchFilteringChecker,
  watchOrderChecker,
  watchProgressChecker,
  watchResumptionChecker,
  watchUniquenessChecker,
} from "../src/invariants/watches.ts";
import { bytes, Stage } from "./check-stage.ts";

const put = (key: string, value: string) => putRequest({ key: bytes(key), value: bytes(value) });

/** Revisions: 2 a=1; 3 b=1 and a=2; 4 c=1; 5 a deleted; 6 b=2. */
const commands = [
  put("a", "1"),
  txnRequest({ success: [put("b", "1"), put("a", "2")] }),
  put("c", "1"),
  deleteRangeRequest({ key: bytes("a") }),
  put("b", "2"),
];

const event = (key: string, value: string, modRevision: number, createRevision = modRevision): EventSeen => ({
  ...{ type: "put", key, value, createRevision, modRevision },
  version: createRevision === modRevision ? 1 : 2,
});
const group = (revision: number, ...events: readonly EventSeen[]): GroupSeen => ({ revision, events });
const history: readonly GroupSeen[] = [
  group(2, event("a", "1", 2)),
  group(3, event("b", "1", 3), event("a", "2", 3, 2)),
  group(4, event("c", "1", 4)),
  group(5, { ...event("a", "", 5), type: "delete" }),
  group(6, event("b", "2", 6, 3)),
];
const at = (revision: number): GroupSeen => history[revision - 2] ?? group(revision);

type Options = {
  readonly start?: number;
  readonly key?: string;
  readonly rangeEnd?: string;
  readonly noDelete?: boolean;
  readonly resumes?: number;
};

/** A stage with the history, and watch 1 of a to b unless told otherwise. */
function opened(make: MakeChecker, options: Options = {}): Stage {
  const stage = new Stage(make);
  for (const [position, command] of commands.entries()) stage.apply(1, position + 2, command);
  open(stage, 1, options);
  return stage;
}

function open(stage: Stage, watch: number, options: Options): string | null {
  const { start = 2, key = "a", rangeEnd = "c", noDelete = false, resumes = 0 } = options;
  return stage.see(1, {
    ...{ kind: "watch-opened", watch, key, rangeEnd, startRevision: start },
    ...{ noPut: false, noDelete, resumes },
  });
}

function deliver(
  stage: Stage,
  groups: readonly GroupSeen[],
  through = groups.at(-1)?.revision ?? 0,
  watch = 1,
): string | null {
  return stage.see(1, { kind: "watch-delivered", watch, groups, throughRevision: through });
}

const progress = (stage: Stage, revision: number): string | null =>
  stage.see(1, { kind: "watch-progress", watch: 1, revision });

test("W1 reports an event that the watch did not request", () => {
  assert.equal(
    deliver(opened(watchFilteringChecker), [at(2), at(3), at(4)]),
    "watch 1 of a–c at 1 delivered a put of c, which is outside its range, at revision 4",
  );
  assert.equal(
    deliver(opened(watchFilteringChecker, { noDelete: true }), [at(5)]),
    "watch 1 of a–c at 1 delivered a delete of a, which is outside its range, at revision 5",
  );
  assert.equal(
    deliver(opened(watchFilteringChecker, { start: 4 }), [at(3)]),
    "watch 1 of a–c at 1, which starts at 4, delivered revision 3",
  );
});

test("W2 reports events out of order", () => {
  const stage = opened(watchOrderChecker);
  deliver(stage, [at(3)]);
  assert.equal(deliver(stage, [at(2)]), "watch 1 of a–c at 1 delivered revision 2 after 3");
  assert.equal(
    deliver(opened(watchOrderChecker), [group(3, event("a", "1", 2))]),
    "watch 1 of a–c at 1 delivered a change of revision 2 with revision 3",
  );
});

test("W3 reports a duplicate event", () => {
  const stage = opened(watchUniquenessChecker);
  deliver(stage, [at(2), at(3)]);
  assert.equal(deliver(stage, [at(3)]), "watch 1 of a–c at 1 delivered the change of b at revision 3 twice");
  open(stage, 2, { start: 3, resumes: 1 });
  assert.equal(
    deliver(stage, [at(3)], 3, 2),
    "watch 2 of a–c at 1 delivered the change of b at revision 3 twice",
  );
});

test("W4 reports a revision that is delivered in part", () => {
  const stage = opened(watchAtomicityChecker);
  assert.equal(
    deliver(stage, [group(3, event("b", "1", 3))]),
    "watch 1 of a–c at 1 delivered 1 of 2 changes of revision 3",
  );
  assert.equal(
    deliver(stage, [group(3, event("a", "2", 3, 2))]),
    "watch 1 of a–c at 1 delivered revision 3 in pieces",
  );
  assert.equal(
    deliver(opened(watchAtomicityChecker, { rangeEnd: "" }), [group(3, event("a", "2", 3, 2))]),
    null,
  );
});

test("W5 reports a skipped event", () => {
  assert.equal(
    deliver(opened(watchCompletenessChecker), [at(2), at(5)]),
    "watch 1 of a–c at 1 delivered revision 5 after 2 and skipped 3",
  );
  assert.equal(
    deliver(opened(watchCompletenessChecker), [at(2), group(3, event("b", "9", 3), event("a", "2", 3, 2))]),
    "watch 1 of a–c at 1 delivered b = 9 (version 1) at revision 3; expected: b = 1 (version 1), a = 2 (version 2)",
  );
  assert.match(
    deliver(opened(watchCompletenessChecker), [group(9, event("a", "9", 9))]) ?? "",
    /expected: nothing/,
  );
});

test("W6 reports a watch that skips its first event or is wrongly cancelled as compacted", () => {
  assert.equal(
    deliver(opened(watchResumptionChecker), [at(3)]),
    "watch 1 of a–c at 1 begins at 2, delivered 3 first, and skipped 2",
  );
  const stage = opened(watchResumptionChecker);
  deliver(stage, [at(2)], 2);
  open(stage, 2, { start: 3, resumes: 1 });
  assert.equal(
    deliver(stage, [at(5)], 5, 2),
    "watch 2 of a–c at 1, resumed after 2, begins at 3, delivered 5 first, and skipped 3",
  );
  const ended = opened(watchResumptionChecker);
  assert.equal(
    ended.see(1, { kind: "watch-ended", watch: 1, compactRevision: 3 }),
    "watch 1 of a–c at 1 was cancelled by a compaction at 3; the committed compaction is at none",
  );
  ended.apply(1, 7, { kind: "compaction", revision: 3 });
  assert.equal(ended.see(1, { kind: "watch-ended", watch: 1, compactRevision: 3 }), null);
  progress(ended, 2);
  assert.equal(
    ended.see(1, { kind: "watch-ended", watch: 1, compactRevision: 3 }),
    "watch 1 of a–c at 1 was cancelled by a compaction at 3, but needed only revisions from 3 on",
  );
});

test("W7 reports a progress notification that is ahead of the events", () => {
  const stage = opened(watchProgressChecker);
  deliver(stage, [at(2)]);
  assert.equal(progress(stage, 4), "watch 1 of a–c at 1 reported progress up to 4, but did not deliver 3");
  assert.equal(
    deliver(stage, [at(3)]),
    "watch 1 of a–c at 1 had reported progress up to 4, and then delivered revision 3",
  );
  assert.equal(
    progress(opened(watchProgressChecker, { start: 7 }), 8),
    "watch 1 of a–c at 1 reported progress up to 8; the committed revision is 6",
  );
  assert.match(deliver(opened(watchProgressChecker), [at(2)], 3) ?? "", /did not deliver 3/);
});

describe("all watch checkers", () => {
  const all: readonly MakeChecker[] = [
    watchFilteringChecker,
    watchOrderChecker,
    watchUniquenessChecker,
    watchAtomicityChecker,
    watchCompletenessChecker,
    watchResumptionChecker,
    watchProgressChecker,
  ];
  const each = (run: (make: MakeChecker) => void): void => {
    for (const make of all) run(make);
  };
  test("accept a full history in batches, with progress notifications between them", () =>
    each((make) => {
      const stage = opened(make);
      assert.equal(deliver(stage, [at(2), at(3)], 4), null);
      assert.equal(progress(stage, 4), null);
      assert.equal(deliver(stage, [at(5)]), null);
      assert.equal(deliver(stage, [at(6)]), null);
      assert.equal(progress(stage, 6), null);
    }));
  test("accept a single-key watch that filters deletes, and a watch of all keys", () =>
    each((make) => {
      const one = opened(make, { rangeEnd: "", noDelete: true });
      assert.equal(deliver(one, [at(2), group(3, event("a", "2", 3, 2))], 6), null);
      assert.equal(deliver(opened(make, { rangeEnd: "\0" }), history), null);
    }));
  test("accept a watch that resumes on another member or starts at a future revision", () =>
    each((make) => {
      const stage = opened(make);
      deliver(stage, [at(2), at(3)], 4);
      open(stage, 2, { start: 5, resumes: 1 });
      assert.equal(deliver(stage, [at(5), at(6)], 6, 2), null);
      open(stage, 3, { start: 9 });
      stage.apply(1, 7, put("a", "7"));
      assert.equal(deliver(stage, [], 7, 3), null);
    }));
});

test("W1, W5 and W7 each subscribe to the observations that their shared history needs", () => {
  for (const make of [watchFilteringChecker, watchCompletenessChecker, watchProgressChecker]) {
    const { shares = [] } = make();
    const kinds = new Set(shares.flatMap((memory) => memory.kinds ?? []));
    assert.ok(kinds.has("applied") && kinds.has("watch-opened"));
  }
});

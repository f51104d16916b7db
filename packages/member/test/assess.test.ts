/** The assessment of disk space, as tables of sizes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { otherFiles } from "@quorate/foundation";
import {
  type Assessment,
  assess,
  fitsDeletion,
  fitsWrite,
  type Sizes,
  type SpaceLevel,
} from "../src/loop/disk-space/assess.ts";

/** 9,000 bytes of room beyond the reserve. */
const usual: Sizes = {
  isAwaited: false,
  reserveBytes: 6400,
  logRoomBytes: 20_000,
  removableBytes: 0,
  uncommittedBytes: 0,
  bufferedBytes: 0,
  availableBytes: 15_400,
  owedBytes: 0,
  database: { reusableBytes: () => 0 },
};
const freePages = { reusableBytes: () => 500 };
const unread = { reusableBytes: () => assert.fail("the free pages were counted") };

const assessments: readonly [string, Partial<Sizes>, SpaceLevel, Partial<Assessment>][] = [
  [
    "room is shared by the log and the database",
    {},
    "enough",
    { entryBytes: 4000, stepBytes: 400, isAmple: false },
  ],
  ["free pages count as room", { database: freePages }, "enough", { roomBytes: 9500 }],
  ["the log's next segment counts as written", { owedBytes: 1000 }, "enough", { roomBytes: 8000 }],
  [
    "uncommitted entries grow in the database",
    { uncommittedBytes: 400 },
    "enough",
    { roomBytes: 8500, needsCommit: false },
  ],
  [
    "a large buffer starts a commit",
    { uncommittedBytes: 400, bufferedBytes: 600 },
    "enough",
    { roomBytes: 8400, needsCommit: true },
  ],
  [
    "a log keeps what it could free as a margin",
    { logRoomBytes: 900, removableBytes: 200 },
    "enough",
    { roomBytes: 700 },
  ],
  [
    "the log's margin is at most the reserve",
    { logRoomBytes: 7000, removableBytes: 9000 },
    "enough",
    { roomBytes: 600 },
  ],
  [
    "without a database only the log counts",
    { database: null, removableBytes: 200 },
    "enough",
    { roomBytes: 20_000 },
  ],
  [
    "ample room needs no free pages",
    { logRoomBytes: 2 ** 30, availableBytes: 2 ** 30, database: unread },
    "enough",
    { isAmple: true },
  ],
  [
    "unknown sizes are ample",
    { logRoomBytes: Infinity, availableBytes: Infinity },
    "full",
    { isAmple: true, level: "enough" },
  ],
  [
    "a member is short within the reserve",
    { availableBytes: 6399 },
    "enough",
    { level: "short", isExhausted: true },
  ],
  [
    "pending entries alone do not exhaust a volume",
    { bufferedBytes: 9001 },
    "short",
    { level: "short", isExhausted: false },
  ],
  ["a short member recovers at the reserve", { availableBytes: 6400 }, "short", { level: "enough" }],
  ["a full member stays full within the reserve", { availableBytes: 0 }, "full", { level: "full" }],
  ["a full member stays full just above the reserve", { availableBytes: 7199 }, "full", { level: "full" }],
  [
    "a full member recovers an eighth above the reserve",
    { availableBytes: 7200 },
    "full",
    { level: "enough" },
  ],
  [
    "a size that is not a number keeps the level",
    { uncommittedBytes: Number.NaN },
    "enough",
    { level: "enough" },
  ],
  ["a write that waits makes a member full", { isAwaited: true }, "enough", { level: "full" }],
];

for (const [title, sizes, previousLevel, expected] of assessments)
  test(`disk space: ${title}`, () => {
    const actual = assess({ ...usual, ...sizes }, previousLevel);
    assert.deepEqual(actual, { ...actual, ...expected });
  });

test("disk space: only the last write in flight may take half of the reserve", () => {
  const rows = [
    [5422, 0, true],
    [5423, 0, false],
    [1422, 4000, true],
    [1423, 4000, false],
    [1, 4001, false],
  ] as const;
  for (const [bytes, earlierBytes, fits] of rows)
    assert.equal(
      fitsWrite(assess(usual, "enough"), bytes, earlierBytes),
      fits,
      `${bytes} after ${earlierBytes}`,
    );
});

const deletions: readonly [
  string,
  Partial<Sizes>,
  limitBytes: number,
  earlierBytes?: number,
  otherBytes?: number,
][] = [
  ["leaves an eighth of the reserve", {}, 14_600],
  ["may use free pages", { database: freePages }, 15_100],
  ["comes after pending entries and earlier deletions", { bufferedBytes: 600 }, 13_000, 1000],
  ["always fits if it is small", { availableBytes: 0 }, 100],
  ["may wait for another program that has taken the reserve", { availableBytes: 3199 }, 50_000, 0, 50_000],
  [
    "does not count on another program while half of the reserve is free",
    { availableBytes: 3200 },
    2400,
    0,
    50_000,
  ],
];

for (const [title, changes, limitBytes, earlierBytes = 0, otherBytes = 0] of deletions)
  test(`disk space: a deletion ${title}`, () => {
    const sizes = { ...usual, ...changes };
    const report = {
      path: "/",
      totalBytes: 100_000,
      freeBytes: sizes.availableBytes,
      uses: { [otherFiles]: otherBytes },
    };
    const fits = (bytes: number): boolean => fitsDeletion(sizes, bytes, earlierBytes, () => report);
    assert.deepEqual([fits(limitBytes), fits(limitBytes + 1)], [true, false]);
  });

/** A newcomer's join record outlasts its restart, which may be an upgrade, so its stored forms must stay readable. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeText } from "@quorate/foundation/bytes";
import { decodePromises, encodeMessage } from "../src/peer-discovery/messages.ts";

const founders =
  '"founders":[{"id":7,"addresses":["10.0.0.1:7380"],"name":"a","placement":{"zone":"","leaderPriority":0}}]';
const record = (founding: string): string =>
  `{"id":7,"vote":{"promised":{"round":2,"leader":7},"accepted":{"ballot":{"round":2,"leader":7},"founding":{${founding}}}}}`;

for (const [kind, stored, isLocked] of [
  ["an open", record(`${founders},"incarnation":9`), undefined],
  ["a locked", record(`${founders},"incarnation":9,"isLocked":true`), true],
] as const)
  test(`the join record of ${kind} founding is read, and written with the same bytes`, () => {
    const promises = decodePromises(encodeText(stored));
    assert.equal(promises.vote.accepted?.founding.isLocked, isLocked);
    assert.deepEqual(encodeMessage(promises), encodeText(stored));
  });

/** What the repeat of a session's command returns, for a machine without a codec. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryType } from "@quorate/raft";
import { type EnvelopeBody, encodeEnvelope } from "../src/replica/envelope.ts";
import { Replica } from "../src/replica/replica.ts";

class Seat {
  readonly row = 1;
}

const stored = [undefined, null, 1.5, "é", Uint8Array.of(1), { list: [true, null] }];
const changedByJson = [
  new Map([[1, 2]]),
  { at: new Date(1) },
  Buffer.of(1),
  new Seat(),
  [undefined],
  1n,
  Number.NaN,
  -0,
];

function replicaOf(result: unknown): Replica<unknown> {
  const writer = { write() {}, finish() {}, abort() {} };
  return new Replica(
    { apply: (all) => all.map(() => result), snapshot: () => new Uint8Array(0), restore: () => writer },
    10,
  );
}

function apply(replica: Replica<unknown>, body: EnvelopeBody) {
  const data = encodeEnvelope({ member: 1, nonce: 1, serial: 1 }, body);
  return replica.apply([{ index: replica.applied + 1, term: 1, type: EntryType.normal, data }])[0];
}

test("a repeat returns an equal result of the same types; after a snapshot, that or an error", () => {
  const command = { kind: "session-command", session: 1, number: 1, payload: new Uint8Array(0) } as const;
  for (const result of [...stored, ...changedByJson]) {
    const [first, restored] = [replicaOf(result), replicaOf("a second run")];
    apply(first, { kind: "open-session" });
    apply(first, command);
    const writer = restored.restore();
    writer.write(first.snapshot().next() as Uint8Array);
    writer.finish();
    assert.deepEqual(apply(first, command)?.result, result);
    const repeat = apply(restored, command);
    if (stored.includes(result as never)) assert.deepEqual([repeat?.result, repeat?.error], [result, null]);
    else assert.match(String(repeat?.error), /has taken effect.*codec/);
  }
});

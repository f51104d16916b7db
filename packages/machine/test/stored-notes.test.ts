/** A recorded checkpoint and log with notes of format 1 on fields, and a timer with a seed. Never record `notes-1.json` again. */

import assert from "node:assert/strict";
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { defineMachine } from "../src/define-machine.ts";
import {
  ChangeBatch,
  ChangeState,
  decodeChangeEntry,
  describeFields,
  encodeChangeEntry,
  fieldsOf,
  idOf,
  outcomeLifetimeMs,
  plannerOf,
} from "../src/index.ts";

/**
 * This code has deleted `fee`, and set a timer for `renew`. After the checkpoint, code without `refunds` and `fee` has replaced `today` by
 * `{ paid: 5 }`. `effectId` is what the timer emitted in the recording.
 */
const recorded = JSON.parse(readFileSync(new URL("notes-1.json", import.meta.url), "utf8")) as {
  checkpoint: string;
  entry: string;
  effectId: string;
};
const initial = { today: { paid: 0, refunds: 0, fee: 0 } };
const code = defineMachine({
  initial,
  commands: { renew: (_, user: string, { emit }) => emit("charge", user) },
});

test("stored notes: an erased field is filled, a removed one is not, and a timer's effect has its recorded ID", () => {
  const decoder = ChangeState.restore();
  decoder.write(Uint8Array.fromHex(recorded.checkpoint));
  const state = decoder.finish();
  state.apply(decodeChangeEntry(Uint8Array.fromHex(recorded.entry)));
  assert.deepEqual(state.value, { today: { paid: 5 } });

  const fields = fieldsOf(initial);
  const batch = new ChangeBatch(state, {
    ...{ code, plan: plannerOf(state.value, state.fields, fields)([describeFields(fields)]) },
    ...{ ageMs: 0, nowMs: 9_000, firstIndex: 700, idLifetimeMs: outcomeLifetimeMs },
    ...{ isFull: false, roomBytes: 2 ** 30, spareBytes: 0 },
    idSource: { batch: "later", path: "till/", headId: "later", sha256: (data) => hash("sha256", data) },
  });
  batch.add({ kind: "fire" });
  state.apply(decodeChangeEntry(encodeChangeEntry(batch.entry({ proposer: "c", serial: 1, replica: "c" }))));
  assert.deepEqual(state.value, { today: { paid: 5, refunds: 0 } });
  assert.deepEqual(state.tasks.list().map(idOf), [recorded.effectId]);
});

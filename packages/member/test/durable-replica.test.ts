/** A replica with a durable state machine: data, sessions and members reflect the same entry after any crash. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EntryType, makeEntry } from "@quorate/raft";
import { MemoryBackend } from "@quorate/store";
import { StoreTally } from "@quorate/testkit/fixtures/member/store-tally";
import { text } from "@quorate/testkit/fixtures/member/tally";
import * as fc from "fast-check";
import { type EnvelopeBody, encodeEnvelope } from "../src/replica/envelope.ts";
import { Replica, StateMachineError } from "../src/replica/replica.ts";

const sessionsMax = 3;
/** So few that what is applied during a commit is divided. */
const commitRecords = 6;
const runs = Number(process.env["QUORATE_RUNS"] ?? 300);
const origin = { member: 1, nonce: 1, serial: 1 };

type Step =
  | { readonly kind: "entry"; readonly body: EnvelopeBody | null }
  | { readonly kind: "flush" | "land" | "crash" | "snapshot" };

const body: fc.Arbitrary<EnvelopeBody | null> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.nat(9).map((n): EnvelopeBody => ({ kind: "command", payload: text(`plain ${n}`) })),
  },
  {
    weight: 6,
    arbitrary: fc.record({ session: fc.nat(12), number: fc.integer({ min: 1, max: 3 }) }).map(
      ({ session, number }): EnvelopeBody => ({
        kind: "session-command",
        session,
        number,
        payload: text(`session ${session} ${number}`),
      }),
    ),
  },
  { weight: 3, arbitrary: fc.constant<EnvelopeBody>({ kind: "open-session" }) },
  fc.nat(12).map((session): EnvelopeBody => ({ kind: "close-session", session })),
  fc.nat(5).map((id): EnvelopeBody => ({ kind: "member-active", id })),
  fc.constant(null),
);

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    { weight: 10, arbitrary: body.map((one): Step => ({ kind: "entry", body: one })) },
    { weight: 3, arbitrary: fc.constant<Step>({ kind: "flush" }) },
    { weight: 3, arbitrary: fc.constant<Step>({ kind: "land" }) },
    { weight: 2, arbitrary: fc.constant<Step>({ kind: "crash" }) },
    { weight: 1, arbitrary: fc.constant<Step>({ kind: "snapshot" }) },
  ),
  { maxLength: 60 },
);

function entryAt(index: number, one: EnvelopeBody | null): ReturnType<typeof makeEntry> {
  const data = one === null ? new Uint8Array(0) : encodeEnvelope(origin, one);
  return makeEntry(EntryType.normal, 1, index, data);
}

test("after any crash a replica matches its applied index, and continues as if it had not crashed", async () => {
  await fc.assert(
    fc.property(steps, (plan) => {
      const log: (EnvelopeBody | null)[] = [];
      const backend = new MemoryBackend({ settling: "manual", isPersistent: true });
      let replica = new Replica<number>(new StoreTally(backend, commitRecords), sessionsMax);
      const truth = (count: number): string | null => {
        const other = new Replica<number>(new StoreTally(new MemoryBackend()), sessionsMax);
        other.apply(log.slice(0, count).map((one, at) => entryAt(at + 1, one)));
        return other.digest();
      };
      for (const step of plan) {
        if (step.kind === "entry") {
          log.push(step.body);
          replica.apply([entryAt(log.length, step.body)]);
        } else if (step.kind === "flush") {
          replica.durable?.flush();
        } else if (step.kind === "land") {
          backend.settle();
        } else if (step.kind === "snapshot") {
          // Reading a snapshot sets the sidecars, but makes nothing durable.
          const reader = replica.snapshot();
          while (reader.next() !== null);
          reader.close();
        } else {
          backend.crash();
          replica = new Replica<number>(new StoreTally(backend, commitRecords), sessionsMax);
          assert.ok(replica.resume() || replica.durable?.appliedIndex === 0);
          assert.equal(replica.applied, replica.durable?.appliedIndex);
          assert.equal(replica.digest(), truth(replica.applied));
          const rest = log.slice(replica.applied).map((one, at) => entryAt(replica.applied + at + 1, one));
          replica.apply(rest);
        }
        assert.ok((replica.durablePlace?.index ?? 0) <= (replica.durable?.durableIndex ?? 0));
      }
      assert.equal(replica.digest(), truth(log.length));
    }),
    { numRuns: runs, seed: Number(process.env["QUORATE_SEED"] ?? 1) },
  );
});

test("a session that only repeated its command counts as used after a crash, too", () => {
  const backend = new MemoryBackend({ isPersistent: true });
  const replica = new Replica<number>(new StoreTally(backend), sessionsMax);
  const command = (session: number): EnvelopeBody => {
    return { kind: "session-command", session, number: 1, payload: text(`session ${session}`) };
  };
  const opened = [1, 2, 3].map((): EnvelopeBody => ({ kind: "open-session" }));
  const first = [...opened, command(1), command(2), command(3)];
  replica.apply(first.map((one, at) => entryAt(at + 1, one)));
  replica.durable?.flush();
  replica.apply([entryAt(7, command(1))]);
  replica.durable?.flush();
  const again = new Replica<number>(new StoreTally(backend), sessionsMax);
  assert.ok(again.resume());
  assert.equal(again.digest(), replica.digest());
  again.apply([entryAt(8, { kind: "open-session" })]);
  assert.deepEqual(
    [1, 2, 3].map((id) => again.sessions.verdict(id, 2).kind),
    ["execute", "unknown", "execute"],
  );
});

test("a commit during apply is rejected, since data and sessions would diverge", () => {
  const machine = new StoreTally(new MemoryBackend({ isPersistent: true }));
  const impatient = {
    durable: machine.durable,
    apply: (commands: Parameters<StoreTally["apply"]>[0]) => {
      const results = machine.apply(commands);
      machine.store.flush();
      return results;
    },
    snapshot: () => machine.snapshot(),
    restore: () => machine.restore(),
  };
  const replica = new Replica<number>(impatient, sessionsMax);
  const entry = entryAt(1, { kind: "command", payload: text("one") });
  assert.throws(() => replica.apply([entry]), StateMachineError);
});

test("a snapshot and its sidecars are restored atomically: a crash leaves the old state intact", () => {
  // A sender whose machine keeps nothing has no sidecars in its snapshot; the receiver makes its own.
  const sender = new Replica<number>(new StoreTally(new MemoryBackend()), sessionsMax);
  sender.apply([entryAt(1, { kind: "open-session" })]);
  sender.apply([entryAt(2, { kind: "session-command", session: 1, number: 1, payload: text("sent") })]);
  for (const isCompleted of [false, true]) {
    const backend = new MemoryBackend({ isPersistent: true });
    const receiver = new Replica<number>(new StoreTally(backend), sessionsMax);
    receiver.apply([entryAt(1, { kind: "command", payload: text("own") })]);
    receiver.durable?.flush();
    const before = receiver.digest();
    const writer = receiver.restore();
    const reader = sender.snapshot();
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
      for (let at = 0; at < chunk.length; at += 7) writer.write(chunk.subarray(at, at + 7));
    }
    if (isCompleted) writer.finish();
    const again = new Replica<number>(new StoreTally(backend), sessionsMax);
    assert.ok(again.resume());
    assert.equal(again.digest(), isCompleted ? sender.digest() : before);
    assert.equal(again.applied, isCompleted ? 2 : 1);
  }
});

/**
 * Clients cannot flood the log with lines that they trigger.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { LineLimit, logRpcEvents } from "../src/rpc-log.ts";

test("repeated log lines are limited to a burst, then one per minute with the suppressed count", () => {
  let nowMs = 0;
  const limit = new LineLimit(() => nowMs);
  const take = (name: string, times: number): readonly (number | null)[] =>
    Array.from({ length: times }, () => limit.take(name));
  assert.deepEqual(take("a", 7), [0, 0, 0, 0, 0, null, null]);
  assert.deepEqual(take("b", 2), [2, 0]);
  nowMs = 60_000;
  assert.deepEqual(take("a", 2), [0, null]);
});

test("distinct log lines are limited to a sustained two per second", () => {
  let nowMs = 0;
  const limit = new LineLimit(() => nowMs);
  const written = (): number =>
    Array.from({ length: 1000 }, (_, at) => limit.take(`${nowMs} ${at}`)).filter((left) => left !== null)
      .length;
  assert.equal(written(), 100);
  nowMs = 1000;
  assert.equal(written(), 2);
});

test("a rejected certificate is logged with subject, address, reason and remedy, from any port", () => {
  const lines: string[] = [];
  const emit = logRpcEvents({
    write: (level, message, fields) => void lines.push(`${level} ${message} ${JSON.stringify(fields)}`),
  });
  for (let port = 1; port <= 20; port++) {
    const told = { subject: "CN=x", what: "its certificate was revoked", remedy: "Give it a new one." };
    emit({ kind: "certificate-refused", peer: `10.0.0.1:${port}`, ...told });
  }
  assert.equal(lines.length, 5);
  assert.equal(
    lines[0],
    'warn rejected a client: its certificate was revoked. Give it a new one. {"event":"client-certificate-rejected","peer":"10.0.0.1:1","subject":"CN=x","error":"its certificate was revoked"}',
  );
});

test("a client with thousands of slow requests neither floods the log nor hides another client's", () => {
  const lines: string[] = [];
  const emit = logRpcEvents(
    { write: (_level, _message, fields) => void lines.push(JSON.stringify(fields)) },
    () => 0,
  );
  const slow = { kind: "slow-call", path: "/etcdserverpb.KV/Range", durationMs: 500, code: 0 } as const;
  for (let port = 1; port <= 5000; port++) emit({ ...slow, peer: `10.0.0.1:${port}` });
  emit({ ...slow, peer: "10.0.0.2:1" });
  assert.equal(lines.length, 21);
  assert.match(lines[20] ?? "", /10\.0\.0\.2.*"leftOut":4980/);
});

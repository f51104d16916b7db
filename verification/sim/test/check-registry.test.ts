/** Checker G3 reports an instance that is missing where it sends its heartbeats, and G8 one that returns during its ban. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { keyOf } from "@quorate/registry";
import { promptDiscoveryChecker } from "../src/invariants/registry-health.ts";
import { skewDecidesNothingChecker } from "../src/invariants/registry-records.ts";
import { Stage } from "./check-stage.ts";

const name = { namespace: "default", service: "db", id: "db-1" };
const key = keyOf(name);

/** Member 1 takes heartbeats and registrations with these fences, and then shows for 1.1 s that the incarnation with fence 2 has expired. */
function expireAfter(...fences: readonly (number | { registered: number })[]): string | null {
  const stage = new Stage(promptDiscoveryChecker);
  const version = { fence: 2, seq: 1, owner: 2, changedUs: 1 };
  const instance = {
    ...{ kind: "instance", ...name, ...version, checks: [{ probe: { kind: "ttl", ttlMs: 3000 } }] },
  } as never;
  stage.see(1, { kind: "registry-began", records: [] });
  stage.see(0, { kind: "instance", what: "started", key, process: 1, home: 1 });
  stage.see(1, { kind: "registry-kept", record: instance });
  for (const fence of fences) {
    stage.nowUs += 5_000_000;
    const calledAtUs = stage.nowUs;
    const call = { key, process: 1, calledAtUs };
    if (typeof fence === "number")
      stage.see(1, { kind: "instance-reported", ...call, fence, verdict: "taken" });
    else stage.see(1, { kind: "instance-registered", ...call, fence: fence.registered });
  }
  const record = { kind: "removal", ...name, ...version, seq: 2, reason: "expired", by: "" } as const;
  stage.see(1, { kind: "registry-kept", record });
  stage.nowUs += 1_100_000;
  return stage.see(1, { kind: "registry-shown", instances: [] } as never);
}

test("G3 reports an instance that has expired just after a heartbeat", () => {
  assert.match(expireAfter(1, 2) ?? "", /db-1 sent a heartbeat to 1 at 10\.000 s, but is removed/);
});

test("G3 reports that also if the process has never learned its later fence", () => {
  assert.match(expireAfter(1, 1) ?? "", /but is removed/);
});

test("G3 ignores a heartbeat that was sent before one with a later fence", () => {
  assert.equal(expireAfter(2, 1), null);
});

test("G3 follows a process whose registration has returned a lower fence", () => {
  assert.match(expireAfter(2, { registered: 1 }, 1) ?? "", /to 1 at 15\.000 s, but is removed/);
});

/** 20 s into a ban, member 1 gets an automatic registration, and in the same instant stores a registration that `owner` has made. */
function registerDuringBan(owner: number): string | null {
  const stage = new Stage(skewDecidesNothingChecker);
  const removal = { kind: "removal", ...name, reason: "operator", by: "" } as const;
  stage.see(1, { kind: "registry-began", records: [] });
  stage.see(1, { kind: "registry-kept", record: { ...removal, fence: 1, seq: 2, owner: 1, changedUs: 1 } });
  stage.nowUs += 20_000_000;
  stage.see(1, { kind: "registration-asked", key, isAutomatic: true });
  stage.nowUs--;
  const record = { kind: "instance", ...name, fence: 2, seq: 1, owner, changedUs: 2, checks: [] } as never;
  return stage.see(1, { kind: "registry-kept", record });
}

test("G8 reports an automatic registration that a member accepts during a ban", () => {
  assert.match(registerDuringBan(1) ?? "", /1 accepted an automatic registration of db-1 20\.000 s after/);
});

test("G8 does not take a record from another member for the acceptance of a request", () => {
  assert.equal(registerDuringBan(2), null);
});

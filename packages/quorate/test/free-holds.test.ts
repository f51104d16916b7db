import assert from "node:assert/strict";
import { test } from "node:test";
import { ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { freeHolds } from "../src/join/holds/free-holds.ts";
import { ProcessLeases } from "../src/join/holds/process-leases.ts";

test("the end of a process frees a hold whose grant is still on its way through the log", async () => {
  const kit = await ServerKit.started();
  const { storeMember } = kit.server();
  const leases = new ProcessLeases(7);
  leases.next("hold");
  const granting = storeMember.grantLease(leases.next("hold"), 600);
  const freeing = freeHolds(storeMember, { tag: leases.tag }, kit.time, new AbortController().signal);
  const [granted] = await kit.time.run(Promise.all([granting, freeing]));
  assert.equal(granted.ok, true);
  assert.deepEqual(storeMember.leaseIds(), []);
});

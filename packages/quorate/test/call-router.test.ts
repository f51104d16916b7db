import assert from "node:assert/strict";
import { test } from "node:test";
import { statusError } from "@quorate/client";
import { kvService } from "@quorate/etcd-api";
import { systemClock } from "@quorate/foundation/system-clock";
import { CallRouter } from "../src/join/calls/call-router.ts";

test("a call at a member that is dropped has an unknown outcome, and only a later one is rejected", () => {
  const router = new CallRouter(systemClock);
  const member = { receive: () => undefined };
  const outcomes: string[] = [];
  const caller = router.connect((response) => {
    if (response.kind === "status") outcomes.push(statusError(response.code, response.text, null).outcome);
  });
  const start = { kind: "start", path: kvService.methods.put.path, headers: [], frame: null } as const;
  router.route(member);
  caller.receive({ ...start, id: 1 });
  router.drop(member);
  caller.receive({ ...start, id: 2 });
  assert.deepEqual(outcomes, ["unknown", "refused"]);
});

/** The arguments of the `archive` commands. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { targetOf } from "../../packages/cli/src/client-commands/archive/archive-flags.ts";
import { runCommand } from "../support/run-client-command.ts";

test("--to: takes a revision, a time with its zone, or an age", (context) => {
  context.mock.timers.enable({ apis: ["Date"], now: Date.parse("2027-01-05T09:30:00Z") });
  assert.deepEqual(targetOf({ to: "1000000000042" }), { to: 1_000_000_000_042 });
  for (const [to, time] of Object.entries({
    "2027-01-05T09:30:00.250Z": "2027-01-05T09:30:00.250Z",
    "2027-01-05t09:30z": "2027-01-05T09:30Z",
    "2027-01-05T10:30+01:00": "2027-01-05T09:30Z",
    "2027-01-05 04:30:00 -0500": "2027-01-05T09:30Z",
    "2027-01-05 09:30:00.123456789+00:00": "2027-01-05T09:30:00.123Z",
    "15m": "2027-01-05T09:15Z",
    "2d1h": "2027-01-03T08:30Z",
  }))
    assert.deepEqual(targetOf({ to }), { to: new Date(time) }, to);
});

test("--to: any other value is rejected before the archive is read", async (context) => {
  const numbers = ["0", "-5", "1.5", "1e3", "0x10", "1,000", "9999999999999999", "0s", "-15m", "999999h"];
  const times = ["yesterday", "2027-01-05", "2027-01-05T09:30:00", "05/01/2027 09:30Z", "1969-12-31T00:00Z"];
  const impossible = [
    "2027-02-30T09:30Z",
    "2027-13-01T09:30Z",
    "2027-01-05T25:00Z",
    "2027-01-05T09:30+99:00",
  ];
  for (const to of [...numbers, ...times, ...impossible]) {
    const { code, stderr } = await runCommand(["archive", "verify", scratch(context), `--to=${to}`]);
    assert.ok(stderr.startsWith(`Error: --to ${to}: give a revision`), stderr);
    assert.equal(code, 128);
  }
});

/** Stored configurations contain these texts. If a test here fails, restore the wording. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { hasChosenVoters, isRescueRequester, rescueRequester } from "../src/migrations.ts";

test("stored texts: a rescue is recognized by its requester", () => {
  assert.equal(rescueRequester("m1"), "rescue by m1");
  assert.equal(isRescueRequester("rescue by m1"), true);
  assert.equal(isRescueRequester("autopilot: rescue by m1"), false);
});

test("stored texts: a chosen number of voters is recognized in the history", () => {
  assert.equal(hasChosenVoters("autopilot: set to 5 voters by root"), true);
  assert.equal(hasChosenVoters("autopilot: started, with 3 voters"), true);
  assert.equal(hasChosenVoters("autopilot: paused by root"), false);
});

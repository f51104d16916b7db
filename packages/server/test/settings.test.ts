import assert from "node:assert/strict";
import { test } from "node:test";
import { effectiveQuotaBytes } from "../src/settings.ts";

test("the effective quota is 2 GiB for 0, and otherwise the given value, even if negative", () => {
  assert.equal(effectiveQuotaBytes({ quotaBytes: 0 }), 2 * 1024 ** 3);
  assert.equal(effectiveQuotaBytes({ quotaBytes: 5000 }), 5000);
  assert.equal(effectiveQuotaBytes({ quotaBytes: -1 }), -1);
});

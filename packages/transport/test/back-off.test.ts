import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { completeLimits, redialDelayMs } from "../src/limits.ts";

const limits = completeLimits({ backoffMinMs: 5, backoffBaseMs: 50, backoffMaxMs: 2000 });

describe("back-off", () => {
  it("delays span the range from the minimum to a doubling maximum", () => {
    for (let failures = 0; failures < 100; failures++) {
      const ceilingMs = Math.min(2000, 50 * 2 ** failures);
      assert.equal(redialDelayMs(failures + 1, limits, { below: () => 0 }), 5);
      assert.equal(redialDelayMs(failures + 1, limits, { below: (bound) => bound - 1 }), ceilingMs);
    }
  });

  it("uses full jitter", () => {
    const bounds: number[] = [];
    redialDelayMs(4, limits, {
      below: (bound) => {
        bounds.push(bound);
        return 0;
      },
    });
    assert.deepEqual(bounds, [400 - 5 + 1]);
  });
});

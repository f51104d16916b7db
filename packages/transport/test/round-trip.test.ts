import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RoundTrip } from "../src/measurement.ts";

describe("round trip (RFC 6298 §2)", () => {
  it("starts with the first sample as the mean and half of it as the deviation", () => {
    const roundTrip = new RoundTrip();
    assert.deepEqual([roundTrip.srttMs, roundTrip.rttvarMs], [null, null]);
    roundTrip.sample(100);
    assert.deepEqual([roundTrip.srttMs, roundTrip.rttvarMs], [100, 50]);
  });

  it("smooths the mean by 1/8, and the deviation from the old mean by 1/4", () => {
    const roundTrip = new RoundTrip();
    roundTrip.sample(100);
    roundTrip.sample(180);
    assert.equal(roundTrip.rttvarMs, 0.75 * 50 + 0.25 * 80);
    assert.equal(roundTrip.srttMs, 0.875 * 100 + 0.125 * 180);
  });

  it("converges on constant samples", () => {
    const roundTrip = new RoundTrip();
    for (let count = 0; count < 200; count++) roundTrip.sample(10);
    assert.equal(roundTrip.srttMs, 10);
    assert.ok((roundTrip.rttvarMs ?? 1) < 1e-9);
  });

  it("gives a timeout of the mean plus four deviations, within limits", () => {
    const roundTrip = new RoundTrip();
    assert.equal(roundTrip.timeoutMs(5, 1000), 1000);
    roundTrip.sample(100);
    assert.equal(roundTrip.timeoutMs(5, 1000), 300);
    assert.equal(roundTrip.timeoutMs(5, 200), 200);
    assert.equal(roundTrip.timeoutMs(400, 1000), 400);
  });

  it("ignores invalid samples", () => {
    const roundTrip = new RoundTrip();
    roundTrip.sample(-1);
    roundTrip.sample(Number.NaN);
    assert.equal(roundTrip.srttMs, null);
  });
});

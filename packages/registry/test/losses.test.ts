import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Losses } from "../src/health/losses.ts";

const limits = { windowMs: 60, share: 0.3 };

/** Every loss that there was, looked through each time. */
class PlainLosses {
  private all: { readonly service: string; readonly id: string; atMs: number; isRemoved: boolean }[] = [];

  note(service: string, id: string, isRemoved: boolean, atMs: number): void {
    this.forget(service, id);
    this.all.push({ service, id, atMs, isRemoved });
  }

  forget(service: string, id: string): void {
    this.all = this.all.filter((loss) => loss.service !== service || loss.id !== id);
  }

  excess(service: string, id: string, present: number, nowMs: number): object | null {
    const others = this.all.filter(
      (loss) => loss.service === service && loss.id !== id && nowMs - loss.atMs < limits.windowMs,
    );
    const size = present + others.filter(({ isRemoved }) => isRemoved).length;
    const lost = others.length + 1;
    return lost > Math.max(1, limits.share * size) ? { lost, size } : null;
  }
}

const step = fc.record({
  kind: fc.constantFrom("note", "note", "forget", "sweep"),
  service: fc.constantFrom("web", "api"),
  id: fc.constantFrom("a", "b", "c", "d", "e", "f"),
  isRemoved: fc.boolean(),
  waitMs: fc.nat(25),
  present: fc.integer({ min: 1, max: 12 }),
});

test("a service's excess losses count each instance once, and only within the time window", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const losses = new Losses(limits);
      const plain = new PlainLosses();
      let nowMs = 0;
      for (const { kind, service, id, isRemoved, waitMs, present } of steps) {
        nowMs += waitMs;
        if (kind === "note") {
          losses.note(service, id, isRemoved, nowMs);
          plain.note(service, id, isRemoved, nowMs);
        } else if (kind === "forget") {
          losses.forget(service, id, nowMs);
          plain.forget(service, id);
        } else {
          losses.sweep(nowMs);
        }
        for (const one of ["a", "f"])
          assert.deepEqual(
            losses.excess(service, one, present, nowMs),
            plain.excess(service, one, present, nowMs),
          );
      }
    }),
    { seed: 1, numRuns: 500 },
  );
});

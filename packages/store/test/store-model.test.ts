import { test } from "node:test";
import { tuning } from "@quorate/testkit/fixtures/store/arbitrary";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { MemoryBackend } from "../src/backend/memory-backend.ts";
import { Harness, step } from "./harness.ts";
import { openLmdb } from "./temp-folder.ts";

test("the store matches the reference model through flushes, crashes, compaction and snapshots (memory)", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 90 }), tuning, (steps, sizes) => {
      const backend = new MemoryBackend({ settling: "manual" });
      const harness = new Harness(backend, sizes);
      for (const action of steps) {
        if (action.kind === "settle") backend.settle();
        else if (action.kind === "crash") {
          backend.crash();
          harness.reopen(backend);
        } else harness.run(action);
      }
      harness.finish();
    }),
    property(400),
  );
});

test("the store matches the reference model on LMDB", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 60 }), tuning, async (steps, sizes) => {
      const { backend, close } = openLmdb();
      try {
        const harness = new Harness(backend, sizes);
        for (const action of steps) {
          if (action.kind === "settle") await harness.settled();
          else if (action.kind === "crash") {
            await harness.settled();
            harness.reopen(backend);
          } else harness.run(action);
        }
        harness.finish();
        await harness.settled();
      } finally {
        await close();
      }
    }),
    property(25),
  );
});

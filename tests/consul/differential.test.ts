/**
 * Seeded random requests to a real Consul and to a member: their responses, and the blocking queries that wake, must agree but
 * for the intended differences. QUORATE_SEEDS and QUORATE_FIRST_SEED choose the seeds of longer campaigns.
 */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { describe, test } from "node:test";
import { randomStream } from "@quorate/testkit/random";
import { startConsul, startQuorate } from "./differential/agents.ts";
import { Comparison } from "./differential/comparison.ts";
import { intendedDifferences } from "./differential/differences.ts";
import { Requests } from "./differential/requests.ts";
import { skipWithoutConsul } from "./real-consul.ts";

const seeds = Number(process.env["QUORATE_SEEDS"] ?? 1);
const firstSeed = Number(process.env["QUORATE_FIRST_SEED"] ?? 1);
const steps = process.env["QUORATE_SEEDS"] === undefined ? 40 : 200;

describe("a member agrees with Consul", { skip: skipWithoutConsul }, () => {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) {
    test(`seed ${seed}`, { timeout: 170_000 }, async (context) => {
      const consul = await startConsul();
      context.after(() => consul.stop());
      const quorate = await startQuorate();
      context.after(() => quorate.stop());
      const comparison = new Comparison(consul, quorate);
      const requests = new Requests(randomStream(seed));
      const history: string[] = [];
      await comparison.poll();
      for (let step = 0; step < steps && comparison.differences.length === 0; step++) {
        for (const write of requests.writes()) {
          history.push(`${write.method} ${write.path} ${JSON.stringify(write.body) ?? ""}`);
          await comparison.write(write);
          if (await comparison.isDamped()) return context.diagnostic(`flap damping ended it at step ${step}`);
          await comparison.poll();
        }
        await Promise.all([
          ...Array.from({ length: 4 }, () => comparison.read(requests.read())),
          ...Array.from({ length: 2 }, () => comparison.resolve(...requests.question())),
        ]);
      }
      assert.ok(comparison.differences.length === 0, [...history, "", ...comparison.differences].join("\n"));
    });
  }
});

test("the package's README lists the same intended differences", async () => {
  const manual = await readFile(new URL("../../packages/consul/README.md", import.meta.url), "utf8");
  const section = manual.split(/^## /m).find((text) => text.startsWith("Differences from Consul")) ?? "";
  const names = [...section.matchAll(/^\| \*\*(.+?)\*\* \|/gm)].map(([, name]) => name);
  assert.deepEqual(names, Object.keys(intendedDifferences));
});

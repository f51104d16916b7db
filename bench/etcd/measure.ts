/**
 * Measures long-lived clusters in alternating rounds, and prints the rows of the parts `other` and `scale`.
 */

import { type Client, connect } from "@quorate/client";
import { median } from "@quorate/foundation";
import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { findLeader } from "../../tests/support/leader.ts";
import { anonymousMiB, cpuUs, settle } from "./cpu-time.ts";
import type { LoadResult } from "./load.ts";
import { isSelected, rounds } from "./options.ts";

export type Side = { readonly cluster: ProcessTestbed; token?: string };

/** The mean anonymous memory of a member. */
export function memoryMiB({ cluster }: Side): number {
  return anonymousMiB(cluster).reduce((sum, each) => sum + each, 0) / cluster.machines.length;
}

const figure = (value: number): string => value.toFixed(value < 10 ? 2 : 0);

/** A Markdown row: each server's result, and the ratio of the first one's to each other's. */
function row(name: string, cells: readonly string[], figures: readonly number[]): void {
  const ratios = figures.slice(1).map((other) => `${((figures[0] ?? 0) / other).toFixed(2)} ×`);
  process.stdout.write(`| ${[name, ...cells, ratios.join(", ")].join(" | ")} |\n`);
}

/** The first round is a warm-up. The ratio is that of the CPU time. */
export async function inRounds(
  sides: readonly Side[],
  name: string,
  run: (side: Side) => Promise<LoadResult & { readonly calls?: number }>,
): Promise<void> {
  if (!isSelected(name)) return;
  const results = sides.map((): (LoadResult & { readonly us: number })[] => []);
  for (let round = 0; round <= rounds; round++) {
    for (const [place, side] of sides.entries()) {
      const [beforeUs, beganMs] = [cpuUs(side.cluster), performance.now()];
      const result = await run(side);
      const calls = result.calls ?? (result.perSecond * (performance.now() - beganMs)) / 1000;
      // Wait for pending applies and commits, so that they count for this load and not the next.
      await settle(side.cluster);
      if (round > 0) results[place]?.push({ ...result, us: (cpuUs(side.cluster) - beforeUs) / calls });
    }
  }
  const cells = results.map((all) => {
    const of = (field: keyof LoadResult | "us"): string => figure(median(all.map((one) => one[field])));
    const failed = all.reduce((sum, one) => sum + one.failed, 0);
    return `${of("perSecond")}/s, ${of("p50Ms")} / ${of("p99Ms")} ms, ${of("us")} µs${failed > 0 ? `, ${failed} failed` : ""}`;
  });
  row(
    name,
    cells,
    results.map((all) => median(all.map(({ us }) => us))),
  );
}

/** Prints a row for a value that is measured once. Lower is better. */
export async function amount(
  sides: readonly Side[],
  name: string,
  measure: (side: Side) => Promise<number> | number,
): Promise<void> {
  const figures: number[] = [];
  for (const side of sides) figures.push(await measure(side));
  row(name, figures.map(figure), figures);
}

export function duration(
  sides: readonly Side[],
  name: string,
  work: (client: Client, cluster: ProcessTestbed) => Promise<unknown>,
): Promise<void> {
  return amount(sides, `${name}, s`, async ({ cluster }) => {
    await using client = await connect({
      endpoints: [(await findLeader(cluster)).leader],
      requestTimeoutMs: 600_000,
    });
    const beganMs = performance.now();
    await work(client, cluster);
    return (performance.now() - beganMs) / 1000;
  });
}

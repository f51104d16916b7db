/**
 * `npm run bench -- channels`: what the tracing channels cost without a subscriber, as a share of the cheapest traced operation.
 * Two runs of an operation differ by more than that cost, so it is measured alone.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beginTrace, trace, traceAcquire } from "@quorate/foundation/operation-trace";
import { defineMachine } from "@quorate/machine/define";
import { startMember } from "@quorate/machine-member/node";
import { freePorts } from "@quorate/testkit";
import { percentilesOf } from "../percentiles.ts";
import { formatNumber, startTable } from "../table.ts";

const rounds = 9;
const loopCalls = 1_000_000;
const inFlight = 500;
const batches = 20;

const machine = defineMachine({ initial: { count: 0 }, commands: { add: (state) => ++state.count } });
const lock = { kind: "mutex", names: ["a"] } as const;
const settled = Promise.resolve(null);

/** What the product's call sites add, around work that does nothing. */
const additions: Record<string, (at: number) => unknown> = {
  command: () =>
    trace("command", { name: Object.hasOwn(machine.commands, "add") ? "add" : undefined }, () => settled),
  "run or withLock": () => [trace("wait", lock, () => settled), trace("hold", lock, () => settled)],
  acquire: () => traceAcquire(lock, () => settled),
  job: (at) =>
    beginTrace("run", { kind: "schedule", name: "a", slot: new Date(at), attempt: 1 }, () => at).end(null),
};

/** The median CPU time per call, of all threads. The first round is a warm-up. */
async function measureNs(calls: number, round: () => unknown): Promise<number> {
  const times: number[] = [];
  for (let done = 0; done <= rounds; done++) {
    const before = process.cpuUsage();
    await round();
    const { user, system } = process.cpuUsage(before);
    times.push(((user + system) * 1000) / calls);
  }
  return percentilesOf(times.slice(1)).p50;
}

async function measureCommandNs(dataDir: string): Promise<number> {
  const peers = { a: `127.0.0.1:${(await freePorts(1))[0]}` };
  await using member = await startMember({ name: "a", peers, dataDir, machine });
  return await measureNs(batches * inFlight, async () => {
    for (let done = 0; done < batches; done++)
      await Promise.all(Array.from({ length: inFlight }, () => member.propose("add")));
  });
}

const dataDir = mkdtempSync(join(tmpdir(), "quorate-channels-"));
const commandNs = await measureCommandNs(dataDir).finally(() => rmSync(dataDir, { recursive: true }));
console.log(`A command on one member, with ${inFlight} in flight: ${formatNumber(commandNs / 1000)} µs\n`);
const print = startTable({ "added to": -16, "CPU time, ns": 12, "% of that command": 18 });
for (const [name, addition] of Object.entries(additions)) {
  const addedNs = await measureNs(loopCalls, () => {
    for (let at = 0; at < loopCalls; at++) addition(at);
  });
  print([name, formatNumber(addedNs), formatNumber((100 * addedNs) / commandNs)]);
}

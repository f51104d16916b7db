/**
 * Times each feature through its public interface, beside another build and one Redis: `npm run bench -- features`.
 * The table goes to the standard output, and the progress to the standard error. It needs `npm run build` first, and `/proc`.
 */

import { existsSync, mkdtempSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { freePorts, isInstalled, scratch } from "@quorate/testkit";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { durableRedis, installRedisPackages, startRedis } from "../coordination/redis.ts";
import { ReplicaGroup } from "../coordination/replica-group.ts";
import { describeMachine } from "../environment.ts";
import { commandLoads, install } from "./commands.ts";
import type { Load } from "./load.ts";
import { loads } from "./loads.ts";
import { measureLoad, type System } from "./measure.ts";
import { printReport, type Round, type Sample, type SystemName } from "./report.ts";
import { serverLoads } from "./server-features.ts";
import { redisPackages } from "./systems.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    against: { type: "string" },
    rounds: { type: "string", default: "3" },
    scale: { type: "string" },
    quick: { type: "boolean", default: false },
    "no-redis": { type: "boolean", default: false },
  },
});
const roundCount = readNumber("--rounds", values.rounds, 1);
const scale = Number(values.scale ?? (values.quick ? 0.1 : 1));
if (!(scale >= 0.01 && scale <= 100))
  throw new UsageError(`--scale must be a number from 0.01 to 100, not "${values.scale}"`);

function readPattern(text: string): RegExp {
  try {
    return new RegExp(text, "i");
  } catch {
    throw new UsageError(`--only must be a regular expression, such as "counter|TTL", not "${text}"`);
  }
}

const only = readPattern(values.only);
const chosenLoads = loads.filter(({ title }) => only.test(title));
const installedLoads = { ...commandLoads, ...serverLoads };
const chosenCommands = Object.entries(installedLoads).filter(([title]) => only.test(title));
if (chosenLoads.length + chosenCommands.length === 0) {
  const titles = [...loads.map(({ title }) => title), ...Object.keys(installedLoads)];
  throw new UsageError(`--only must match one of these rows:\n  ${titles.join("\n  ")}`);
}

const against = readPath(values.against);
const checkouts = new Map<SystemName, string>([["this build", resolve(import.meta.dirname, "../..")]]);
if (against !== null) checkouts.set("other build", against);
for (const checkout of checkouts.values())
  if (!existsSync(join(checkout, "dist/index.js")))
    throw new UsageError(`this benchmark measures the built package; run npm run build in ${checkout} first`);

const directory = scratch();
const newFolder = (): string => mkdtempSync(join(directory, "system-"));
const wantsRedis = !values["no-redis"] && chosenLoads.some((load) => !load.needsQuorate);
const hasRedis = wantsRedis && isInstalled("redis-server");
console.error(describeMachine());
if (hasRedis) console.error(installRedisPackages(directory, redisPackages));
else if (wantsRedis) console.error("redis-server is not on the PATH, so its columns are missing.");

async function startSystems(group: readonly Load[], stack: AsyncDisposableStack): Promise<System[]> {
  const systems: System[] = [];
  for (const [name, checkout] of checkouts) {
    const folder = newFolder();
    const replicas = await stack.use(await ReplicaGroup.embedded(folder, { checkout })).ordered("last");
    systems.push({ name, replicas, servers: [], folder, ports: await freePorts(3) });
  }
  if (hasRedis && group.some((load) => !load.needsQuorate)) {
    const folder = newFolder();
    const { port, child } = stack.use(await startRedis(folder, [...durableRedis, "--save", ""]));
    const backend = { redisPorts: [port], packagesDir: directory };
    const { replicas } = stack.use(await ReplicaGroup.start([backend, backend, backend]));
    systems.push({ name: "Redis", replicas, servers: [child], folder, ports: await freePorts(3) });
  }
  return systems;
}

/** The systems take each load in turn, so that a change of the machine's speed affects all of them. */
async function runRound(round: number): Promise<Round> {
  const samples: Round[number][] = [];
  const inTurn = <Item>(items: readonly Item[]): readonly Item[] =>
    round % 2 === 1 ? items : items.toReversed();
  const note = async (system: SystemName, title: string, measure: () => Promise<Sample[]>): Promise<void> => {
    const startMs = performance.now();
    const measured = await measure().catch((cause: unknown) => {
      throw new Error(`"${title}" failed on ${system}`, { cause });
    });
    const took = `took ${((performance.now() - startMs) / 1_000).toFixed(1)} s`;
    for (const sample of measured) {
      const entries = sample.entries === null ? "" : `, ${sample.entries.toFixed(2)} entries`;
      console.error(
        `round ${round}, ${sample.title}, ${system}: ${sample.cost.toFixed(0)} ${sample.unit}${entries} (${took})`,
      );
      samples.push({ ...sample, system });
    }
  };
  for (const group of Map.groupBy(chosenLoads, ({ cluster }) => cluster).values()) {
    await using stack = new AsyncDisposableStack();
    const systems = await startSystems(group, stack);
    for (const load of group)
      for (const system of inTurn(systems))
        await note(system.name, load.title, () => measureLoad(system, load, scale));
  }
  if (chosenCommands.length === 0) return samples;
  await using stack = new AsyncDisposableStack();
  const installations = [];
  for (const [name, checkout] of checkouts)
    installations.push({ name, installation: await install(checkout, join(newFolder(), "quorate"), stack) });
  for (const [title, measure] of chosenCommands)
    for (const { name, installation } of inTurn(installations))
      await note(name, title, async () => [{ title, ...(await measure(installation, scale)) }]);
  return samples;
}

const versionOf = (checkout: string): string =>
  (JSON.parse(readFileSync(join(checkout, "package.json"), "utf8")) as { version: string }).version;

const rounds: Round[] = [];
while (rounds.length < roundCount) rounds.push(await runRound(rounds.length + 1));
printReport(rounds, against === null ? null : versionOf(against));

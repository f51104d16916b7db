/**
 * `npm run bench -- sim`: the seconds of virtual time that the simulator runs per second of CPU time.
 *
 * It measures CPU time rather than wall time because the machine may have other load. All checkers are on, as in a
 * campaign.
 */

import { parseArgs } from "node:util";
import { median } from "@quorate/foundation";
import { describeMachine } from "../environment.ts";
import { startTable } from "../table.ts";
import { measureCpuMinute } from "./cpu-minute.ts";
import { loadPlan, type Measurement, measurePlans, swarmPlans } from "./measure.ts";

const help = `Measures the simulator on one core: virtual seconds per second of CPU time, all checkers on.

  npm run bench -- sim [options]

  --loads LIST     calls per second without faults, three members (default: 5,20,30,40)
  --seconds N      virtual seconds per run (default: 300)
  --rounds N       measured rounds of each (default: 9)
  --warm-up N      unmeasured rounds first, to warm up the JIT compiler (default: 6)
  --seeds N        seeds of the default swarm, with faults (default: 20; 0: none)
  --json           prints the results as JSON instead
  --cpu-minute     measures instead the seeds and the line coverage of a campaign's first CPU minute
  --help           this text
`;

const columns = {
  load: -18,
  "x real time": 11,
  "min - max": 13,
  "virtual s": 9,
  calls: 7,
  "µs/step": 8,
  "seeds/h": 8,
};

type Row = {
  readonly what: string;
  readonly rounds: readonly Measurement[];
};

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      loads: { type: "string", default: "5,20,30,40" },
      seconds: { type: "string", default: "300" },
      rounds: { type: "string", default: "9" },
      "warm-up": { type: "string", default: "6" },
      seeds: { type: "string", default: "20" },
      json: { type: "boolean", default: false },
      "cpu-minute": { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  if (values.help) {
    process.stdout.write(help);
    return;
  }
  if (values["cpu-minute"]) {
    console.log(`${describeMachine()}; one CPU minute of one worker, from seed 1\n`);
    await measureCpuMinute();
    return;
  }
  const rounds = Number(values.rounds);
  const warmUp = Number(values["warm-up"]);
  const rows: Row[] = [];
  const machine = describeMachine();
  if (!values.json) console.log(`${machine}; one core, all checkers on\n`);
  const printRow = values.json ? null : startTable(columns);
  const measure = async (what: string, round: () => Promise<Measurement>): Promise<void> => {
    for (let count = 0; count < warmUp; count++) await round();
    const measured: Measurement[] = [];
    for (let count = 0; count < rounds; count++) measured.push(await round());
    const row = { what, rounds: measured };
    rows.push(row);
    printRow?.(cellsOf(row));
  };
  for (const load of values.loads.split(",").filter((text) => text !== "")) {
    const plan = loadPlan(Number(load), Number(values.seconds) * 1000);
    await measure(`${load} calls/s`, () => measurePlans([plan]));
  }
  const seeds = Number(values.seeds);
  if (seeds > 0) await measure(`swarm, ${seeds} seeds`, () => measurePlans(swarmPlans(seeds)));
  if (values.json) process.stdout.write(`${JSON.stringify({ machine, rows }, null, 2)}\n`);
}

function cellsOf({ what, rounds }: Row): readonly string[] {
  const speeds = rounds.map(({ virtualUs, cpuUs }) => virtualUs / cpuUs).sort((one, other) => one - other);
  const first = rounds[0] as Measurement;
  const cpuUs = median(rounds.map((round) => round.cpuUs));
  return [
    what,
    median(speeds).toFixed(0),
    `${speeds[0]?.toFixed(0)} - ${speeds.at(-1)?.toFixed(0)}`,
    (first.virtualUs / 1e6).toFixed(1),
    String(first.calls),
    (cpuUs / first.steps).toFixed(2),
    first.runs > 1 ? ((first.runs * 3600e6) / cpuUs).toFixed(0) : "",
  ];
}

await main();

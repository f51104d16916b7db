/**
 * Runs whole-stack seeds in this process, for work on a workload or on a failure. See README.md for the options.
 */

import { parseArgs } from "node:util";
import { describeVerdict, type Plan } from "@quorate/sim";
import { coordinationPlan, StackSimulation, stackPlan } from "../src/index.ts";

const { values } = parseArgs({
  options: {
    seeds: { type: "string", default: "1" },
    coordination: { type: "boolean" },
    only: { type: "string" },
    with: { type: "string" },
    having: { type: "string" },
    auth: { type: "string" },
    encryption: { type: "string" },
    "no-faults": { type: "boolean" },
    trace: { type: "boolean" },
    twice: { type: "boolean" },
  },
});

function planOf(seed: number): Plan {
  const draw = values.coordination === true ? coordinationPlan : stackPlan;
  const plan = draw(seed, { hasFaults: values["no-faults"] !== true });
  const { authMode, encryptionMode, ...drawn } = plan.workload.parameters;
  const named = (values.only ?? values.with)?.split(",") ?? [];
  const parameters = {
    authMode: values.auth ?? authMode ?? "off",
    encryptionMode: values.encryption ?? encryptionMode ?? "off",
    ...(values.only === undefined ? drawn : {}),
    ...Object.fromEntries(named.map((name) => [name, true])),
  };
  return { ...plan, workload: { ...plan.workload, parameters } };
}

const print = (line: string): void => void process.stdout.write(`${line}\n`);
const trace = (atMs: number, source: string, text: string): void =>
  print(`${atMs.toFixed(3).padStart(11)} ${source.padEnd(12)} ${text}`);
const [first = 1, last = first] = values.seeds.split("-").map(Number);
const marks = new Map<string, number>();
let seed = first;
let runs = 0;
process.on("unhandledRejection", (reason) => {
  process.exitCode = 1;
  print(`seed ${seed}: unhandled rejection: ${reason instanceof Error ? reason.stack : String(reason)}`);
});
for (; seed <= last; seed++) {
  const plan = planOf(seed);
  if (values.having !== undefined && plan.workload.parameters[values.having] !== true) continue;
  runs++;
  if (values.trace === true) print(JSON.stringify(plan));
  const { verdict, hash, coverage } = await new StackSimulation(
    plan,
    values.trace === true ? trace : null,
  ).run();
  const isRepeatable = values.twice !== true || (await new StackSimulation(plan).run()).hash === hash;
  for (const [mark, count] of coverage) marks.set(mark, (marks.get(mark) ?? 0) + count);
  if (verdict.kind === "pass" && isRepeatable) continue;
  process.exitCode = 1;
  print(`seed ${seed}: ${verdict.kind === "pass" ? "not deterministic" : describeVerdict(verdict)}`);
}
const { user, system } = process.cpuUsage();
print([...marks].map(([mark, count]) => `${mark} ${count}`).join(", "));
print(`${runs} seeds, ${((user + system) / 1e6).toFixed(1)} s of CPU time`);

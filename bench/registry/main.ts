/**
 * What the service registry costs, and whether ten times as many instances cost more than ten times as much:
 * `npm run bench -- registry [--instances 10000,100000] [--watchers 200] [--per-service 100] [--seconds 10]`.
 *
 * Each measurement has a process of its own: first three members' maps without sockets, then three servers over gRPC.
 */

import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import { describeMachine } from "../environment.ts";
import { percentilesOf } from "../percentiles.ts";
import { measureCore, type RegistrySize } from "./core.ts";
import { measureService } from "./service.ts";

const { values } = parseArgs({
  options: {
    instances: { type: "string", default: "10000,100000" },
    watchers: { type: "string", default: "200" },
    "per-service": { type: "string", default: "100" },
    seconds: { type: "string", default: "10" },
    /** Internal: selects the measurement of a child process. */
    part: { type: "string" },
  },
});
const sizes = values.instances.split(",").map(Number);

if (values.part === undefined) {
  console.log(describeMachine());
  console.log(`${values.watchers} watchers of a service of ${values["per-service"]}, three members`);
  for (const part of ["core", "service"]) for (const instances of sizes) run(part, instances);
} else {
  const size: RegistrySize = {
    instances: sizes[0] ?? 0,
    perService: Number(values["per-service"]),
    watchers: Number(values.watchers),
    seconds: Number(values.seconds),
  };
  const figures = values.part === "core" ? await measureCore(size) : await measureService(size);
  for (const [name, value] of Object.entries(figures)) console.log(`  ${name.padEnd(14)} ${shown(value)}`);
  process.exit(0);
}

function run(part: string, instances: number): void {
  console.log(`\n${part}, ${instances} instances`);
  const own = ["--expose-gc", import.meta.filename, ...process.argv.slice(2)];
  spawnSync(process.execPath, [...own, "--part", part, "--instances", String(instances)], {
    stdio: "inherit",
  });
}

function shown(value: number | readonly number[]): string {
  if (typeof value === "number") return value.toFixed(2);
  const { p50, p99, samples } = percentilesOf(value);
  return `p50 ${p50.toFixed(1)}, p99 ${p99.toFixed(1)} (${samples} samples)`;
}

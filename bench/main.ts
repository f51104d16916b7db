/**
 * `npm run bench -- NAME [options]` runs the benchmark in the folder NAME. Without a name, it lists the benchmarks.
 */

import { join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isUsageError } from "./command-line.ts";

/** What each benchmark measures, and its options. Null means that the benchmark has its own `--help`. */
const benchmarks = new Map<string, readonly [summary: string, options: string | null]>(
  Object.entries({
    archive: [
      "the cost of continuous backup, and the time of a restore",
      "[--only cpu|memory|restore|requests] [--rounds N] [--quick] [--checkout DIR]",
    ],
    channels: ["the cost of the tracing channels without a subscriber", ""],
    coordination: [
      "join(), singleton failover and locks",
      "[--only join,start,failover,locks,schedules,stored,cost,peers] [--against DIR] [--size N] [--rounds N] [--ttl-seconds N]",
    ],
    "doctor-drill": ["the doctor's accuracy on incidents in real clusters", null],
    etcd: ["Quorate beside etcd under the same loads", null],
    "etcd-api": ["the protobuf codecs beside protobufjs", ""],
    features: [
      "each feature through its public interface, beside another build and Redis",
      "[--only REGEXP] [--against DIR] [--rounds N] [--scale FACTOR | --quick] [--no-redis]",
    ],
    "machine-size": [
      "for how long a large state of cluster.machine blocks the event loop",
      "[--build DIR] [--mebibytes N] [--record-bytes N]",
    ],
    operations: [
      "what deploys, crashes and lost nodes cost an application that uses join()",
      "[--recipes LIST] [--seed N] [--operations N | --plan LIST] [--checkout DIR] [--parallel N] [--patience-seconds N] [--out DIR] [--verbose] [--ledger FILE]...",
    ],
    raft: ["the Raft core without I/O", null],
    replicas: [
      "what a join costs as a cluster of replicas with disks grows",
      "[--replicas N] [--at-once N] [--build DIR]",
    ],
    "shard-links": [
      "how late heartbeats are while calls of shards saturate the links",
      "[--seconds N] [--bytes N] [--calls none,remote,local]",
    ],
    shards: [
      "cluster.shards in deploys, kills and calls, beside an HTTP forward under Redis locks",
      "[--only deploy,kill,calls,idle,growth] [--rounds N] [--no-redis]",
    ],
    sim: ["the simulator's speed", null],
    timers: ["the timers and effects of cluster.machine", "[--only REGEXP] [--rounds N] [--timers N]"],
    outcomes: ["the cost of comparing the outcomes of members", "[--turns N] [--only TEXT]"],
  } as const),
);

function fail(message: string): never {
  console.error(message);
  process.exit(2);
}

const [name = "--help", ...args] = process.argv.slice(2);
if (name === "--help") {
  console.log("Usage: npm run bench -- NAME [options]\nNAME --help lists the options of a benchmark.\n");
  for (const [each, [summary]] of benchmarks) console.log(`  ${each.padEnd(14)}${summary}`);
} else {
  const [summary, options] =
    benchmarks.get(name) ??
    fail(`There is no benchmark "${name}". Use one of: ${[...benchmarks.keys()].join(", ")}.`);
  if (options !== null && args.includes("--help")) {
    console.log(`Measures ${summary}.\n\n  npm run bench -- ${name} ${options}`);
  } else {
    if (options === "" && args.length > 0) fail(`${name} has no options. Remove "${args.join(" ")}".`);
    // Benchmarks that measure the heap collect garbage first.
    setFlagsFromString("--expose-gc");
    globalThis.gc ??= runInNewContext("gc") as NodeJS.GCFunction;
    process.argv.splice(1, 2, join(import.meta.dirname, name, "main.ts"));
    await import(`./${name}/main.ts`).catch((error: unknown) => {
      if (!isUsageError(error)) throw error;
      fail(`${error.message}\nSee npm run bench -- ${name} --help.`);
    });
  }
}

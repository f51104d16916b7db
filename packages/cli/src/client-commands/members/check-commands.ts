/**
 * `check perf|datascale`: load tests of a cluster.
 */

import { randomBytes } from "node:crypto";
import { readMetrics, sumOf } from "@quorate/doctor";
import {
  CompactionRequest,
  DefragmentRequest,
  DeleteRangeRequest,
  kvService,
  maintenanceService,
  PutRequest,
  RangeRequest,
} from "@quorate/etcd-api";
import { shellWord } from "@quorate/foundation";
import { type LoadReport, runLoad } from "@quorate/operations/load";
import { ProgressBar } from "@quorate/terminal/progress";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import {
  badArguments,
  badFeature,
  badInput,
  CommandFailure,
  clientExitCode,
  messageOf,
} from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { type Connection, urlOf } from "../connection.ts";
import { integer, text, toggle } from "../flags.ts";
import { bytesOf, prefixRange } from "../keys/key-range.ts";
import { queryEach } from "./endpoint-selection.ts";

/** Connections that share the workers; more would only cost memory. */
const connectionsMax = 8;
const keyRandomBytes = 128;
const cleanUpTimeoutMs = 60_000;

/** etcdctl's workloads: puts per second, and workers. */
const perfLoads: Readonly<Record<string, { readonly rate: number; readonly workers: number }>> = {
  s: { rate: 150, workers: 50 },
  m: { rate: 1000, workers: 200 },
  l: { rate: 8000, workers: 500 },
  xl: { rate: 15_000, workers: 1000 },
};

/** Workloads as etcdctl has them: keys, workers. */
const scaleLoads: Readonly<Record<string, { readonly keys: number; readonly workers: number }>> = {
  s: { keys: 10_000, workers: 50 },
  m: { keys: 100_000, workers: 100 },
  l: { keys: 1_000_000, workers: 200 },
  xl: { keys: 3_000_000, workers: 500 },
};

const loadNames: Readonly<Record<string, string>> = {
  small: "s",
  medium: "m",
  large: "l",
  xLarge: "xl",
  xlarge: "xl",
};

function checkFlags(prefix: string) {
  return {
    load: text("load", "workload: s(mall), m(edium), l(arge) or xl(arge)", { initial: "s" }),
    prefix: text("prefix", "prefix for the test keys; no keys may exist under it", {
      initial: prefix,
      isBytes: true,
      isNeverEmpty: true,
    }),
    "auto-compact": toggle("compact the store afterwards"),
    "auto-defrag": toggle("defragment the endpoints afterwards"),
  } as const;
}

/** Adds the commands. */
export function addCheckCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "check", "check the cluster's performance under load");
  addPerf(group, io);
  addDataScale(group, io);
}

function addPerf(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "perf",
    usage: "",
    summary: "check throughput and latency under a write load",
    details: `Writes values of 1 KiB for a minute. The check passes if it reaches 90 % of the workload's rate, no put
takes longer than 500 ms, and the standard deviation is at most 100 ms. The keys are deleted afterwards.`,
    examples: ["quorate check perf --load m"],
    flags: {
      ...checkFlags("/quorate-check-perf/"),
      seconds: integer("seconds", 60, "duration of the load"),
    },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "check perf takes no arguments");
      if (flags.seconds < 1) throw badArguments(`--seconds ${flags.seconds}: it must be at least 1`);
      const load = loadOf(perfLoads, flags.load);
      const bar = new ProgressBar(context.io, "puts", load.rate * flags.seconds);
      const report = await loadAndClean(context, flags, bar, {
        workers: load.workers,
        ratePerSecond: load.rate,
        durationMs: flags.seconds * 1000,
        putsMax: Infinity,
      });
      const isOk = printPerf(context, report, load.rate);
      context.output.line(isOk ? "PASS" : "FAIL");
      if (!isOk) throw new CommandFailure(clientExitCode.failure, "");
    },
  });
}

/** Prints the results, and returns whether the check passed. */
function printPerf({ output }: CommandContext, report: LoadReport, rate: number): boolean {
  const { putsPerSecond, slowestSeconds, stddevSeconds } = report;
  const hasErrors = printErrors(output.line.bind(output), report);
  const isSlow = putsPerSecond / rate <= 0.9;
  const throughput = Math.floor(putsPerSecond) + 1;
  output.line(
    isSlow
      ? `FAIL: Throughput too low: ${throughput} writes/s`
      : `PASS: Throughput is ${throughput} writes/s`,
  );
  const isLate = slowestSeconds > 0.5;
  const slowest = `${slowestSeconds.toFixed(6)}s`;
  output.line(isLate ? `Slowest request took too long: ${slowest}` : `PASS: Slowest request took ${slowest}`);
  const isUneven = stddevSeconds > 0.1;
  const stddev = `${stddevSeconds.toFixed(6)}s`;
  output.line(isUneven ? `Stddev too high: ${stddev}` : `PASS: Stddev is ${stddev}`);
  return !hasErrors && !isSlow && !isLate && !isUneven;
}

function printErrors(line: (text: string) => void, { errors }: LoadReport): boolean {
  if (errors.size === 0) return false;
  line("FAIL: too many errors");
  for (const [error, times] of errors) line(`FAIL: ERROR(${error}) -> ${times}`);
  return true;
}

function addDataScale(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "datascale",
    usage: "",
    summary: "measure a member's memory use for a number of keys",
    details: `Writes keys of 1 KiB, and compares the memory use that the first endpoint reports in its metrics before and
after. The keys are deleted afterwards.`,
    examples: ["quorate check datascale --load s --endpoints 127.0.0.1:2379"],
    flags: checkFlags("/quorate-check-datascale/"),
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "check datascale takes no arguments");
      const { keys, workers } = loadOf(scaleLoads, flags.load);
      const work = `${keys} key-value pairs, 1024 bytes per key-value, ${workers} concurrent clients`;
      const endpoint = context.settings.endpoints[0] ?? "";
      const beforeBytes = await readResidentBytes(context, endpoint);
      context.output.line(`Start data scale check for work load [${work}].`);
      let afterBytes = 0;
      const bar = new ProgressBar(context.io, "puts", keys);
      const limits = { workers, ratePerSecond: Infinity, durationMs: Infinity, putsMax: keys };
      const report = await loadAndClean(context, flags, bar, limits, async () => {
        afterBytes = await readResidentBytes(context, endpoint);
      });
      const hasErrors = printErrors(context.output.line.bind(context.output), report);
      if (hasErrors) throw new CommandFailure(clientExitCode.failure, "");
      const megabytes = ((afterBytes - beforeBytes) / 1024 / 1024).toFixed(2);
      context.output.line(`PASS: Approximate system memory used : ${megabytes} MB.`);
    },
  });
}

/** The memory of a member's process in bytes, from its metrics. @throws CommandFailure */
async function readResidentBytes({ fetch, settings }: CommandContext, endpoint: string): Promise<number> {
  try {
    const metrics = Buffer.from(await fetch(endpoint, "/metrics")).toString();
    const bytes = sumOf(readMetrics(metrics), "process_resident_memory_bytes");
    if (bytes === null) throw new Error("there is no process_resident_memory_bytes");
    return bytes;
  } catch (cause) {
    const url = new URL("/metrics", urlOf(endpoint, settings.usesTls));
    const reason = messageOf(cause).replace(`${endpoint}: `, "");
    throw new CommandFailure(clientExitCode.failure, `${url.href}: ${reason}`, { cause });
  }
}

function loadOf<T>(loads: Readonly<Record<string, T>>, name: string): T {
  const short = Object.hasOwn(loadNames, name) ? (loadNames[name] ?? name) : name;
  const load = Object.hasOwn(loads, short) ? loads[short] : undefined;
  if (load === undefined) throw badFeature(`unknown load "${name}"; use s, m, l or xl`);
  return load;
}

type CheckFlags = {
  readonly prefix: string;
  readonly "auto-compact": boolean;
  readonly "auto-defrag": boolean;
};

type LoadLimits = {
  readonly workers: number;
  readonly ratePerSecond: number;
  readonly durationMs: number;
  readonly putsMax: number;
};

/** Runs a load under an empty prefix, and always deletes its keys afterwards. */
async function loadAndClean(
  context: CommandContext,
  flags: CheckFlags,
  bar: ProgressBar,
  limits: LoadLimits,
  measure: () => Promise<void> = async () => {},
): Promise<LoadReport> {
  const connection = await context.connect();
  await rejectKeys(connection, flags.prefix);
  const { endpoints } = context.settings;
  const connections = await Promise.all(
    Array.from({ length: Math.min(limits.workers, connectionsMax) }, () => context.connectTo(endpoints)),
  );
  const value = new Uint8Array(1024);
  const makePut = (): PutRequest => {
    return PutRequest.create({
      key: bytesOf(flags.prefix + randomBytes(keyRandomBytes).toString("hex")),
      value,
    });
  };
  const interrupt = interruptSignal(context.io);
  try {
    const { signal } = interrupt;
    const clients = connections.map(({ call }) => ({ rpc: call }));
    const report = await runLoad({ ...limits, clients, makePut, onPut: () => bar.add(1), signal });
    if (signal.aborted)
      throw new CommandFailure(clientExitCode.signalled, "interrupted; the test keys were deleted");
    await measure();
    return report;
  } finally {
    bar.finish();
    interrupt.dispose();
    await cleanUp(context, connection, flags);
  }
}

async function rejectKeys(connection: Connection, prefix: string): Promise<void> {
  const request = RangeRequest.create({ ...prefixRange(bytesOf(prefix)), limit: 1, keysOnly: true });
  const { kvs } = await connection.call(kvService.methods.range, request);
  if (kvs.length === 0) return;
  throw badInput(`prefix "${prefix}" has keys. Delete them with '${deleteCommand(prefix)}' first`);
}

function deleteCommand(prefix: string): string {
  return `quorate del --prefix ${prefix.startsWith("-") ? "-- " : ""}${shellWord(prefix)}`;
}

async function cleanUp(context: CommandContext, connection: Connection, flags: CheckFlags): Promise<void> {
  const limits = { timeoutMs: cleanUpTimeoutMs };
  const request = DeleteRangeRequest.create(prefixRange(bytesOf(flags.prefix)));
  const { header } = await connection
    .call(kvService.methods.deleteRange, request, limits)
    .catch((cause: unknown) => {
      const remedy = `delete them with '${deleteCommand(flags.prefix)}'`;
      const text = `the keys of the check were not deleted (${messageOf(cause)}); ${remedy}`;
      throw new CommandFailure(clientExitCode.failure, text, { cause });
    });
  if (flags["auto-compact"]) {
    const revision = header?.revision ?? 0;
    const compaction = CompactionRequest.create({ revision, physical: true });
    await connection.call(kvService.methods.compact, compaction, limits);
    context.output.line(`Compacted with revision ${revision}`);
  }
  if (!flags["auto-defrag"]) return;
  for (const endpoint of context.settings.endpoints) {
    const [result] = await queryEach(context, [endpoint], (one) => {
      return one.call(maintenanceService.methods.defragment, DefragmentRequest.create(), limits);
    });
    if (result === undefined || result.error !== null) {
      throw new CommandFailure(
        clientExitCode.failure,
        `"${endpoint}" was not defragmented: ${messageOf(result?.error)}`,
      );
    }
    context.output.line(`Defragmented "${endpoint}"`);
  }
}

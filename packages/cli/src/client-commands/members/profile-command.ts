/**
 * `profile`: saves a member's CPU or memory profile in pprof format, or its execution trace, and prints a summary.
 */

import { gunzipSync } from "node:zlib";
import { shellWord } from "@quorate/foundation";
import { checkWritable, writeOutput } from "@quorate/operations/files";
import { isStandardOutput, outputOf } from "@quorate/terminal/file-arguments";
import type { Command } from "commander";
import { Profile } from "pprof-format";
import { defineCommand } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { integer, text } from "../flags.ts";

/** The kinds of profiles, with the names of their routes. */
const kinds: Readonly<Record<string, string>> = {
  cpu: "profile",
  heap: "heap",
  work: "goroutine",
  trace: "trace",
};
/** The extra time that a member may need beyond the profile's duration. */
const graceMs = 10_000;
const outputDefault = "quorate-KIND.pb.gz";

/** Adds the command. */
export function addProfileCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "profile",
    usage: "[cpu|heap|work|trace]",
    summary: "record a CPU or memory profile of a member",
    details: `Profiles the first endpoint, which must run with --enable-pprof. Requires the user root if authentication is
enabled. Prints the most expensive functions, and writes a file for go tool pprof, speedscope and similar tools.
A trace is a timeline of loop iterations, garbage collections and disk writes for Perfetto, in quorate-trace.json.`,
    examples: [
      "quorate profile cpu --seconds 30 --endpoints 10.0.0.1:2379",
      "quorate profile heap",
      "quorate profile trace --seconds 5",
    ],
    flags: {
      seconds: integer("seconds", 10, "duration of a CPU profile or a trace"),
      output: text("file", "file to write the profile to", {
        initial: outputDefault,
        isNeverEmpty: true,
      }),
      top: integer("count", 15, "number of functions to print"),
    },
    async run({ args, flags }, { settings, fetch, output }) {
      const [kind = "cpu", ...surplus] = args;
      const name = Object.hasOwn(kinds, kind) ? kinds[kind] : undefined;
      if (name === undefined || surplus.length > 0)
        throw badArguments(`profile takes one of ${Object.keys(kinds).join(", ")}, not ${args.join(" ")}`);
      if (flags.seconds < 1) throw badArguments(`--seconds ${flags.seconds}: it must be at least 1`);
      const isTrace = kind === "trace";
      const target =
        isTrace && flags.output === outputDefault ? "quorate-trace.json" : flags.output.replace("KIND", kind);
      // Checked before the profile is taken, which is slow.
      await checkWritable(target).catch((cause: unknown) => {
        throw new CommandFailure(clientExitCode.failure, `--output ${target}: ${messageOf(cause)}`, {
          cause,
        });
      });
      const seconds = kind === "cpu" || isTrace ? flags.seconds : 0;
      const query = seconds === 0 ? "" : `&seconds=${seconds}`;
      const [endpoint = ""] = settings.endpoints;
      const path = `/debug/pprof/${name}?format=pprof${query}`;
      const file = await fetch(endpoint, path, seconds * 1000 + graceMs).catch((error: unknown) => {
        if (!messageOf(error).includes(" 404:")) throw error;
        const remedy = "profiling is disabled; start the member with --enable-pprof";
        throw new CommandFailure(clientExitCode.failure, `${endpoint}: ${remedy}`);
      });
      let summary: readonly string[];
      try {
        summary = isTrace ? summarizeTrace(file) : summarize(file, flags.top);
      } catch (cause) {
        const text = `${endpoint}: the response is not a profile (${messageOf(cause)}); nothing was written`;
        throw new CommandFailure(clientExitCode.failure, text, { cause });
      }
      await writeOutput(outputOf(target, io), {}, (write) => write(file));
      if (isStandardOutput(target)) return;
      for (const line of summary) output.line(line);
      output.line(
        isTrace
          ? `The trace is in ${target}: open it in Perfetto, https://ui.perfetto.dev`
          : `The full profile is in ${target}: go tool pprof -http=: ${shellWord(target)}`,
      );
    },
  });
}

type TraceFile = {
  readonly traceEvents: readonly { readonly name: string; readonly dur?: number }[];
  readonly otherData: { readonly truncated: boolean };
};

/** The count, total and longest duration of each kind of slice in an execution trace. */
function summarizeTrace(file: Uint8Array): readonly string[] {
  const { traceEvents, otherData } = JSON.parse(new TextDecoder().decode(file)) as TraceFile;
  const slices = traceEvents.filter(({ dur }) => dur !== undefined);
  const row = (name: string, ...cells: readonly string[]): string =>
    `${cells.map((cell) => cell.padStart(12)).join("")}  ${name}`.trimEnd();
  const rows = [...Map.groupBy(slices, ({ name }) => name)].map(([name, group]) => {
    const totalUs = group.reduce((sum, { dur = 0 }) => sum + dur, 0);
    const longestUs = group.reduce((longest, { dur = 0 }) => Math.max(longest, dur), 0);
    return row(
      name,
      String(group.length),
      ...[totalUs, longestUs].map((us) => `${(us / 1000).toFixed(1)} ms`),
    );
  });
  const note = otherData.truncated ? ["The trace reached its size limit, and ended early."] : [];
  return [row("", "count", "total", "longest"), ...rows, ...note];
}

type Use = { own: number; all: number };

/** The most expensive functions, by self and cumulative cost. */
export function summarize(file: Uint8Array, top: number): readonly string[] {
  const profile = Profile.decode(gunzipSync(file));
  const textOf = (at: number | bigint): string => profile.stringTable.strings[Number(at)] ?? "";
  const functions = new Map(profile.function.map(({ id, name }) => [id, textOf(name)]));
  const places = new Map(
    profile.location.map(({ id, line }) => [id, functions.get(line[0]?.functionId ?? 0) ?? "?"]),
  );
  const measure = profile.sampleType.at(-1);
  const unit = measure === undefined ? "" : textOf(measure.unit);
  const uses = new Map<string, Use>();
  let total = 0;
  for (const { locationId, value } of profile.sample) {
    const amount = Number(value.at(-1) ?? 0);
    total += amount;
    const names = locationId.map((id) => places.get(id) ?? "?");
    for (const name of new Set(names)) {
      const use = uses.getOrInsertComputed(name, () => ({ own: 0, all: 0 }));
      use.all += amount;
      if (name === names[0]) use.own += amount;
    }
  }
  const share = (amount: number): string =>
    `${((100 * amount) / Math.max(1, total)).toFixed(1)} %`.padStart(8);
  const most = [...uses].toSorted(([, one], [, other]) => other.own - one.own).slice(0, top);
  return [
    `${amountText(total, unit)} in total. Self and cumulative, by function:`,
    ...most.map(
      ([name, { own, all }]) => `${amountText(own, unit).padStart(10)}${share(own)}${share(all)}  ${name}`,
    ),
  ];
}

function amountText(amount: number, unit: string): string {
  if (unit === "nanoseconds") return `${(amount / 1e6).toFixed(0)} ms`;
  if (unit === "bytes") return `${(amount / 1024 / 1024).toFixed(1)} MiB`;
  return String(amount);
}

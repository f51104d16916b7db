/**
 * `recover-check`: checks the data, the core features and the performance of a recovered cluster.
 */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { LoadShape } from "@quorate/operations";
import { checkWritable } from "@quorate/operations/files";
import { writeText } from "@quorate/terminal/file-arguments";
import { paint, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo } from "../command-io.ts";
import { integer, text } from "../flags.ts";
import { stringify } from "../output/go-json.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { runOperation } from "../run-operation.ts";
import { type Baseline, readBaseline } from "./baseline-file.ts";
import type { RecoveryReport } from "./recovery-report.ts";

/** Adds the command. */
export function addRecoverCheckCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "recover-check",
    usage: "",
    summary: "check a recovered cluster: data consistency, core features and performance",
    details: `Compares the members' data as 'quorate verify' does, tests writes, transactions, watches, leases and locks,
and then measures a write load. The load ramps up: it starts with one writer, and adds more each second. If a write fails
during the ramp, the check stops without applying the full load.

With --baseline, the metrics of the full load are compared with those in the file. If the file does not exist and the
cluster is healthy, the file is created. The test keys have their own prefix and are deleted afterwards.

Exit codes: 0 the cluster is healthy, 8 a problem was found.`,
    examples: [
      "quorate recover-check --baseline cluster.json --endpoints a:2379,b:2379,c:2379",
      "quorate recover-check --baseline cluster.json --report after.html",
      "quorate recover-check --workers 500 --ramp-seconds 30",
    ],
    flags: {
      baseline: text("file", "file with the metrics to compare with; created if it is missing"),
      report: text("file", "report files to write (.html or .json), separated by commas", {
        adds: true,
      }),
      "ramp-seconds": integer(
        "seconds",
        -1,
        "extra time in which the load grows from 1 writer to --workers; 0 skips this ramp, and -1 uses the first half of --seconds (at most 5s)",
      ),
      seconds: integer("seconds", 10, "duration of the load"),
      workers: integer("number", 50, "number of concurrent writers"),
      "value-bytes": integer("bytes", 256, "size of each value"),
      tolerance: integer("percent", 50, "how much worse than the baseline a metric may be"),
    },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "recover-check takes flags only");
      const load: LoadShape = {
        seconds: within("seconds", flags.seconds, 1, 3600),
        workers: within("workers", flags.workers, 1, 10_000),
        valueBytes: within("value-bytes", flags["value-bytes"], 1, 1024 * 1024),
      };
      const rampSeconds =
        flags["ramp-seconds"] === -1 ? null : within("ramp-seconds", flags["ramp-seconds"], 0, 600);
      const tolerance = within("tolerance", flags.tolerance, 0, 100_000);
      const files = flags.report.split(",").filter((path) => path !== "");
      const odd = files.find((path) => !/\.(?:html|json)$/i.test(path));
      if (odd !== undefined) throw badArguments(`--report ${odd}: the file name must end in .html or .json`);
      if (flags.baseline !== "" && files.some((path) => resolve(path) === resolve(flags.baseline)))
        throw badArguments(`--report would overwrite --baseline ${flags.baseline}; name another file`);
      rejectOtherFormats(context.output);
      const baseline = flags.baseline === "" ? null : readBaseline(flags.baseline, load);
      const isFirstRun = flags.baseline !== "" && baseline === null;
      for (const path of files) await attempt("report", path, checkWritable);
      if (isFirstRun) await attempt("baseline", flags.baseline, checkWritable);
      const measured = await runOperation(io, ({ checkRecovery }, controls) =>
        checkRecovery(context.cluster, {
          ...controls,
          load,
          ...(rampSeconds !== null && { rampSeconds }),
          baseline: baseline?.figures,
          tolerancePercent: tolerance,
          onWarning: (message) => io.stderr.write(`${message}\n`),
        }),
      ).catch((error: unknown) => {
        for (const path of files.filter((each) => existsSync(each)))
          io.stderr.write(`No report was written: ${path} is from an earlier run.\n`);
        throw error;
      });
      const report: RecoveryReport = {
        ...measured,
        takenAt: new Date().toISOString(),
        endpoints: context.settings.endpoints,
        baselineAt: baseline?.takenAt ?? "",
      };
      const { findingsOf, rampCells, reportHtml, reportJson } = await import("./recovery-report.ts");
      const findings = findingsOf(report);
      for (const path of files) {
        const text = /\.html$/i.test(path) ? reportHtml(report) : `${stringify(reportJson(report))}\n`;
        await attempt("report", path, () => writeText(path, text));
      }
      const ramp = rampCells(report);
      context.output.show({
        simple: () => show(context, report, ramp, findings),
        json: () => reportJson(report),
      });
      if (findings.length > 0) {
        if (isFirstRun)
          io.stderr.write(
            `No baseline was written to ${flags.baseline}: record it while the cluster is healthy.\n`,
          );
        throw new CommandFailure(clientExitCode.wrong, "");
      }
      if (!isFirstRun) return;
      const first: Baseline = { format: 1, takenAt: report.takenAt, load, figures: report.metrics };
      await attempt("baseline", flags.baseline, (path) =>
        writeText(path, `${JSON.stringify(first, null, 2)}\n`),
      );
      io.stderr.write(`The metrics were saved as the baseline: ${flags.baseline}\n`);
    },
  });
}

function within(name: string, value: number, min: number, max: number): number {
  if (value >= min && value <= max) return value;
  throw badArguments(`--${name} ${value}: give a number from ${min} to ${max}`);
}

function show(
  { io, output }: CommandContext,
  report: RecoveryReport,
  ramp: readonly (readonly string[])[],
  findings: readonly string[],
): void {
  const style = styleOf(io);
  output.line(paint("Core features", "title", style));
  for (const { name, problem } of report.paths)
    output.line(
      `  ${paint(problem === "" ? "works" : "fails", problem === "" ? "good" : "bad", style)}  ${name}`,
    );
  output.line("");
  if (report.ramp.length > 0) {
    output.line(paint("Ramp", "title", style));
    for (const cells of ramp) output.line(cells.map((cell) => cell.padStart(12)).join(""));
    output.line("");
  }
  if (report.compared.length > 0) output.line(paint("Under load", "title", style));
  for (const { title, now, before, isWorse } of report.compared) {
    const line = `  ${now.padStart(10)}  ${title}${before === "" ? "" : ` (before: ${before})`}`;
    output.line(paint(line, isWorse ? "bad" : null, style));
  }
  if (report.compared.length > 0) output.line("");
  if (findings.length === 0)
    output.line(
      paint(
        "The cluster is healthy: all members hold the same data, and all core features work.",
        "good",
        style,
      ),
    );
  for (const finding of findings) output.line(paint(finding, "bad", style));
}

async function attempt(flag: string, path: string, act: (path: string) => Promise<void>): Promise<void> {
  try {
    await act(path);
  } catch (cause) {
    throw new CommandFailure(clientExitCode.io, `--${flag} ${path} cannot be written: ${messageOf(cause)}`, {
      cause,
    });
  }
}

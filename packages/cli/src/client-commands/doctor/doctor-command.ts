/**
 * `doctor`: diagnoses a cluster from its members' logs or by querying them.
 */

import type { Diagnosis, Examination } from "@quorate/doctor";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { text, toggle } from "../flags.ts";
import type { GoJson } from "../output/go-json.ts";
import type { Output } from "../output/output.ts";
import type { SpanFlags } from "./read-logs.ts";

/** The exit codes of monitoring plugins. */
const exitCodes = { info: 0, warning: 1, critical: 2, unknown: 3 } as const;

/** Adds the command. */
export function addDoctorCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "doctor",
    usage: "[--logs FILE…]",
    summary: "diagnose a cluster: find the problem, the affected member and the remedy",
    details: `With --logs, reads the logs of Quorate or of etcd 3.2 to 3.7 from files, directories or standard input. Logs
may be rotated, compressed, or wrapped by journald, Docker or kubectl. One member's log is often enough to find a cause;
the verdict "healthy" needs the logs of all members. Without --logs, queries the members at --endpoints, or all members
with --cluster. In the directory of a running join() application, it needs no flags to examine all members.

Exit codes: 0 healthy, 1 warning, 2 critical, 3 cannot tell.`,
    examples: [
      "quorate doctor --logs a.log b.log c.log",
      "quorate doctor --logs /var/log/etcd --since 2h -w json",
      "kubectl logs --prefix --tail=-1 -l app=etcd | quorate doctor --logs -",
      "quorate doctor --endpoints a:2379,b:2379,c:2379",
    ],
    flags: {
      logs: text("file", "a log file, a directory of logs, or - for standard input; more may follow", {
        adds: true,
        isNeverEmpty: true,
      }),
      since: text(
        "time",
        "ignore log lines before this time: 2026-12-20T10:00:00Z, 2026-12-20, or 2h for two hours ago",
        { isNeverEmpty: true },
      ),
      until: text("time", "ignore log lines after this time; a time without a zone is read as UTC", {
        isNeverEmpty: true,
      }),
      cluster: toggle("use all members, at their advertised client URLs"),
    },
    async run({ args, flags }, context) {
      const given = [...(flags.logs === "" ? [] : [flags.logs]), ...args];
      if (given.length === 0 && (flags.since !== "" || flags.until !== ""))
        throw badArguments("--since and --until select lines of logs: use them with --logs");
      const { outcome, severity } =
        given.length > 0 ? await fromLogs(given, flags, context) : await fromMembers(flags.cluster, context);
      context.io.setExitCode(exitCodes[outcome === "unknown" ? outcome : severity]);
    },
  });
}

async function fromLogs(
  given: readonly string[],
  span: SpanFlags,
  { io, output }: CommandContext,
): Promise<Diagnosis> {
  const { diagnose } = await import("@quorate/doctor");
  const { readLogs } = await import("./read-logs.ts");
  const diagnosis = diagnose(await readLogs(given, span, io));
  const { diagnosisLines } = await import("./report.ts");
  const { diagnosisJson } = await import("./report-json.ts");
  show(
    output,
    () => diagnosisLines(diagnosis, io),
    () => diagnosisJson(diagnosis),
  );
  return diagnosis;
}

async function fromMembers(isCluster: boolean, context: CommandContext): Promise<Examination> {
  const { examineCluster } = await import("./query-members.ts");
  const examination = await examineCluster(context, isCluster);
  const { usesTls, user } = context.settings;
  const { examinationLines } = await import("./report.ts");
  const { examinationJson } = await import("./report-json.ts");
  show(
    context.output,
    () => examinationLines(examination, context.io, usesTls || user !== null),
    () => examinationJson(examination),
  );
  return examination;
}

function show(output: Output, lines: () => readonly string[], json: () => GoJson): void {
  output.show({
    simple() {
      for (const line of lines()) output.line(line);
    },
    json,
  });
}

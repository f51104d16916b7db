/**
 * `verify`: checks that all members hold the same data.
 */

import type { ComparedMember, StateComparison } from "@quorate/operations";
import { type Column, columnTable, framed, paint, type RowColour, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import type { GoJson } from "../output/go-json.ts";

const shownDigits = 16;

const columns: readonly Column<ComparedMember>[] = [
  { title: "member", cell: ({ name, id }) => name || id },
  { title: "SHA-256", cell: ({ sha256 }) => (sha256 === "" ? "-" : `${sha256.slice(0, shownDigits)}…`) },
  { title: "", cell: ({ verdict, problem }) => problem || (verdict === "unknown" ? "undecided" : verdict) },
];

const colours: Readonly<Record<ComparedMember["verdict"], RowColour>> = {
  same: "good",
  differs: "bad",
  unknown: "warn",
};

/** Adds the command. */
export function addVerifyCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "verify",
    usage: "",
    summary: "verify that all members hold the same data",
    details: `Each member computes a SHA-256 of its keys at the same revision. Members that are not in --endpoints are
reached at their advertised client URLs.

Exit codes: 0 all members match, 7 a member returned no checksum, 8 a member differs.`,
    examples: ["quorate verify --endpoints 10.0.0.1:2379"],
    flags: {},
    async run({ args }, context) {
      rejectExtraArguments(args, 0, "verify takes no arguments; name a member with --endpoints");
      const { verifyCluster } = await import("@quorate/operations");
      const comparison = await verifyCluster(context.cluster);
      const { output } = context;
      output.show({
        simple() {
          const style = styleOf(io);
          output.line(`Keys at revision ${comparison.revision}:`);
          for (const line of columnTable(
            columns,
            comparison.members,
            style,
            ({ verdict }) => colours[verdict],
          ))
            output.line(line);
          output.line("");
          output.line(paint(conclusion(comparison), comparison.isConsistent ? "good" : "bad", style));
        },
        json: () => comparisonJson(comparison),
        table: () => framed(columns, comparison.members),
      });
      if (comparison.isConsistent) return;
      const isWrong =
        new Set(comparison.members.map(({ sha256 }) => sha256).filter((sum) => sum !== "")).size > 1;
      throw new CommandFailure(isWrong ? clientExitCode.wrong : clientExitCode.imperfect, "");
    },
  });
}

/** The conclusion of a comparison, with a remedy. */
export function conclusion(comparison: StateComparison): string {
  const { members } = comparison;
  if (comparison.isConsistent)
    return members.length === 1 ? "The cluster has only one member." : "All members hold the same data.";
  const names = (verdict: ComparedMember["verdict"]): string =>
    members
      .filter((member) => member.verdict === verdict)
      .map(({ name, id }) => name || id)
      .join(", ");
  const differing = names("differs");
  if (differing !== "")
    return `The data of ${differing} differ from the majority's: replace it (quorate member replace).`;
  if (members.some(({ sha256, verdict }) => sha256 !== "" && verdict === "unknown"))
    return "The members differ, and no majority agrees: stop the writes, save a snapshot of each, and compare them.";
  if (members.every(({ sha256 }) => sha256 === ""))
    return "No member returned a checksum, so nothing was compared.";
  if (members.filter(({ sha256 }) => sha256 !== "").length === 1)
    return `Only ${names("same")} returned a checksum, so nothing was compared.`;
  return `The members that responded hold the same data; ${names("unknown")} returned no checksum.`;
}

/** The comparison as JSON. */
export function comparisonJson({ revision, members }: StateComparison): GoJson {
  return { revision, members: members.map((member): GoJson => ({ ...member })) };
}

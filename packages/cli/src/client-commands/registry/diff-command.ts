/**
 * `registry diff`: the records on which members disagree.
 */

import type { MemberVersion, RegistryDiff, RegistryDifference } from "@quorate/operations";
import { type Column, columnTable, framed, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { selectEndpoints } from "../members/endpoint-selection.ts";
import type { GoJson } from "../output/go-json.ts";
import { runOperation } from "../run-operation.ts";
import { ageText, plain } from "./instance-output.ts";
import { registryFlags } from "./registry-calls.ts";

/** The flags that select the members to compare. */
export const compareFlags = {
  cluster: toggle("use all members, at their advertised client URLs"),
} as const;

/** Adds the command. */
export function addDiff(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "diff",
    usage: "",
    summary: "list the records on which members disagree",
    details: `The member at each endpoint compares its records with those of the members that it can reach. The record
with the higher fence wins, and then the one with more changes. Connected members converge within seconds without
intervention.

Exit codes: 0 the members agree, 7 they disagree, 1 some could not be compared.`,
    examples: ["quorate registry diff --cluster"],
    flags: { ...registryFlags, ...compareFlags },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "registry diff takes no arguments; select members with --endpoints");
      const memberEndpoints = await selectEndpoints(context, flags.cluster);
      const comparison = await runOperation(io, (library, { signal }) =>
        library.diffRegistry(context.cluster, { namespace: flags.namespace, memberEndpoints, signal }),
      );
      showComparison(context, flags.namespace, comparison);
      if (comparison.differences.length > 0) throw new CommandFailure(clientExitCode.imperfect, "");
      if (comparison.gaps.length > 0) throw new CommandFailure(clientExitCode.failure, "");
    },
  });
}

type SideRow = MemberVersion & { readonly id: string; readonly service: string };

function sideColumns(nowMs: number): readonly Column<SideRow>[] {
  const number = (value: number | undefined): string => (value === undefined ? "–" : String(value));
  return [
    { title: "ID", cell: ({ id }) => plain(id) },
    { title: "SERVICE", isExtra: true, cell: ({ service }) => plain(service) },
    { title: "MEMBER", cell: ({ member }) => plain(member) },
    { title: "STATE", cell: ({ version }) => version?.state ?? "not there" },
    { title: "FENCE", isNumber: true, cell: ({ version }) => number(version?.fence) },
    { title: "SEQ", isNumber: true, cell: ({ version }) => number(version?.seq) },
    { title: "OWNER", cell: ({ version }) => plain(version?.owner ?? "") || "–" },
    { title: "AGE", cell: ({ version }) => (version === null ? "–" : ageText(nowMs - version.changedMs)) },
  ];
}

function showComparison(context: CommandContext, namespace: string, comparison: RegistryDiff): void {
  const { io, output } = context;
  const { differences, members, gaps } = comparison;
  const columns = sideColumns(Date.now());
  const rows = differences.flatMap(({ id, service, sides }) =>
    sides.map((side) => ({ ...side, id, service })),
  );
  output.show({
    simple() {
      if (rows.length > 0) for (const line of columnTable(columns, rows, styleOf(io))) output.line(line);
      else
        output.line(
          `no differences in ${plain(namespace)}, as ${members.map(plain).join(", ")} ${members.length === 1 ? "sees" : "see"} it`,
        );
    },
    table: () => framed(columns, rows),
    json: () => ({ namespace, members, differences: differences.map(differenceJson), gaps }),
  });
  for (const gap of gaps) io.stderr.write(`${plain(gap)}\n`);
}

function differenceJson({ id, service, sides }: RegistryDifference): GoJson {
  return {
    id,
    service,
    sides: sides.map(({ member, version }) => {
      if (version === null) return { member, version: null };
      const { fence, seq, owner, changedMs, state } = version;
      return { member, version: { fence, seq, owner, changed_ms: changedMs, state } };
    }),
  };
}

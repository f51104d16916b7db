/**
 * `rescue`: compares the surviving data directories of a cluster, and creates a new cluster from the most recent one.
 */

import { existsSync } from "node:fs";
import type * as operations from "@quorate/operations";
import type {
  FoundSurvivor,
  NewClusterSettings,
  StoreSurvey,
  SurvivorPlace,
} from "@quorate/store-member/node";
import { type Column, columnTable, type RowColour, styleOf } from "@quorate/terminal/table";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { type FlagValues, text, toggle } from "../flags.ts";
import { hex } from "../output/go-text.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { runOperation } from "../run-operation.ts";
import { revisionNote } from "../snapshots/revision-note.ts";
import { describeToken, newClusterFlags, nextSteps, rescueOptions, showReport } from "./new-cluster.ts";

const details = `Use this only if a majority of the members is permanently lost. If you can restart a majority, do that
instead: no data are lost then.

Stop the survivors and pass their data directories, or copies of them. Write DIR,WAL-DIR for a member with a separate
WAL directory. Each directory is copied before it is read, and is not changed. The survivor with the most recent log has
every acknowledged write that any survivor has, and becomes a new one-member cluster with its own token. Old members
that come back are rejected, and exit.

Clients may have seen later revisions than any survivor has. So that no revision or fencing token is issued twice, the
new cluster continues above the time in microseconds, unless --bump-revision is given.`;

const rescueFlags = {
  "new-data-dir": text(
    "dir",
    "data directory of the new member (default: the first directory with the suffix -rescued)",
  ),
  "dry-run": toggle("only show the survivors and the plan"),
  ...newClusterFlags,
} as const;

/** Adds the command. */
export function addRescueSurvivorsCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "rescue",
    usage: "DIR…",
    summary: "create a new cluster from the best survivor after permanent quorum loss",
    details,
    examples: [
      "quorate rescue /var/lib/quorate/a /mnt/disk-of-b --dry-run",
      "quorate rescue /var/lib/quorate/a /mnt/disk-of-b --new-data-dir /var/lib/quorate/new",
    ],
    flags: rescueFlags,
    async run({ args, flags }, context) {
      if (args.length === 0) throw badArguments("rescue needs the data directories of the survivors");
      rejectOtherFormats(context.output);
      await runOperation(io, (library, { signal }) =>
        rescueFrom(library, args.map(placeOf), flags, context, signal),
      );
    },
  });
}

function placeOf(arg: string): SurvivorPlace {
  const [dataDir = "", walDir] = existsSync(arg) ? [arg] : arg.split(",");
  for (const dir of [dataDir, walDir ?? dataDir])
    if (!existsSync(dir)) throw badArguments(`${dir}: there is no such directory`);
  return { dataDir, ...(walDir === undefined ? {} : { walDir }) };
}

async function rescueFrom(
  { rescueCluster }: typeof operations,
  places: readonly SurvivorPlace[],
  flags: FlagValues<typeof rescueFlags>,
  { io, output }: CommandContext,
  signal: AbortSignal,
): Promise<void> {
  const newDataDir = flags["new-data-dir"] || `${places[0]?.dataDir.replace(/(?<!\/)\/+$/, "")}-rescued`;
  const { report, cluster, chosen } = await rescueCluster(places, {
    ...rescueOptions(flags, io, signal),
    newDataDir,
    dryRun: flags["dry-run"],
    onPlan({ survivors: all, chosen: best, cluster: planned }) {
      if (output.format === "simple" || flags["dry-run"]) {
        output.show({
          simple() {
            for (const line of columnTable(columnsFor(best), all, styleOf(io), colourFor(best)))
              output.line(line);
            for (const line of planOf(all, best, planned)) output.line(line);
          },
          json: () => ({
            survivors: all.map((survivor) => ({
              directory: survivor.dataDir,
              name: survivor.found?.self?.name ?? "",
              lastTerm: survivor.found?.lastTerm ?? 0,
              lastIndex: survivor.found?.lastIndex ?? 0,
              commit: survivor.found?.commit ?? 0,
              isBest: survivor.found === best,
              damage: survivor.damage === null ? "" : messageOf(survivor.damage),
            })),
            clusterId: hex(best.identity.clusterId),
            lost: [...lostNames(all, best)],
          }),
        });
      }
    },
  });
  if (report === null) {
    io.stderr.write("\nNothing was changed.\n");
    return;
  }
  showReport(output, report, cluster);
  if (output.format === "simple")
    io.stderr.write(nextSteps(report, cluster, chosen, flags["initial-advertise-peer-urls"]));
}

function columnsFor(best: StoreSurvey): readonly Column<FoundSurvivor>[] {
  const numberOf = (pick: (found: StoreSurvey) => number) => (row: FoundSurvivor) =>
    row.found === null ? "–" : String(pick(row.found));
  return [
    { title: "DIRECTORY", cell: ({ dataDir }) => dataDir },
    { title: "MEMBER", cell: ({ found }) => found?.self?.name ?? "–" },
    { title: "LAST TERM", isNumber: true, cell: numberOf(({ lastTerm }) => lastTerm) },
    { title: "LAST INDEX", isNumber: true, cell: numberOf(({ lastIndex }) => lastIndex) },
    { title: "COMMITTED", isNumber: true, cell: numberOf(({ commit }) => commit) },
    { title: "", cell: (row) => verdictOn(row, best) },
  ];
}

function verdictOn({ found }: FoundSurvivor, best: StoreSurvey): string {
  if (found === null) return "cannot be used, see below";
  if (found === best) return "most recent";
  if (found.lastTerm < best.lastTerm) return "older: its last entry is from an earlier term";
  const behind = best.lastIndex - found.lastIndex;
  return behind === 0 ? "equally recent" : `older: ${behind} fewer entries`;
}

function colourFor(best: StoreSurvey): (row: FoundSurvivor) => RowColour {
  return ({ found }) => (found === null ? "bad" : found === best ? "good" : null);
}

/** Members whose data are not among those that were given. */
function lostNames(all: readonly FoundSurvivor[], { members }: StoreSurvey): readonly string[] {
  const present = new Set(all.map(({ found }) => found?.identity.memberId));
  return members
    .filter(({ id }) => !present.has(id))
    .map(({ name }) => name)
    .toSorted();
}

function planOf(
  all: readonly FoundSurvivor[],
  best: StoreSurvey,
  cluster: NewClusterSettings,
): readonly string[] {
  const { members, lastTerm, lastIndex, self } = best;
  const lost = lostNames(all, best);
  const isMajority = 2 * (members.length - lost.length) > members.length;
  const missing = isMajority
    ? [
        `missing: no acknowledged writes, because ${members.length - lost.length} of ${members.length} members are here.`,
        "Restart them instead if you can: a new cluster is then unnecessary.",
      ]
    : [
        `could be missing: writes that only ${lost.join(" and ")} acknowledged, after term ${lastTerm}, index ${lastIndex}`,
      ];
  const from = all.find(({ found }) => found === best)?.dataDir ?? "";
  return [
    "",
    ...all.flatMap(({ damage }) => (damage === null ? [] : [messageOf(damage)])),
    ...missing,
    `plan: a new cluster of one member, ${cluster.name ?? self?.name ?? "without a name"}, from a copy of ${from}`,
    `      in ${cluster.newDataDir}, with ${describeToken(cluster)}`,
    revisionNote(cluster),
  ];
}

/**
 * `member rescue`: shows what a stopped member holds, and creates a new cluster from it.
 */

import { existsSync } from "node:fs";
import type * as operations from "@quorate/operations";
import type { StoreSurvey } from "@quorate/store-member/node";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { type FlagValues, text } from "../flags.ts";
import { hex } from "../output/go-text.ts";
import type { Output } from "../output/output.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { runOperation } from "../run-operation.ts";
import { revisionNote } from "../snapshots/revision-note.ts";
import { newClusterFlags, nextSteps, rescueOptions, showReport } from "./new-cluster.ts";

const details = `Use this only if a majority of the members is permanently lost. If you can restart a majority, do that
instead: no data are lost then. Stop the survivors and inspect each with --data-dir alone, which changes nothing. Choose
the one whose last entry has the highest term, and then the highest index. It has every acknowledged write that any
survivor has.

With --new-data-dir, that member's data are copied into a new one-member cluster. The old data are kept. The new cluster
has a different token and rejects the old members, but clients could still write to them, so never start them again. The
revision continues above the time in microseconds, unless --bump-revision is given.`;

const rescueFlags = {
  "data-dir": text("dir", "data directory of the survivor, which must be stopped"),
  "wal-dir": text("dir", "WAL directory of the survivor, if it was started with --wal-dir"),
  "new-data-dir": text("dir", "data directory of the new member; without this flag nothing is created"),
  ...newClusterFlags,
} as const;

type RescueFlags = FlagValues<typeof rescueFlags>;

/** Adds the command to the group `member`. */
export function addRescueCommand(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "rescue",
    usage: "",
    summary: "create a new cluster from one survivor after permanent quorum loss",
    details,
    examples: [
      "quorate member rescue --data-dir /var/lib/quorate/a",
      "quorate member rescue --data-dir /var/lib/quorate/a --new-data-dir /var/lib/quorate/a2",
    ],
    flags: rescueFlags,
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "member rescue takes flags only");
      if (flags["data-dir"] === "")
        throw badArguments("member rescue needs --data-dir, the survivor's data directory");
      rejectOtherFormats(context.output);
      await runOperation(io, (library, { signal }) => rescueFrom(library, flags, context, signal));
    },
  });
}

async function rescueFrom(
  { inspectMember, rescueMember }: typeof operations,
  flags: RescueFlags,
  context: CommandContext,
  signal: AbortSignal,
): Promise<void> {
  const { io, output } = context;
  const place = {
    dataDir: flags["data-dir"],
    ...(flags["wal-dir"] === "" ? {} : { walDir: flags["wal-dir"] }),
  };
  if (!existsSync(place.dataDir))
    throw badArguments(`--data-dir ${place.dataDir}: there is no such directory`);
  const newDataDir = flags["new-data-dir"];
  const options = { ...rescueOptions(flags, io, signal), newDataDir };
  if (newDataDir === "") {
    showSurvey(output, await inspectMember(place));
    io.stderr.write("\nNothing was changed. With --new-data-dir this member becomes a new cluster.\n");
    return;
  }
  const { report, cluster, chosen } = await rescueMember(place, {
    ...options,
    onPlan(plan) {
      if (output.format !== "simple") return;
      showSurvey(output, plan.chosen);
      output.line(revisionNote(plan.cluster));
    },
  });
  if (report === null) return;
  showReport(output, report, cluster);
  if (output.format === "simple")
    io.stderr.write(nextSteps(report, cluster, chosen, flags["initial-advertise-peer-urls"]));
}

function showSurvey(output: Output, found: StoreSurvey): void {
  const { identity, self, members, term, lastTerm, lastIndex, commit, uncommitted } = found;
  const name = self === null ? "a member that was removed from its cluster" : `member ${self.name}`;
  output.show({
    simple() {
      output.line(`${name} (${hex(BigInt(identity.memberId))}) of cluster ${hex(identity.clusterId)}`);
      output.line(
        `members: ${members.map(({ name, addresses }) => `${name}=${addresses.join(",")}`).join(" ")}`,
      );
      output.line(`last entry: term ${lastTerm}, index ${lastIndex}`);
      output.line(`known to be committed: up to index ${commit}`);
      if (uncommitted > 0)
        output.line(`also kept: ${uncommitted} later entries, which may have been acknowledged`);
      output.line("missing: any writes that the other members acknowledged after the last entry");
    },
    json: () => ({
      clusterId: hex(identity.clusterId),
      memberId: hex(BigInt(identity.memberId)),
      name: self?.name ?? "",
      members: members.map(({ id, name, addresses }) => ({
        id: hex(BigInt(id)),
        name,
        addresses: [...addresses],
      })),
      term,
      lastTerm,
      lastIndex,
      commit,
      uncommitted,
    }),
  });
}

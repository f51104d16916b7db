/**
 * What `rescue` and `member rescue` share: their flags, the confirmation and the report.
 */

import { shellWord } from "@quorate/foundation";
import type { RescueOptions } from "@quorate/operations";
import { DataPaths } from "@quorate/storage";
import type { NewClusterSettings, StoreRescueReport, StoreSurvey } from "@quorate/store-member/node";
import { badArguments } from "../command-failure.ts";
import { type CommandIo } from "../command-io.ts";
import { confirmUntilAborted } from "../confirmation.ts";
import { type FlagValues, integer, text, toggle } from "../flags.ts";
import { hex } from "../output/go-text.ts";
import type { Output } from "../output/output.ts";

export const newClusterFlags = {
  "initial-cluster-token": text("token", "token of the new cluster (default: random)"),
  "keep-token": toggle("keep the old cluster's token, so that empty members join with their usual settings"),
  name: text("name", "name of the new member (default: the survivor's)"),
  "initial-advertise-peer-urls": text("urls", "peer URLs of the new member (default: the survivor's)"),
  "bump-revision": integer(
    "number",
    Number.NaN,
    "revisions to skip instead of continuing at the clock; any number but 0 also compacts the history",
  ),
  yes: toggle("confirm that the old cluster's majority is permanently lost, without a prompt"),
  "despite-answers": toggle("continue even if something responds at the address of another old member"),
} as const;

/** The options of the library for these flags. */
export function rescueOptions(
  flags: FlagValues<typeof newClusterFlags>,
  io: CommandIo,
  signal: AbortSignal,
): Omit<RescueOptions, "newDataDir"> {
  const addresses = readAddresses(flags["initial-advertise-peer-urls"]);
  const bumpRevision = flags["bump-revision"];
  if (bumpRevision < 0)
    throw badArguments(`--bump-revision ${bumpRevision}: give a positive number, or 0 for none`);
  if (/[=,\s]/.test(flags.name))
    throw badArguments(`--name ${flags.name}: a member's name has no "=", comma or space`);
  if (flags["keep-token"] && flags["initial-cluster-token"] !== "")
    throw badArguments("give either --keep-token or --initial-cluster-token");
  return {
    ...(flags["keep-token"] && { keepsToken: true }),
    ...(Number.isNaN(bumpRevision) ? {} : { bumpRevision }),
    signal,
    ignoreResponding: flags["despite-answers"],
    onWarning: (message) => io.stderr.write(`Warning: ${message}\n`),
    ...(flags.yes ? {} : { confirm: () => confirmUntilAborted(io, signal, confirmation) }),
    ...(flags["initial-cluster-token"] === "" ? {} : { newToken: flags["initial-cluster-token"] }),
    ...(flags.name === "" ? {} : { name: flags.name }),
    ...(addresses.length === 0 ? {} : { addresses }),
  };
}

/** `host:port` of URLs. */
export function readAddresses(urls: string): string[] {
  return urls.split(",").flatMap((url) => {
    if (url === "") return [];
    const address = /^https?:\/\/([^/\s]+:[0-9]+)\/?$/.exec(url)?.[1];
    if (address === undefined)
      throw badArguments(`--initial-advertise-peer-urls ${url}: give http://host:port or https://host:port`);
    return [address];
  });
}

const confirmation = {
  question: `
Members of the old cluster must never be started again: clients could write to both clusters.
Is the majority of the old cluster permanently lost? Type yes to create the new cluster: `,
  remedy: "add --yes if the old cluster's majority is permanently lost",
  refusal: "not confirmed; nothing was created",
};

/** The new cluster's token, as part of a sentence. */
export function describeToken({ newToken, keepsToken }: NewClusterSettings): string {
  return keepsToken === true ? "the old token" : `the token ${newToken}`;
}

/** Prints the result of the rescue. */
export function showReport(output: Output, report: StoreRescueReport, cluster: NewClusterSettings): void {
  const { self, index, newTerm, revision } = report;
  const { newDataDir: dataDir, bumpRevision = null } = cluster;
  output.show({
    simple() {
      output.line("");
      output.line(`new cluster with ${describeToken(cluster)}: member ${self.name}, revision ${revision}`);
    },
    json: () => ({
      token: cluster.keepsToken === true ? null : cluster.newToken,
      name: self.name,
      memberId: hex(BigInt(self.id)),
      index,
      term: newTerm,
      revision,
      bumpRevision,
      dataDir,
    }),
  });
}

/** How to start the new cluster and add members to it. `peerUrls`: the value of `--initial-advertise-peer-urls`. */
export function nextSteps(
  { self }: StoreRescueReport,
  { newToken, keepsToken, newDataDir }: NewClusterSettings,
  found: StoreSurvey,
  peerUrls: string,
): string {
  const flags = [
    ...["--data-dir", newDataDir],
    ...(keepsToken === true ? [] : ["--initial-cluster-token", newToken]),
    ...(self.name === found.self?.name ? [] : ["--name", self.name]),
    ...(peerUrls === "" ? [] : ["--initial-advertise-peer-urls", peerUrls]),
  ];
  const lost = found.members.filter(({ id }) => id !== found.identity.memberId).map(({ name }) => name);
  const growing = `Then add the others (${lost.join(", ")}), one at a time, with the same token and empty directories:
  quorate member add NAME --peer-urls URL
`;
  return `
Start ${self.name} as before, but with
  ${flags.map(shellWord).join(" ")}
and without --wal-dir, or empty that directory and move the contents of
${new DataPaths({ dataDir: newDataDir }).logDir} there.
${lost.length === 0 ? "" : growing}`;
}

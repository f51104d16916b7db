/**
 * `snapshot restore`: turns etcdctl's flags into the options of the library.
 */

import { areSamePlaces, normalizeUrl, parseMembers } from "@quorate/daemon/config";
import type { RestoreOptions } from "@quorate/operations";
import { badArguments } from "../command-failure.ts";
import type { FlagValues } from "../flags.ts";
import type { restoreFlags } from "./restore-flags.ts";

type RestoreFlags = FlagValues<typeof restoreFlags>;

/** @throws CommandFailure if the flags contradict each other */
export function restoreOptions(flags: RestoreFlags): RestoreOptions {
  const { name, "wal-dir": walDir, "initial-cluster-token": token } = flags;
  const dataDir = flags["data-dir"] || `${name}.etcd`;
  const leap = flags["bump-revision"];
  if (leap < 0) throw badArguments("--bump-revision must be a positive number");
  if (leap > 0 !== flags["mark-compacted"])
    throw badArguments("--bump-revision and --mark-compacted are given together, or neither");
  const members = readMembers(flags);
  const skipHashCheck = flags["skip-hash-check"];
  return {
    dataDir,
    name,
    members,
    token,
    ...(Number.isNaN(leap) ? {} : { bumpRevision: leap }),
    skipHashCheck,
    ...(walDir === "" ? {} : { walDir }),
  };
}

/** The members of the new cluster. As in etcd, this member must be listed with its advertised peer URLs. */
function readMembers(flags: RestoreFlags) {
  const { name, "initial-cluster": list, "initial-advertise-peer-urls": urls } = flags;
  const members = parseMembers(list, (wrong) => badArguments(`--initial-cluster ${list}: ${wrong}`));
  const own = members.find((member) => member.name === name);
  if (own === undefined)
    throw badArguments(`--initial-cluster ${list} does not have this member, --name ${name}`);
  const advertised = urls.split(",").map((text) => {
    const url = normalizeUrl(text.trim());
    if ("wrong" in url) throw badArguments(`--initial-advertise-peer-urls: "${text}" ${url.wrong}`);
    return url.url;
  });
  if (!areSamePlaces(own.peerUrls, advertised)) {
    throw badArguments(
      `--initial-cluster has ${name}=${own.peerUrls.join(",")}, but --initial-advertise-peer-urls ${urls}; make them the same`,
    );
  }
  return members.map((member) => ({
    name: member.name,
    addresses: member.peerUrls.map((url) => url.slice(url.indexOf("//") + 2)),
  }));
}

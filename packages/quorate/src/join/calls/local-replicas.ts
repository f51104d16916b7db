/**
 * The command line's side of the socket of a replica on this machine.
 */

import { SharedDirectory } from "../directory/shared-directory.ts";
import { requestConnection } from "./call-link.ts";

export { requestConnection } from "./call-link.ts";

/** A running replica that this user may reach. */
export type LocalReplica = {
  readonly dataDir: string;
  readonly socketPath: string;
  readonly name: string;
  /** The working directory of its process. */
  readonly folder: string;
  /** Its `coordination.prefix`. */
  readonly prefix: string | undefined;
  /** Equal for the replicas of one cluster. */
  readonly deployment: string;
  /** Empty unless it has run a member. */
  readonly memberId: string;
  /** The names of its cluster's members. */
  readonly members: readonly string[];
  /** Why it serves no commands now; empty if it does. */
  readonly refusal: string;
};

/** Null if no replica of this release responds in the directory. */
export async function describeReplica(dataDir: string): Promise<LocalReplica | null> {
  const directory = new SharedDirectory(dataDir);
  const socket = await directory.connect();
  const reply = socket && (await requestConnection(socket, ""));
  socket?.destroy();
  if (reply === null) return null;
  const { name = "", peers = [], folder = "", memberId = "", prefix, status, refusal } = reply;
  const deployment = JSON.stringify(peers.length === 0 ? dataDir : peers.toSorted());
  const members = status?.members.map((member) => member.name) ?? [];
  return {
    dataDir,
    socketPath: directory.path(),
    name,
    folder,
    prefix,
    memberId,
    deployment,
    members,
    refusal,
  };
}

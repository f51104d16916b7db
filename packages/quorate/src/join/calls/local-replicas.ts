/**
 * The command line's side of the socket of a replica on this machine.
 */

import type { Socket } from "node:net";
import { SharedDirectory } from "../directory/shared-directory.ts";
import { requestConnection } from "./call-link.ts";

export { requestConnection } from "./call-link.ts";

/** What a replica reports about itself. */
export type ReplicaDescription = {
  readonly dataDir: string;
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

/** A running replica that this user may reach. */
export type LocalReplica = ReplicaDescription & { readonly socketPath: string };

type OpenedReplica = { readonly replica: ReplicaDescription; readonly socket: Socket };

/** Null if no replica of this release responds in the directory. */
export async function describeReplica(dataDir: string): Promise<LocalReplica | null> {
  const directory = new SharedDirectory(dataDir);
  const opened = await openIn(directory, "");
  opened?.socket.destroy();
  return opened && { ...opened.replica, socketPath: directory.path() };
}

/**
 * Connects to a member's client API through the replica in a directory; an empty name is that replica's own member. The caller
 * closes the socket, which is usable if the replica has no `refusal`. Null if no replica of this release responds.
 */
export async function openReplica(dataDir: string, member: string): Promise<OpenedReplica | null> {
  const directory = new SharedDirectory(dataDir);
  try {
    return await openIn(directory, member);
  } finally {
    await directory.release();
  }
}

async function openIn(directory: SharedDirectory, member: string): Promise<OpenedReplica | null> {
  const { dataDir } = directory;
  const socket = await directory.connect();
  const reply = socket && (await requestConnection(socket, member));
  if (socket === null || reply === null) {
    socket?.destroy();
    return null;
  }
  const { name = "", peers = [], folder = "", memberId = "", prefix, status, refusal } = reply;
  const deployment = JSON.stringify(peers.length === 0 ? dataDir : peers.toSorted());
  const members = status?.members.map((one) => one.name) ?? [];
  return { socket, replica: { dataDir, name, folder, prefix, memberId, deployment, members, refusal } };
}

/**
 * What the ways of recovering from a disaster share.
 */

import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { wipe } from "../provisioning.ts";
import { publish } from "../self-forming/addresses.ts";

/** The lost cluster, and the operator's choices for the new one. */
export type Scene = {
  readonly round: Round;
  /** The machines of the old members. */
  readonly oldMachines: readonly ServerMachine[];
  /** How many of those machines have no vote. */
  readonly standbys: number;
  /** Distinguishes the directories of this disaster from those of others. */
  readonly label: string;
  readonly oldToken: string;
  readonly token: string;
  /** Revisions to skip; null for the default, which continues at the clock. */
  readonly bump: number | null;
};

/** A new cluster that has been started, and what it must contain. */
export type Recovery = {
  /** Its running members. */
  readonly founders: readonly ServerMachine[];
  /** The revision of the recovered data, before the bump. */
  readonly revision: number;
  /** Later revisions come from uncommitted entries. */
  readonly certainUpTo: number;
  /** Whether the data must include every acknowledged write. */
  readonly isComplete: boolean;
  /** Starts the founders that were held back. */
  readonly startRest?: () => Promise<void>;
};

export function dataDirOf({ flags }: ServerMachine): string {
  return flags.get("data-dir") as string;
}

/** The `host:port` on which a machine listens for peers. */
export function addressOf(machine: ServerMachine): string {
  return new URL(peerUrlOf(machine)).host;
}

function peerUrlOf({ flags }: ServerMachine): string {
  return (flags.get("initial-advertise-peer-urls") ?? flags.get("listen-peer-urls")) as string;
}

/** Deletes a machine's old data, and starts it from a rescued or restored directory. */
export async function startFounder(
  { round, token }: Pick<Scene, "round" | "token">,
  machine: ServerMachine,
  dataDir: string,
  founders: readonly ServerMachine[],
): Promise<void> {
  await wipe(round, machine);
  const { flags } = machine;
  flags.set("data-dir", dataDir);
  flags.set("name", machine.name);
  flags.set("initial-cluster-token", token);
  if (flags.has("join")) publish(round, founders);
  else flags.set("initial-cluster", founders.map((one) => `${one.name}=${peerUrlOf(one)}`).join(","));
  flags.delete("initial-cluster-state");
  flags.delete("initial-cluster-id");
  round.note(`starting ${machine.name} from ${dataDir}`);
  machine.start();
}

/** The token of the current cluster. */
export function clusterNames(round: Round): { token: string } {
  return round.remember("cluster token", () => ({ token: "etcd-cluster" }));
}

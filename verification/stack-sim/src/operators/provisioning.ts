/**
 * Puts members on machines and takes them off again. Call these functions inside `round.exclusively("membership", …)`, with a root
 * client. Only the flags that identify a member are changed here, so operators set other flags and write key files on all machines,
 * including the spare ones.
 */

import type { Client } from "@quorate/client";
import { clusterService, type Member, MemberListRequest } from "@quorate/etcd-api";
import { DataPaths, DiskError } from "@quorate/storage";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../run/round.ts";

/** How a server exits when it learns that its member was removed. */
export const removedExit = /removed/;

/** The members, confirmed by a quorum, and the cluster's ID in hex. */
export type Membership = { readonly members: readonly Member[]; readonly clusterId: string };

/** Reads the membership, retrying until the cluster responds. */
export async function readMembership(round: Round, client: Client): Promise<Membership> {
  const request = MemberListRequest.create({ linearizable: true });
  const { header, members } = await round.insist(() =>
    client.rpc(clusterService.methods.memberList, request),
  );
  return { members, clusterId: (header?.clusterId ?? 0n).toString(16) };
}

/** The member that has one of a machine's peer URLs or, in a self-forming cluster, its name. */
export function memberOn(machine: ServerMachine, members: readonly Member[]): Member | undefined {
  if (machine.flags.has("join")) return members.find(({ name }) => name === machine.name);
  return members.find(({ peerURLs }) =>
    peerURLs.some((url) => url === machine.peerUrl || url === machine.otherPeerUrl),
  );
}

/** The stopped machines that no member uses. */
export function spareMachines(round: Round, members: readonly Member[]): readonly ServerMachine[] {
  return round.testbed.machines.filter((one) => !one.isEnabled && memberOn(one, members) === undefined);
}

/** Adds a member on a spare machine and starts it, retrying until the cluster accepts it. It does not wait for the server. */
export async function addMember(
  round: Round,
  client: Client,
  machine: ServerMachine,
  role: "voter" | "learner",
): Promise<Member> {
  for (;;) {
    const outcome = await round.attempt(
      client.cluster.add([machine.peerUrl], { isLearner: role === "learner" }),
    );
    const membership = await readMembership(round, client);
    const member = memberOn(machine, membership.members);
    if (member !== undefined) {
      await startJoiner(round, machine, membership);
      return member;
    }
    round.note(
      `${machine.name} was not added: ${outcome.kind === "ok" ? "it is not listed" : outcome.error.message}`,
    );
    await round.sleep(300);
  }
}

/** Wipes a machine whose `peerUrl` is in the membership, and starts its member with the flags that `member add` prints. */
export async function startJoiner(
  round: Round,
  machine: ServerMachine,
  {
    members,
    clusterId,
  }: { readonly members: readonly Pick<Member, "peerURLs">[]; readonly clusterId: string },
): Promise<void> {
  await retire(round, machine);
  const pairs = members.flatMap(({ peerURLs }, at) =>
    peerURLs.map((url) => `${url === machine.peerUrl ? machine.name : `member-${at}`}=${url}`),
  );
  const { flags } = machine;
  flags.set("name", machine.name);
  flags.set("initial-cluster", pairs.join(","));
  flags.set("initial-cluster-state", "existing");
  flags.set("initial-cluster-id", clusterId);
  flags.delete("initial-cluster-token");
  flags.delete("force-new-cluster");
  round.note(`starting the new member ${machine.name}`);
  machine.start();
}

/** Kills a machine's server and deletes its data directory, so that the machine can be used for a new member. */
export async function retire(round: Round, machine: ServerMachine): Promise<void> {
  await machine.stop("kill");
  if (!machine.flags.has("join")) machine.expectedExits.delete(removedExit);
  listenAt(machine, machine.peerUrl);
  await wipe(round, machine);
}

/** Sets the peer URL of a machine's next start. */
export function listenAt({ flags }: ServerMachine, peerUrl: string): void {
  flags.set("listen-peer-urls", peerUrl);
  flags.set("initial-advertise-peer-urls", peerUrl);
}

/** Durably deletes the data directory of a stopped machine, waiting for any disk fault to end. */
export async function wipe(round: Round, machine: ServerMachine): Promise<void> {
  round.wipedMachines.add(machine);
  for (;;) {
    try {
      const ended = await machine.runTool(async ({ disk }) => {
        await disk.createDirectory(machine.directory);
        await disk.removeTree(machine.flags.get("data-dir") as string);
        await disk.syncDirectory(machine.directory);
      });
      if (ended !== null) return;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      round.note(`cannot wipe ${machine.name} yet: ${error.code}`);
      await round.sleep(300);
    }
  }
}

export function pathsOf({ flags }: ServerMachine): DataPaths {
  return new DataPaths({ dataDir: flags.get("data-dir") as string });
}

/**
 * Takes stock of what a damaged member still has besides its entries: snapshots, its state, and its knowledge of the cluster.
 */

import {
  asV2,
  ConfChangeType,
  decodeConfChange,
  decodeConfChangeV2,
  EntryType,
  emptyConfState,
  type NodeId,
  type SnapshotMetadata,
} from "@quorate/raft";
import type { DamagedLog } from "@quorate/storage";
import { HeadSplitter } from "../replica/replica-head.ts";
import { decodeChangeContext, Roster } from "../replica/roster.ts";
import { termIn } from "./log-chain.ts";
import type { PendingRepair } from "./repair-history.ts";
import type { RepairableState, StatePlace } from "./repairable-state.ts";

export type LocalData = {
  /** The intact snapshots, newest first. */
  readonly snapshots: readonly (SnapshotMetadata & { readonly isFull: boolean })[];
  readonly stateHealth: PendingRepair["state"];
  /** Null unless the machine has its own disk, with a whole state. */
  readonly state: StatePlace | null;
  readonly incarnation: number | null;
  /** The other members, as last known. */
  readonly peers: ReadonlyMap<NodeId, readonly string[]>;
  /** The latest roster that is left; may be empty. */
  readonly roster: Roster;
};

export async function readLocalData(
  self: NodeId,
  log: DamagedLog,
  machine: RepairableState | null,
  damage: PendingRepair,
): Promise<LocalData> {
  const splitters = new Map<number, HeadSplitter>();
  const intact = await log.verifySnapshots(({ index }, chunk) => {
    const splitter = splitters.get(index) ?? new HeadSplitter();
    splitters.set(index, splitter);
    splitter.take(chunk);
  });
  let stateHealth = damage.state;
  let state: StatePlace | null = null;
  try {
    if (stateHealth === "whole") state = (await machine?.place()) ?? null;
  } catch (error) {
    if (!(error instanceof Error && machine?.isDamage(error))) throw error;
    stateHealth = "damaged";
  }
  if (state !== null && isLogOlder(log, state)) log.last = null;
  const heads = [state, ...[...splitters.values()].map(({ head }) => head)].filter((head) => head !== null);
  const [latest] = heads.toSorted((one, other) => other.index - one.index);
  const roster = new Roster();
  if (latest !== undefined) roster.decode(latest.roster);
  const members = (damage.peers ?? roster.list()).filter(({ id }) => id !== self);
  const peers = new Map(members.map(({ id, addresses }) => [id, addresses]));
  const isOutdated = damage.peers === undefined && state === null && peers.size === 0;
  return {
    snapshots: intact.map((metadata) => ({
      ...metadata,
      isFull: splitters.get(metadata.index)?.head?.kind === "full",
    })),
    stateHealth,
    state,
    incarnation: damage.incarnation ?? (latest === undefined ? null : roster.incarnation),
    peers: isOutdated ? await addedMembers(log, latest?.index ?? 0, self) : peers,
    roster,
  };
}

/** The other members that entries after `afterIndex` have added. The latest snapshot of a cluster's only founder lists none of them. */
async function addedMembers(log: DamagedLog, afterIndex: number, self: NodeId): Promise<LocalData["peers"]> {
  const added = new Map<NodeId, readonly string[]>();
  for (const run of log.fragments.flatMap(({ runs }) => runs).filter(({ last }) => last > afterIndex))
    for (const { index, type, data } of await log.read(run)) {
      if (type === EntryType.normal || index <= afterIndex) continue;
      const { changes, context } = asV2(
        type === EntryType.confChange ? decodeConfChange(data) : decodeConfChangeV2(data),
      );
      for (const { id, addresses } of decodeChangeContext(context)?.members ?? []) added.set(id, addresses);
      for (const change of changes)
        if (change.type === ConfChangeType.removeNode) added.delete(change.nodeId);
    }
  added.delete(self);
  return added;
}

/** Whether the log lacks the last entry that was applied, and so may lack any number of later ones. */
function isLogOlder({ last, fragments }: DamagedLog, { index, term }: StatePlace): boolean {
  const newest = fragments.at(-1);
  const logged = newest === undefined ? 0 : termIn(newest, index);
  return last === null || index > last.index || (logged !== 0 && logged !== term);
}

/** The ID that a machine's own disk records for its owner, or else for a name, if it is whole and lists other members too. */
export async function idInState(machine: RepairableState | null, name: string): Promise<NodeId | undefined> {
  const state = await machine?.place();
  const roster = new Roster();
  if (state) roster.decode(state.roster);
  const members = roster.list();
  if (members.length <= 1) return undefined;
  const owner = await machine?.owner?.();
  return (members.find(({ id }) => id === owner) ?? members.find((member) => member.name === name))?.id;
}

/** The configuration that an encoded roster ends with. @throws FormatError */
export function configOf(encoded: Uint8Array): SnapshotMetadata["confState"] {
  const roster = new Roster();
  roster.decode(encoded);
  return roster.history().at(-1)?.config ?? emptyConfState;
}

/**
 * What the member list says about a recovery: who may be given up, on what evidence, and at which addresses no replica is expected.
 */

import type { NodeId } from "@quorate/raft";
import { isRescueRequester } from "../migrations.ts";
import { leaversOf } from "../peer-discovery/affiliation.ts";
import type { Loss, Terms } from "../peer-discovery/messages.ts";
import type { ConfigVersion, MemberInfo, Placement, Roster } from "../replica/roster.ts";

/** A member of the cluster. A node without data may know only its addresses. */
export type Counted = {
  readonly id?: NodeId;
  readonly addresses: readonly string[];
  readonly loss: Loss;
  readonly placement?: Placement;
};

export type Roll = {
  readonly version: ConfigVersion | undefined;
  readonly members: readonly (MemberInfo & Counted)[];
  /** Undefined if the cluster does not recover by itself. */
  readonly terms: Terms | undefined;
  /** The addresses of the members that have left in order. */
  readonly left: ReadonlySet<string>;
  /** The addresses that a recovery has taken from the member list, and that no later member has had. */
  readonly givenUp: Set<string>;
  /** The addresses of the members on record, past and present. */
  readonly known: ReadonlySet<string>;
  /** The former addresses of members that have moved. */
  readonly vacated: ReadonlySet<string>;
};

/** `names` is the hash of the observer's names to join. */
export function rollOf(roster: Roster, names: string | undefined, isSuccessor: boolean): Roll {
  const history = roster.history();
  const version = history.at(-1);
  const isNamed = roster.list().some(({ placement }) => lossOf(placement, names) === "name");
  const members = roster.list().map((one) => {
    const loss = lossOf(one.placement, names);
    // A member that DNS has not listed yet counts by what the cluster knows of the name, and a standby by the voters' serving lease.
    const isCovered =
      names !== undefined &&
      one.placement?.names === names &&
      (roster.autopilot?.listedBy === names ||
        (isNamed && version?.config.learners.includes(one.id) === true));
    return { ...one, loss: loss === "address" && isCovered ? "name" : loss } as const;
  });
  const current = new Set(addressesOf(members));
  return {
    ...{ version, members, left: leaversOf(roster) },
    terms: roster.autopilot?.isPaused === true ? undefined : termsOf(members),
    known: new Set(history.flatMap((one) => addressesOf(one.members))),
    vacated: new Set(
      history
        .flatMap((one) => addressesOf(one.members.filter(({ id }) => roster.get(id) !== undefined)))
        .filter((address) => !current.has(address)),
    ),
    givenUp: givenUpIn(isSuccessor ? history : []),
  };
}

/** `names` is the hash of the observer's names to join. */
export function lossOf(placement: Placement | undefined, names: string | undefined): Loss {
  if (placement?.isTemporary !== true || placement.recoverAfterMs === undefined) return "never";
  return placement.isBound === true && placement.names === names ? "name" : "address";
}

/** The longest grace period and the strictest kind of loss among members. Undefined unless all allow a recovery, and one is temporary. */
export function termsOf(members: readonly Counted[]): Terms | undefined {
  const graceMs = Math.max(...members.map(({ placement }) => placement?.recoverAfterMs ?? Number.NaN));
  if (!Number.isFinite(graceMs) || members.every(({ loss }) => loss === "never")) return undefined;
  const loss = (["never", "address"] as const).find((kind) => members.some((one) => one.loss === kind));
  const trustsName = members.every(({ placement }) => placement?.trustsName === true);
  return { graceMs, loss: loss ?? "name", trustsName };
}

/** The first address of each. */
export function addressesOf(members: readonly MemberInfo[]): readonly string[] {
  return members.flatMap(({ addresses }) => addresses.slice(0, 1));
}

function givenUpIn(history: readonly ConfigVersion[]): Set<string> {
  const addresses = new Set<string>();
  for (const [at, { by, members }] of history.entries()) {
    if (isRescueRequester(by))
      for (const one of addressesOf(history[at - 1]?.members ?? [])) addresses.add(one);
    for (const one of addressesOf(members)) addresses.delete(one);
  }
  return addresses;
}

/**
 * Establishes that the missing members of a cluster are gone for good. It has no I/O.
 */

import type { NodeId } from "@quorate/raft";
import { type Poll, refuses } from "../peer-discovery/discovery.ts";
import { addressesPolledMax, anyLeader, type Heard, type Status } from "../peer-discovery/messages.ts";
import type { Counted } from "./member-roll.ts";

/** One poll. Its responses are only those of this deployment's nodes. */
export type SurvivorView = Pick<Poll, "atMs" | "listing" | "responses"> & {
  readonly nowMs: number;
  readonly graceMs: number;
  /** See `Terms`. Addresses that refuse connections then need not be a minority. */
  readonly trustsName?: boolean;
  readonly self: { readonly id: NodeId; readonly addresses: readonly string[] };
  /** Without this node. */
  readonly members: readonly Counted[];
};

/** The least time that may pass between two polls without an obstacle, and what each address adds to it. */
const gapMsMin = 3500;
const gapPerAddressMs = 100;
const never = Number.NEGATIVE_INFINITY;

export class SurvivorPoll {
  /** What the last poll has found in the way; null if the grace period is running or over. */
  obstacle: string | null = null;
  /** When this node has last heard each member, and when any node has. */
  private readonly heardAtMs = new Map<NodeId, number>();
  private readonly reportedAtMs = new Map<NodeId, number>();
  private readonly responders = new Map<string, { readonly status: Status; readonly atMs: number }>();
  /** For how long there has been no obstacle. Its one key is the addresses of the members that the name omits. */
  readonly waited: Map<string, number>;
  /** The last poll that has found no obstacle, or only replicas that are restarting. */
  private last: { readonly untilMs: number; readonly wasClear: boolean } | null = null;

  /** `waited` is that of an earlier process. */
  constructor(waited: Iterable<readonly [string, number]> = []) {
    this.waited = new Map(waited);
  }

  /** Notes a sign of life of a member: a response, a poll or a link. */
  hear(id: NodeId, hasLeader: boolean, nowMs: number): void {
    remember(this.heardAtMs, id, nowMs);
    if (!hasLeader) return;
    remember(this.heardAtMs, anyLeader, nowMs);
    this.responders.clear();
    this.waited.clear();
  }

  /** For the other nodes, which may not reach the same members. */
  report(nowMs: number): Heard {
    return [...this.heardAtMs].map(([id, atMs]) => ({ id, ageMs: Math.max(0, Math.floor(nowMs - atMs)) }));
  }

  /** Returns whether every member that has not responded is gone, and no cluster has served for the grace period. */
  observe(view: SurvivorView): boolean {
    const { atMs, nowMs, graceMs, listing, responses } = view;
    const gapMs = Math.max(gapMsMin, graceMs / 7) + gapPerAddressMs * responses.size;
    const present = new Set([view.self.id]);
    for (const [address, status] of responses) {
      if (!("stage" in status)) continue;
      present.add(status.node.id);
      if (status.stage === "member") this.hear(status.node.id, status.hasLeader === true, nowMs);
      remember(this.responders, address, { status, atMs });
      for (const { id, ageMs } of status.heard ?? [])
        if (ageMs < graceMs && nowMs - ageMs > (this.reportedAtMs.get(id) ?? never))
          remember(this.reportedAtMs, id, nowMs - ageMs);
    }
    const isRecent = listing.addresses.length > 0 && nowMs - Math.min(atMs, listing.atMs) <= gapMs;
    const missing = view.members.filter((one) => !present.has(one.id ?? anyLeader) && !this.isDisplaced(one));
    const silent = listing.addresses.filter((address) => {
      const response = responses.get(address);
      if (view.self.addresses.includes(address) || (response && "stage" in response)) return false;
      return response?.sign !== "absent" || missing.some(({ addresses }) => addresses.includes(address));
    });
    const { waited } = this;
    const isAbsent = (address: string): boolean => refuses(responses, address);
    // One lost response is no reason to begin again, but the name may list a hidden cluster only now and then.
    const isHidden = (address: string): boolean =>
      [...waited.keys()].some((key) => key.split(",").includes(address)) ||
      (!isAbsent(address) && atMs - (this.responders.get(address)?.atMs ?? never) > gapMs);
    this.last ??= { untilMs: nowMs, wasClear: false };
    if (silent.some(isHidden) || atMs - this.last.untilMs > gapMs) waited.clear();
    if (!isRecent) this.obstacle = "the names of the replicas cannot be resolved";
    else if (silent[0] !== undefined) this.obstacle = describeSilence(silent[0], isAbsent(silent[0]), view);
    else this.obstacle = this.findObstacle(view, missing);
    if (this.obstacle !== null) {
      // Replicas that a probe or a start timeout restarts in turn would never give an unbroken period.
      if (isRecent && listing.addresses.some(isAbsent) && silent.every(isAbsent))
        this.last = { untilMs: nowMs, wasClear: false };
      return false;
    }
    const key = missing.flatMap(({ addresses }) => addresses).join();
    const beforeMs = waited.get(key);
    const waitedMs =
      beforeMs === undefined ? 0 : beforeMs + (this.last.wasClear ? nowMs - this.last.untilMs : 0);
    this.last = { untilMs: nowMs, wasClear: true };
    const signs = [...this.heardAtMs, ...this.reportedAtMs].flatMap(([id, ms]) =>
      present.has(id) ? [] : ms,
    );
    waited.clear();
    // A restart forgets the signs of life, so the time before them must not be kept.
    waited.set(key, Math.min(waitedMs, graceMs, nowMs - Math.max(...signs)));
    return atMs - Math.max(nowMs - waitedMs, ...signs) >= graceMs;
  }

  /** Whether another process has had the address of a temporary member. */
  isDisplaced({ id, addresses, loss }: Counted): boolean {
    const isTaken = (address: string): boolean => {
      const status = this.responders.get(address)?.status;
      if (status?.node.addresses.includes(address) !== true) return false;
      return id === undefined ? status.stage === "newcomer" : status.node.id !== id;
    };
    // The leader takes an address from its former owner when the next one joins.
    return loss !== "never" && (addresses.length === 0 || addresses.some(isTaken));
  }

  private findObstacle(view: SurvivorView, missing: readonly Counted[]): string | null {
    const { listing, responses, self, trustsName } = view;
    for (const { addresses, loss } of missing) {
      const [address = "no address"] = addresses;
      const response = responses.get(address);
      if (loss === "never") return `the member at ${address} has a dataDir, and must return`;
      if (response && "cause" in response && response.cause === "isolated")
        return `the member at ${address} is isolated`;
      if (addresses.some((one) => self.addresses.includes(one))) continue;
      if (loss === "address")
        return `no replica has started at ${address}, and peers cannot show that its member is gone`;
      if (!listing.isComplete)
        return "the name server may have returned only some replicas; if it returns 8, scale to 7 for a minute";
    }
    for (const [address, status] of responses) {
      if (!("stage" in status)) continue;
      if (status.heard === undefined && (status.stage === "member" || status.isClient === true))
        return `the replica at ${address} does not allow a recovery from a lost majority`;
      if (status.stage === "member" && status.hasLeader === true)
        return `the member at ${address} has a leader`;
    }
    const known = listing.addresses.filter((one) => self.addresses.includes(one) || this.responders.has(one));
    return (trustsName === true && known.length > 0) || 2 * known.length > listing.addresses.length
      ? null
      : `only ${known.length} of the ${listing.addresses.length} listed replicas have responded`;
  }
}

/** Why a listed address blocks the recovery, and the remedy. */
function describeSilence(address: string, isRefusing: boolean, { members }: SurvivorView): string {
  const state = isRefusing ? "refuses connections" : "does not respond";
  const remedy = members.some(({ loss }) => loss === "address")
    ? "start a replica at that address, and keep peers as it is"
    : "start or delete that replica";
  return `${address} is listed among the replicas and ${state}; ${remedy}`;
}

/** Keeps the latest entries. */
function remember<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > addressesPolledMax) map.delete(map.keys().next().value as Key);
}

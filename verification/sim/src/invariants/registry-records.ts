/**
 * The records that the members' registries store and return (G1, G2, G7, G8, G10).
 */

import { checkerOf, keyOf, type RegistryRecord } from "@quorate/registry";
import type { Observation } from "../observe/observation.ts";
import { cpNamespace } from "../observe/registry-names.ts";
import type { Checker } from "./checker.ts";
import {
  agreeInTurnUs,
  agreeUs,
  describeRecord,
  type Held,
  idOf,
  isFinal,
  type LedgerMember,
  ledgerMemory,
  ledgerOf,
  type Sign,
  seconds,
} from "./registry-ledger.ts";

/**
 * G1: connected members converge, within {@link agreeUs} if all are connected and {@link agreeInTurnUs} otherwise, and they
 * return what they store.
 */
export function registryConvergesChecker(): Checker {
  return {
    id: "G1",
    title: "registries agree after healing",
    shares: [ledgerMemory],
    kinds: ["registry-shown"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      if (observation.kind !== "registry-shown" || ledger.isOver) return null;
      const { node, atUs, instances } = observation;
      const mine = ledger.member(node);
      const wrong = instances.find(
        (instance) => !isShownAs(mine.held.get(keyOf(instance))?.record, instance),
      );
      if (wrong !== undefined) return `${node} returns ${wrong.id} differently from its stored record`;
      const wholeUs = ledger.wholeSince();
      for (const [id, other] of ledger.members) {
        const linkedUs = id <= node ? null : ledger.linkedSince(node, id);
        if (linkedUs === null) continue;
        const found =
          (wholeUs === null ? null : difference(mine, other, wholeUs, atUs, agreeUs)) ??
          difference(mine, other, linkedUs, atUs, agreeInTurnUs(ledger));
        if (found !== null) return found;
      }
      return null;
    },
  };
}

/** Finds a difference between two members that have been connected for long enough to converge. */
export function difference(
  one: LedgerMember,
  other: LedgerMember,
  linkedUs: number,
  atUs: number,
  withinUs: number,
): string | null {
  if (atUs - linkedUs <= withinUs) return null;
  const judge = (key: string, held: Held, its: Held | undefined): string | null => {
    if (isSame(held.record, its?.record)) return null;
    const lastsUs = atUs - Math.max(linkedUs, held.atUs, its?.atUs ?? 0);
    if (lastsUs <= withinUs) return null;
    const [mine, theirs] = [one, other].map((member) => describeRecord(member.held.get(key)?.record));
    return `for ${idOf(key)}, ${one.id} has had ${mine} and ${other.id} has had ${theirs} for ${seconds(lastsUs)}`;
  };
  for (const [key, held] of one.held) {
    const found = judge(key, held, other.held.get(key));
    if (found !== null) return found;
  }
  for (const [key, held] of other.held) {
    const found = one.held.has(key) ? null : judge(key, held, undefined);
    if (found !== null) return found;
  }
  return null;
}

/** A registration that changes nothing raises `seq` alone, and readers go on seeing the record before it. */
function isShownAs(held: RegistryRecord | undefined, shown: RegistryRecord): boolean {
  return held !== undefined && held.seq >= shown.seq && isSame({ ...shown, seq: held.seq }, held);
}

function isSame(one: RegistryRecord, other: RegistryRecord | undefined): boolean {
  if (one === other) return true;
  return (
    other !== undefined &&
    one.kind === other.kind &&
    one.fence === other.fence &&
    one.seq === other.seq &&
    one.owner === other.owner &&
    one.changedUs === other.changedUs
  );
}

/**
 * G2: a member that knows of an explicit removal never shows the instance again or accepts its heartbeats, and only
 * explicit removals are permanent.
 */
export function removalsLastChecker(): Checker {
  const asked = new Set<string>();
  return {
    id: "G2",
    title: "removed instances stay removed",
    shares: [ledgerMemory],
    kinds: ["registry-kept", "removal-asked", "instance-reported"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      const { node } = observation;
      switch (observation.kind) {
        case "removal-asked":
          asked.add(observation.key);
          return null;
        case "registry-kept": {
          const { record } = observation;
          if (isFinal(record) && !asked.has(keyOf(record)))
            return `${node} removed ${record.id} (${describeRecord(record)}) without a request`;
          const former = ledger.former?.record;
          if (former === undefined || !isFinal(former) || record.kind === "removal") return null;
          return record.fence > former.fence
            ? null
            : `${node} shows ${record.id} again as ${describeRecord(record)} after ${describeRecord(former)}`;
        }
        case "instance-reported": {
          const { key, fence, verdict, calledAtUs } = observation;
          const held = ledger.member(node).held.get(key);
          // Within one instant, the heartbeat may have come first.
          if (verdict !== "taken" || fence === null || held === undefined || held.atUs >= calledAtUs)
            return null;
          return isFinal(held.record) && fence <= held.record.fence
            ? `${node} accepted a heartbeat of ${idOf(key)} with fence ${fence} after ${describeRecord(held.record)}`
            : null;
        }
        default:
          return null;
      }
    },
  };
}

type ServiceReport = Observation & { readonly kind: "service-told" };

/** What a journal may lack of a member's last moments, if its clock was set back besides; indexes count microseconds. */
const unsaved = 2_000_000;

/**
 * G7: a watcher never goes back in time. A member's index rises with every change, also across restarts, and no instance is
 * followed by an older version of it.
 */
export function watchersNeverGoBackChecker(): Checker {
  const told = new Map<number, ServiceReport>();
  return {
    id: "G7",
    title: "watchers never go back in time",
    shares: [ledgerMemory],
    kinds: ["service-told"],
    see(observation, ghost) {
      if (observation.kind !== "service-told") return null;
      const { node, follower, service, index, instances } = observation;
      const former = told.get(follower);
      told.set(follower, observation);
      const { runsSinceUs, hasForgotten } = ledgerOf(ghost).member(node);
      if (former?.node !== node) return null;
      const hasRestarted = runsSinceUs === null || former.atUs < runsSinceUs;
      // Without its journal it does not know what it said, nor what time it was.
      if (hasRestarted && hasForgotten) return null;
      if (index < former.index - (hasRestarted ? unsaved : 0))
        return `${node} reported ${service} at index ${index} after ${former.index}`;
      if (
        index === former.index &&
        !hasRestarted &&
        instances !== former.instances &&
        !areSame(instances, former.instances)
      )
        return `${node} reported two states of ${service} at index ${index}`;
      // A member that started since may have lost its last moments.
      if (hasRestarted) return null;
      for (const instance of instances) {
        const before = former.instances.find(({ id }) => id === instance.id);
        if (before === undefined || isLater(instance, before)) continue;
        return `${node} reported ${describeRecord(instance)} (${instance.id}) after ${describeRecord(before)}`;
      }
      return null;
    },
  };
}

function areSame(one: ServiceReport["instances"], other: ServiceReport["instances"]): boolean {
  return one.length === other.length && one.every((instance, at) => isSame(instance, other[at]));
}

function isLater(record: RegistryRecord, former: RegistryRecord): boolean {
  return record.fence > former.fence || (record.fence === former.fence && record.seq >= former.seq);
}

/** How long an instance that an operator removed cannot register again automatically. */
const banUs = 60_000_000;
const toleranceUs = 1_500_000;

/**
 * G8: clock skew decides nothing. A later registration wins over everything that its member could have known, and a manual
 * removal holds for exactly a minute.
 */
export function skewDecidesNothingChecker(): Checker {
  /** The latest registration of each instance. */
  const registered = new Map<string, Sign>();
  /** When an operator had an instance removed last. */
  const removed = new Map<string, number>();
  /** An automatic registration, until its member has responded. */
  let asking: (Observation & { readonly kind: "registration-asked" }) | null = null;
  return {
    id: "G8",
    title: "clock skew decides nothing",
    shares: [ledgerMemory],
    kinds: ["registration-asked", "registry-kept", "registration-refused", "instance-registered"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      const { node, atUs } = observation;
      switch (observation.kind) {
        case "registration-asked":
          asking = observation.isAutomatic ? observation : null;
          return null;
        case "registry-kept": {
          const { record } = observation;
          const former = ledger.former?.record;
          if (ledger.verdict !== null && record.kind === "removal" && record.reason === "operator")
            removed.set(keyOf(record), atUs);
          if (asking?.node !== node || asking.atUs !== atUs || asking.key !== keyOf(record)) return null;
          // A member that resumes gets the request and its peers' records in one instant. Only a record that it has made is its response.
          if (ledger.verdict === null) return null;
          if (former?.kind !== "removal" || former.reason !== "operator") return null;
          const sinceUs = atUs - (removed.get(asking.key) ?? 0);
          return sinceUs >= banUs - toleranceUs
            ? null
            : `${node} accepted an automatic registration of ${record.id} ${seconds(sinceUs)} after an operator removed it`;
        }
        case "registration-refused": {
          // Who learns of it late, or starts again, counts from then.
          const member = ledger.member(node);
          const removedUs = member.held.get(observation.key)?.went?.atUs ?? atUs;
          const knownUs = atUs - Math.max(removedUs, member.runsSinceUs ?? atUs);
          return knownUs <= banUs + toleranceUs
            ? null
            : `${node} rejects ${idOf(observation.key)} because of a manual removal that it has known of for ${seconds(knownUs)}`;
        }
        case "instance-registered": {
          const { key, fence, calledAtUs } = observation;
          const former = registered.get(key);
          registered.set(key, { at: node, fence, calledAtUs, answeredAtUs: atUs });
          if (former === undefined || fence >= former.fence) return null;
          // A restarted member may have forgotten it.
          if (former.answeredAtUs < (ledger.member(former.at).runsSinceUs ?? atUs)) return null;
          const linkedUs = ledger.linkedSince(former.at, node);
          if (linkedUs === null) return null;
          const hadUs = calledAtUs - Math.max(linkedUs, former.answeredAtUs);
          return hadUs <= agreeInTurnUs(ledger)
            ? null
            : `${node} gave ${idOf(key)} fence ${fence}, below ${former.fence} of ${former.at}, which it could have known for ${seconds(hadUs)}`;
        }
        default:
          return null;
      }
    },
  };
}

/** Removals above their limit go once a minute. */
const sweepUs = 61_000_000;

/** G10: a member's state is bounded, and it monitors exactly the instances that it owns. */
export function boundedRegistryStateChecker(): Checker {
  /** When members took removals in. */
  const taken = new Map<number, number[]>();
  /** The IDs that each member's journal assigns to it in the CP namespace. It accepts these before it knows the mode, and shows none. */
  const strays = new Map<number, Set<string>>();
  const noteRecord = (node: number, record: RegistryRecord): void => {
    if (record.namespace !== cpNamespace) return;
    if (record.kind === "instance" && checkerOf(record) === node) strays.get(node)?.add(record.id);
    else strays.get(node)?.delete(record.id);
  };
  return {
    id: "G10",
    title: "registries are bounded",
    kinds: ["registry-began", "registry-kept", "registry-shown"],
    see(observation) {
      const { node, atUs } = observation;
      if (observation.kind === "registry-began") {
        strays.set(node, new Set());
        for (const record of observation.records) noteRecord(node, record);
      }
      if (observation.kind === "registry-kept") {
        noteRecord(node, observation.record);
        if (observation.record.kind === "instance") return null;
        const times = taken.get(node) ?? [];
        times.push(atUs);
        taken.set(node, times);
        return null;
      }
      if (observation.kind !== "registry-shown") return null;
      const { instances, held, removalsMax } = observation;
      const times = (taken.get(node) ?? []).filter((one) => atUs - one < sweepUs);
      taken.set(node, times);
      if (held.removals > removalsMax + times.length)
        return `${node} remembers ${held.removals} removals, ${times.length} of them of the last minute; ${removalsMax} are allowed`;
      const owned =
        instances.filter((instance) => checkerOf(instance) === node).length + (strays.get(node)?.size ?? 0);
      return held.owned === owned ? null : `${node} monitors ${held.owned} instances, but owns ${owned}`;
    },
  };
}

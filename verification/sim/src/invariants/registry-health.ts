/**
 * Instance health (G3 to G6, G11, G12): an instance that sends heartbeats is discoverable, a live one is not declared dead,
 * and a dead one is removed.
 */

import type { NodeId } from "@quorate/raft";
import { healthOf, type Instance, isOffered, keyOf, type RegistryRecord } from "@quorate/registry";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import {
  agreeUs,
  describeRecord,
  type Held,
  idOf,
  isFinal,
  type LedgerMember,
  type LedgerProcess,
  ledgerMemory,
  ledgerOf,
  type RegistryLedger,
  seconds,
  type Verdict,
} from "./registry-ledger.ts";
import { difference } from "./registry-records.ts";

/** How long an instance may be missing at the member that receives its heartbeats. */
const missingUs = 1_000_000;

/** G3: an instance that sends a heartbeat to a member is discoverable there within a second. */
export function promptDiscoveryChecker(): Checker {
  return {
    id: "G3",
    title: "live instances are discoverable",
    shares: [ledgerMemory],
    kinds: ["registry-shown"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      if (observation.kind !== "registry-shown" || ledger.isOver) return null;
      const { node, atUs } = observation;
      const member = ledger.member(node);
      for (const process of ledger.processes.values()) {
        const { sign, key, ttlUs } = process;
        const wellUs = ledger.wellSince(process);
        // An instance is partitioned together with its machine: it can neither send heartbeats nor be checked.
        const openUs = ledger.openSince(process.home, node);
        if (sign?.at !== node || wellUs === null || openUs === null) continue;
        if (sign.calledAtUs < Math.max(wellUs, openUs)) continue;
        // A member that has restarted may have lost its latest changes; the next heartbeat restores them.
        if (sign.answeredAtUs < (member.runsSinceUs ?? atUs)) continue;
        const held = member.held.get(key);
        const missingSinceUs = Math.max(sign.answeredAtUs, held?.went?.atUs ?? 0);
        if (atUs - missingSinceUs <= missingUs) continue;
        // An instance that could not send heartbeats for this long is overdue and may be removed.
        if ((held?.went?.atUs ?? atUs) - sign.answeredAtUs >= ttlUs * almost) continue;
        const text = whyNotFound(held, sign.fence);
        if (text !== null)
          return `${idOf(key)} sent a heartbeat to ${node} at ${seconds(sign.calledAtUs)}, but ${text} there for ${seconds(atUs - missingSinceUs)}`;
      }
      return null;
    },
  };
}

/** The tolerance for inexact timers and clocks. */
const almost = 0.98;

function whyNotFound(held: Held | undefined, fence: number): string | null {
  if (held === undefined) return "is unknown";
  const { record, went } = held;
  if (record.fence < fence) return `is outdated (${describeRecord(record)})`;
  return went?.removal.reason === "expired" ? `is removed (${describeRecord(went.removal)})` : null;
}

const windowUs = 60_000_000;
const lossShare = 0.3;
const protectionUs = 600_000_000;
/** The time within which all members remove an instance that an operator has released. */
const releaseUs = 2_000_000;
/** A health check that began while an instance was unhealthy may finish this much later. */
const lookUs = 12_000_000;

/** The longest time that a member considers a peer missing after their link is restored. */
const missedUs = 6_000_000;

function isSilent(record: RegistryRecord | null | undefined): boolean {
  return record?.kind === "instance" && record.checks.some((check) => check.isSilent);
}

function isProtected(record: RegistryRecord | null | undefined): boolean {
  return record?.kind === "instance" && record.protection !== null;
}

/** A member's records of a service, excluding the instance that it has just decided on. */
type Siblings = {
  readonly present: readonly Instance[];
  /** Unprotected instances that went silent within a minute, and how many of those were removed. */
  readonly lost: number;
  readonly removed: number;
  /** The same count by the time that the member was awake, with a margin, plus the protected instances. */
  readonly silentMax: number;
};

/**
 * G4: protection holds and does no harm. Within a minute, at most 30 % of a service (or one instance) go silent without
 * being protected. A protected instance is removed only if it does not respond, if an operator releases it, or after ten
 * minutes. Protection begins only with cause, and leaves no silent check passing. It fails open only on request, and then
 * only below the panic threshold or at a partitioned member.
 */
export function protectionChecker(): Checker {
  /** By member and service: unprotected instances that went silent, and when. */
  const losses = new Map<string, Map<string, number>>();
  const released = new Map<string, number>();
  let offersFailing = false;
  const lossesOf = (node: NodeId, service: string): Map<string, number> => {
    const name = `${node} ${service}`;
    let known = losses.get(name);
    if (known === undefined) {
      known = new Map();
      losses.set(name, known);
    }
    return known;
  };
  const siblingsOf = (
    ledger: RegistryLedger,
    node: NodeId,
    record: RegistryRecord,
    atUs: number,
  ): Siblings => {
    const key = keyOf(record);
    const member = ledger.member(node);
    const present = [...member.held].flatMap(([other, { record: one }]) =>
      other !== key && one.kind === "instance" && one.service === record.service ? [one] : [],
    );
    const others = [...lossesOf(node, record.service)].filter(([other]) => other !== key);
    const recent = others.filter(([, lostUs]) => atUs - lostUs < windowUs * almost);
    const perhaps = others.filter(([, lostUs]) => ledger.awakeUs(member, lostUs, atUs) * almost < windowUs);
    return {
      present,
      lost: recent.length,
      removed: perhaps.filter(([other]) => member.held.get(other)?.record.kind !== "instance").length,
      silentMax: perhaps.length + present.filter(isProtected).length,
    };
  };
  const judge = (ledger: RegistryLedger, node: NodeId, verdict: Verdict, atUs: number): string | null => {
    const { record, former } = verdict;
    if (former?.kind !== "instance" || !(isSilent(record) || verdict.isSilence)) return null;
    const siblings = siblingsOf(ledger, node, record, atUs);
    if (record.kind === "instance" && record.protection !== null)
      return protectsWrongly(ledger, node, record, former, siblings, atUs);
    if (atUs - (released.get(record.service) ?? -releaseUs) < releaseUs) return null;
    if (former.protection !== null) return endsProtectionEarly(ledger, node, former, atUs);
    if (isSilent(former) || former.checks.some(({ status }) => status === "critical")) return null;
    const [lost, size] = [siblings.lost + 1, siblings.present.length + siblings.removed + 1];
    return lost > Math.max(1, lossShare * size)
      ? `${node} declared ${record.id} dead, ${lost} of ${size} within a minute`
      : null;
  };
  return {
    id: "G4",
    title: "protection holds",
    shares: [ledgerMemory],
    kinds: ["registry-kept", "registry-began", "release-asked", "failing-asked"],
    see(observation, ghost) {
      const { node, atUs } = observation;
      switch (observation.kind) {
        case "failing-asked":
          offersFailing = true;
          return null;
        case "release-asked":
          released.set(observation.service, atUs);
          return null;
        case "registry-began":
          for (const name of losses.keys()) if (name.startsWith(`${node} `)) losses.delete(name);
          return null;
        case "registry-kept": {
          const ledger = ledgerOf(ghost);
          const { record } = observation;
          if (record.kind === "instance" && isSilent(record)) {
            if (record.checks.some((check) => check.isSilent && check.status !== "critical"))
              return `${node} has a silent check of ${record.id} that is not critical`;
            if (isOffered(record) && !offersFailing)
              return `${node} offers the silent instance ${record.id}, although its namespace has not asked for that`;
          }
          const { verdict } = ledger;
          const problem = verdict === null || ledger.isOver ? null : judge(ledger, node, verdict, atUs);
          const known = lossesOf(node, record.service);
          const before = ledger.former?.record;
          if (record.kind === "removal") {
            if (record.reason === "expired" || (record.reason === "critical" && isSilent(before)))
              known.set(keyOf(record), atUs);
            else if (isFinal(record)) known.delete(keyOf(record));
          } else if (isProtected(record) || !record.checks.some((check) => check.isSilent)) {
            known.delete(keyOf(record));
          } else if (isProtected(before) || !isSilent(before)) {
            known.set(keyOf(record), atUs);
          }
          return problem;
        }
        default:
          return null;
      }
    },
  };
}

/** The reason of a protection that lasts one TTL, for a member that receives no heartbeats at all. */
const noHeartbeats = /no heartbeats/;

function protectsWrongly(
  ledger: RegistryLedger,
  node: NodeId,
  record: Instance,
  former: Instance,
  { present, silentMax }: Siblings,
  atUs: number,
): string | null {
  if (former.protection === null && silentMax === 0 && !noHeartbeats.test(record.protection?.reason ?? ""))
    return `${node} protects ${record.id}, but no other instance of ${record.service} went silent recently`;
  const beginsToFailOpen = isOffered(record) && !(isOffered(former) && isSilent(former));
  const wholeUs = ledger.wholeSince();
  if (!beginsToFailOpen || former.owner !== node || wholeUs === null || atUs - wholeUs < missedUs)
    return null;
  const healthy = present.filter((one) => isOffered(one) && healthOf(one) !== "critical").length;
  return healthy > silentMax
    ? `${node} offers the silent instance ${record.id} in addition to ${healthy} healthy and ${silentMax} other silent instances`
    : null;
}

function endsProtectionEarly(
  ledger: RegistryLedger,
  node: NodeId,
  former: Instance,
  atUs: number,
): string | null {
  const reason = former.protection?.reason ?? "";
  const process = ledger.processes.get(keyOf(former));
  const wellUs = process === undefined ? null : ledger.wellSince(process);
  const reachUs = process === undefined ? null : ledger.linkedSince(process.home, node);
  if (wellUs === null || reachUs === null || atUs - Math.max(wellUs, reachUs) < lookUs) return null;
  return noHeartbeats.test(reason) ||
    atUs - (ledger.former?.protectedSinceUs ?? atUs) >= protectionUs * almost
    ? null
    : `${node} removed ${former.id}, which was protected (${reason}) and responds`;
}

/** Changes are batched before they are sent, and no other member can know them until then. */
const newsUs = 250_000;

/**
 * Whether a member declared a live instance dead too early: within its TTL, the instance had sent a heartbeat to a member
 * that could pass it on. Returns that member, and whether it had to be relayed by a third.
 */
function whoKnewBetter(
  ledger: RegistryLedger,
  node: NodeId,
  { record, former, isLate }: Verdict,
  atUs: number,
): { readonly text: string; readonly isThroughOthers: boolean } | null {
  // G4 covers protected instances.
  if (!isLate || (former?.kind === "instance" && former.protection !== null)) return null;
  const process: LedgerProcess | undefined = ledger.processes.get(keyOf(record));
  const sign = process?.sign ?? null;
  if (process === undefined || sign === null || process.ttlUs === 0) return null;
  const wellUs = ledger.wellSince(process);
  // Any decision about a finished incarnation is acceptable.
  if (wellUs === null || sign.calledAtUs < wellUs || sign.fence > record.fence) return null;
  // A member remembers the heartbeats that it received for as long as it runs, even across pauses.
  const hasHeard = sign.at === node && (ledger.member(node).runsSinceUs ?? atUs) < sign.calledAtUs;
  const connectedUs = ledger.connectedSince(sign.at, node);
  if (!hasHeard && (connectedUs === null || connectedUs > sign.calledAtUs - agreeUs)) return null;
  if (!hasHeard && atUs - sign.answeredAtUs < newsUs) return null;
  const member = ledger.member(node);
  const awakeUs = ledger.awakeUs(member, sign.calledAtUs, atUs) + shortPausesUs(member, sign.calledAtUs);
  if (awakeUs >= process.ttlUs * almost) return null;
  const text = `${node} declared ${record.id} dead; it had sent a heartbeat to ${sign.at} at ${seconds(sign.calledAtUs)}, and its TTL is ${seconds(process.ttlUs)}`;
  return { text, isThroughOthers: !hasHeard && ledger.linkedSince(sign.at, node) === null };
}

/** A member cannot distinguish a pause of up to a second from load, and counts that time against its instances. */
const shortPauseUs = 1_000_000;

/** The time that a member has spent in short pauses since a moment. */
function shortPausesUs({ awakeBefore, awakeSinceUs }: LedgerMember, fromUs: number): number {
  let sumUs = 0;
  for (const [at, { toUs: pausedUs }] of awakeBefore.entries()) {
    const resumedUs = awakeBefore[at + 1]?.fromUs ?? awakeSinceUs ?? pausedUs;
    if (resumedUs - pausedUs <= shortPauseUs) sumUs += Math.max(0, resumedUs - Math.max(fromUs, pausedUs));
  }
  return sumUs;
}

/** G5: no instance expires early because a member was paused, restarted or took over. */
export function noEarlyInstanceExpiryChecker(): Checker {
  return {
    id: "G5",
    title: "paused members remove no live instance",
    shares: [ledgerMemory],
    kinds: ["registry-kept"],
    see({ node, atUs }, ghost) {
      const ledger = ledgerOf(ghost);
      const { verdict } = ledger;
      if (verdict === null || ledger.isOver) return null;
      const found = whoKnewBetter(ledger, node, verdict, atUs);
      return found === null || found.isThroughOthers ? null : found.text;
    },
  };
}

/** The silence after which a member is suspected, plus the time to query the others. */
const suspicionUs = 6_000_000;

/** Members with a failed link get updates through the others, after a timeout and one more message. */
const roundaboutUs = 6_000_000;

/** G6: a failed link removes no instance and no member, if a third member can relay their state. */
export function relayedStateChecker(): Checker {
  return {
    id: "G6",
    title: "a failed link removes no instance",
    shares: [ledgerMemory],
    kinds: ["registry-kept", "registry-shown", "registry"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      const { node, atUs } = observation;
      if (ledger.isOver) return null;
      if (observation.kind === "registry") {
        const { event } = observation;
        const connectedUs = event.kind === "member-lost" ? ledger.connectedSince(node, event.member) : null;
        return event.kind !== "member-lost" || connectedUs === null || atUs - connectedUs < suspicionUs
          ? null
          : `${node} declared ${event.member} lost, although that member had been connected for ${seconds(atUs - connectedUs)}`;
      }
      if (observation.kind === "registry-shown") return missesRoundabout(ledger, node, atUs);
      const { verdict } = ledger;
      if (verdict === null) return null;
      const found = whoKnewBetter(ledger, node, verdict, atUs);
      return found?.isThroughOthers === true ? found.text : null;
    },
  };
}

/** Finds a difference between two members that a third could have relayed. */
function missesRoundabout(ledger: RegistryLedger, node: NodeId, atUs: number): string | null {
  for (const [id, other] of ledger.members) {
    if (id <= node || ledger.linkedSince(node, id) !== null) continue;
    const connectedUs = ledger.connectedSince(node, id);
    if (connectedUs === null) continue;
    const found = difference(ledger.member(node), other, connectedUs, atUs, roundaboutUs);
    if (found !== null) return `${found}; a third member could have relayed the heartbeat`;
  }
  return null;
}

/** The longest time until a dead instance is no longer offered, in addition to three times its allowed silence. */
const lingerUs = 40_000_000;

/**
 * G11: once all members have been healthy for long enough, a dead instance is not offered and a hung one is reported as
 * critical.
 */
export function deadInstancesGoChecker(): Checker {
  return {
    id: "G11",
    title: "dead instances are not offered",
    shares: [ledgerMemory],
    kinds: ["registry-shown"],
    see(observation, ghost) {
      const ledger = ledgerOf(ghost);
      if (observation.kind !== "registry-shown" || ledger.isOver) return null;
      const { node, atUs, instances } = observation;
      const wholeUs = ledger.wholeSince();
      if (wholeUs === null || atUs - wholeUs < lingerUs) return null;
      for (const instance of instances) {
        const process = ledger.processes.get(keyOf(instance));
        if (process === undefined || !isOffered(instance)) continue;
        const isHung = process.isStopped && process.ttlUs > 0 && healthOf(instance) !== "critical";
        if (process.isAlive && !isHung) continue;
        const deadUs = atUs - Math.max(wholeUs, process.sinceUs);
        if (deadUs > lingerUs + 3 * patienceUs(instance))
          return `${node} offers ${instance.id}, which has been ${process.isAlive ? "hung" : "dead"} for ${seconds(deadUs)}`;
      }
      return null;
    },
  };
}

/** The time to detect a silent instance; infinite if it has no health check. */
function patienceUs({ checks }: Instance): number {
  const times = checks.map(({ probe, intervalMs }) => (probe.kind === "ttl" ? probe.ttlMs : intervalMs));
  return times.length === 0 ? Number.POSITIVE_INFINITY : 1000 * Math.max(...times);
}

type ServiceReport = Observation & { readonly kind: "service-told" };

/** G12: when a drain reports that no caller remains, no watcher of the service last saw the instance as serving. */
export function drainsAreCompleteChecker(): Checker {
  const told = new Map<number, ServiceReport>();
  return {
    id: "G12",
    title: "a drain waits for all watchers",
    shares: [ledgerMemory],
    kinds: ["service-told", "follower-lost", "instance-drained"],
    see(observation, ghost) {
      switch (observation.kind) {
        case "service-told":
          told.set(observation.follower, observation);
          return null;
        case "follower-lost":
          told.delete(observation.follower);
          return null;
        case "instance-drained": {
          if (observation.unconfirmed.length > 0) return null;
          for (const [follower, { instances, node, atUs }] of told) {
            // A watcher whose member has exited knows that it receives no more updates.
            const { runsSinceUs } = ledgerOf(ghost).member(node);
            if (runsSinceUs === null || atUs < runsSinceUs) continue;
            const instance = instances.find((one) => keyOf(one) === observation.key);
            if (instance !== undefined && instance.fence <= observation.fence && isOffered(instance))
              return `${idOf(observation.key)} is drained, but the last update to watcher ${follower} at ${node} showed it as serving`;
          }
          return null;
        }
        default:
          return null;
      }
    },
  };
}

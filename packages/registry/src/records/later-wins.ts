/**
 * Of two explicit operations on an instance, the later one wins.
 *
 * The order of records (version.ts) cannot promise that: a removal outranks every record of its incarnation, and a few changes of
 * health outrank a change of maintenance. That order is fixed, because all members must share it. So records carry the
 * times of the explicit operations that they contain. A member at which the winner by order meets a record with a later operation
 * reissues that operation above the winner. A status that a client reports is kept in the same way,
 * but no heartbeat or health check ever revives anything.
 *
 * An automatic re-registration is not a restart: it keeps the maintenance and the drain of the incarnation before it.
 *
 * A time is above all times of the record that it follows. Wall clocks therefore decide only between operations of which neither
 * member knew the other.
 */

import { hashText } from "./digest.ts";
import { areOfDifferentHosts } from "./id-claim.ts";
import type { Instance, RegistryRecord, Stamps } from "./instance.ts";
import { joinedIndexes } from "./record-indexes.ts";
import { isFinal } from "./version.ts";

/**
 * - `register`, `deregister`, `maintenance`, `drain`: addressed to the ID, whichever incarnation has it.
 * - `update`, `deregister-incarnation`, `drain-incarnation`: addressed to one incarnation, by its fence.
 */
export type Operation =
  | "register"
  | "deregister"
  | "update"
  | "deregister-incarnation"
  | "maintenance"
  | "drain"
  | "drain-incarnation";

/** How far a registration raises `seq`: above all changes of health that other members made meanwhile, which are one step each. */
export const registrationSteps = 1000;

/** The stamps of a record after an operation on `former`, at `nowUs` microseconds since 1970. */
export function stampsAfter(operation: Operation, former: RegistryRecord | undefined, nowUs: number): Stamps {
  const known = former?.stamps ?? { idUs: former?.fence ?? 0, contentUs: former?.fence ?? 0 };
  const { contentUs, maintenanceUs = 0, drainUs = 0 } = known;
  const atUs = Math.max(nowUs, Math.max(contentUs, maintenanceUs, drainUs, former?.fence ?? 0) + 1);
  switch (operation) {
    case "register":
    case "deregister": {
      const { firstUs: _ended, ...kept }: Stamps = known;
      return { ...kept, idUs: atUs, contentUs: atUs };
    }
    case "update":
    case "deregister-incarnation":
      return { ...known, contentUs: atUs };
    case "maintenance":
      return { ...known, maintenanceUs: atUs };
    case "drain":
      return { ...known, drainUs: atUs, idDrainUs: atUs };
    case "drain-incarnation":
      return { ...known, drainUs: atUs };
  }
}

/**
 * What an incarnation that is registered automatically at `idUs` keeps of `known`, the record of its ID. `formerFence` is the last
 * fence that its process got. A record with a higher one is from a registration whose response was lost, or from a successor.
 */
export function resumed(
  known: RegistryRecord | undefined,
  formerFence: number,
  idUs: number,
): Pick<Instance, "maintenance" | "isDraining"> & { readonly stamps: Stamps } {
  const stamps = { idUs, contentUs: idUs };
  const fresh = { maintenance: null, isDraining: false };
  if (known === undefined || known.fence < formerFence)
    return { ...fresh, stamps: formerFence === 0 ? stamps : { ...stamps, firstUs: formerFence } };
  if (isFinal(known)) return { ...fresh, stamps };
  const former = known.stamps ?? { idUs: known.fence, contentUs: known.fence };
  const { firstUs = former.idUs, maintenanceUs, drainUs = 0, idDrainUs = 0 } = former;
  const isForId = idDrainUs > former.idUs;
  const isDraining = isForId || (known.fence === formerFence && drainUs > former.idUs);
  return {
    maintenance: known.maintenance ?? null,
    isDraining,
    stamps: {
      ...stamps,
      firstUs,
      ...(maintenanceUs === undefined ? null : { maintenanceUs }),
      // A drain is in force while it is later than the registration.
      ...(isDraining ? { drainUs: idUs + 1 } : null),
      ...(isForId ? { idDrainUs: idUs + 1 } : null),
    },
  };
}

/**
 * A record above `winner` that holds the later operations of `loser`; null if it has none. Members that hold the same two records
 * get the same result.
 */
export function reissue(winner: RegistryRecord, loser: RegistryRecord): RegistryRecord | null {
  const { stamps: won } = winner;
  const { stamps: lost } = loser;
  // Migration: release 0.2.0 stored records without stamps. They keep their order.
  if (won === undefined || lost === undefined) return null;
  const isNamedLater = lost.idUs > won.idUs;
  const withOrders = (): RegistryRecord | null => {
    const kept = withLaterOrders(winner, loser);
    return kept === winner ? null : above(winner, loser, kept, kept.stamps ?? won, winner.fence);
  };
  if (loser.kind === "removal") {
    // A member's verdict is no operation.
    if (!isFinal(loser)) return withOrders();
    const isLater = isNamedLater || (isFinal(winner) && lost.contentUs > won.contentUs);
    return isLater ? above(winner, loser, loser, joined(won, lost), winner.fence) : null;
  }
  if (isFinal(winner) || loser.fence !== winner.fence) {
    if (lost.idUs <= (isFinal(winner) ? won.contentUs : won.idUs)) return withOrders();
    // The loser's incarnation has ended, so its registration begins another.
    const begun = withLaterOrders(loser, winner);
    return above(winner, loser, begun, begun.stamps ?? lost, Math.max(winner.fence + 1, lost.idUs));
  }
  const stamps = joined(won, lost);
  if (winner.kind === "removal")
    return lost.contentUs > won.contentUs ? above(winner, loser, loser, stamps, winner.fence) : withOrders();
  const isLater = (name: keyof Stamps): boolean => (lost[name] ?? 0) > (won[name] ?? 0);
  if (!stampNames.some(isLater)) return null;
  const merged: Instance = {
    ...(isLater("contentUs") ? withLaterStatus(loser, winner) : withLaterStatus(winner, loser)),
    maintenance: (isLater("maintenanceUs") ? loser : winner).maintenance,
    isDraining: (stamps.drainUs ?? 0) > stamps.idUs,
  };
  return above(winner, loser, merged, stamps, winner.fence);
}

/** An instance whose client has just reported a status, at `nowUs` microseconds since 1970. `isForId`: the report had no fence. */
export function withStatusStamp(instance: Instance, nowUs: number, isForId: boolean): Instance {
  const { stamps } = instance;
  if (stamps === undefined) return instance;
  const statusUs = Math.max(nowUs, (stamps.statusUs ?? 0) + 1);
  return { ...instance, stamps: { ...stamps, statusUs, ...(isForId ? { idStatusUs: statusUs } : null) } };
}

/** `instance` with the state of the TTL checks of `other`, the same incarnation, if its client reported a new status there later. */
function withLaterStatus(instance: Instance, other: Instance): Instance {
  if ((other.stamps?.statusUs ?? 0) <= (instance.stamps?.statusUs ?? 0)) return instance;
  const checks = instance.checks.map((check) => {
    const reported = other.checks.find(({ id }) => id === check.id);
    if (check.probe.kind !== "ttl" || reported?.probe.kind !== "ttl") return check;
    const { status, output, sinceMs, isSilent } = reported;
    return { ...check, status, output, sinceMs, isSilent };
  });
  return { ...instance, checks, protection: other.protection };
}

/** `record` with the later maintenance, drain and report of another incarnation, unless that one belongs to another host. */
function withLaterOrders(record: RegistryRecord, other: RegistryRecord): RegistryRecord {
  return isFinal(record) || isFinal(other) || areOfDifferentHosts(record, other)
    ? record
    : withLaterReport(withLaterDrain(withLaterMaintenance(record, other), other), other);
}

/** Maintenance is addressed to the ID: if it was set after `record` was registered, it also holds when `other` is another incarnation. */
function withLaterMaintenance(record: RegistryRecord, other: RegistryRecord): RegistryRecord {
  const { stamps } = record;
  const maintenanceUs = other.stamps?.maintenanceUs ?? 0;
  if (other.maintenance === undefined || stamps === undefined) return record;
  if (maintenanceUs <= Math.max(stamps.firstUs ?? stamps.idUs, stamps.maintenanceUs ?? 0)) return record;
  return { ...record, maintenance: other.maintenance, stamps: { ...stamps, maintenanceUs } };
}

/** The same for a drain that named no incarnation. */
function withLaterDrain(record: RegistryRecord, other: RegistryRecord): RegistryRecord {
  const { stamps } = record;
  const idDrainUs = other.stamps?.idDrainUs ?? 0;
  if (stamps === undefined) return record;
  if (idDrainUs <= Math.max(stamps.firstUs ?? stamps.idUs, stamps.drainUs ?? 0)) return record;
  // The drain has ended if the other record was registered after it.
  if (idDrainUs <= (other.stamps?.idUs ?? 0)) return record;
  const drainUs = Math.max(idDrainUs, stamps.idUs + 1);
  const drained = { ...stamps, drainUs, idDrainUs: drainUs };
  return record.kind === "removal"
    ? { ...record, stamps: drained }
    : { ...record, isDraining: true, stamps: drained };
}

/** The same for a reported status that named no incarnation. The silence of the other incarnation does not count. */
function withLaterReport(record: RegistryRecord, other: RegistryRecord): RegistryRecord {
  const { stamps } = record;
  const { statusUs = 0, idStatusUs = 0 } = other.stamps ?? {};
  if (record.kind === "removal" || other.kind === "removal" || stamps === undefined) return record;
  if (idStatusUs < statusUs || idStatusUs <= Math.max(stamps.idUs, stamps.statusUs ?? 0)) return record;
  const checks = other.checks.filter(({ isSilent }) => !isSilent);
  const reported = withLaterStatus(record, { ...other, checks, protection: record.protection });
  return { ...reported, stamps: { ...stamps, statusUs, idStatusUs } };
}

const stampNames = [
  "idUs",
  "contentUs",
  "maintenanceUs",
  "drainUs",
  "idDrainUs",
  "statusUs",
  "idStatusUs",
] as const;

function joined(one: Stamps, other: Stamps): Stamps {
  const stamps: { -readonly [Name in keyof Stamps]: Stamps[Name] } = { ...one };
  if (other.idUs > one.idUs) delete stamps.firstUs;
  for (const name of stampNames) {
    const atUs = other[name] ?? 0;
    if (atUs > (one[name] ?? 0)) stamps[name] = atUs;
  }
  return stamps;
}

/** Gives `content` a version above `winner`. It keeps its owner, so a hash distinguishes the results of merging different pairs. */
function above(
  winner: RegistryRecord,
  loser: RegistryRecord,
  content: RegistryRecord,
  stamps: Stamps,
  fence: number,
): RegistryRecord {
  const pair = [winner, loser].map((one) => `${one.fence} ${one.seq} ${one.owner} ${one.changedUs}`).join();
  const changedUs = Math.max(winner.changedUs, loser.changedUs) + 1 + (hashText(pair, 0) % 100_000);
  const indexes = joinedIndexes(content, winner, loser);
  return { ...content, stamps, fence, seq: winner.seq + registrationSteps, changedUs, indexes };
}

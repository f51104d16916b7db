/**
 * The life cycle's step `repair`: opens the damaged data and the peer links, and runs one repair.
 */

import { isCausedBy } from "@quorate/foundation";
import {
  asStorageError,
  DamagedLog,
  type Identity,
  joinPath,
  keepDamaged,
  StorageError,
} from "@quorate/storage";
import { closeLinks, type MemberSeams, type MemberSettings, peerSpecs } from "../assemble.ts";
import type { MemberEvent } from "../event.ts";
import type { Host } from "../host.ts";
import { memberIdOf } from "../ids.ts";
import { resolveTiming, tickMs } from "../timing.ts";
import { readLocalData } from "./local-data.ts";
import { Repair } from "./repair.ts";
import { type PendingRepair, type RepairHistory, repairsPerDayMax } from "./repair-history.ts";
import { RepairPeers } from "./repair-peers.ts";
import type { RepairableState } from "./repairable-state.ts";

export type RepairContext = {
  readonly host: Host;
  /** `dataDir` is the log's directory. */
  readonly settings: Omit<MemberSettings<unknown>, "stateMachine"> & { readonly dataDir: string };
  /** Null for a machine that is kept in snapshots. */
  readonly machine: RepairableState | null;
  readonly identity: Identity;
  readonly openSeams: (id: number) => Promise<MemberSeams>;
};

/** How often a repair begins if it meets new damage. */
const attemptsMax = 3;

/**
 * Returns false if there is nobody to repair from.
 * @throws MemberError `aborted`, `timeout`, `removed`; StorageError `corrupt` if no repair is possible
 */
export async function repairData(
  context: RepairContext,
  history: RepairHistory,
  damage: PendingRepair,
): Promise<boolean> {
  const { disk } = context.host;
  const { dataDir } = context.settings;
  const { identity } = context;
  if (history.isExhausted) {
    throw new StorageError("corrupt", {
      file: dataDir,
      what: `this member has repaired its data ${repairsPerDayMax} times within a day, and gives up on its disk (${damage.message})`,
      remedy: `Replace the disk and the member, or remove ${joinPath(dataDir, "repairs")} to allow further repairs`,
    });
  }
  for (let attempt = 1; ; attempt++) {
    try {
      const log = await DamagedLog.open(disk, dataDir, identity);
      try {
        return await repairOpenLog(context, history, damage, log, identity.memberId);
      } finally {
        await log.close();
      }
    } catch (error) {
      if (attempt === 1 && isCausedBy(error, "full")) {
        // The repair would have removed the files of the oldest repair at its end.
        await keepDamaged(disk, dataDir, [], history.count + 1);
        await context.machine?.removeExpired?.(history.count + 1);
        continue;
      }
      // Entries are read again when the new log is written. If some were damaged meanwhile, a new salvage leaves them out.
      const isDamage = error instanceof StorageError && error.code === "corrupt";
      if (!isDamage || attempt === attemptsMax) throw asStorageError(error);
    }
  }
}

async function repairOpenLog(
  { host: { clock }, settings, machine, openSeams }: RepairContext,
  history: RepairHistory,
  damage: PendingRepair,
  log: DamagedLog,
  self: number,
): Promise<boolean> {
  const emit = (event: MemberEvent): void => settings.onEvent?.({ source: "member", event });
  const startedAtMs = clock.now();
  const number = history.count + 1;
  const local = await readLocalData(self, log, machine, damage);
  const addresses = new Map(local.peers);
  // The roster in a snapshot may predate the other members.
  for (const peer of peerSpecs(settings.peers)) {
    const id = peer.id ?? memberIdOf(settings.token ?? "quorate", peer.name);
    const isKnown = id === self || peer.name === settings.name || local.roster.isRemoved(id);
    if (local.peers.size === 0 && !isKnown) addresses.set(id, peer.addresses);
  }
  const { electionTicks, electionSpreadTicks } = resolveTiming(
    settings.profile ?? "default",
    settings.timing,
  );
  const seams = await openSeams(self);
  let peers: RepairPeers | null = null;
  try {
    const reconstructor =
      local.stateHealth === "damaged" ? ((await machine?.openReconstructor?.()) ?? null) : null;
    const electionMs = (electionTicks + electionSpreadTicks) * tickMs;
    peers = new RepairPeers({
      seams,
      self,
      log,
      roster: local.roster,
      incarnation: local.incarnation,
      addresses,
      electionMs,
      reconstructor,
    });
    const wantsOthers = seams.forming !== undefined && seams.forming.expect !== 1;
    const hasPeers = addresses.size > 0 || (local.state === null && wantsOthers);
    if (hasPeers) emit({ kind: "repair-started", number, message: damage.message });
    const signal = settings.signal ?? new AbortController().signal;
    const removal = (): string | null => seams.troubles?.removal ?? null;
    const report = await new Repair({
      number,
      log,
      local,
      machine,
      reconstructor,
      peers,
      hasPeers,
      clock,
      signal,
      removal,
      emit,
    }).run();
    if (report === null) return false;
    await history.finish();
    emit({ kind: "repaired", number, ...report, durationMs: clock.now() - startedAtMs });
    return true;
  } finally {
    await closeLinks(seams);
    await peers?.closeReconstructor();
  }
}

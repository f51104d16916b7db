/**
 * Hosts the registry in a server by supplying its seams: peer links, disk, network and time.
 */

import type { MemoryBudget } from "@quorate/budget";
import type { MemberClock } from "@quorate/member";
import {
  type RegistryEventSink,
  type RegistryLinks,
  RegistryNode,
  type RegistrySeams,
  type RegistrySettings,
  registryLimitsDefault,
} from "@quorate/registry";
import type { StoreMember } from "@quorate/store-member";
import { backupChunks, importBackup } from "./backup.ts";
import { ConsistentNamespaces } from "./consistent/consistent-namespaces.ts";
import { type JournalSettings, type OpenJournal, openJournal } from "./journal.ts";
import type { RegistryMeters } from "./meters.ts";
import { readSetting } from "./namespace-settings.ts";
import { RegistryApi } from "./registry-api.ts";
import { RegistryMemory } from "./registry-memory.ts";

/** Removals are bounded by their number. If they were charged, deregistering would not make room until they expire. */
const budgetBytesPerRemoval = 1024;

/** The dependencies of a {@link RegistryHost}. */
export type RegistryHostDeps = Pick<RegistrySeams, "clock" | "wallNow" | "random" | "journal" | "prober"> & {
  readonly storeMember: StoreMember;
  readonly clock: MemberClock;
  /** Records that the journal kept. */
  readonly restored?: NonNullable<RegistrySettings["restored"]>;
  /** Default: those of the registry package. */
  readonly settings?: Pick<RegistrySettings, "timing" | "limits">;
  readonly onEvent: RegistryEventSink;
  readonly metrics?: RegistryMeters | undefined;
  /** The budget to which instances are charged. Default: none. */
  readonly budget?: MemoryBudget;
  /** The memory that instances may take even if the budget has less room. Default 0. */
  readonly bytesMin?: number;
  /** Called for each registration that does not fit the budget. */
  readonly onFull?: (reason: string) => void;
};

/** The registry of one server, running. */
export type RegistryHost = {
  readonly api: RegistryApi;
  /** Sends pending changes to the other members and closes the journal. The member must still be running. */
  readonly stop: () => Promise<void>;
};

/** A registry with a journal. `backup` streams the registry section of a snapshot. */
export type JournaledHost = RegistryHost & {
  readonly backup: () => AsyncIterable<Uint8Array>;
  /** Rises when the backup changes. @internal */
  readonly version: () => number;
};

/** The dependencies of {@link openRegistryHost}. */
export type JournaledHostDeps = Omit<RegistryHostDeps, "journal" | "restored"> &
  Pick<JournalSettings, "disk" | "directory" | "onWarning"> & {
    /** Sees the opened journal before the registry does, and returns what the registry writes to. Default: the journal itself. */
    readonly watchJournal?: (file: OpenJournal) => RegistrySeams["journal"];
  };

/** Opens the journal, and adds the registry to a running member. If the journal cannot be synced later, the member fails. */
export async function openRegistryHost(deps: JournaledHostDeps): Promise<JournaledHost> {
  const { disk, directory, onWarning, watchJournal, ...others } = deps;
  const { storeMember, clock, wallNow } = others;
  const file = await openJournal({
    ...{ directory, disk, clock, wallNow, onWarning },
    volume: storeMember.member.diskSpace.volumes.at(-1),
    onFailure: (error) => storeMember.member.fail("the registry's journal could not be synced", error),
  });
  const restored = await importBackup(file, storeMember.member.members(), deps).catch(
    async (error: unknown) => {
      await file.close();
      throw error;
    },
  );
  const journal = watchJournal?.(file) ?? file.journal;
  const { api, stop } = assembleRegistry({ ...others, journal, restored });
  return {
    api,
    backup: () => backupChunks(file, storeMember.member.members(), clock),
    version: () => file.changes(),
    stop: async () => {
      await stop();
      await file.close();
    },
  };
}

/** Adds the registry to a running member. */
export function assembleRegistry({
  storeMember,
  restored,
  settings: given,
  onEvent,
  metrics,
  budget,
  bytesMin = 0,
  onFull = () => undefined,
  ...seams
}: RegistryHostDeps): RegistryHost {
  const { member } = storeMember;
  const request: RegistryLinks["request"] = (peer, bytes, timeoutMs) =>
    storeMember.askNeighbour(peer, bytes, timeoutMs);
  const links: RegistryLinks = {
    self: member.id,
    peers: () => member.members().flatMap(({ id }) => (id === member.id ? [] : [id])),
    nameOf: (id) => member.members().find((known) => known.id === id)?.name || id.toString(16),
    heardAgoMs: (peer) => member.heardAgoMs(peer),
    request: metrics?.counted(request) ?? request,
  };
  const note: RegistryEventSink = (event) => {
    metrics?.note(event);
    onEvent(event);
  };
  const fitting = Math.floor((budget?.shares.totalBytes ?? Number.POSITIVE_INFINITY) / budgetBytesPerRemoval);
  const limits = { removalsMax: Math.min(registryLimitsDefault.removalsMax, fitting), ...given?.limits };
  const settings = { ...given, limits, onEvent: note, ...(restored === undefined ? {} : { restored }) };
  const prober = metrics?.measured(seams.prober) ?? seams.prober;
  const catchUp = (): Promise<void> => consistent.catchUp();
  const { periodicTimers } = member;
  const offersFailing = (namespace: string): boolean =>
    readSetting(storeMember, namespace, "failing") === "offer";
  const node = new RegistryNode(
    { ...seams, prober, links, catchUp, offersFailing, periodicTimers },
    settings,
  );
  const { instancesMax } = { ...registryLimitsDefault, ...limits };
  const memory = budget && new RegistryMemory(node, budget.registry, { instancesMax, bytesMin }, onFull);
  metrics?.attach(node);
  storeMember.serveNeighbours((peer, bytes) => node.answer(peer, bytes));
  const { clock, wallNow } = seams;
  const consistent = new ConsistentNamespaces({ storeMember, clock, wallNow, directory: node.directory });
  return {
    api: new RegistryApi({ storeMember, node, consistent, metrics, memory }),
    stop: async () => {
      consistent.stop();
      await node.stop();
    },
  };
}

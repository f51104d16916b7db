/**
 * Disaster recovery for store members after a permanent loss of quorum: surveys the survivors and creates a one-member
 * cluster from the most recent one. `member/src/cluster/rescue.ts` has the rules.
 */

import {
  better,
  clusterIdOf,
  definiteError,
  type MemberInfo,
  memberIdOf,
  memberLimitsDefault,
  type NewBeginning,
  type RescueReport,
  randomIncarnation,
  rescue,
  type Survey,
  survey,
} from "@quorate/member";
import {
  findRunningMember,
  makeDirectory,
  type NodeSettings,
  readMemberIdentityOn,
  withNewLog,
} from "@quorate/member/node";
import {
  DataDirectory,
  DataPaths,
  DiskError,
  type HostDisk,
  type Identity,
  joinPath,
  LogStore,
  nodeSha256,
} from "@quorate/storage";
import { Store, StoreMachine } from "@quorate/store";
import { beginCluster, floorOf, type Loss, type TokenFloor } from "./begin-cluster.ts";
import { makeNodeStoreHost, type StoreHost } from "./host.ts";
import { checkLogOfRestored } from "./own-log.ts";
import { registryBackupOf, writeRegistryBackup } from "./registry-backup.ts";

/** The directories of a surviving member's data. */
export type SurvivorPlace = {
  readonly dataDir: string;
  /** Where its log is; default: `log` in the data directory. */
  readonly walDir?: string;
};

/** A survivor's data and identity. */
export type StoreSurvey = Survey & {
  readonly identity: Identity;
  /** Null if it was taken out of its cluster. */
  readonly self: MemberInfo | null;
};

/** The identity of the new cluster's member. */
export type NewClusterSettings = {
  /** The new member's name; default: the survivor's. */
  readonly name?: string;
  /** The new cluster's token: another one, so that members of the old cluster stay out. */
  readonly newToken: string;
  /** Keeps the old cluster's ID, as a restored backup does. `newToken` then only gives the member its ID. */
  readonly keepsToken?: boolean;
  /**
   * The new member's data directory; must be empty or missing. A member can start there only when the rescue is
   * complete.
   */
  readonly newDataDir: string;
  /** The new member's peer addresses, as `host:port`. Default: the survivor's. */
  readonly addresses?: readonly string[];
  /**
   * Revisions to skip, as in etcd; any number but 0 also compacts all history. By default the new cluster continues above both the
   * survivor's revision and the time in microseconds, and keeps the history.
   */
  readonly bumpRevision?: number | undefined;
  /** Aborts the rescue between two steps, and removes its partial output. */
  readonly signal?: AbortSignal;
};

/** Settings of {@link rescueStoreMember}. */
export type RescueStoreSettings = SurvivorPlace & NewClusterSettings;

/** The result of rescuing a store member. `revision` is that of the data, after any `bumpRevision`. */
export type StoreRescueReport = RescueReport & { readonly self: MemberInfo; readonly revision: number };

/** The survey of one directory: a survivor's data, or why they cannot be used. */
export type FoundSurvivor = SurvivorPlace & {
  readonly found: StoreSurvey | null;
  /** Null if the data are good. */
  readonly damage: Error | null;
};

/** Settings of {@link rescueSurvivors}. */
export type RescueSurvivorsSettings = NewClusterSettings & {
  readonly places: readonly SurvivorPlace[];
  /** Called with all survivors and the best one. If it throws, the rescue is aborted and leaves nothing behind. */
  readonly confirm: (all: readonly FoundSurvivor[], best: StoreSurvey) => Promise<void>;
};

/** Where a survivor's new cluster begins. */
type Successor = Omit<NewBeginning, "amendState"> & {
  readonly floor: TokenFloor;
  /** Default `any-writes`. */
  readonly loss?: Loss;
  /** For how long no lease has been renewed. Default 0. */
  readonly idleSeconds?: number;
};

/**
 * Inspects the data of a stopped member without changing them.
 * @throws MemberError `invalid` if there are none; StorageError, `locked` if the member is running; StoreError
 */
export async function surveyStoreMember(place: SurvivorPlace): Promise<StoreSurvey> {
  return surveyStoreMemberOn(makeNodeStoreHost(), place);
}

/** {@link surveyStoreMember} on the given host. */
export async function surveyStoreMemberOn(host: StoreHost, place: SurvivorPlace): Promise<StoreSurvey> {
  return withSurvivor(host, place, (identity, log) => surveyOpen(host, place, identity, log));
}

/** The addresses of the survivor's former peers that respond, where a majority may still be running. */
export async function answeringMembers(
  found: StoreSurvey,
): Promise<readonly { readonly name: string; readonly address: string }[]> {
  return answeringMembersOn(makeNodeStoreHost(), found);
}

/** {@link answeringMembers} on the given host. */
export async function answeringMembersOn(
  host: StoreHost,
  found: StoreSurvey,
): Promise<readonly { readonly name: string; readonly address: string }[]> {
  const { members, identity } = found;
  const others = members.filter(({ id }) => id !== identity.memberId);
  const places = others.flatMap(({ name, addresses }) => addresses.map((address) => ({ name, address })));
  const running = await findPredecessors(
    host,
    identity.clusterId,
    places.map(({ address }) => address),
  );
  return places.filter(({ address }) => running.includes(address));
}

/** Those of the peer addresses at which `findRunningMember` finds one, for a caller without an ID or credentials. @internal */
export async function findPredecessors(
  host: StoreHost,
  clusterId: bigint,
  addresses: readonly string[],
): Promise<readonly string[]> {
  const stranger = { clusterId, memberId: 1 + host.random.below(2 ** 48) };
  const found = await Promise.all(
    addresses.map((address) => findRunningMember(host, {}, stranger, [address])),
  );
  return addresses.filter((_address, at) => found[at] !== null);
}

/**
 * Creates a one-member cluster from a surviving member's data, which are left unchanged. Afterwards start the member
 * with the new directory and token, and add the others to it with empty directories.
 * @throws MemberError `refused`, `invalid`; StorageError, StoreError: then there is no new directory
 */
export async function rescueStoreMember(settings: RescueStoreSettings): Promise<StoreRescueReport> {
  return rescueStoreMemberOn(makeNodeStoreHost(), settings);
}

/** {@link rescueStoreMember} on the given host. */
export async function rescueStoreMemberOn(
  host: StoreHost,
  settings: RescueStoreSettings,
): Promise<StoreRescueReport> {
  const { disk } = host;
  return makeDirectory(disk, settings.newDataDir, async (draftDir) => {
    const { stateDir, stateFile } = pathsOf(draftDir);
    await disk.createDirectory(stateDir);
    return withSurvivor(host, settings, async (identity, log) => {
      await disk.copyFile(pathsOf(settings.dataDir).stateFile, stateFile);
      return build(host, draftDir, settings, identity, log);
    });
  });
}

/**
 * Rescues from the best of several survivors. Each is copied before it is read, so that not even a repair modifies what
 * may be the last copy. At most two copies exist at a time, in the new directory.
 * @throws as {@link rescueStoreMember}; MemberError `invalid` if none is good, or they are of several clusters
 */
export async function rescueSurvivors(settings: RescueSurvivorsSettings): Promise<StoreRescueReport> {
  return rescueSurvivorsOn(makeNodeStoreHost(), settings);
}

/** {@link rescueSurvivors} on the given host. */
export async function rescueSurvivorsOn(
  host: StoreHost,
  settings: RescueSurvivorsSettings,
): Promise<StoreRescueReport> {
  const { disk } = host;
  return makeDirectory(disk, settings.newDataDir, async (draftDir) => {
    const all: FoundSurvivor[] = [];
    let best: { readonly found: StoreSurvey; readonly copyDir: string; readonly dataDir: string } | null =
      null;
    for (const [number, place] of settings.places.entries()) {
      settings.signal?.throwIfAborted();
      const copyDir = joinPath(draftDir, `copy-${number}`);
      try {
        await checkLogOfRestored(host, new DataDirectory(disk, place));
        await copySurvivor(disk, place, copyDir);
        const found = await surveyStoreMemberOn(host, { dataDir: copyDir });
        all.push({ ...place, found, damage: null });
        const former: typeof best = best;
        checkSameCluster(former?.found ?? found, found, place);
        if (former === null || better(former.found, found) === found)
          best = { found, copyDir, dataDir: place.dataDir };
        if (former !== null) await disk.removeTree(best === former ? copyDir : former.copyDir);
      } catch (error) {
        if (!isDamage(error)) throw error;
        const text = error.message
          .replaceAll(pathsOf(copyDir).logDir, logOf(place))
          .replaceAll(copyDir, place.dataDir);
        all.push({ ...place, found: null, damage: new Error(text, { cause: error }) });
        await disk.removeTree(copyDir);
      }
    }
    if (best === null) {
      const reasons = all.map(({ dataDir, damage }) => `${dataDir}: ${damage?.message}`).join("; ");
      throw definiteError("invalid", `no directory has data that can be used: ${reasons}`);
    }
    const { copyDir, found, dataDir } = best;
    await settings.confirm(all, found);
    await disk.rename(pathsOf(copyDir).stateDir, pathsOf(draftDir).stateDir);
    return withSurvivor(host, { dataDir: copyDir }, (identity, log) =>
      build(host, draftDir, { ...settings, dataDir }, identity, log),
    );
  });
}

/**
 * Creates a one-member cluster in place, in a member's own directory: the member and cluster IDs are kept, and all
 * other members are removed permanently. Returns null if there are no data or it was already done: a flag left in the
 * configuration must not remove members that were added since. {@link allowNewCluster} lets it be done again.
 *
 * `bumpRevision` is as in {@link NewClusterSettings}.
 * @throws MemberError `refused` if another member responds; StorageError, StoreError
 */
export async function forceNewCluster(
  place: SurvivorPlace & Pick<NewClusterSettings, "bumpRevision">,
): Promise<StoreRescueReport | null> {
  return forceNewClusterOn(makeNodeStoreHost(), place);
}

/** {@link forceNewCluster} on the given host. */
export async function forceNewClusterOn(
  host: StoreHost,
  place: SurvivorPlace & Pick<NewClusterSettings, "bumpRevision">,
  access: Pick<NodeSettings, "tls" | "secret" | "insecure" | "advertise"> & {
    readonly join?: readonly string[];
  } = {},
): Promise<StoreRescueReport | null> {
  const { disk } = host;
  const hasData = (await readMemberIdentityOn(disk, logOf(place))) !== null;
  const { forcedMark } = new DataDirectory(disk, place);
  if (!hasData || (await forcedMark.isSet())) return null;
  const report = await withSurvivor(host, place, async (identity, log) => {
    const found = await surveyOpen(host, place, identity, log);
    const others = found.members.filter(({ id }) => id !== identity.memberId);
    const running = await findRunningMember(
      host,
      access,
      identity,
      others.flatMap(({ addresses }) => addresses),
    );
    if (running !== null) {
      const name =
        others.find(({ addresses }) => addresses.includes(running))?.name ??
        "found through the names to join";
      throw definiteError(
        "refused",
        `cannot force a new cluster while another member may be running: there is a response from ${running} (${name}). If a majority is running, start this member normally; otherwise stop the others first`,
      );
    }
    const floor = floorOf(place.bumpRevision);
    return rescueInPlace(host, place, log, found, {
      birth: randomIncarnation(host.random),
      former: null,
      floor,
    });
  });
  await forcedMark.set("A forced start has made this member a new cluster");
  return report;
}

/**
 * Like {@link forceNewCluster}, for a caller that has excluded the other members, and has chosen where the new cluster begins.
 * @internal
 */
export function continueAlone(
  host: StoreHost,
  place: SurvivorPlace,
  successor: Successor,
): Promise<StoreRescueReport> {
  return withSurvivor(host, place, async (identity, log) =>
    rescueInPlace(host, place, log, await surveyOpen(host, place, identity, log), successor),
  );
}

/** {@link continueAlone} for the best survivor of temporary voters that have been gone for `goneMs`. Resolves to the new revision. */
export function continueAsSurvivor(host: StoreHost, place: SurvivorPlace, goneMs: number): Promise<number> {
  return withSurvivor(host, place, async (identity, log) => {
    const found = await surveyOpen(host, place, identity, log);
    const continuedAtMs = Math.floor(host.wallNow());
    // Of two clusters, the later one has the higher incarnation, even if a clock is slow.
    const incarnation =
      Math.max(continuedAtMs * 1000, found.clusterIncarnation ?? 0) + 1 + host.random.below(1000);
    const { revision } = await rescueInPlace(host, place, log, found, {
      ...{ birth: incarnation, former: null, continuedAtMs },
      floor: { ceiling: incarnation, skip: Math.floor(goneMs) * 100 },
      // Voters that were only cut off may have renewed leases for the rest of that time.
      idleSeconds: Math.floor((3 * goneMs) / 7000),
    });
    return revision;
  });
}

async function rescueInPlace(
  host: StoreHost,
  place: SurvivorPlace,
  log: LogStore,
  { self }: StoreSurvey,
  successor: Successor,
): Promise<StoreRescueReport> {
  if (self === null)
    throw definiteError(
      "refused",
      "this member was removed from its cluster: use the data of another member",
    );
  return withMachine(host, place.dataDir, async (machine, store) => {
    const beginning = beginningOf(store, successor);
    const made = await rescue(log, log, machine, self, memberLimitsDefault.sessionsMax, beginning);
    await new DataDirectory(host.disk, place).clearVerdicts();
    return { ...made, self, revision: beginning.revision() };
  });
}

/** A member was started without the order for a new cluster: the next such order counts. */
export async function allowNewCluster(dataDir: string): Promise<void> {
  return allowNewClusterOn(makeNodeStoreHost(), dataDir);
}

/** {@link allowNewCluster} on the given host. */
export async function allowNewClusterOn(host: StoreHost, dataDir: string): Promise<void> {
  const { forcedMark } = new DataDirectory(host.disk, { dataDir });
  if (await forcedMark.isSet()) await forcedMark.clear();
}

/** Opens a survivor's log for as long as `use` takes. */
async function withSurvivor<Value>(
  host: StoreHost,
  place: SurvivorPlace,
  use: (identity: Identity, log: LogStore) => Promise<Value>,
): Promise<Value> {
  const logDir = logOf(place);
  const identity = await readMemberIdentityOn(host.disk, logDir);
  if (identity === null)
    throw definiteError("invalid", `${logDir} contains no member log: there is nothing to rescue`);
  await checkLogOfRestored(host, new DataDirectory(host.disk, place));
  const log = await LogStore.open(host.disk, logDir, { ...host.logOptions, identity });
  try {
    return await use(identity, log);
  } finally {
    await log.close();
  }
}

async function surveyOpen(
  host: StoreHost,
  place: SurvivorPlace,
  identity: Identity,
  log: LogStore,
): Promise<StoreSurvey> {
  // The survivor's own directory must stay as it is, also if an earlier release wrote it.
  const found = await withMachine(host, place.dataDir, (machine) => survey(log, machine), {
    skipsMigration: true,
  });
  return { ...found, identity, self: found.members.find(({ id }) => id === identity.memberId) ?? null };
}

/** Makes the log, from a state that is in the draft already. */
async function build(
  host: StoreHost,
  draftDir: string,
  {
    newToken,
    keepsToken = false,
    name: givenName,
    addresses: givenAddresses,
    bumpRevision: bump,
    signal,
    dataDir,
  }: RescueStoreSettings,
  { clusterId: former, memberId }: Identity,
  source: LogStore,
): Promise<StoreRescueReport> {
  if (clusterIdOf(newToken) === former) {
    throw definiteError(
      "refused",
      `the token "${newToken}" is the old cluster's: with it, former members could reconnect with conflicting data; choose another`,
    );
  }
  signal?.throwIfAborted();
  return withMachine(host, draftDir, async (machine, store) => {
    const { members } = await survey(source, machine);
    const known = members.find(({ id }) => id === memberId);
    const name = givenName ?? known?.name ?? "";
    const addresses = givenAddresses ?? known?.addresses ?? [];
    if (name === "" || addresses.length === 0)
      throw definiteError("invalid", "the survivor does not know its own name and address: give both");
    const self = { id: memberIdOf(newToken, name), name, addresses };
    const identity = { clusterId: keepsToken ? former : clusterIdOf(newToken), memberId: self.id };
    await writeRegistryBackup(
      host.disk,
      draftDir,
      registryBackupOf(host.disk, dataDir, [{ id: memberId, name }]),
    );
    const floor = floorOf(bump);
    const beginning = beginningOf(store, {
      birth: randomIncarnation(host.random),
      former: keepsToken ? null : former,
      floor,
    });
    const made = await withNewLog(host, pathsOf(draftDir).logDir, identity, (target) =>
      rescue(source, target, machine, self, memberLimitsDefault.sessionsMax, beginning),
    );
    signal?.throwIfAborted();
    return { ...made, self: { clientUrls: [], awaitsVote: false, ...self }, revision: beginning.revision() };
  });
}

function beginningOf(
  store: Store,
  { floor, loss, idleSeconds = 0, ...beginning }: Successor,
): NewBeginning & { readonly revision: () => number } {
  let revision = 0;
  const amendState = (): void => {
    revision = beginCluster(store, floor, loss);
    if (idleSeconds > 0) store.ageLeases(idleSeconds);
  };
  return { ...beginning, amendState, revision: () => revision };
}

async function withMachine<Value>(
  host: StoreHost,
  dataDir: string,
  use: (machine: StoreMachine, store: Store) => Promise<Value>,
  { skipsMigration = false } = {},
): Promise<Value> {
  const backend = await host.openBackend({ path: pathsOf(dataDir).stateFile });
  try {
    const store = new Store({ backend, sha256: nodeSha256, skipsMigration });
    return await use(new StoreMachine(store), store);
  } finally {
    await backend.close();
  }
}

/** Copies the log and the state, while a lock keeps the member from starting. */
async function copySurvivor(disk: HostDisk, place: SurvivorPlace, copyDir: string): Promise<void> {
  const logDir = logOf(place);
  if ((await readMemberIdentityOn(disk, logDir)) === null)
    throw definiteError("invalid", `${logDir} contains no member log: there is nothing to rescue`);
  const lock = await disk.lockToRead(logDir);
  try {
    await disk.createDirectory(pathsOf(copyDir).logDir);
    for (const name of await disk.list(logDir))
      await disk.copyFile(joinPath(logDir, name), joinPath(pathsOf(copyDir).logDir, name));
    await disk.createDirectory(pathsOf(copyDir).stateDir);
    await disk.copyFile(pathsOf(place.dataDir).stateFile, pathsOf(copyDir).stateFile);
  } finally {
    await lock.release();
  }
}

function checkSameCluster(one: StoreSurvey, other: StoreSurvey, { dataDir }: SurvivorPlace): void {
  if (one.identity.clusterId === other.identity.clusterId) {
    if (one.clusterIncarnation === other.clusterIncarnation) return;
    throw definiteError(
      "refused",
      `${dataDir} belongs to another cluster with the same token, or is from the other side of a restore or of --force-new-cluster: give directories of one cluster`,
    );
  }
  throw definiteError(
    "refused",
    `${dataDir} is of cluster ${other.identity.clusterId.toString(16)}, the others are of ${one.identity.clusterId.toString(16)}: give directories of one cluster`,
  );
}

/** Whether an error concerns only one directory. A full disk, for example, concerns all of them. */
function isDamage(error: unknown): error is Error {
  if (error instanceof DiskError) return error.code === "not-found";
  if (!(error instanceof Error) || !("code" in error)) return false;
  return ["corrupt", "format", "version", "invalid", "wiped"].includes(String(error.code));
}

function pathsOf(dataDir: string): DataPaths {
  return new DataPaths({ dataDir });
}

function logOf(place: SurvivorPlace): string {
  return new DataPaths(place).logDir;
}

/**
 * The entry point `@quorate/member/node`: members on Node, with real disks, sockets and time.
 */

import { describeMiswrittenOption, isCausedBy } from "@quorate/foundation";
import { isLoopbackAddress } from "@quorate/foundation/loopback";
import { conflictOf } from "@quorate/foundation/machine-conflict";
import { definiteError } from "@quorate/foundation/member-error";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import type { StateMachine } from "@quorate/foundation/state-machine";
import type { NodeId } from "@quorate/raft";
import { DataDirectory, LogStore, NodeDisk, Volume } from "@quorate/storage";
import {
  Inquirer,
  type InquirerOptions,
  isAnyPort,
  makeNodeClock,
  nodeRandom,
  parseListenAddress,
  TcpTransport,
  type TransportEvent,
  tcpLimitsDefault,
} from "@quorate/transport";
import { checkAnyPort, type PortUse, recordChosenPort } from "./any-port.ts";
import { assembleMember, type MemberSeams, peerSpecs } from "./assemble.ts";
import { randomIncarnation } from "./cluster/bootstrap.ts";
import { type Inquired, type LookedUp, type LookUpQuestion, lookUp } from "./cluster/look-up.ts";
import { type RescueReport, rescue } from "./cluster/rescue.ts";
import { type Host, makeNodeHost } from "./host.ts";
import { IdentityGuard } from "./identity/identity-guard.ts";
import { clusterIdOf, memberIdOf } from "./ids.ts";
import type { LifeCycle } from "./life-cycle/life-cycle.ts";
import { LinkErrors } from "./loop/link-errors.ts";
import type { Member } from "./member.ts";
import { type NodeSettings, nodeSettingNames, type StartSettings, type TlsFiles } from "./node-settings.ts";
import { memberLimitsDefault } from "./options.ts";
import { checkPeerCredentials, linkSecurityOf } from "./peer-credentials.ts";
import { newcomerId, openDiscovery, ownAddresses } from "./peer-discovery/node-discovery.ts";
import { readForming } from "./peer-discovery/settings.ts";
import { placeOfState } from "./repair/repairable-state.ts";
import { checkedMachine } from "./replica/checked-machine.ts";
import { withRescueLogs } from "./rescue-logs.ts";
import { makeLifeCycle, Start, type StartPlan } from "./start.ts";
import { withStartSignal } from "./start-signal.ts";
import { ownId, readIntactIdentity, readMemberIdentity, readMemberIdentityOn } from "./stored-identity.ts";
import { resolveTiming, tickMs } from "./timing.ts";

/** The check of Node's version, and durable operations on files that are kept beside a member's log. */
export { NodeDisk, renameFile, syncDirectory, Volume } from "@quorate/storage";
/** Node's clock and random source, and certificate handling, for servers that apply the same rules to clients. */
export {
  type CertificateEnd,
  type Credentials,
  isWildcard,
  makeNodeClock,
  nodeRandom,
  type Sockets,
} from "@quorate/transport";
export { checkFree, makeDirectory, withNewLog } from "./new-directory.ts";
export { findRunningMember, openDiscovery } from "./peer-discovery/node-discovery.ts";
export { followOwnHost, waitForOwnHost } from "./peer-discovery/own-host.ts";
export { rosterOf } from "./replica/roster.ts";
export { peekRoster, storedRoster } from "./replica/stored-roster.ts";
export type { StartHooks, StartPlan } from "./start.ts";
export type { NodeSettings, StartSettings, TlsFiles };
export {
  checkPeerCredentials,
  type Host,
  makeNodeHost,
  nodeSettingNames,
  peerSpecs,
  readIntactIdentity,
  readMemberIdentity,
  readMemberIdentityOn,
  recordChosenPort,
};

/** Starts a member that replicates a `StateMachine`, or restarts one from its data. @internal */
export async function startStateMachine<Result>(
  host: Host,
  settings: StartSettings<Result>,
): Promise<Member<Result>> {
  warnOfUnknownOptions<StartSettings<Result>>("startMember", settings, {
    ...nodeSettingNames,
    stateMachine: true,
    log: true,
  });
  checkPeerCredentials(settings);
  const { durable = null, machineIdentity } = settings.stateMachine;
  const directory = logOnly(host, settings);
  await checkMachineOf(directory, machineIdentity);
  const state = durable && { isDamage: () => false, place: async () => placeOfState(durable) };
  const member = await startFromDirectory(
    host,
    { ...settings, machineIdentity },
    {
      directory,
      state,
      open: assembleMember<Result>,
    },
  );
  if (machineIdentity !== undefined) await recordMachine(directory, machineIdentity, member);
  member.finishesCommands = true;
  if (settings.exitOnFailure ?? true) exitWith(member);
  await recordChosenPort(member);
  return member;
}

/** @throws MemberError `invalid` for a path or an address with quotes or a line break @internal */
export function checkPlaces(settings: object): void {
  const miswritten = describeMiswrittenOption(settings);
  if (miswritten !== null) throw definiteError("invalid", miswritten);
}

/** Records whose data the directory holds. Stops `owner` on failure. @internal */
export function recordMachine(
  directory: DataDirectory,
  identity: string,
  owner: { stop(): Promise<void> },
): Promise<void> {
  return directory.writeMachine(identity).catch(async (error: unknown) => {
    await owner.stop();
    throw error;
  });
}

/** @throws MemberError `wrong-cluster` if the directory holds the data of another machine @internal */
export async function checkMachineOf(directory: DataDirectory, identity: string | undefined): Promise<void> {
  const conflict = identity && conflictOf(identity, (await directory.readMachine()) ?? "");
  if (conflict)
    throw definiteError(
      "wrong-cluster",
      `${directory.paths.dataDir} holds the data of ${conflict}; give each machine its own dataDir, or change a machine with upgrade()`,
    );
}

/**
 * Takes the steps of the life cycle until the member runs; `startTimeoutMs` covers them all.
 * @internal
 */
export function startFromDirectory<Settings extends NodeSettings, Started>(
  host: Host,
  settings: Settings,
  plan: StartPlan<Settings, Started>,
): Promise<Started> {
  return withStartSignal(host.clock, settings, (signal) => {
    const autopilot = { startTimeoutMs: settings.startTimeoutMs, ...settings.autopilot };
    const limited = {
      ...settings,
      autopilot,
      dataDir: plan.directory.paths.logDir,
      signal,
      startTimeoutMs: undefined,
    };
    return new Start<Settings, Started>(host, limited, plan, (one, life) => openSeams(host, one, life)).run();
  });
}

function logOnly({ disk }: Pick<Host, "disk">, { dataDir }: Pick<NodeSettings, "dataDir">): DataDirectory {
  return new DataDirectory(disk, { dataDir, walDir: dataDir });
}

/** Opens Node's seams for a member: it listens, but nothing is read or written yet. @throws MemberError, TransportError */
export async function openNodeSeams(settings: NodeSettings): Promise<MemberSeams> {
  return openNodeSeamsOn(makeNodeHost(), settings);
}

/** A peer is suspect after an election timeout of silence, so a longer timeout needs fewer pings. */
function pingIntervalMs({ profile = "default", timing, linkLimits }: NodeSettings): number {
  const { heartbeatMs, silenceMs } = { ...tcpLimitsDefault, ...linkLimits };
  const electionMs = resolveTiming(profile, timing).electionTicks * tickMs;
  return Math.max(heartbeatMs, Math.floor(Math.min(electionMs / 3, silenceMs / 4)));
}

/** {@link openNodeSeams} on the given host. */
export async function openNodeSeamsOn(host: Host, settings: NodeSettings): Promise<MemberSeams> {
  const life = makeLifeCycle(host, settings, logOnly(host, settings));
  life.noteContents({ verdict: (await life.directory.read()).verdict });
  return openSeams(host, settings, life);
}

async function openSeams(host: Host, settings: NodeSettings, life: LifeCycle): Promise<MemberSeams> {
  const { directory } = life;
  const { sockets, disk, clock, wallNow, random } = host;
  const token = settings.token ?? "quorate";
  const forming = readForming(settings, life.recovery !== null);
  const memberId =
    forming === null
      ? await ownId(disk, settings, token)
      : (settings.id ??
        (await readMemberIdentityOn(disk, settings.dataDir))?.memberId ??
        (await newcomerId(host, directory)));
  const clusterId = settings.clusterId ?? clusterIdOf(token);
  const wanted =
    forming === null
      ? staticAddresses(settings, memberId)
      : { ...(await ownAddresses(host, settings, forming)), others: [] };
  checkAnyPort({ ...wanted, namesToJoin: forming?.names ?? [] });
  const security = linkSecurityOf(settings);
  const linkErrors = new LinkErrors();
  const isNew =
    forming !== null &&
    settings.id === undefined &&
    (await readIntactIdentity(disk, settings.dataDir)) === null;
  const reportEvent = (event: TransportEvent): void => {
    linkErrors.note(event);
    settings.onEvent?.({ source: "transport", event });
    settings.tracer?.note({ source: "transport", event });
  };
  let guard: IdentityGuard | null = null;
  const { machineIdentity: identity } = settings;
  const transport = await TcpTransport.listen({
    clusterId,
    ...(identity && { machine: { identity, conflictWith: (other: string) => conflictOf(identity, other) } }),
    self: memberId,
    incarnation: random.below(Number.MAX_SAFE_INTEGER),
    listen: parseListenAddress(wanted.listen),
    advertise: wanted.advertised,
    sockets,
    clock,
    wallNow,
    random,
    ...security,
    followsMoves: forming !== null,
    limits: {
      heartbeatMs: pingIntervalMs(settings),
      ...(forming === null ? {} : pollingLimits),
      ...(life.settings.isTemporary && { handshakeTimeoutMs: temporaryHandshakeMs }),
      ...settings.linkLimits,
    },
    onTunnel: forming?.replica && ((socket, keep) => forming.replica?.serve(socket, keep)),
    isExpected: (peer, addresses) => guard?.isExpected(peer, addresses) ?? false,
    onEvent: (event) => {
      if (!guard?.take(event)) reportEvent(event);
      else if (event.kind !== "refused-by-peer") linkErrors.note(event);
    },
  });
  forming?.replica?.onListening?.(transport.advertised);
  const logPlace = LogStore.place(disk, settings.dataDir, {
    ...((settings.replica !== undefined || forming?.placement.isTemporary === true) && {
      segmentBytes: replicaSegmentBytes,
    }),
    ...host.logOptions,
    identity: { clusterId, memberId },
    volume: Volume.of(disk, settings.dataDir),
    now: () => clock.now(),
    events: (event) => settings.onEvent?.({ source: "storage", event }),
    ...(settings.segmentBytes === undefined ? {} : { segmentBytes: settings.segmentBytes }),
  });
  const { advertised } = transport;
  const discovery = openDiscovery(host, { ...settings, advertise: advertised }, forming?.names ?? [], {
    clusterId,
    memberId,
  });
  discovery.mention(life.pollers);
  guard = new IdentityGuard({
    ...{ id: memberId, name: settings.name, life, transport, discovery, clock, wallNow },
    isNew: isNew || settings.origin !== undefined,
    expectsOthers: (forming?.placement.expect ?? 0) > 1,
    configuredPeers:
      wanted.others.length === 0
        ? []
        : peerSpecs(settings.peers)
            .flatMap(({ addresses }) => addresses)
            .filter((address) => !advertised.includes(address)),
    emit: (event) => settings.onEvent?.({ source: "member", event }),
    onRemoved: reportEvent,
  });
  const links = {
    transport,
    guard,
    troubles: linkErrors,
    advertised,
    isPortChosen: isAnyPort(wanted.listen),
  };
  const seams: MemberSeams = {
    id: memberId,
    clock,
    wallNow,
    random,
    logPlace,
    ...links,
    life,
    isolationMark: directory.isolationMark,
    inquire: (address, question) => inquireOnce(host, { clusterId, ...security }, address, question),
  };
  if (forming === null) return seams;
  const self = {
    id: memberId,
    name: settings.name,
    addresses: advertised,
    get placement() {
      return forming.replica === undefined ? forming.placement : { ...forming.placement, ...discovery.marks };
    },
  };
  const joinsLoopback = forming.names.every(isLoopbackAddress);
  return { ...seams, forming: { ...forming, discovery, self, joinsLoopback, record: directory.joinRecord } };
}

/** Segments are allocated ahead, and a replica's directory is often small, or in memory. */
const replicaSegmentBytes = 8 * 1024 * 1024;

/** A replica connects while its application starts, and takes most of the CPU time. */
const temporaryHandshakeMs = 2000;

/** Every node polls every other one while a cluster forms. */
const pollingLimits = { inquiriesMax: 32, inquiriesPerSecondMax: 200 };

function staticAddresses(
  { peers, name, listen, advertise }: NodeSettings,
  memberId: NodeId,
): Omit<PortUse, "namesToJoin"> {
  const specs = peerSpecs(peers);
  const own = specs.find((peer) => (peer.id === undefined ? peer.name === name : peer.id === memberId));
  const address = listen ?? own?.addresses[0];
  if (address === undefined)
    throw definiteError("invalid", `there is no address to listen on: give listen, or name ${name} in peers`);
  const others = specs.filter((peer) => peer !== own).map((peer) => peer.name || peer.addresses.join());
  return { listen: address, advertised: advertise ?? own?.addresses ?? [address], others };
}

/** Sends an anonymous inquiry to an address. This is rare, so the certificates are read each time. */
async function inquireOnce(
  { sockets, clock, wallNow }: Host,
  access: Pick<InquirerOptions, "clusterId" | "tls" | "secret" | "insecure">,
  address: string,
  question: Uint8Array,
): Promise<Inquired> {
  const inquirer = await Inquirer.open({ ...access, sockets, clock, wallNow });
  try {
    const answer = await inquirer.ask(address, question);
    return answer.ok
      ? answer
      : { ok: false, isOtherCluster: answer.cause === "wrongCluster", text: answer.text };
  } finally {
    inquirer.close();
  }
}

/** Exits the process when the member fails. */
export function exitWith(member: Pick<Member<unknown>, "name" | "failed">): void {
  void member.failed.then((error) => {
    process.stderr.write(`quorate: member ${member.name} failed: ${error.message}\n`);
    process.exit(70);
  });
}

/** Settings of {@link lookUpMember}. */
export type LookUpSettings = Pick<LookUpQuestion, "addresses" | "self" | "onWaiting" | "signal"> & {
  /** Default `quorate`. */
  readonly token?: string;
  /** The cluster's ID, for a caller that does not know the token. Default: derived from the token. */
  readonly clusterId?: bigint;
  /** The same TLS files as for the peer links. */
  readonly tls?: TlsFiles;
  /** The members' shared secret, if they use one. */
  readonly secret?: string | readonly string[];
  /** With `secret`, also asks members that have none. Default false. */
  readonly insecure?: boolean;
  /** How long to keep retrying. Default 10 s. */
  readonly timeoutMs?: number;
};

/**
 * Looks up this member's ID in a running cluster by the addresses with which it was added. Then call `startMember({ id,
 * peers: members, join: true, … })`.
 * @throws MemberError `member-not-found`, `wrong-cluster`, `unreachable`, `invalid`; TransportError `config`
 */
export async function lookUpMember(settings: LookUpSettings): Promise<LookedUp> {
  // No socket is open between two attempts, so the timers must keep the process alive.
  return lookUpMemberOn({ ...makeNodeHost(), clock: makeNodeClock({ keepsAlive: true }) }, settings);
}

/** {@link lookUpMember} on the given host. */
export async function lookUpMemberOn(host: Host, settings: LookUpSettings): Promise<LookedUp> {
  const { sockets, clock, wallNow } = host;
  const inquirer = await Inquirer.open({
    clusterId: settings.clusterId ?? clusterIdOf(settings.token ?? "quorate"),
    ...linkSecurityOf(settings),
    sockets,
    clock,
    wallNow,
  });
  try {
    return await lookUp({
      signal: settings.signal,
      addresses: settings.addresses,
      self: settings.self,
      timeoutMs: settings.timeoutMs ?? 10_000,
      clock,
      ask: async (address, question) => {
        const answer = await inquirer.ask(address, question);
        if (answer.ok) return answer;
        return { ok: false, isOtherCluster: answer.cause === "wrongCluster", text: answer.text };
      },
      ...(settings.onWaiting === undefined ? {} : { onWaiting: settings.onWaiting }),
    });
  } finally {
    inquirer.close();
  }
}

/** Settings of `rescueMember`. */
export type RescueSettings<Result> = {
  readonly name: string;
  /** The old cluster's token; default `quorate`. */
  readonly token?: string;
  /** The new cluster's token. It must differ from the old one, to keep the old members out. */
  readonly newToken: string;
  /** The survivor's data directory, which is not modified. */
  readonly dataDir: string;
  /** The new member's data directory; must not exist, or be empty. A rescue that fails leaves it empty. */
  readonly newDataDir: string;
  /** The new member's peer address. */
  readonly address: string;
  /** A fresh state machine of the kind that the cluster runs. A durable one is opened on a copy of the survivor's state. */
  readonly stateMachine: StateMachine<Result>;
  /** Confirms that a durable machine's files are a copy, which the rescue changes and the new member then uses. Default false. */
  readonly isStateCopy?: boolean;
  readonly sessionsMax?: number;
};

/** Checks the settings that all kinds of rescue share. @throws MemberError `invalid`, `refused` @internal */
export function checkRescue(settings: Pick<RescueSettings<unknown>, "token" | "newToken">): void {
  checkPlaces(settings);
  const { token = "quorate", newToken } = settings;
  if (newToken === token) {
    throw definiteError(
      "refused",
      "the new cluster needs another token: with the old one, former members could reconnect with conflicting data",
    );
  }
}

/** Creates a one-member cluster from a survivor's log; see `cluster/rescue.ts` for the rules. @internal */
export async function rescueStateMachine<Result>(settings: RescueSettings<Result>): Promise<RescueReport> {
  checkRescue(settings);
  const { name, token = "quorate", newToken, dataDir, address, stateMachine } = settings;
  if ((stateMachine.durable?.appliedIndex ?? 0) > 0 && settings.isStateCopy !== true)
    throw definiteError("refused", `a rescue would change this state machine's files; ${copyRemedy}`);
  const disk = new NodeDisk();
  await checkMachineOf(logOnly({ disk }, settings), stateMachine.machineIdentity);
  const former = clusterIdOf(token);
  const memberId = (await readMemberIdentity(dataDir))?.memberId ?? memberIdOf(token, name);
  const identity = { clusterId: clusterIdOf(newToken), memberId: memberIdOf(newToken, name) };
  const self = { id: identity.memberId, name, addresses: [address] };
  const { sessionsMax = memberLimitsDefault.sessionsMax } = settings;
  const beginning = { birth: randomIncarnation(nodeRandom), former };
  return withRescueLogs(disk, settings, { clusterId: former, memberId }, identity, (source, target) =>
    rescue(source, target, checkedMachine(stateMachine), self, sessionsMax, beginning),
  ).catch((error: unknown) => {
    // The remedy for a member that starts would discard what may be the last copy.
    if (!isCausedBy(error, "state-lost")) throw error;
    const problem = "the log does not have all of the state, and the state machine does not have the rest";
    throw definiteError("refused", `${problem}; ${copyRemedy}`);
  });
}

const copyRemedy =
  "copy the stopped survivor's state, open the state machine on that copy, and set isStateCopy: true";

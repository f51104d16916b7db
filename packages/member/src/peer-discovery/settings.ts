/**
 * The settings of a member that discovers its cluster, and their validation.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { isAddress, type Tunnel } from "@quorate/transport";
import { clusterIdOf } from "../ids.ts";
import type { FoundingWindow } from "../life-cycle/founding-window.ts";
import type { InitHandler } from "../life-cycle/init-handler.ts";
import type { ClientWhen, Placement } from "../replica/roster.ts";
import { addressesPolledMax, type Terms, votersMax } from "./messages.ts";

/** The times after which the autopilot acts, in milliseconds. */
export type AutopilotTiming = {
  /** How long a member must be healthy before it gets a vote or the leadership. Default 10 s. */
  readonly stableMs: number;
  /** How long a voter must be unhealthy, or keep restarting, before a standby takes its vote. Default 30 s. */
  readonly deadVoterMs: number;
  /** How long a standby must be silent before it is removed. Default 24 h. */
  readonly deadStandbyMs: number;
  /** See the option of `join()`. @internal */
  readonly recoverAfterMs?: number;
  /** The limit of the whole start, of which founders spend at most half on silent addresses. @internal */
  readonly startTimeoutMs?: number | undefined;
};

/** CoreDNS caches a response for 30 s by default, and a response may be five sevenths of this time old. */
const recoverAfterMsDefault = 42_000;

/** @internal */
export const autopilotTimingDefault: AutopilotTiming = {
  stableMs: 10_000,
  deadVoterMs: 30_000,
  deadStandbyMs: 24 * 3_600_000,
};

/** The settings of a member that finds its cluster by name. They apply if `join` has names. */
export type FormingSettings = {
  /**
   * The number of founders of a new cluster, from 1 to 9, which is also its number of voters, and changes that once all running members agree. `all` is one for each address that
   * `join` stands for. Default 0: this node only joins.
   */
  readonly bootstrapExpect?: number | "all";
  /** A failure domain, such as a rack or an availability zone. Voters are spread over zones. Default: none. */
  readonly zone?: string;
  /** The healthy member with the highest number becomes the leader. Default 0. */
  readonly leaderPriority?: number;
  /** The times after which the autopilot acts while this member is the leader. */
  readonly autopilot?: Partial<AutopilotTiming>;
  /** Set by `join()`. @internal */
  readonly replica?: ReplicaRole | undefined;
  /** Whether this node founds a cluster only on an order. @internal */
  readonly awaitsInit?: boolean | undefined;
  /** The source of such orders. @internal */
  readonly init?: InitHandler | undefined;
  /** While this is open, the node needs no order. @internal */
  readonly foundingWindow?: FoundingWindow | undefined;
  /** Whether a cluster that this node founds begins locked; see `MemberSeams.onFounding`. Also for a static list. @internal */
  readonly foundsLocked?: boolean;
  /** Why this node founds no cluster, with the remedy. It still joins one. Also for a static list. @internal */
  readonly foundingRefusal?: string;
};

/** What distinguishes a replica of an application from a server. @internal */
export type ReplicaRole = {
  /** Whether its data may end with its process. */
  readonly isTemporary: boolean;
  readonly asClient: ClientWhen;
  /** Takes the tunnel of another process. It ends with the member, unless `keep` is called. */
  serve(tunnel: Tunnel, keep: () => void): void;
  /** Whether the application of such a replica has begun to close, and is still ending its work. */
  hasClosingClients?(): boolean;
  /** Whether its own application has called `close()`. Only such a stop waits for a voter that is being replaced. */
  isClosing?(): boolean;
  /**
   * Acts as a client of these members. Resolves to the address of one that has room, or to null if none serves it or the start is
   * aborted.
   */
  actAsClient(
    members: readonly string[],
    openTunnel: (address: string) => Promise<Tunnel | null>,
  ): Promise<string | null>;
  /** The addresses of the members, as far as it knows them as a client. */
  knownMembers(): readonly string[];
  knownTerms?(): Terms | undefined;
  /** Whether an earlier process in this place has left its cluster on the way to a crash, so that a failing replica may have the only copy. */
  readonly hasLeftCopy?: boolean;
  /** Called when the member has found its own address and listens, just before it opens its data. */
  readonly onListening?: (advertised: readonly string[]) => void;
};

export type Forming = {
  readonly names: readonly string[];
  readonly expect: number | "all";
  readonly placement: Placement;
  readonly timing: AutopilotTiming;
  readonly replica: ReplicaRole | undefined;
};

/** With four addresses, these fit into one inquiry. */
const textBytesMax = 100;
export const advertisedMax = 4;

/** The names in the setting `join`; null if it has none, and the member list is static. @internal */
export function namesToJoin(
  join: boolean | string | readonly string[] | undefined,
): readonly string[] | null {
  if (typeof join === "string") return join.split(",").map((name) => name.trim());
  return typeof join === "object" && join !== null ? join : null;
}

/** Null for a static member. @throws MemberError `invalid` */
export function readForming(
  settings: FormingSettings & { readonly name: string; readonly join?: boolean | string | readonly string[] },
  hasArchive = false,
): Forming | null {
  const names = namesToJoin(settings.join);
  const { name, bootstrapExpect: expect = 0, zone = "", leaderPriority = 0 } = settings;
  if (names === null) {
    require(expect === 0 &&
      zone === "" &&
      leaderPriority ===
        0, "bootstrapExpect, zone and leaderPriority need join with the names of the other nodes");
    return null;
  }
  require(names.length > 0 &&
    names.length <= addressesPolledMax, `join must have 1 to ${addressesPolledMax} names`);
  for (const one of names)
    require(isNameToJoin(
      one,
    ), `cannot join ${JSON.stringify(one)}: write HOST, HOST:PORT, [IPv6]:PORT or the name of SRV records, such as _peers._tcp.example.com`);
  require(expect === "all" ||
    (Number.isInteger(expect) &&
      expect >= 0 &&
      expect <=
        votersMax), `bootstrapExpect must be a whole number from 0 to ${votersMax}, not ${JSON.stringify(expect)}`);
  require(Number.isSafeInteger(leaderPriority) &&
    leaderPriority >=
      0, `leaderPriority must be a whole number of at least 0, not ${JSON.stringify(leaderPriority)}`);
  require(isShortText(name) && name !== "", `name must be a text of 1 to ${textBytesMax} bytes`);
  require(isShortText(zone), `zone must be a text of at most ${textBytesMax} bytes`);
  const given = Object.entries(settings.autopilot ?? {}).filter(([, ms]) => ms !== undefined);
  for (const [option, ms] of given)
    require(Number(ms) > 0, `autopilot.${option} must be a positive number, not ${ms}`);
  const timing = { ...autopilotTimingDefault, ...Object.fromEntries(given) };
  const { replica } = settings;
  const { recoverAfterMs = recoverAfterMsDefault } = timing;
  const placement = {
    zone,
    leaderPriority,
    expect: expect === "all" ? 0 : expect,
    ...(replica?.isTemporary === true && { isTemporary: true }),
    ...(replica && { names: hashOfNames(names) }),
    // A successor could not continue the archive.
    ...(replica && !hasArchive && Number.isFinite(recoverAfterMs) && { recoverAfterMs }),
    ...(Number.isFinite(timing.recoverAfterMs) && { trustsName: true }),
  };
  return { names, expect, placement, timing, replica };
}

export function hashOfNames(names: readonly string[]): string {
  return clusterIdOf(names.toSorted().join()).toString(16);
}

/** Whether a text is a host, with or without a port. @internal */
export function isNameToJoin(name: unknown): boolean {
  return typeof name === "string" && !/\s/.test(name) && (isAddress(name) || isAddress(`${name}:1`));
}

function isShortText(text: unknown): boolean {
  return (
    typeof text === "string" && new TextEncoder().encode(JSON.stringify(text)).length - 2 <= textBytesMax
  );
}

function require(holds: boolean, message: string): void {
  if (!holds) throw definiteError("invalid", message);
}

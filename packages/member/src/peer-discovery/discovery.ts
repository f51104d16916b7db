/**
 * Finds the other nodes: resolves the names to join, and polls every address for its status. Nodes also learn addresses
 * from incoming requests and from each other's contacts, so one common name is enough.
 */

import { pause, toError } from "@quorate/foundation";
import { FormatError } from "@quorate/foundation/record-reader";
import type { NodeId } from "@quorate/raft";
import type { InquiryResponse, RefusalCauseName, Tunnel } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import type { Placement } from "../replica/roster.ts";
import { type FoundMember, isUnrelated } from "./affiliation.ts";
import { Congestion } from "./congestion.ts";
import {
  addressesPolledMax,
  decodeStatus,
  encodeMessage,
  type Question,
  type Scope,
  type Status,
} from "./messages.ts";
import { hashOfNames } from "./settings.ts";

/** Returns the `host:port` addresses that a name stands for. `port` applies if the name has none. Rejects if there are none. */
export type ResolveName = (name: string, port: number) => Promise<readonly string[]>;

export type DiscoveryDeps = {
  readonly names: readonly string[];
  readonly port: number;
  readonly self: { readonly id: NodeId; readonly addresses: readonly string[] };
  readonly resolve: ResolveName;
  readonly inquire: (address: string, question: Uint8Array, timeoutMs: number) => Promise<InquiryResponse>;
  readonly openTunnel: (address: string) => Promise<Tunnel | null>;
  readonly close: () => void;
  readonly clock: MemberClock;
  /** A random number, by which this process recognizes its own responses. */
  readonly process: number;
};

/** An address, or a name, that gave no status. */
export type Failure = {
  readonly address: string;
  readonly text: string;
  /** Null unless a process has accepted the connection. */
  readonly cause: RefusalCauseName | "stalled" | "rejected" | null;
  /** See "Admission" in the transport's README. */
  readonly code?: string;
  /** `absent`: the host or the name server reports that nobody is there. `mute`: the connection ended without a byte. */
  readonly sign?: "absent" | "mute" | "name-error" | undefined;
};

/** The last look-up of the names. */
export type Listing = {
  /** When it began, on the monotonic clock. */
  readonly atMs: number;
  /** Empty if it has failed. */
  readonly addresses: readonly string[];
  /** Whether it shows that the names stand for no other address. */
  readonly isComplete: boolean;
  /** Whether the name server has reported that the names have no address at all. */
  readonly isEmpty?: boolean;
};

/** The result of polling every address once. */
export type Poll = {
  /** When it began, on the monotonic clock. */
  readonly atMs: number;
  readonly listing: Listing;
  /** Every result, by address. */
  readonly responses: ReadonlyMap<string, Status | Failure>;
  /** The other nodes, by the address at which each responded. */
  readonly statuses: ReadonlyMap<string, Status>;
  /** The same for nodes of other clusters. Their contacts are not followed. */
  readonly foreign: ReadonlyMap<string, Status>;
  readonly scope: Scope;
  readonly failures: readonly Failure[];
  /** For each address that the names stand for, the node that responded there, or null. A name without addresses counts as one. */
  readonly named: readonly (NodeId | null)[];
  /** Those addresses and names, in the same order. */
  readonly listed: readonly string[];
  /** Whether a name may stand for more addresses than the name server has returned. */
  readonly mayBeTruncated: boolean;
};

export type PollOptions = {
  /** This node's cluster incarnation, if it has one. */
  readonly incarnation?: number | null;
  /** Whether a node belongs to another cluster. Default: whether its names to join are unrelated. */
  readonly isForeign?: (own: Scope, status: Status) => boolean;
  /** Receives each response as it arrives. */
  readonly onStatus?: (status: Status) => void;
  /** Whether a poll of many addresses may end at the first member of its cluster that has a leader. */
  readonly needsOneMember?: boolean;
  /** Ends the pauses that such a poll makes during congestion. */
  readonly signal?: AbortSignal | undefined;
};

/** How long a node may take to respond to one request. */
export const statusTimeoutMs = 1000;
/** More addresses than this are polled a few at a time: each costs a TLS handshake, and all nodes may poll each other at once. */
const parallelAddressesMax = 16;
const turnsInParallel = 4;
/** The mean pause after each request during congestion. */
const backOffMs = 4000;
/** Longer than the leader needs for a membership change, and shorter than the time after which a member drops the inquiry. */
const joinTimeoutMs = 3000;
const resolveEveryMs = 1000;
/** A complete result that has taken less than this is of more use than a later, partial one. */
const slowListingMs = 4000;
/** How long a poll waits for the name server before it uses the previous addresses. */
const resolvePatienceMs = 200;
/** How long an address that no name stands for is polled after it was last mentioned. */
const forgetAfterMs = 10_000;
/** How long an address counts as one of the deployment's after a name last stood for it. */
const listedForMs = 120_000;
/** Route 53, and so ECS, returns at most this many records, and does not say that it has more. */
const truncatedRecords = 8;
/** Longer than the proxy of a service mesh dials before it gives up. */
const proxyTimeoutMs = 12_000;
/** How long that result explains a stalled connection to the same address. */
const proxyValidMs = 30_000;

export class Discovery {
  /** The addresses of the nodes that responded to the last poll, members first. */
  contacts: readonly string[] = [];
  /** See `StatusQuestion`. */
  memberAt: number | undefined;
  hasLeader = false;
  /** Whether this member is out of contact with a replica, so that only the name renews its serving lease. */
  dependsOnName = false;
  listing: Listing = { atMs: Number.NEGATIVE_INFINITY, addresses: [], isComplete: false };
  /** What the names have shown about this node so far. */
  marks: Pick<Placement, "isListed" | "isBound"> = {};
  readonly process: number;
  readonly openTunnel: DiscoveryDeps["openTunnel"];
  private readonly deps: DiscoveryDeps;
  private readonly mentionedAtMs = new Map<string, number>();
  private readonly listedAtMs = new Map<string, number>();
  private readonly muteAtMs = new Map<string, number>();
  private examining: Promise<void> | null = null;
  private lastStalled: readonly string[] = [];
  private readonly congestion = new Congestion();
  /** The member at which the last poll has ended early. */
  private lastMember: string | null = null;
  private mayBeTruncated = false;
  /** The most addresses that one name has stood for. */
  private recordsMax = 0;
  /** The name that has last stood for this node, unless it is being looked up on its own. */
  private ownName: string | null = null;
  private isOwnNameFailing = false;
  /** SRV records give host names. These are the addresses that the nodes there advertise. */
  private readonly aliases = new Map<string, string>();
  private scope: Scope;
  private unresolved: readonly Failure[] = [];
  private resolvedAtMs = Number.NEGATIVE_INFINITY;
  private resolvingSinceMs = 0;
  private resolving: Promise<void> | null = null;

  constructor(deps: DiscoveryDeps) {
    this.deps = deps;
    this.process = deps.process;
    this.openTunnel = deps.openTunnel;
    this.scope = { names: hashOfNames(deps.names), addresses: [] };
  }

  /** The names to join, as they were given. */
  get names(): readonly string[] {
    return this.deps.names;
  }

  close(): void {
    this.deps.close();
  }

  /** The scope as last resolved. A requester that finds it out of date gets a newer one when it polls again. */
  refreshedScope(): Scope {
    void this.resolve();
    return this.scope;
  }

  /** Whether the names have recently stood for this address. A name server may return other addresses each time. */
  wasListed(address: string): boolean {
    return this.listedAtMs.has(address);
  }

  /** Whether only a proxy is known to have accepted the connection. */
  isMute({ address, cause, sign }: Failure): boolean {
    const ageMs = this.deps.clock.now() - (this.muteAtMs.get(address) ?? Number.NEGATIVE_INFINITY);
    return sign === "mute" || (cause === "stalled" && ageMs < proxyValidMs);
  }

  /** Waits longer at stalled addresses. A proxy without a destination ends the connection, and a paused process does not. */
  examineStalled(failures: readonly Failure[]): Promise<void> {
    const { inquire, clock } = this.deps;
    const examine = async (): Promise<void> => {
      const stalled = failures.filter(({ cause }) => cause === "stalled").slice(0, parallelAddressesMax);
      const question = encodeMessage(this.question([], null));
      const responses = await Promise.all(
        stalled.map(
          async ({ address }) => [address, await inquire(address, question, proxyTimeoutMs)] as const,
        ),
      );
      this.muteAtMs.clear();
      for (const [address, response] of responses)
        if (!response.ok && response.sign === "mute") this.muteAtMs.set(address, clock.now());
    };
    this.examining ??= examine().finally(() => (this.examining = null));
    return this.examining;
  }

  /**
   * Many nodes that start together stall each other, and further handshakes would keep them stalled. A proxy stalls in every poll,
   * so among many addresses the examination waits until only a few stall, all of which did in the previous poll.
   */
  async examineUnlessCongested({ responses, failures }: Poll): Promise<void> {
    const before = this.lastStalled;
    const stalled = failures.flatMap(({ address, cause }) => (cause === "stalled" ? address : []));
    this.lastStalled = stalled;
    const isSteady = stalled.length <= parallelAddressesMax && stalled.every((one) => before.includes(one));
    if (responses.size <= parallelAddressesMax || isSteady) await this.examineStalled(failures);
  }

  /** Includes addresses in the next polls. */
  mention(addresses: readonly string[]): void {
    const { mentionedAtMs } = this;
    const nowMs = this.deps.clock.now();
    for (const [address, atMs] of mentionedAtMs)
      if (nowMs - atMs > forgetAfterMs) mentionedAtMs.delete(address);
    for (const address of addresses)
      if (mentionedAtMs.has(address) || mentionedAtMs.size < addressesPolledMax)
        mentionedAtMs.set(address, nowMs);
  }

  /** Never rejects. */
  async poll(options: PollOptions = {}): Promise<Poll> {
    const { isForeign = isUnrelated } = options;
    const { self } = this.deps;
    await this.resolve();
    this.mention([]);
    const { scope, listing, unresolved, mayBeTruncated } = this;
    const atMs = this.deps.clock.now();
    const named = scope.addresses;
    const statuses = new Map<string, Status>();
    const foreign = new Map<string, Status>();
    const failures = [...unresolved];
    const responders = new Map(self.addresses.map((address) => [address, self.id]));
    const targets = [...new Set([...named, ...this.mentionedAtMs.keys()])].filter(
      (one) => !responders.has(one),
    );
    const responses = new Map(await this.askAll(targets, options));
    for (const [address, result] of [...responses]) {
      const [advertised] =
        "stage" in result && named.includes(address) && !isFixed(address) ? result.node.addresses : [];
      if (advertised !== undefined) this.aliases.set(address, advertised);
      const alias = this.aliases.get(address);
      if (alias !== undefined && !responses.has(alias)) responses.set(alias, result);
      if ("cause" in result) {
        if (result.cause !== null || named.includes(address)) failures.push(result);
        continue;
      }
      responders.set(address, result.node.id);
      const member = result.stage === "member" ? result : null;
      if (result.node.id === self.id && (member === null || member.process === this.process)) continue;
      // Where a name stands for a few of many replicas at a time, only clients may lead to the members.
      const isGuide = result.stage === "newcomer" && result.isClient === true && named.includes(address);
      if (!isGuide && isForeign(scope, result)) {
        foreign.set(address, result);
        continue;
      }
      statuses.set(address, result);
      // The name stands for replicas, and not for one seed or a load balancer, although it may not list this one yet.
      if (this.recordsMax > 1 && named.includes(address) && result.node.addresses.includes(address))
        this.marks = { ...this.marks, isBound: true };
      this.mention([address, ...result.contacts]);
    }
    const membersFirst = [...statuses].toSorted(
      ([, one], [, other]) => Number(other.stage === "member") - Number(one.stage === "member"),
    );
    this.contacts = [
      ...new Set(membersFirst.map(([address, { node }]) => node.addresses[0] ?? address)),
    ].slice(0, addressesPolledMax);
    const counted = withoutUnusedFamily(named, (address) => responders.has(address));
    return {
      ...{ atMs, listing, responses, statuses, foreign, scope, mayBeTruncated },
      failures: failures.filter(
        ({ address, cause }) => cause !== null || counted.includes(address) || !named.includes(address),
      ),
      named: [...counted.map((address) => responders.get(address) ?? null), ...unresolved.map(() => null)],
      listed: [...counted, ...unresolved.map(({ address }) => address)],
    };
  }

  /** Among many addresses, those that were last known to be members are asked first. */
  private async askAll(
    targets: readonly string[],
    { incarnation = null, isForeign = isUnrelated, onStatus, needsOneMember = false, signal }: PollOptions,
  ): Promise<readonly (readonly [string, Status | Failure])[]> {
    const { self, process, clock } = this.deps;
    const { congestion, lastMember } = this;
    const question = this.question(self.addresses, incarnation);
    const isMany = targets.length > parallelAddressesMax;
    const first = isMany ? process % targets.length : 0;
    const queue = [
      ...this.contacts.slice(0, isMany ? 1 : 0),
      ...targets.slice(first),
      ...targets.slice(0, first),
    ];
    const results = new Map<string, Status | Failure | null>();
    const isSearch = isMany && needsOneMember;
    const pauses = new AbortController();
    const endPauses = (): void => pauses.abort();
    const isPaced = (): boolean => isSearch && signal?.aborted !== true && congestion.isPresent(clock.now());
    const backOff = (): Promise<void> => pause(clock, backOffMs / 2 + (process % backOffMs), pauses.signal);
    const visit = async (address: string): Promise<void> => {
      const earlier = results.get(address);
      results.set(address, null);
      const result = await this.ask(address, question, decodeStatus);
      results.set(address, "cause" in result && earlier ? earlier : result);
      if ("cause" in result) return;
      onStatus?.(result);
      if (!isSearch || isForeign(this.scope, result)) return;
      congestion.noteStatus(result, clock.now());
      if (result.stage === "newcomer")
        queue.unshift(...result.contacts.slice(0, result.hasSeenCluster ? 1 : 0));
      else if (result.hasLeader === true) {
        this.lastMember = address;
        queue.length = 0;
        endPauses();
      }
    };
    const work = async (): Promise<void> => {
      for (let address = queue.shift(); address !== undefined; address = queue.shift()) {
        // A paced poll is long, so a busy or leaderless member is asked again when another node refers to it.
        const isDone = results.has(address) && !(isPaced() && mayServeSoon(results.get(address)));
        if (isDone || self.addresses.includes(address)) continue;
        await visit(address);
        if (isPaced()) await backOff();
      }
    };
    signal?.addEventListener("abort", endPauses);
    this.lastMember = null;
    // Only the responses of listed nodes show that an unlisted member is of this deployment.
    if (isSearch && lastMember !== null && this.scope.addresses.includes(lastMember)) {
      if (isPaced()) await backOff();
      await visit(lastMember);
    }
    await Promise.all(Array.from({ length: isMany ? turnsInParallel : targets.length }, work));
    signal?.removeEventListener("abort", endPauses);
    return [...results].flatMap(([address, result]) => (result === null ? [] : [[address, result] as const]));
  }

  /** Requests the status at addresses that the names have not led to. Neither side learns a contact from that. Never rejects. */
  async probe(
    addresses: readonly string[],
    incarnation: number | null,
  ): Promise<Map<string, Status | Failure>> {
    const question = this.question([], incarnation);
    const responses = [...new Set(addresses)].map(
      async (address) => [address, await this.ask(address, question, decodeStatus)] as const,
    );
    return new Map(await Promise.all(responses));
  }

  /** Never rejects. */
  async ask<Value>(
    address: string,
    question: Question,
    decode: (bytes: Uint8Array) => Value,
  ): Promise<Value | Failure> {
    const timeoutMs = question.ask === "join" ? joinTimeoutMs : statusTimeoutMs;
    const response = await this.deps.inquire(address, encodeMessage(question), timeoutMs);
    if (!response.ok) {
      const { text, sign, code } = response;
      const cause = response.cause ?? response.contact ?? null;
      const failure: Failure = { address, text, cause, sign, ...(code && { code }) };
      if (isBusy(failure) && this.scope.addresses.includes(address) && !this.isMute(failure))
        this.congestion.noteBusy(address, this.deps.clock.now());
      return failure;
    }
    try {
      return decode(response.bytes);
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      return { address, text: error.message, cause: "rejected" };
    }
  }

  private question(at: readonly string[], incarnation: number | null): Question {
    const { self, process } = this.deps;
    return {
      ask: "status",
      id: self.id,
      at,
      from: self.addresses.slice(0, 1),
      process,
      ...(incarnation !== null && { incarnation }),
      ...(this.memberAt !== undefined && { memberAt: this.memberAt }),
      hasLeader: this.hasLeader,
    };
  }

  private async resolve(): Promise<void> {
    const { clock } = this.deps;
    if (clock.now() - this.resolvedAtMs < resolveEveryMs) return;
    if (
      this.resolving !== null &&
      clock.now() - Math.max(this.resolvingSinceMs, this.listing.atMs) > resolveEveryMs
    )
      void this.resolveOwnName();
    if (this.resolving === null) this.resolvingSinceMs = clock.now();
    this.resolving ??= this.resolveNames().finally(() => (this.resolving = null));
    if (!Number.isFinite(this.resolvedAtMs)) return this.resolving;
    const late = Promise.withResolvers<void>();
    await Promise.race([this.resolving, late.promise]).finally(
      clock.setTimer(late.resolve, resolvePatienceMs),
    );
  }

  /** A lost query, or the name of a replica that is gone, must not keep this node from learning that it is listed. */
  private async resolveOwnName(): Promise<void> {
    const { ownName } = this;
    const { resolve, port, clock } = this.deps;
    // During an outage of the name server, a second look-up leaves the application no thread for its own.
    if (ownName === null || this.isOwnNameFailing || !this.dependsOnName) return;
    const atMs = clock.now();
    this.ownName = null;
    const found = await resolve(ownName, port).catch(() => []);
    this.ownName = ownName;
    this.isOwnNameFailing = found.length === 0;
    const { self } = this.deps;
    if (!found.some((address) => self.addresses.includes(address)) || atMs < this.listing.atMs) return;
    this.listing = { atMs, addresses: this.toListed([...found, ...this.scope.addresses]), isComplete: false };
  }

  private toListed(addresses: readonly string[]): readonly string[] {
    const advertised = new Set(addresses.map((address) => this.aliases.get(address) ?? address));
    return withoutUnusedFamily([...advertised], (address) =>
      this.deps.self.addresses.some((own) => isV6(own) === isV6(address)),
    );
  }

  /** Node gives look-ups at most half of the threads that the log's writes use too. */
  private async resolveNames(): Promise<void> {
    const { names, port, resolve, clock, self } = this.deps;
    const atMs = clock.now();
    const addresses = new Set<string>();
    const failures: Failure[] = [];
    const results = await Promise.all(names.map((name) => resolve(name, port).catch(toError)));
    this.mayBeTruncated = false;
    for (const [at, found] of results.entries()) {
      if ("message" in found) {
        const { code } = (found.cause ?? {}) as { readonly code?: unknown };
        const sign = code === "ENOTFOUND" || code === "ENODATA" ? "absent" : "name-error";
        failures.push({ address: names[at] as string, text: found.message, cause: null, sign });
        continue;
      }
      for (const address of found) addresses.add(address);
      const v6 = found.filter(isV6).length;
      const records = Math.max(v6, found.length - v6);
      this.recordsMax = Math.max(this.recordsMax, records);
      // The name server of a Kubernetes service returns all records.
      const isService = /\.svc(?:$|[.:])/.test(names[at] as string);
      this.mayBeTruncated ||= !isService && records === truncatedRecords && this.recordsMax === records;
      if (!found.some((address) => self.addresses.includes(this.aliases.get(address) ?? address))) continue;
      this.ownName = names[at] as string;
      this.isOwnNameFailing = false;
      this.marks = {
        ...this.marks,
        isListed: true,
        ...(!isFixed(names[at] as string) && { isBound: true }),
      };
    }
    // Of too many addresses, all nodes use the same ones, so that any two quorums of founders still share a node.
    const used =
      addresses.size > addressesPolledMax
        ? [...addresses].toSorted().slice(0, addressesPolledMax)
        : [...addresses];
    this.scope = { ...this.scope, addresses: used };
    this.unresolved = failures;
    for (const address of this.aliases.keys()) if (!this.wasListed(address)) this.aliases.delete(address);
    const listed = this.toListed(used);
    // A machine that is cut off may still resolve its own name.
    const areResolved = failures.every(({ sign }) => sign === "absent" && listed.length > 1);
    const isComplete =
      listed.length > 0 && areResolved && !this.mayBeTruncated && used.length === addresses.size;
    if (atMs >= this.listing.atMs || (isComplete && clock.now() - atMs < slowListingMs))
      this.listing = {
        atMs,
        addresses: listed,
        isComplete,
        isEmpty: used.length === 0 && failures.every(({ sign }) => sign === "absent"),
      };
    this.resolvedAtMs = clock.now();
    for (const address of used) this.listedAtMs.set(address, this.resolvedAtMs);
    for (const [address, atMs] of this.listedAtMs)
      if (this.resolvedAtMs - atMs > listedForMs) this.listedAtMs.delete(address);
  }
}

/** The members among responses, each with the address at which it responded. */
export function membersAmong(
  responses: Iterable<readonly [string, Status | Failure]>,
): readonly FoundMember[] {
  return [...responses].flatMap(([address, one]) =>
    "stage" in one && one.stage === "member" ? [{ ...one, address }] : [],
  );
}

/** Whether the host at an address has reported that nothing listens there. */
export function refuses(responses: Poll["responses"], address: string): boolean {
  const response = responses.get(address);
  return response !== undefined && "cause" in response && response.sign === "absent";
}

function isBusy({ cause }: Failure): boolean {
  return cause === "stalled" || cause === "notNow";
}

function mayServeSoon(result: Status | Failure | null = null): boolean {
  if (result === null) return false;
  return "cause" in result ? isBusy(result) : result.stage === "member" && result.hasLeader !== true;
}

/** Hosts often have both an IPv4 and an IPv6 address, and listen on one. The others would count as silent nodes. */
function withoutUnusedFamily(
  addresses: readonly string[],
  responds: (address: string) => boolean,
): readonly string[] {
  const families = new Set(addresses.filter(responds).map(isV6));
  return families.size === 1 ? addresses.filter((address) => families.has(isV6(address))) : addresses;
}

/** Whether a name always stands for the same address. */
function isFixed(name: string): boolean {
  return isV6(name) || /^(?:[\d.]+|localhost)(?::|$)/.test(name);
}

function isV6(address: string): boolean {
  return address.startsWith("[");
}

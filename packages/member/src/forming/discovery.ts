/**
 * Finds the other nodes: resolves the names to join, and asks every address for its status. Nodes also learn addresses from those
 * who ask them and from each other's contacts, so one common name is enough.
 */

import type { NodeId } from "@quorate/raft";
import type { InquiryResponse } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import { FormatError } from "../format.ts";
import { addressesPolledMax, decodeStatus, encodeMessage, type Question, type Status } from "./messages.ts";

/** Returns the `host:port` addresses that a name stands for. `port` applies if the name has none. Rejects if there are none. */
export type ResolveName = (name: string, port: number) => Promise<readonly string[]>;

export type DiscoveryDeps = {
  readonly names: readonly string[];
  readonly port: number;
  readonly self: { readonly id: NodeId; readonly addresses: readonly string[] };
  readonly resolve: ResolveName;
  readonly inquire: (address: string, question: Uint8Array, timeoutMs: number) => Promise<InquiryResponse>;
  readonly clock: Pick<MemberClock, "now">;
};

/** An address, or a name, that gave no status. */
export type Failure = {
  readonly address: string;
  readonly text: string;
  /** Something that speaks the peer protocol is there, and may belong to a cluster. */
  readonly isRefusal: boolean;
};

/** The result of asking everybody once. */
export type Poll = {
  /** The other nodes, by the address at which each responded. */
  readonly statuses: ReadonlyMap<string, Status>;
  readonly failures: readonly Failure[];
  /** For each address that the names stand for, the node that responded there, or null. A name without addresses counts as one. */
  readonly named: readonly (NodeId | null)[];
};

const statusTimeoutMs = 1000;
/** Longer than the leader needs for a membership change, and shorter than the time after which a member drops the inquiry. */
const joinTimeoutMs = 3000;
const resolveEveryMs = 1000;
/** How long an address that no name stands for is polled after it was last mentioned. */
const forgetAfterMs = 10_000;

export class Discovery {
  /** The addresses of the nodes that responded to the last poll. */
  contacts: readonly string[] = [];
  private readonly deps: DiscoveryDeps;
  private readonly mentionedAtMs = new Map<string, number>();
  private resolved: { readonly addresses: readonly string[]; readonly failures: readonly Failure[] } = {
    addresses: [],
    failures: [],
  };
  private resolvedAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: DiscoveryDeps) {
    this.deps = deps;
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

  /** Never rejects. `onStatus` gets each response as it arrives. */
  async poll(onStatus?: (status: Status) => void): Promise<Poll> {
    const { self } = this.deps;
    await this.resolve();
    this.mention([]);
    const { addresses: named, failures: unresolved } = this.resolved;
    const statuses = new Map<string, Status>();
    const failures = [...unresolved];
    const responders = new Map(self.addresses.map((address) => [address, self.id]));
    const targets = [...new Set([...named, ...this.mentionedAtMs.keys()])].filter(
      (one) => !responders.has(one),
    );
    const question = { ask: "status", id: self.id, at: self.addresses } as const;
    const results = await Promise.all(
      targets.map(async (address) => {
        const result = await this.ask(address, question, decodeStatus);
        if ("stage" in result) onStatus?.(result);
        return result;
      }),
    );
    for (const [at, result] of results.entries()) {
      const address = targets[at] as string;
      if ("isRefusal" in result) {
        if (result.isRefusal || named.includes(address)) failures.push(result);
        continue;
      }
      responders.set(address, result.node.id);
      if (result.node.id === self.id) continue;
      statuses.set(address, result);
      this.mention([address, ...result.contacts]);
    }
    this.contacts = [
      ...new Set([...statuses.values()].flatMap(({ node }) => node.addresses.slice(0, 1))),
    ].slice(0, addressesPolledMax);
    const counted = withoutUnusedFamily(named, (address) => responders.has(address));
    return {
      statuses,
      failures: failures.filter(
        ({ address, isRefusal }) => isRefusal || counted.includes(address) || !named.includes(address),
      ),
      named: [...counted.map((address) => responders.get(address) ?? null), ...unresolved.map(() => null)],
    };
  }

  /** Never rejects. */
  async ask<Value>(
    address: string,
    question: Question,
    decode: (bytes: Uint8Array) => Value,
  ): Promise<Value | Failure> {
    const timeoutMs = question.ask === "join" ? joinTimeoutMs : statusTimeoutMs;
    const response = await this.deps.inquire(address, encodeMessage(question), timeoutMs);
    if (!response.ok) return { address, text: response.text, isRefusal: response.cause !== null };
    try {
      return decode(response.bytes);
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      return { address, text: error.message, isRefusal: true };
    }
  }

  /** One name at a time, because a look-up occupies a thread that the log's writes need too. */
  private async resolve(): Promise<void> {
    const { names, port, resolve, clock } = this.deps;
    if (clock.now() - this.resolvedAtMs < resolveEveryMs) return;
    const addresses = new Set<string>();
    const failures: Failure[] = [];
    for (const name of names) {
      try {
        const found = await resolve(name, port);
        if (addresses.size + found.length > addressesPolledMax)
          throw new Error(`the names stand for more than ${addressesPolledMax} addresses`);
        for (const address of found) addresses.add(address);
      } catch (error) {
        const text = error instanceof Error ? error.message : String(error);
        failures.push({ address: name, text, isRefusal: false });
      }
    }
    this.resolved = { addresses: [...addresses], failures };
    this.resolvedAtMs = clock.now();
  }
}

/** Hosts often have both an IPv4 and an IPv6 address, and listen on one. The others would count as silent nodes. */
function withoutUnusedFamily(
  addresses: readonly string[],
  responds: (address: string) => boolean,
): readonly string[] {
  const isV6 = (address: string): boolean => address.startsWith("[");
  const families = new Set(addresses.filter(responds).map(isV6));
  return families.size === 1 ? addresses.filter((address) => families.has(isV6(address))) : addresses;
}

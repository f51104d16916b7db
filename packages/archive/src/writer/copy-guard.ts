/**
 * Keeps a copy of a cluster's disks from writing to the archive of the original. Once either has archived an entry of its own, their logs
 * differ. Until then, only the addresses tell a copy from the original.
 */

import { isLoopback } from "@quorate/foundation/loopback";
import type { Member } from "@quorate/member";
import { findPredecessors } from "@quorate/store-member/node";
import { parseAddress } from "@quorate/transport";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import { clusterIdIn } from "../format/head.ts";
import type { Ownership } from "../ownership.ts";

type Endpoint = { readonly host: string; readonly port: number };

export class CopyGuard {
  private readonly context: ArchiveContext;
  private readonly member: Member<unknown>;

  constructor(context: ArchiveContext, member: Member<unknown>) {
    this.context = context;
    this.member = member;
  }

  /**
   * Whether this member may continue the head that it has just read. One that the head does not list waits for the end of the lease or,
   * if there is none, checks that no member responds at the listed addresses. `hasLease`: it or a follower has one from the listed members.
   * @throws ArchiveError `conflict`
   */
  async mayWrite({ head, unchangedMs }: Ownership, hasLease: boolean): Promise<boolean> {
    if (!head || head.isReleased) return true;
    const { member, context } = this;
    const isListed =
      head.place !== "" && head.leaseMs > 0
        ? head.place === context.place
        : member.addresses.some((address) => head.members.includes(address));
    if (isListed) return true;
    if (head.leaseMs > 0) return hasLease || unchangedMs >= head.leaseMs;
    const connected = member.members().filter(({ id }) => id !== member.id && member.heardAgoMs(id) !== null);
    const present = [...member.addresses, ...connected.flatMap(({ addresses }) => addresses)];
    const [listed = [], ours = []] = await Promise.all(
      [head.members, present].map((addresses) => this.resolve(addresses)),
    );
    const ownPorts = new Set(member.addresses.map((address) => parseAddress(address).port));
    const isOurs = ({ host, port }: Endpoint): boolean =>
      ours.some((one) => one.host === host && one.port === port) ||
      (ownPorts.has(port) && (isLoopback(host) || context.interfaceAddresses().includes(host)));
    // The members have other names now, or were replaced one by one.
    if (listed.some(isOurs)) return true;
    const [address] = await findPredecessors(context.host, clusterIdIn(head.cluster), head.members);
    if (address !== undefined)
      throw this.conflict(`a server responds at ${address}, where a member that wrote it ran`);
    return true;
  }

  conflict(evidence = "it holds entries that this member's log does not"): ArchiveError {
    return new ArchiveError(
      "conflict",
      `${this.context.objects.bucket.name} belongs to another copy of this cluster: ${evidence}. Give each running copy its own archive; if this is an older copy of a lost disk, restore the archive instead`,
    );
  }

  private async resolve(addresses: readonly string[]): Promise<readonly Endpoint[]> {
    const { sockets } = this.context.host;
    const found = addresses.map(async (address) => {
      const { host, port } = parseAddress(address);
      const ips = await sockets.lookUp(host).catch(() => []);
      return [host, ...ips].map((ip) => ({ host: ip, port }));
    });
    return (await Promise.all(found)).flat();
  }
}

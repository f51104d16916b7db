/**
 * Keeps a copy of a cluster's disks from writing to the archive of the original. Once either has archived an entry of its own, their logs
 * differ. Until then, only the addresses tell a copy from the original.
 */

import type { Member } from "@quorate/member";
import { isLoopback, isPortOpen, parseAddress } from "@quorate/transport";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveContext } from "../context.ts";
import type { Ownership } from "../ownership.ts";

const responseMs = 1000;

export class CopyGuard {
  private readonly context: ArchiveContext;
  private readonly member: Member<unknown>;

  constructor(context: ArchiveContext, member: Member<unknown>) {
    this.context = context;
    this.member = member;
  }

  /**
   * Whether this member may continue the head that it has just read. One that the head does not list waits for the end of the lease or,
   * if there is none, checks that nothing responds at the listed addresses. `hasLease`: it or a follower has one from the listed members.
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
    const known = member.members().flatMap(({ id, addresses }) => (id === member.id ? [] : addresses));
    // A cluster that shares a member with the head has replaced the others one by one.
    if (known.some((address) => head.members.includes(address) && this.isConnected(address))) return true;
    for (const address of head.members)
      if (!(await this.isSelf(address)) && (await isPortOpen(address, responseMs, context.host.sockets)))
        throw this.conflict(`a server responds at ${address}, where a member that wrote it ran`);
    return true;
  }

  conflict(evidence = "it holds entries that this member's log does not"): ArchiveError {
    return new ArchiveError(
      "conflict",
      `${this.context.objects.bucket.name} belongs to another copy of this cluster: ${evidence}. Give each running copy its own archive; if this is an older copy of a lost disk, restore the archive instead`,
    );
  }

  private isConnected(address: string): boolean {
    const { member } = this;
    return member
      .members()
      .some(({ id, addresses }) => addresses.includes(address) && member.heardAgoMs(id) !== null);
  }

  /** Whether a former address of this machine leads to this process. */
  private async isSelf(address: string): Promise<boolean> {
    const { host, port } = parseAddress(address);
    if (!this.member.addresses.some((own) => parseAddress(own).port === port)) return false;
    const { sockets } = this.context.host;
    const found = (await sockets.lookUp?.(host).catch(() => null)) ?? [host];
    return found.some((ip) => isLoopback(ip) || this.context.interfaceAddresses().includes(ip));
  }
}

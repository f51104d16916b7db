/**
 * Presents the member as a Consul agent, and the members of its cluster as nodes.
 */

import { createHash } from "node:crypto";
import type { PeerStatus } from "@quorate/member";
import { HostAddresses, type HostAddressSeams } from "@quorate/registry-server/host-addresses";
import type { StoreMember } from "@quorate/store-member";
import type { ClusterView, MemberNode } from "./services/nodes.ts";

/** The version of Consul whose API this is. */
export const consulVersion = "1.21.0";

/** A node's name, ID and metadata, where they are not derived from the member. */
export type NodeSettings = {
  /** Default: the member's name. */
  readonly name?: string;
  /** A UUID. Default: derived from the member's ID. */
  readonly id?: string;
  readonly meta?: Readonly<Record<string, string>>;
};

/** The member that serves a request, in the role of Consul's agent. */
export class Agent implements ClusterView {
  readonly storeMember: StoreMember;
  readonly datacenter: string;
  readonly hostAddresses: HostAddresses;
  private readonly settings: NodeSettings;
  /** The last leader that this member knew. */
  private lastLead = 0;

  constructor(
    storeMember: StoreMember,
    datacenter: string,
    settings: NodeSettings,
    seams?: HostAddressSeams,
  ) {
    this.storeMember = storeMember;
    this.datacenter = datacenter;
    this.settings = settings;
    const { member } = storeMember;
    this.hostAddresses = new HostAddresses(() => member.members().find(({ id }) => id === member.id), seams);
  }

  /** This node's name. */
  get name(): string {
    return this.nameOf(this.self);
  }

  get id(): string {
    return this.idOf(this.self);
  }

  get meta(): Readonly<Record<string, string>> {
    return this.settings.meta ?? {};
  }

  get knowsLeader(): boolean {
    return this.storeMember.member.lead !== 0;
  }

  /** Milliseconds since the last contact with the current or last leader; 0 at the leader. */
  get lastContactMs(): number {
    const { member } = this.storeMember;
    if (member.lead !== 0) this.lastLead = member.lead;
    return member.heardAgoMs(this.lastLead) ?? 0;
  }

  get peers(): readonly PeerStatus[] {
    return this.storeMember.member.status().peers;
  }

  watchMembers(wake: () => void): () => void {
    return this.storeMember.member.subscribe(({ source, event }) => {
      if (source === "member" && /^(membership|leader-changed|peer-)/.test(event.kind)) wake();
    });
  }

  isRemoved(member: number): boolean {
    return this.storeMember.member.isRemovedMember(member);
  }

  members(): readonly MemberNode[] {
    return this.peers.map((peer): MemberNode => {
      const { host, port } = placeOf(peer);
      const family = host.includes(":") ? "ipv6" : "ipv4";
      const node = {
        ID: this.idOf(peer),
        Node: this.nameOf(peer),
        Address: host,
        Datacenter: this.datacenter,
        TaggedAddresses: { lan: host, [`lan_${family}`]: host, wan: host, [`wan_${family}`]: host },
        Meta: {
          "consul-network-segment": "",
          "consul-version": consulVersion,
          ...(peer.health === "self" ? this.meta : {}),
        },
      };
      return { id: peer.id, health: peer.health, port, node };
    });
  }

  /** A member's name, or its ID as text until it has published a name. */
  nameOf({ id, name, health }: PeerStatus): string {
    // A member that has just joined knows its name before the member list does.
    const known = health === "self" ? (this.settings.name ?? (name || this.storeMember.member.name)) : name;
    return known === "" ? `member-${id}` : known;
  }

  /** The UUID of a member's node. */
  idOf({ id, health }: PeerStatus): string {
    if (health === "self" && this.settings.id !== undefined) return this.settings.id;
    const digits = createHash("sha256").update(`node ${id}`).digest("hex");
    return [8, 12, 16, 20, 32].map((end, at) => digits.slice([0, 8, 12, 16, 20][at], end)).join("-");
  }

  private get self(): PeerStatus {
    return this.peers.find(({ health }) => health === "self") as PeerStatus;
  }
}

/** The address at which a member listens for peers. */
export function placeOf({ addresses: [address = ""] }: Pick<PeerStatus, "addresses">): {
  readonly host: string;
  readonly port: number;
  /** As Consul writes it: `10.0.0.1:2380`. */
  readonly text: string;
} {
  const colon = address.lastIndexOf(":");
  const host = address.slice(0, colon).replace(/^\[|\]$/g, "");
  return { host, port: Number(address.slice(colon + 1)), text: address };
}

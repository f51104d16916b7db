/**
 * One network namespace per member, joined by a bridge in another namespace; the kernel drops real packets (nftables).
 * Needs root, `ip` and `nft`. The host gets one link to the bridge, with an address from the range reserved for tests (RFC
 * 2544 §C.2.2).
 */

import { spawnSync } from "node:child_process";
import type { LinkFault } from "@quorate/sim";
import { LabError } from "../lab-error.ts";
import type { LinkDirection, PeerNetwork, Seat } from "./peer-network.ts";

export class Namespaces implements PeerNetwork {
  private readonly name = `qlab${process.pid}`;
  private readonly subnet = `198.${18 + ((process.pid >> 8) & 1)}.${process.pid & 255}`;
  private readonly made: string[] = [];
  private tables = 0;

  async open(members: number): Promise<readonly Seat[]> {
    const { name: hub } = this;
    process.once("exit", this.remove);
    this.add(hub);
    ip(`-n ${hub} link add name hub up type bridge`);
    this.plug(hub, "", `${this.subnet}.254`);
    return Array.from({ length: members }, (_, place): Seat => {
      const [space, address] = [`${hub}-${place}`, this.addressOf(place)];
      this.add(space);
      this.plug(`member${place}`, `-n ${space}`, address);
      ip(`-n ${space} link set lo up`);
      const peerUrl = `http://${address}:2380`;
      return {
        prefix: ["ip", "netns", "exec", space],
        clientUrl: `http://${address}:2379`,
        peerUrl,
        advertisedUrl: peerUrl,
      };
    });
  }

  afflict(
    ways: readonly LinkDirection[],
    { isCut, isClogged, lossPerMillion }: Pick<LinkFault, "isCut" | "isClogged" | "lossPerMillion">,
  ): () => void {
    const table = `ip fault${this.tables++}`;
    const isAll = isCut || isClogged || lossPerMillion >= 1_000_000;
    const share = isAll ? "" : `numgen random mod 1000000 < ${lossPerMillion}`;
    // Drop packets at the receiver, because a sender gets an error if its own rules drop them.
    const receivers = Map.groupBy(ways, ([, to]) => `netns exec ${this.name}-${to} nft`);
    for (const [nft, own] of receivers) {
      const senders = [...new Set(own.map(([from]) => this.addressOf(from)))].join(",");
      ip(
        nft,
        `table ${table} {\nchain in {\ntype filter hook input priority 0\nip saddr {${senders}} ${share} drop\n}\n}\n`,
      );
    }
    return () => {
      for (const nft of receivers.keys()) ip(nft, `delete table ${table}\n`);
    };
  }

  async close(): Promise<void> {
    process.off("exit", this.remove);
    this.remove();
  }

  private readonly remove = (): void => {
    if (this.made.length > 0) spawnSync("ip", ["link", "delete", this.name]);
    for (const space of this.made.splice(0)) spawnSync("ip", ["netns", "delete", space]);
  };

  private addressOf(place: number): string {
    return `${this.subnet}.${place + 1}`;
  }

  private add(space: string): void {
    ip(`netns add ${space}`);
    this.made.push(space);
  }

  /** Connects a namespace, or the machine itself, to the bridge. */
  private plug(link: string, within: string, address: string): void {
    ip(`${within} link add name ${link} up type veth peer name ${link} netns ${this.name}`);
    ip(`${within} address add ${address}/24 dev ${link}`);
    ip(`-n ${this.name} link set ${link} master hub up`);
  }
}

function ip(words: string, last?: string): void {
  const args = [...words.trim().split(" "), ...(last === undefined ? [] : [last])];
  const { status, stderr, error } = spawnSync("ip", args, { encoding: "utf8" });
  if (status === 0) return;
  throw new LabError(
    `ip ${words.trim()} failed: ${error?.message ?? stderr.trim()}; network namespaces need root, iproute2 and nftables, whereas the proxy needs none of these`,
  );
}

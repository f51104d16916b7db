/**
 * The sandbox's network. Each pod has a namespace with a routed link, and packets for an address without a pod are dropped.
 */

import { execFile } from "node:child_process";
import { promisify } from "node:util";

const subnet = "10.77.0.0/16";
/** The pods' router and name server. */
export const gatewayAddress = "10.77.0.1";
/** Outside the pods' subnet, so that a partitioned pod can still write to the archive, which is the harder case for safety. */
export const bucketAddress = "10.78.0.1";

/** Runs shell commands. @throws Error if one fails */
export async function shell(...commands: string[]): Promise<void> {
  await promisify(execFile)("sh", ["-ec", commands.join("\n")]);
}

/** The address of link 0, 1, and so on. */
export function addressOf(link: number): string {
  return `10.77.${(link + 2) >> 7}.${(link + 2) & 127}`;
}

export class Network {
  private readonly links = new Set<number>();

  open(): Promise<void> {
    return shell(
      "ip link set lo up",
      `ip address add ${gatewayAddress}/32 dev lo`,
      `ip address add ${bucketAddress}/32 dev lo`,
      `ip route add blackhole ${subnet}`,
      "echo 1 > /proc/sys/net/ipv4/ip_forward",
    );
  }

  /** Creates the link's namespace, unless it exists. */
  async plug(link: number): Promise<void> {
    if (this.links.has(link)) return;
    this.links.add(link);
    await shell(
      `ip netns add pod${link}`,
      `ip link add pod${link} up type veth peer name eth0 netns pod${link}`,
      `ip route add ${addressOf(link)} dev pod${link}`,
      `ip -netns pod${link} -batch - <<END`,
      "link set lo up",
      "link set eth0 up",
      `address add ${addressOf(link)}/32 dev eth0`,
      `route add default via ${gatewayAddress} dev eth0 onlink`,
      "END",
    );
  }

  async unplug(link: number): Promise<void> {
    if (this.links.delete(link)) await shell(`ip link delete pod${link}`, `ip netns delete pod${link}`);
  }

  /** The start of a command that runs behind the link. */
  enter(link: number): string[] {
    return ["ip", "netns", "exec", `pod${link}`];
  }

  /** Drops the link's packets to and from the other pods and the name server, while `wait` runs. */
  async partition(link: number, wait: () => Promise<void>): Promise<void> {
    const rules = [`from ${addressOf(link)} to ${subnet}`, `from ${subnet} to ${addressOf(link)}`];
    await shell(...rules.map((rule) => `ip rule add ${rule} blackhole`));
    await wait();
    await shell(...rules.map((rule) => `ip rule delete ${rule} blackhole`));
  }
}

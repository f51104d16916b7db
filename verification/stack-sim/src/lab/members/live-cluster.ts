/**
 * The members of one run: either started by the lab, with its network between them, or reached at given endpoints.
 */

import { join } from "node:path";
import { memberName, type Plan, RandomStreams } from "@quorate/sim";
import { Namespaces } from "../network/namespaces.ts";
import type { PeerNetwork } from "../network/peer-network.ts";
import { Proxies } from "../network/proxies.ts";
import { LiveMember } from "./live-member.ts";
import type { LocalTarget, Target } from "./target.ts";
import { WallClock } from "./wall-clock.ts";

export class LiveCluster {
  /** By name. */
  readonly machines = new Map<string, LiveMember>();
  /** The clocks of the members whose time the plan may change. */
  readonly clocks = new Map<LiveMember, WallClock>();
  /** Null for a remote cluster. */
  network: PeerNetwork | null = null;

  get members(): readonly LiveMember[] {
    return [...this.machines.values()];
  }

  /** Starts or finds the members; data and logs go into `directory`. To be closed even if this fails. @throws LabError */
  async open(target: Target, plan: Plan, directory: string): Promise<void> {
    if (target.kind === "remote") {
      const { kind: _, endpoints, ...access } = target;
      for (const [place, endpoint] of endpoints.entries())
        this.add(new LiveMember(place + 1, memberName(place), { ...access, endpoints: [endpoint] }, null));
      return;
    }
    const placeOf = (id: bigint): number => this.members.findIndex(({ memberId }) => memberId === id);
    this.network =
      target.network === "proxy"
        ? new Proxies(placeOf, new RandomStreams(plan.seed).stream("network"))
        : new Namespaces();
    const seats = await this.network.open(plan.members);
    const peers = seats.map(({ advertisedUrl }, place) => `${memberName(place)}=${advertisedUrl}`).join(",");
    const setsClocks = plan.faults.some(({ kind }) => kind === "time-offset");
    for (const [place, { prefix, clientUrl, peerUrl, advertisedUrl }] of seats.entries()) {
      const name = memberName(place);
      const clock = setsClocks ? new WallClock(join(directory, `${name}.clock`)) : null;
      const command = [
        ...[...prefix, ...target.command, "--name", name, "--data-dir", join(directory, name)],
        ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
        ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", advertisedUrl],
        ...["--initial-cluster", peers, ...timingFlags(target, plan), ...target.flags],
      ];
      const launch = {
        command,
        // Namespaces have addresses beyond loopback. etcd ignores this variable, but would reject the flag.
        environment: {
          ...(target.network === "namespaces" && { QUORATE_ANONYMOUS_CLIENTS: "true" }),
          ...target.environment,
          ...clock?.environment,
        },
        logPath: join(directory, `${name}.log`),
      };
      const member = this.add(new LiveMember(place + 1, name, { endpoints: [clientUrl] }, launch));
      if (clock !== null) this.clocks.set(member, clock);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.close()));
    await this.network?.close();
  }

  private add(member: LiveMember): LiveMember {
    this.machines.set(member.name, member);
    return member;
  }
}

/** Both systems get the same election timeout and pre-vote, so that their defaults do not affect the comparison. */
function timingFlags({ kind }: LocalTarget, { settings }: Plan): readonly string[] {
  const timing = (settings["timing"] ?? {}) as {
    readonly heartbeatMs?: number;
    readonly electionMinMs?: number;
  };
  const { heartbeatMs = 50, electionMinMs = 150 } = timing;
  // The flags require an election timeout of at least five heartbeats.
  const flags = [
    `--election-timeout=${electionMinMs}`,
    `--heartbeat-interval=${Math.min(heartbeatMs, Math.floor(electionMinMs / 5))}`,
  ];
  if (kind === "etcd") return [...flags, "--pre-vote"];
  return settings["timing"] === undefined ? [] : flags;
}

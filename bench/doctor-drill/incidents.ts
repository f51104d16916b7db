/**
 * The incidents that the drill causes.
 */

import { execFile, execFileSync, spawnSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import {
  chmodSync,
  closeSync,
  openSync,
  readdirSync,
  rmSync,
  statfsSync,
  statSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { beginDiskFault, findFaketime, orNull, WallClock } from "@quorate/stack-sim/lab";
import { SupervisedProcess } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { type DrillCluster, type DrillMember, required } from "./cluster.ts";
import { shiftProbedTimes, usePrivateDns } from "./network-services.ts";
import type { Scenario } from "./scenario.ts";

/** How long a fault lasts before the logs are collected. */
const faultMs = 15_000;
/** etcd reports on a peer that was healthy only every 30 seconds. */
const probeMs = 36_000;
const dropAll = { isCut: true, isClogged: false, lossPerMillion: 0 };

/** True of a member that exits with an error. */
const crashed = ["down", "failed"];
/** True of a member that runs and cannot talk to its peers. */
const disconnected = ["cut-off", "one-way-link", "restless-member", "election-storm", "lagging"];

const processIncidents: readonly Scenario[] = [
  {
    name: "leader-killed",
    description: "The leader gets SIGKILL and is started again 8 s later.",
    rules: ["killed", "down"],
    mayElect: true,
    async run(cluster) {
      const { leader } = await cluster.bootstrap();
      await leader.process?.stop();
      await sleep(8000);
      cluster.start(leader);
      await cluster.untilServing(leader);
      await sleep(3000);
      return [leader];
    },
  },
  {
    name: "follower-down",
    description: "A follower gets SIGKILL and stays down.",
    rules: ["killed", "down"],
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      await follower.process?.stop();
      await sleep(probeMs);
      return [follower];
    },
  },
  {
    name: "majority-lost",
    description: "The leader and a follower get SIGKILL and stay down.",
    rules: ["no-quorum"],
    consequences: ["killed", "election-storm", "down"],
    fromOneSide: ["cut-off"],
    mayElect: true,
    async run(cluster) {
      const { leader, follower } = await cluster.bootstrap();
      await Promise.all([leader.process?.stop(), follower.process?.stop()]);
      await sleep(faultMs);
      return [leader, follower];
    },
  },
  {
    name: "leader-paused",
    description: "The leader gets SIGSTOP, and SIGCONT 8 s later.",
    rules: ["held-up"],
    consequences: ["slow-leader"],
    fromOneSide: ["down"],
    mayElect: true,
    async run(cluster) {
      const { leader } = await cluster.bootstrap();
      const resume = leader.process?.pause();
      await sleep(8000);
      resume?.();
      await sleep(5000);
      return [leader];
    },
  },
  {
    name: "port-in-use",
    description: "While a follower restarts, another program takes its peer port.",
    rules: ["listen-address", "failed"],
    mentions: /in use|port/i,
    consequences: [...crashed, "cut-off"],
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      const script = `net.createServer((socket) => socket.destroy()).listen(2380, "${follower.address}")`;
      const command = [...follower.enter, process.execPath, "-e", script];
      const logPath = join(cluster.scratch, "other-program.txt");
      await cluster.restart(follower, () => {
        new SupervisedProcess({ command, environment: {}, logPath }, () => undefined).start();
        return sleep(1500);
      });
      return untilFailed(cluster, follower);
    },
  },
  {
    name: "clock-offset",
    description: "The wall clock of one member is 40 s ahead.",
    rules: ["clock"],
    obstacle({ kind }) {
      if (kind === "etcd")
        return "libfaketime cannot change the clock of a Go program; see clock-offset-proxied";
      return findFaketime() === null ? "libfaketime is not installed" : null;
    },
    async run(cluster) {
      const clock = new WallClock(join(cluster.scratch, "clock"));
      clock.move(40_000);
      cluster.third.environment = clock.environment;
      await cluster.bootstrap();
      await sleep(faultMs);
      return [cluster.third];
    },
  },
  {
    name: "clock-offset-proxied",
    description:
      "Proxies shift the times in etcd's peer probes as if one clock were 40 s ahead. Log timestamps are not shifted.",
    rules: ["clock"],
    obstacle: ({ kind }) => (kind === "etcd" ? null : "clock-offset changes its real clock instead"),
    async run(cluster) {
      await shiftProbedTimes(cluster, (address) => (address === cluster.third.address ? 40_000 : 0));
      await cluster.bootstrap();
      await sleep(probeMs);
      return [cluster.third];
    },
  },
];

const networkIncidents: readonly Scenario[] = [
  {
    name: "partition",
    description: "All packets between the leader and the other members are dropped.",
    rules: ["cut-off"],
    consequences: ["restless-member", "election-storm", "lagging"],
    fromOneSide: ["no-quorum", "down"],
    mayElect: true,
    async run(cluster) {
      const { leader, follower, other } = await cluster.bootstrap();
      for (const { place } of [follower, other])
        cluster.network.afflict(
          [
            [leader.place, place],
            [place, leader.place],
          ],
          dropAll,
        );
      cluster.note(`${leader.name} is partitioned`);
      await sleep(faultMs);
      return [leader];
    },
  },
  {
    name: "one-way-link",
    description: "Packets from the leader to one follower are dropped. TCP then stalls in both directions.",
    rules: ["one-way-link", "cut-off"],
    consequences: [...disconnected, "leader-flips"],
    fromOneSide: ["down"],
    mayElect: true,
    async run(cluster) {
      const { leader, follower } = await cluster.bootstrap();
      cluster.network.afflict([[leader.place, follower.place]], dropAll);
      cluster.note(`packets from ${leader.name} to ${follower.name} are dropped`);
      await sleep(faultMs);
      return [leader, follower];
    },
  },
  {
    name: "peer-port-blocked",
    description: "A firewall drops packets to a follower's peer port. The follower's own connections work.",
    rules: ["one-way-link", "cut-off"],
    consequences: [...disconnected, "leader-flips"],
    fromOneSide: ["no-quorum", "down"],
    mayElect: true,
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      const [program = "", ...args] = follower.enter;
      const chain = "chain in {\ntype filter hook input priority 0\ntcp dport 2380 drop\n}";
      execFileSync(program, [...args, "nft", `table ip firewall {\n${chain}\n}\n`]);
      cluster.note(`the peer port of ${follower.name} is blocked`);
      await sleep(probeMs);
      return [follower];
    },
  },
  {
    name: "peer-name-unknown",
    description: "The DNS name of a follower disappears, and the follower restarts.",
    rules: ["dns", "unresolved-name"],
    consequences: disconnected,
    fromOneSide: ["no-quorum", "down"],
    mayElect: true,
    async run(cluster) {
      const publish = await usePrivateDns(cluster);
      publish(cluster.members);
      for (const member of cluster.members) member.peerUrl = `http://${member.hostName}:2380`;
      const { follower } = await cluster.bootstrap();
      publish(cluster.others(follower));
      cluster.note(`${follower.hostName} no longer resolves`);
      // Go caches the hosts file for five seconds.
      await sleep(6000);
      await cluster.restart(follower);
      await sleep(probeMs);
      return [follower];
    },
  },
  certificateIncident(
    "certificate-other-ca",
    "from another CA",
    /\bCA\b|authority|issuer/,
    (cluster, member) => cluster.issueCertificate(member, {}, new TestAuthority("other-ca")),
  ),
  certificateIncident("certificate-expired", "that expired yesterday", /expir/i, (cluster, member) =>
    cluster.issueCertificate(member, { validTo: new Date(Date.now() - 86_400_000) }),
  ),
  certificateIncident(
    "certificate-wrong-name",
    "for another address",
    /name|address|\bSANs?\b/,
    (cluster, member) => cluster.issueCertificate(member, { addresses: [cluster.spare.address] }),
  ),
];

/** Takes nearly all the free space of a volume, which shrinks meanwhile because its member writes. */
async function fill(volume: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const { bavail, bsize } = statfsSync(volume);
    try {
      // A synchronous call would count as a stall of the machine.
      await promisify(execFile)("fallocate", [
        "-l",
        `${bavail * bsize - attempt * 65_536}`,
        join(volume, "filler"),
      ]);
      return;
    } catch (error) {
      if (attempt === 20) throw error;
    }
  }
}

const storageIncidents: readonly Scenario[] = [
  {
    name: "disk-full",
    description: "Another program fills the volume of a follower while clients write large values.",
    rules: ["disk-full", "failed"],
    mentions: /full|no space/i,
    consequences: [...crashed, "lagging"],
    async run(cluster) {
      const { leader, follower } = await cluster.bootstrap();
      await fill(follower.volume);
      cluster.note(`the volume of ${follower.name} is full`);
      for (let count = 0; count < 400 && follower.exits === 0; count++) await writeLargeValue(leader, count);
      await sleep(faultMs);
      return [follower];
    },
  },
  {
    name: "quota-exceeded",
    description: "Clients write until the database reaches its quota of 4 MiB.",
    rules: ["no-space"],
    async run(cluster) {
      const { leader } = await cluster.bootstrap([`--quota-backend-bytes=${4 * 1024 * 1024}`]);
      let count = 0;
      await cluster.until("the NOSPACE alarm", async () => {
        await writeLargeValue(leader, count++);
        return (await leader.client.maintenance.alarms())[0] ?? null;
      });
      await sleep(5000);
      return cluster.members;
    },
  },
  {
    name: "slow-fsync",
    description: "Every synchronous write of a follower takes 1.2 s.",
    rules: ["slow-disk"],
    consequences: ["lagging"],
    obstacle: () => (spawnSync("strace", ["-V"]).status === 0 ? null : "strace is not installed"),
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      const fault = { kind: "io-latency", delayMs: 1200, percent: 100 } as const;
      await beginDiskFault(fault, required(follower.process, "a process"));
      cluster.note(`the disk of ${follower.name} is slow`);
      await sleep(faultMs);
      return [follower];
    },
  },
  {
    name: "permission-denied",
    description: "A follower restarts without the permission to open its data files.",
    rules: ["permissions", "failed"],
    mentions: /permission|not allowed|may not/i,
    consequences: crashed,
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      await cluster.restart(follower, () => {
        for (const path of filesOf(follower, /./)) chmodSync(path, 0);
        // Root ignores file modes unless it gives up these capabilities.
        const dropped = "-dac_override,-dac_read_search";
        follower.command = [
          "setpriv",
          `--bounding-set=${dropped}`,
          `--inh-caps=${dropped}`,
          ...follower.command,
        ];
      });
      return untilFailed(cluster, follower);
    },
  },
  damageIncident("corrupt-wal", "64 bytes in the middle of its write-ahead log are overwritten", (member) =>
    overwrite(required(filesOf(member, /\.wal$|\/log-\d+$/)[0], "a log segment"), 8192 + 100, 64),
  ),
  damageIncident(
    "corrupt-database",
    "all pages of its database file but the first two are overwritten",
    (member) => {
      const path = required(filesOf(member, databaseFile)[0], "a database file");
      overwrite(path, 8192, Math.min(statSync(path).size, 4 * 1024 * 1024) - 8192);
    },
  ),
  damageIncident(
    "snapshot-missing",
    "the files that hold the state of its latest snapshot are deleted",
    (member) => {
      for (const path of [...filesOf(member, databaseFile), ...filesOf(member, /\/snapshot-/)]) rmSync(path);
    },
    ["--snapshot-count=50"],
  ),
];

const membershipIncidents: readonly Scenario[] = [
  wipeIncident("data-wiped", "new"),
  wipeIncident("data-wiped-existing", "existing"),
  {
    name: "cluster-id-mismatch",
    description: "One member is bootstrapped with another cluster token.",
    rules: ["wrong-cluster"],
    consequences: [...disconnected, "failed"],
    fromOneSide: ["no-quorum", "down"],
    needsReplacement: true,
    mayElect: true,
    async run(cluster) {
      const token = "other-token";
      cluster.third.flags = [`--initial-cluster-token=${token}`];
      await cluster.bootstrap([], cluster.others(cluster.third));
      // The IDs that the third member derives for itself and its peers.
      for (const { ids, peerUrl } of cluster.members)
        ids.push(createHash("sha1").update(`${peerUrl}${token}`).digest().readBigUInt64BE());
      await sleep(faultMs - 6000);
      return [cluster.third];
    },
  },
  {
    name: "removed-member",
    description: "A follower is removed from the cluster, and its supervisor keeps restarting it.",
    rules: ["removed-member"],
    consequences: ["failed"],
    needsReplacement: true,
    async run(cluster) {
      const { leader, follower } = await cluster.bootstrap();
      await cluster.until("the removal", () =>
        leader.client.cluster.remove(required(follower.ids[0], "an ID")),
      );
      cluster.note(`${follower.name} is removed`);
      await sleep(faultMs);
      return [follower];
    },
  },
];

export const incidents = [
  ...processIncidents,
  ...networkIncidents,
  ...storageIncidents,
  ...membershipIncidents,
];

function certificateIncident(
  name: string,
  defect: string,
  mentions: RegExp,
  replace: (cluster: DrillCluster, member: DrillMember) => void,
): Scenario {
  return {
    name,
    description: `A follower restarts with a peer certificate ${defect}.`,
    rules: ["certificate"],
    mentions,
    consequences: [...disconnected, "failed"],
    fromOneSide: ["no-quorum", "down"],
    mayElect: true,
    async run(cluster) {
      cluster.usePeerTls();
      const { follower } = await cluster.bootstrap();
      await cluster.restart(follower, () => replace(cluster, follower));
      await sleep(faultMs);
      return [follower];
    },
  };
}

function damageIncident(
  name: string,
  damage: string,
  apply: (member: DrillMember) => void,
  flags: readonly string[] = [],
): Scenario {
  return {
    name,
    description: `While a follower is stopped, ${damage}.`,
    rules: ["damaged-data"],
    consequences: crashed,
    needsReplacement: true,
    async run(cluster) {
      const { follower } = await cluster.bootstrap(flags);
      await cluster.restart(follower, () => {
        cluster.note(`${follower.name} has ${filesOf(follower, /./).join(" ")}`);
        apply(follower);
      });
      await sleep(faultMs);
      return [follower];
    },
  };
}

function wipeIncident(name: string, state: "new" | "existing"): Scenario {
  return {
    name,
    description: `A follower restarts with an empty data directory and --initial-cluster-state=${state}.`,
    rules: ["lost-entries", "wrong-cluster", "damaged-data", "failed"],
    mentions: /empty|lost|wiped|deleted|bootstrapped|shorter/i,
    consequences: [...crashed, "lagging"],
    needsReplacement: true,
    async run(cluster) {
      const { follower } = await cluster.bootstrap();
      await cluster.restart(follower, () => {
        rmSync(follower.dataDir, { recursive: true });
        follower.flags = [`--initial-cluster-state=${state}`];
        return sleep(2000);
      });
      await sleep(faultMs);
      return [follower];
    },
  };
}

const databaseFile = /\/snap\/db$|\.mdb$/;

function filesOf({ dataDir }: DrillMember, pattern: RegExp): readonly string[] {
  return readdirSync(dataDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => pattern.test(path))
    .sort();
}

function overwrite(path: string, offset: number, bytes: number): void {
  const file = openSync(path, "r+");
  writeSync(file, Buffer.alloc(bytes, 0xa5), 0, bytes, offset);
  closeSync(file);
}

async function writeLargeValue({ client }: DrillMember, count: number): Promise<void> {
  await orNull(client.put(`large/${count}`, randomBytes(256 * 1024), { timeoutMs: 2000, once: true }));
  await sleep(50);
}

/** Waits until a member has failed to start twice. */
async function untilFailed(cluster: DrillCluster, member: DrillMember): Promise<readonly DrillMember[]> {
  await cluster.until(`${member.name} to exit`, async () => (member.exits >= 2 ? true : null));
  await sleep(3000);
  return [member];
}

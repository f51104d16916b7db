/**
 * A real cluster with default timing under a light write load. Each member has a network namespace and a tmpfs of its
 * own. It mounts file systems and never unmounts them, so it must run inside the sandbox that record.ts creates.
 */

import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, createClient } from "@quorate/client";
import { Namespaces, orNull } from "@quorate/stack-sim/lab";
import { SupervisedProcess } from "@quorate/testkit";
import { type Issued, TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import type { Product } from "./products.ts";

/** A member. Changes to its settings take effect at its next start. */
export type DrillMember = {
  readonly name: string;
  readonly place: number;
  readonly address: string;
  readonly hostName: string;
  /** The mount point that holds its data directory. */
  readonly volume: string;
  readonly dataDir: string;
  readonly logPath: string;
  readonly client: Client;
  /** Runs a command in its network namespace. */
  readonly enter: readonly string[];
  /** Every ID that it has had; the last is the current one. */
  readonly ids: bigint[];
  peerUrl: string;
  command: readonly string[];
  /** They override the flags that the cluster sets. */
  flags: readonly string[];
  environment: Readonly<Record<string, string>>;
  process: SupervisedProcess | null;
  /** How often it has exited by itself. */
  exits: number;
};

const names = ["alpha", "beta", "gamma", "delta"];
const restartMs = 5000;
const writeEveryMs = 100;
const waitMsMax = 60_000;
/** etcd rejects membership changes until its peers have been connected for five seconds. */
const settleMs = 6000;
const call = { timeoutMs: 2000, once: true };

export class DrillCluster {
  readonly product: Product;
  /** A directory that disappears with the sandbox. */
  readonly scratch: string;
  readonly network: Namespaces;
  /** The configured members: three, until a scenario adds the spare one. */
  readonly members: DrillMember[];
  readonly spare: DrillMember;
  readonly steps: string[] = [];
  /** The highest term when the cluster first served. */
  firstTerm = 0;
  private readonly ca = new TestAuthority("drill-ca");
  private isLoaded = false;
  private load: Promise<unknown> = Promise.resolve();

  /** Creates the namespaces and volumes. No member runs yet. */
  static async create(product: Product, scratch: string): Promise<DrillCluster> {
    const network = new Namespaces();
    const members = (await network.open(names.length)).map(
      ({ prefix, clientUrl, peerUrl }, place): DrillMember => {
        const name = names[place] ?? "";
        const volume = join(scratch, name);
        mkdirSync(volume);
        execFileSync("mount", ["-t", "tmpfs", "-o", "size=512m", "tmpfs", volume]);
        return {
          name,
          place,
          address: new URL(peerUrl).hostname,
          hostName: `${name}.drill.test`,
          volume,
          dataDir: join(volume, "data"),
          logPath: join(scratch, `${name}.log`),
          client: createClient({ endpoints: [clientUrl] }),
          enter: prefix,
          ids: [],
          peerUrl,
          command: product.command,
          flags: [],
          environment: {},
          process: null,
          exits: 0,
        };
      },
    );
    return new DrillCluster(product, scratch, network, members);
  }

  private constructor(
    product: Product,
    scratch: string,
    network: Namespaces,
    members: readonly DrillMember[],
  ) {
    this.product = product;
    this.scratch = scratch;
    this.network = network;
    this.members = members.slice(0, -1);
    this.spare = required(members.at(-1), "a spare member");
  }

  /** The last of the three first members, for faults that are set up before the cluster starts. */
  get third(): DrillMember {
    return required(this.members[2], "a third member");
  }

  /** Starts all members and the load, and waits until `serving` serve. Resolves with the roles. */
  async bootstrap(flags: readonly string[] = [], serving: readonly DrillMember[] = this.members) {
    for (const member of this.members) {
      member.flags = [...flags, ...member.flags];
      this.start(member);
    }
    for (const member of serving) await this.untilServing(member);
    this.isLoaded = true;
    this.load = Promise.all([...this.members, this.spare].map((member) => this.keepWriting(member)));
    this.firstTerm = await this.term();
    await sleep(settleMs);
    const leader = await this.leader();
    await this.learnIds(leader);
    const [follower, other] = this.others(leader);
    return {
      leader,
      follower: required(follower, "a follower"),
      other: required(other, "a second follower"),
    };
  }

  others(member: DrillMember): readonly DrillMember[] {
    return this.members.filter((other) => other !== member);
  }

  /** Adds a line to the recording's list of steps. */
  note(step: string): void {
    this.steps.push(`${new Date().toISOString()} ${step}`);
  }

  /** Starts a member under a supervisor that restarts it five seconds after it fails. */
  start(member: DrillMember): void {
    const { name, address, peerUrl, environment, logPath } = member;
    const clientUrl = `http://${address}:2379`;
    const command = [
      ...member.enter,
      ...member.command,
      `--name=${name}`,
      `--data-dir=${member.dataDir}`,
      `--listen-client-urls=${clientUrl}`,
      `--advertise-client-urls=${clientUrl}`,
      `--listen-peer-urls=${new URL(peerUrl).protocol}//${address}:2380`,
      `--initial-advertise-peer-urls=${peerUrl}`,
      `--initial-cluster=${this.members.map((each) => `${each.name}=${each.peerUrl}`).join(",")}`,
      ...member.flags,
    ];
    // etcd ignores this variable, but would reject the flag.
    const open = { QUORATE_ANONYMOUS_CLIENTS: "true", ...environment };
    member.process = new SupervisedProcess(
      { command, environment: open, logPath, restartMs },
      (what, detail) => {
        if (what === "ended") member.exits++;
        this.note(`${name} ${what === "ended" ? `exited by itself, ${detail}` : what}`);
      },
    );
    member.process.start();
  }

  /** Stops a member with SIGTERM. */
  async stop(member: DrillMember): Promise<void> {
    this.note(`${member.name} gets SIGTERM`);
    await member.process?.terminate();
  }

  /** Stops a member, applies a change and starts the member again. */
  async restart(member: DrillMember, change: () => unknown = () => undefined): Promise<void> {
    await this.stop(member);
    await change();
    this.start(member);
  }

  /** Makes all members use mutual TLS between peers. Call it before {@link bootstrap}. */
  usePeerTls(): void {
    const caPath = join(this.scratch, "ca.pem");
    writeFileSync(caPath, this.ca.cert);
    for (const member of this.members) {
      const path = join(this.scratch, member.name);
      member.peerUrl = member.peerUrl.replace("http:", "https:");
      member.flags = [
        `--peer-cert-file=${path}.pem`,
        `--peer-key-file=${path}.key`,
        `--peer-trusted-ca-file=${caPath}`,
        "--peer-client-cert-auth",
      ];
      this.issueCertificate(member, {});
    }
  }

  /** Replaces a member's peer certificate; `fields` and `ca` override what a valid one has. */
  issueCertificate(
    member: DrillMember,
    fields: Partial<Parameters<TestAuthority["issue"]>[0]>,
    ca = this.ca,
  ): void {
    const { cert, key }: Issued = ca.issue({
      commonName: member.name,
      addresses: [member.address],
      ...fields,
    });
    writeFileSync(join(this.scratch, `${member.name}.pem`), cert);
    writeFileSync(join(this.scratch, `${member.name}.key`), key, { mode: 0o600 });
  }

  /** Reads the members' IDs from one of them. */
  async learnIds(from: DrillMember): Promise<void> {
    for (const { id, peerURLs } of await this.until("the member list", () =>
      from.client.cluster.members(call),
    )) {
      const ids = this.members.find(({ peerUrl }) => peerURLs.includes(peerUrl))?.ids;
      if (ids?.includes(id) === false) ids.push(id);
    }
  }

  leader(): Promise<DrillMember> {
    return this.until("a leader", async () => {
      const statuses = await this.statuses();
      return (
        this.members.find((_, at) => statuses[at]?.leader === (statuses[at]?.header?.memberId ?? -1n)) ?? null
      );
    });
  }

  /** The highest term of the members that respond. */
  async term(): Promise<number> {
    return Math.max(...(await this.statuses()).map((status) => status?.raftTerm ?? 0));
  }

  async untilServing(member: DrillMember): Promise<void> {
    await this.until(`a write through ${member.name}`, () => member.client.put("ready", "yes", call));
  }

  /** Repeats an attempt until it neither fails nor returns null. @throws Error after a minute */
  async until<Result>(what: string, attempt: () => Promise<Result | null>): Promise<Result> {
    for (const endMs = performance.now() + waitMsMax; performance.now() < endMs; await sleep(200)) {
      const result = await orNull(attempt());
      if (result !== null) return result;
    }
    throw new Error(`waited ${waitMsMax / 1000} s in vain for ${what}`);
  }

  /** Stops the load and kills the members. */
  async close(): Promise<void> {
    this.isLoaded = false;
    const all = [...new Set([...this.members, this.spare])];
    for (const member of all) await member.process?.stop();
    await this.load;
    await Promise.all(all.map(({ client }) => client.close()));
  }

  private statuses() {
    return Promise.all(
      this.members.map(async ({ client, process }) =>
        (process?.pid ?? null) === null ? null : orNull(client.maintenance.status(call)),
      ),
    );
  }

  private async keepWriting(member: DrillMember): Promise<void> {
    for (let count = 0; this.isLoaded; count++) {
      // Clients are not sent to the spare member, which may be a learner.
      if (member !== this.spare && (member.process?.pid ?? null) !== null)
        await orNull(member.client.put(`load/${member.name}/${count % 50}`, "x".repeat(200), call));
      await sleep(writeEveryMs);
    }
  }
}

/** @throws Error if the value is missing */
export function required<Value>(value: Value | null | undefined, what: string): Value {
  if (value === null || value === undefined) throw new Error(`the scenario needs ${what}`);
  return value;
}

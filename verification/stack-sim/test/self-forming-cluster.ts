/** Whole servers in virtual time that all start with `--join`, and a client whose acknowledged writes must survive. */

import assert from "node:assert/strict";
import { type Client, ClientError, createClient } from "@quorate/client";
import type { Member, SourcedEvent } from "@quorate/member";
import type { ListenToProcess } from "@quorate/sim";
import { rangeRequest } from "@quorate/store";
import { seededTest, VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";

type Machine = SimulatedTestbed["machines"][number];

export const deadVoterMs = 4000;
export const deadStandbyMs = 12_000;
const shownEvents = new Set(["join-waiting", "autopilot", "data-set-aside", "membership", "quorum-lost"]);

/** A test on a new cluster. `SEEDS=A-B` runs it with other seeds. */
export function scenario(title: string, run: (cluster: SelfFormingCluster) => Promise<void>): void {
  seededTest(title, (seed) => new SelfFormingCluster(seed).run(run));
}

export class SelfFormingCluster {
  readonly testbed: SimulatedTestbed;
  readonly lines: string[];
  readonly sleep: VirtualScenario["sleep"];
  private readonly virtual: VirtualScenario;
  private readonly acknowledged: string[] = [];
  private readonly writers = new AbortController();
  private writing: Promise<void> = Promise.resolve();

  /** Six machines, `a` to `f`. */
  constructor(seed: number) {
    const listen: ListenToProcess = ({ name }) => ({
      event: (logged) => {
        const { source, event } = logged as SourcedEvent;
        if (source === "member" && shownEvents.has(event.kind))
          this.virtual.log(name, Object.values(event).join(": "));
      },
      ended: () => undefined,
    });
    this.virtual = new VirtualScenario(seed, { members: 3, listen, pollMs: 50 });
    ({ testbed: this.testbed, lines: this.lines, sleep: this.sleep } = this.virtual);
    for (const { flags } of this.testbed.machines) {
      for (const flag of ["initial-cluster", "initial-advertise-peer-urls", "listen-consul-urls"])
        flags.delete(flag);
      flags.set("join", "peers").set("bootstrap-expect", "3").set("autopilot-stable-time", "1s");
      flags
        .set("autopilot-dead-voter-time", `${deadVoterMs}ms`)
        .set("autopilot-dead-standby-time", `${deadStandbyMs}ms`);
    }
  }

  get nowMs(): number {
    return this.testbed.clock.now();
  }

  /** The machines named by these letters. */
  machines(names: string): readonly Machine[] {
    return this.testbed.machines.filter(({ name }) => names.includes(name));
  }

  /** The members that serve clients. */
  get running(): readonly Member<unknown>[] {
    return this.testbed.machines.flatMap(({ machine }) => (machine.isUp ? (machine.member ?? []) : []));
  }

  get leader(): Member<unknown> | undefined {
    return this.running.filter(({ isLeader }) => isLeader).toSorted((one, other) => other.term - one.term)[0];
  }

  /** The names of the leader's voters and standbys, as in `abc+de`. A member that has lost its name is `?`. */
  get roles(): string {
    const { peers = [] } = this.leader?.status() ?? {};
    const names = (role: string): string =>
      peers
        .flatMap((peer) => (peer.role === role ? [peer.name || "?"] : []))
        .toSorted()
        .join("");
    return `${names("voter")}+${names("learner")}${names("leaving")}`;
  }

  get voters(): string {
    return this.roles.split("+")[0] ?? "";
  }

  get standbys(): string {
    return this.roles.split("+")[1] ?? "";
  }

  /** Sets what the name to join stands for. */
  publish(names: string): void {
    const addresses = this.machines(names).map(({ flags }) =>
      (flags.get("listen-peer-urls") ?? "").slice("http://".length),
    );
    this.testbed.publish("peers", addresses);
  }

  /** Replaces `--join` with a static member list. */
  makeStatic(names: string): void {
    const founders = this.machines(names);
    for (const { flags, peerUrl } of founders) {
      for (const flag of flags.keys()) if (/join|bootstrap|autopilot/.test(flag)) flags.delete(flag);
      flags.set("initial-cluster", founders.map((one) => `${one.name}=${one.peerUrl}`).join());
      flags.set("initial-advertise-peer-urls", peerUrl);
    }
  }

  start(names: string): void {
    for (const machine of this.machines(names)) machine.start();
  }

  async stop(names: string, how: Parameters<Machine["stop"]>[0] = "power-loss"): Promise<void> {
    await Promise.all(this.machines(names).map((machine) => machine.stop(how)));
  }

  async wipe(names: string): Promise<void> {
    await this.stop(names);
    for (const machine of this.machines(names))
      await machine.runTool(({ disk }) => disk.removeTree(machine.directory));
  }

  /** Cuts these machines off from the others, until the returned function is called. */
  partition(names: string): () => void {
    return this.testbed.partition(this.machines(names));
  }

  /** Starts `abc`, then the others, and waits until all serve. From then on a client writes. */
  async form(names: string): Promise<void> {
    this.publish("abc");
    this.start("abc");
    await this.until(() => this.running.length === 3 && this.roles === "abc+");
    this.publish(names);
    this.start(names);
    await this.until(() => this.running.length === names.length);
    this.writing = this.write();
    await this.until(() => this.acknowledged.length > 0);
  }

  until(holds: () => boolean, limitMs?: number): Promise<void> {
    return this.virtual.until(holds, limitMs, () => `the members are ${this.roles}`);
  }

  logged(pattern: RegExp): boolean {
    return this.lines.some((line) => pattern.test(line));
  }

  /** Runs a scenario, and then checks that there is one cluster, and that it has every acknowledged write. */
  run(scenario: (cluster: SelfFormingCluster) => Promise<void>): Promise<void> {
    const script = this.sleep(0)
      .then(() => scenario(this))
      .then(() => this.check());
    return this.virtual.run(script);
  }

  private client(): Client {
    const endpoints = this.testbed.machines.map(({ clientUrl }) => clientUrl);
    const seams = this.testbed.startApplication("client").clientSeams({});
    return createClient({ endpoints, dialTimeoutMs: 500, requestTimeoutMs: 1000, ...seams });
  }

  private async write(): Promise<void> {
    const client = this.client();
    for (let number = 0; !this.writers.signal.aborted; number++) {
      try {
        await client.put(`k/${number}`, "v");
        this.acknowledged.push(`k/${number}`);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
      }
      await this.sleep(200);
    }
  }

  private async check(): Promise<void> {
    this.writers.abort();
    await this.writing;
    await this.until(
      () => this.running.length > 0 && this.running.every(({ lead }) => lead === this.leader?.id),
    );
    for (const { machine, name } of this.testbed.machines) {
      const store = machine.isUp ? machine.process?.running?.storeMember : null;
      if (!store) continue;
      await store.member.ready();
      const range = { low: new TextEncoder().encode("k/"), high: new TextEncoder().encode("k0") };
      const result = store.store.range(rangeRequest({ key: range.low, rangeEnd: range.high }));
      assert.ok(result.ok);
      const keys = new Set(result.response.kvs.map(({ key }) => new TextDecoder().decode(key)));
      assert.deepEqual(
        this.acknowledged.filter((key) => !keys.has(key)),
        [],
        `lost at ${name}`,
      );
    }
  }
}

/**
 * The pods of one application, with their DNS name. Each pod writes and campaigns for a singleton, and the results are checked.
 */

import { pause } from "@quorate/foundation";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { NameServer } from "./name-server.ts";
import { Pod } from "./pod.ts";

/** Longer than the autopilot's default times, except that of a dead standby. */
const settleMsMax = 45_000;

export class Deployment {
  /** The processes that exist, the oldest first. */
  readonly pods: Pod[] = [];
  readonly round: Round;
  readonly dns: NameServer;
  expect: number;
  /** These two apply to the pods that start from now on. */
  recoverAfterMs: number | undefined;
  isTemporary = true;
  /** Whether the address of a deleted pod drops packets. Otherwise it refuses connections. */
  areDeletedSilent = false;
  /** How long DNS takes to follow the pods. */
  dnsLagMs = 0;
  /** Whether the pods recover from an archive. Set it before the first one starts. */
  hasArchive = false;
  /** The longest time that a write has taken without a fault. */
  longestWriteMs = 0;
  private count = 0;
  private writes = 0;
  private readonly unlisted = new Set<string>();
  private readonly working = new WeakSet<Pod>();
  private acknowledged: string[] = [];
  /** The end of the latest fault, or of its effects. Writes that began earlier may fail. */
  private faultUntilMs = 0;
  private holder: { readonly isHeld: () => boolean; readonly name: string; readonly token: number } | null =
    null;

  constructor(round: Round, expect: number) {
    this.round = round;
    this.expect = expect;
    this.dns = new NameServer(round.testbed.clock);
  }

  /** The pods that are ready and stay. */
  get serving(): Pod[] {
    return this.pods.filter(({ isReady, isClosing }) => isReady && !isClosing);
  }

  /** Whether one more pod may crash. */
  get toleratesCrash(): boolean {
    return this.serving.every(({ status }) => status?.state === "healthy" && status.failureTolerance > 0);
  }

  /** Resolves when the new pods are ready. */
  start(count: number): Promise<void> {
    return this.untilReady(Array.from({ length: count }, () => this.launch()));
  }

  /** Each pod begins its work when it is ready. */
  async untilReady(pods: readonly Pod[], limitMs = settleMsMax): Promise<void> {
    await Promise.all(
      pods.map(async (pod) => {
        await this.until("XO3", () => (pod.isReady ? null : `${pod.name} is not ready`), limitMs);
        if (!this.working.has(pod)) this.work(pod);
      }),
    );
  }

  launch(): Pod {
    const pod = this.create(`pod-${++this.count}`, this.isTemporary);
    this.pods.push(pod);
    this.publish();
    return pod;
  }

  /** Kills a pod's process. The name still lists its address, which refuses connections. */
  crash(pod: Pod): void {
    this.round.note(`crashing ${pod.name}`);
    this.noteFault(5000);
    pod.isClosing = true;
    pod.application.kill();
  }

  /** Starts another process at a pod's address. A temporary replica's name lasts as long as its directory. */
  restart(pod: Pod, keepsDirectory: boolean): Pod {
    if (pod.application.isAlive()) this.crash(pod);
    const name = keepsDirectory || !pod.isTemporary ? pod.name : `pod-${++this.count}`;
    const next = this.create(
      name,
      pod.isTemporary,
      this.round.restartApplication(pod.application, keepsDirectory),
    );
    this.pods[this.pods.indexOf(pod)] = next;
    return next;
  }

  /** Partitions these pods from all others, including future ones, until the returned function is called. */
  partition(pods: readonly Pod[]): () => void {
    const { round } = this;
    round.note(`partitioning ${namesOf(pods)}`);
    const heal = infrastructureOf(round.testbed).separate(pods.map(({ application }) => application));
    return () => {
      round.note(`reconnecting ${namesOf(pods)}`);
      heal();
    };
  }

  /** Takes running pods out of the name, until the returned function is called. */
  unlist(pods: readonly Pod[]): () => void {
    this.round.note(`unlisting ${namesOf(pods)}`);
    for (const { address } of pods) this.unlisted.add(address);
    this.publish();
    return () => {
      for (const { address } of pods) this.unlisted.delete(address);
      this.publish();
    };
  }

  /** Lets writes and handovers fail, until shortly after the returned function is called. */
  beginOutage(): () => void {
    this.faultUntilMs = Number.POSITIVE_INFINITY;
    return () => {
      this.faultUntilMs = this.round.nowMs + 5000;
    };
  }

  /** Lets the writes so far be lost. */
  forgetWrites(): void {
    this.acknowledged = [];
  }

  /** Closes pods at the same time. Those that still run after `graceMs` are killed. */
  async stop(pods: readonly Pod[], graceMs = 30_000): Promise<void> {
    const { round } = this;
    const beganMs = round.nowMs;
    round.note(`closing ${namesOf(pods)}`);
    const stopOne = async (pod: Pod): Promise<void> => {
      const ended = new AbortController();
      const outcome = await Promise.race([pod.close(), pause(round.testbed.clock, graceMs, ended.signal)]);
      ended.abort();
      if (outcome === undefined && graceMs < 30_000) return this.kill(pod);
      if (outcome !== null && this.serving.length > 0 && beganMs > this.faultUntilMs)
        round.fail("XO2", outcome ?? `${pod.name} does not stop`);
      this.remove(pod);
    };
    await Promise.all(pods.map(stopOne));
  }

  kill(pod: Pod): void {
    this.round.note(`killing ${pod.name}`);
    this.noteFault(5000);
    this.remove(pod);
  }

  /** Pauses a pod, or cuts it off, for a moment. */
  async disturb(pod: Pod, forMs: number): Promise<void> {
    const { round } = this;
    const isPause = round.random.chance(500_000);
    round.note(`${isPause ? "pausing" : "disconnecting"} ${pod.name} for ${forMs} ms`);
    this.noteFault(forMs + 5000);
    const end = isPause
      ? pod.application.pause()
      : infrastructureOf(round.testbed).disconnect(pod.application);
    await round.sleep(forMs);
    end();
  }

  /** Stops all pods, which loses the data unless they have an archive. */
  async stopAll(): Promise<void> {
    await this.stop([...this.pods]);
    if (!this.hasArchive) this.acknowledged = [];
  }

  /** Waits until every vote is with a running pod, and there are as many as possible. */
  async settle(): Promise<void> {
    await this.until("XO3", () => {
      const wanted = Math.min(this.expect, this.pods.length);
      for (const { name, status } of this.pods) {
        const voters = status?.members.filter(({ role }) => role === "voter") ?? [];
        if (status?.state !== "healthy") return `${name} reports: ${status?.message}`;
        if (voters.length !== wanted) return `${name} lists ${voters.length} of ${wanted} voters`;
        const left = status.members.find(({ state }) => state.startsWith("stop"));
        if (left !== undefined) return `${name} still lists ${left.name}`;
      }
      return null;
    });
  }

  /** Checks that a pod has every acknowledged write, and deletes them. */
  async verify(): Promise<void> {
    const { round } = this;
    const { client, name } = round.random.pick(this.serving);
    const expected = this.acknowledged.splice(0);
    const stored = new Set((await round.insist(() => client.getAll("k/"))).map((one) => one.keyText()));
    const lost = expected.find((key) => !stored.has(key));
    if (lost !== undefined) round.fail("XO1", `${name} lacks ${lost}, which was acknowledged`);
    await Promise.all(expected.map((key) => round.insist(() => client.delete(key))));
  }

  /** Waits until a pod runs the singleton. */
  untilHeld(): Promise<void> {
    return this.until("XO4", () => (this.holder?.isHeld() ? null : "no pod runs the singleton"));
  }

  async until(invariant: string, findObstacle: () => string | null, limitMs = settleMsMax): Promise<void> {
    const { round } = this;
    for (const endMs = round.nowMs + limitMs; findObstacle() !== null; await round.sleep(20))
      if (round.nowMs > endMs) return round.fail(invariant, `after ${limitMs / 1000} s, ${findObstacle()}`);
  }

  private create(name: string, isTemporary: boolean, application?: Application): Pod {
    const { round, recoverAfterMs } = this;
    const lookUp = (asking: Pod) => this.dns.lookUp(asking, this.dnsLagMs);
    const pod = new Pod(round, name, this.expect, this.hasArchive, isTemporary, {
      application,
      lookUp,
      recoverAfterMs,
    });
    round.note(`starting ${name} at ${pod.address}`);
    return pod;
  }

  private noteFault(forMs: number): void {
    this.faultUntilMs = Math.max(this.faultUntilMs, this.round.nowMs + forMs);
  }

  private remove(pod: Pod): void {
    pod.isClosing = true;
    pod.application.kill();
    if (this.areDeletedSilent) infrastructureOf(this.round.testbed).disconnect(pod.application);
    this.pods.splice(this.pods.indexOf(pod), 1);
    this.publish();
  }

  private publish(): void {
    this.dns.publish(this.pods.map(({ address }) => address).filter((one) => !this.unlisted.has(one)));
  }

  private work(pod: Pod): void {
    const { round } = this;
    const { name, application } = pod;
    this.working.add(pod);
    const singleton = pod.client.singleton("only", ({ fencingToken: token, signal }) => {
      const { holder } = this;
      if (pod.isClosing) round.fail("XO4", `${name} gets the singleton while it closes`);
      if (holder !== null && (holder.isHeld() || holder.token >= token))
        round.fail(
          "XO4",
          `${name} starts with token ${token}, beside or after ${holder.name} with ${holder.token}`,
        );
      this.holder = {
        name,
        token,
        isHeld: () => application.isAlive() && !signal.aborted && singleton.isActive,
      };
    });
    void this.write(pod);
  }

  private async write(pod: Pod): Promise<void> {
    const { round } = this;
    while (!pod.isClosing) {
      const [key, beganMs] = [`k/${pod.name}/${++this.writes}`, round.nowMs];
      const outcome = await round.attempt(pod.client.put(key, ""));
      if (pod.isClosing) return;
      if (outcome.kind === "ok") this.acknowledged.push(key);
      if (beganMs > this.faultUntilMs) {
        this.longestWriteMs = Math.max(this.longestWriteMs, round.nowMs - beganMs);
        if (outcome.kind !== "ok")
          round.fail("XO1", `a write of ${pod.name} failed: ${outcome.error.message}`);
      }
      await round.sleep(round.random.below(100 * this.pods.length + 100));
    }
  }
}

function namesOf(pods: readonly Pod[]): string {
  return pods.map(({ name }) => name).join(", ");
}

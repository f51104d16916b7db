/**
 * The pods of one application, and what a platform does to them.
 */

import { pause } from "@quorate/foundation";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { NameServer } from "./name-server.ts";
import { Pod, type ShortHistory } from "./pod.ts";
import { Work } from "./work.ts";

/** Longer than the autopilot's default times, except that of a dead standby. */
const settleMsMax = 45_000;
/** How long a platform runs healthy pods until the application must work. */
const recoveryMsMax = 60_000;
/** The grace period of the manifests. */
const manifestGraceMs = 120_000;

export class Deployment {
  /** The processes that exist, the oldest first. */
  readonly pods: Pod[] = [];
  readonly round: Round;
  readonly dns: NameServer;
  readonly work: Work;
  expect: number;
  /** These six apply to the pods that start from now on. */
  bootstrap: "manual" | "auto" = "auto";
  /** Whether a pod's volume is missing, or its archive has a wrong prefix. */
  isMisplaced = false;
  peers: readonly string[] | undefined;
  recoverAfterMs: number | undefined;
  isTemporary = true;
  history: ShortHistory | undefined;
  /** Whether the address of a deleted pod drops packets. Otherwise it refuses connections. */
  areDeletedSilent = false;
  /** How long DNS takes to follow the pods. */
  dnsLagMs = 0;
  /** Whether the pods recover from an archive. Set it before the first one starts. */
  hasArchive = false;
  /** When the name has last dropped a pod. */
  droppedAtMs = Number.NEGATIVE_INFINITY;
  private readonly exitedAtMs = new Map<string, number>();
  private count = 0;
  private readonly unlisted = new Set<string>();

  constructor(round: Round, expect: number) {
    this.round = round;
    this.expect = expect;
    this.dns = new NameServer(round.testbed.clock);
    // Runs with a schedule are longer, and mostly wait.
    this.work = new Work(round, () => (this.pods.length + 1) * (this.work.hasSchedule ? 300 : 100));
  }

  get longestWriteMs(): number {
    return this.work.longestWriteMs;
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

  /** The first deploy, with its one order if the pods need that. */
  async found(count: number): Promise<void> {
    const { round } = this;
    const pods = Array.from({ length: count }, () => this.launch());
    if (this.bootstrap === "manual" && (this.hasArchive || !this.isTemporary)) {
      await this.expectNoFounding(round.random.pick([0, 1000, 5000]));
      const { outcome, message } = await round.random.pick(pods).init();
      if (outcome !== "founded") round.fail("XO3", `quorate init has founded no cluster: ${message}`);
      round.mark("pods founded by an order");
    }
    await this.untilReady(pods);
  }

  /** Watches pods that have all started without data. */
  async expectNoFounding(forMs: number): Promise<void> {
    await this.round.sleep(forMs);
    const founder = this.pods.find(({ isReady, member }) => isReady || member !== null);
    if (founder !== undefined)
      this.round.fail("XU1", `${founder.name} has founded a cluster that nobody asked for`);
  }

  /** Each pod begins its work when it is ready. */
  async untilReady(pods: readonly Pod[], limitMs = settleMsMax): Promise<void> {
    await Promise.all(
      pods.map(async (pod) => {
        await this.until(
          "XO3",
          () => (pod.isReady ? null : `${pod.name} is not ready: ${pod.lastLine}`),
          limitMs,
        );
        this.work.begin(pod);
      }),
    );
  }

  /** Waits until these pods write, and the singleton and the schedule run. */
  untilWorking(pods = this.pods): Promise<void> {
    const { round, work } = this;
    const sinceMs = round.nowMs;
    return this.until(
      "XD1",
      () => {
        for (const pod of pods) if (pod.isReady) work.begin(pod);
        return work.findMissing(pods, sinceMs);
      },
      recoveryMsMax,
    );
  }

  launch(application?: Application): Pod {
    const pod = this.create(`pod-${++this.count}`, this.isTemporary, application);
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

  /** Like {@link crash}, after the process's `exit` event. */
  async exit(pod: Pod): Promise<void> {
    this.round.note(`${pod.name} exits`);
    this.noteFault(5000);
    this.exitedAtMs.set(pod.name, this.round.nowMs);
    await pod.exit();
    this.crash(pod);
    if (pod.hasData) pod.settleData("exit");
  }

  /** Starts another process at a pod's address, or at a new one. `keepsVolume` is the platform's choice; what is on the volume is the pod's. */
  restart(pod: Pod, keepsVolume: boolean, moves = false): Pod {
    if (pod.application.isAlive()) this.crash(pod);
    // A temporary replica's name lasts as long as its directory.
    const name = keepsVolume || !pod.isTemporary ? pod.name : `pod-${++this.count}`;
    const next = this.create(
      name,
      pod.isTemporary,
      this.round.restartApplication(pod.application, keepsVolume, moves),
      keepsVolume && pod.hasData,
      // On another machine, the directory might be a copy.
      keepsVolume && !moves ? [...pod.endedTags, pod.leases.tag] : [],
    );
    this.pods[this.pods.indexOf(pod)] = next;
    if (moves) this.publish();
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
    this.work.faultUntilMs = Number.POSITIVE_INFINITY;
    return () => {
      this.work.faultUntilMs = this.round.nowMs + 5000;
    };
  }

  /** Lets the writes so far be lost, except up to this revision. */
  forgetWrites(keptRevision = 0): void {
    this.work.acknowledged = this.work.acknowledged.filter(({ revision }) => revision <= keptRevision);
  }

  /** Closes pods at the same time. Those that still run after `graceMs` are killed. */
  async stop(pods: readonly Pod[], graceMs = 30_000): Promise<void> {
    this.round.note(`closing ${namesOf(pods)}`);
    const stopOne = async (pod: Pod): Promise<void> => {
      const hasEnded = await this.close(pod, graceMs);
      if (!hasEnded && graceMs < 30_000) return this.kill(pod);
      this.remove(pod);
      if (hasEnded) pod.settleData("close");
    };
    await Promise.all(pods.map(stopOne));
  }

  /** Closes a pod of a StatefulSet, which keeps its volume. No write may fail because of it. */
  async terminate(pod: Pod): Promise<void> {
    this.round.note(`closing ${pod.name}`);
    await this.close(pod, manifestGraceMs);
    pod.application.kill();
  }

  /** Like {@link terminate}, and resolves when a new pod with that volume is ready. Its process begins after `startMs`. */
  async replace(pod: Pod, startMs: number): Promise<void> {
    await this.terminate(pod);
    // A write outlasts a short loss of the majority.
    const running = this.pods.filter(({ application }) => application.isAlive());
    if (2 * running.length <= this.expect)
      this.round.fail("XO2", `${pod.name} has stopped although the majority needs it`);
    await this.round.sleep(startMs);
    await this.untilReady([this.restart(pod, true, true)]);
  }

  kill(pod: Pod): void {
    this.round.note(`killing ${pod.name}`);
    this.noteFault(5000);
    this.remove(pod);
  }

  /** Like {@link kill}, but no write may fail because of it. */
  remove(pod: Pod): void {
    pod.isClosing = true;
    pod.application.kill();
    if (this.areDeletedSilent) infrastructureOf(this.round.testbed).disconnect(pod.application);
    this.pods.splice(this.pods.indexOf(pod), 1);
    this.publish();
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
    if (!this.hasArchive) this.forgetWrites();
  }

  /** Waits until every vote is with a running pod, and there are as many as possible. */
  async settle(): Promise<void> {
    await this.until("XO3", () => {
      const wanted = Math.min(this.expect, this.pods.length);
      for (const { name, status } of this.pods) {
        const voters = status?.members.filter(({ role }) => role === "voter") ?? [];
        if (status?.state !== "healthy") return `${name} reports: ${status?.message}`;
        if (voters.length !== wanted) return `${name} lists ${voters.length} of ${wanted} voters`;
        const left = status.members.find((one) => one.state.startsWith("stop") && !this.mayRestart(one.name));
        if (left !== undefined) return `${name} still lists ${left.name}`;
      }
      return null;
    });
  }

  /** Checks that a pod has every acknowledged write, and deletes them. */
  async verify(): Promise<void> {
    const { round } = this;
    const { client, name } = round.random.pick(this.serving);
    const expected = this.work.acknowledged.splice(0).map(({ key }) => key);
    const stored = new Set((await round.insist(() => client.getAll("k/"))).map((one) => one.keyText()));
    const lost = expected.find((key) => !stored.has(key));
    if (lost !== undefined) round.fail("XO1", `${name} lacks ${lost}, which was acknowledged`);
    await Promise.all(expected.map((key) => round.insist(() => client.delete(key))));
  }

  /** Waits until a pod runs the singleton. */
  untilHeld(): Promise<void> {
    return this.until("XO4", () => (this.work.holder?.isHeld() ? null : "no pod runs the singleton"));
  }

  async until(invariant: string, findObstacle: () => string | null, limitMs = settleMsMax): Promise<void> {
    const { round } = this;
    for (const endMs = round.nowMs + limitMs; findObstacle() !== null; await round.sleep(20))
      if (round.nowMs > endMs) return round.fail(invariant, `after ${limitMs / 1000} s, ${findObstacle()}`);
  }

  /** Resolves to whether `close()` has ended in time, which it must unless the grace period is too short. */
  private async close(pod: Pod, graceMs: number): Promise<boolean> {
    const { round } = this;
    const [beganMs, ended] = [round.nowMs, new AbortController()];
    this.exitedAtMs.delete(pod.name);
    const outcome = await Promise.race([pod.close(), pause(round.testbed.clock, graceMs, ended.signal)]);
    ended.abort();
    if (outcome === undefined && graceMs >= 30_000)
      round.fail("XD6", `close() of ${pod.name} has not ended after ${graceMs / 1000} s`);
    if (typeof outcome === "string" && this.serving.length > 0 && beganMs > this.work.faultUntilMs)
      round.fail("XO2", outcome);
    return outcome !== undefined;
  }

  private create(
    name: string,
    isTemporary: boolean,
    application?: Application,
    isResumed = false,
    endedTags: readonly number[] = [],
  ): Pod {
    const { round, recoverAfterMs, peers, bootstrap, isMisplaced, history } = this;
    const lookUp = (asking: Pod) => this.dns.lookUp(asking, this.dnsLagMs);
    const pod = new Pod(round, name, this.expect, this.hasArchive, isTemporary, {
      application,
      isResumed,
      endedTags,
      lookUp,
      recoverAfterMs,
      peers,
      bootstrap,
      isMisplaced,
      history,
    });
    round.note(`starting ${name} at ${pod.address}`);
    return pod;
  }

  /** A member that has exited stays listed for a minute, also if its next process is killed before it reports back. */
  private mayRestart(name: string): boolean {
    const atMs = this.exitedAtMs.get(name);
    return (
      atMs !== undefined &&
      !this.pods.some((pod) => pod.name === name && pod.application.isAlive()) &&
      this.round.nowMs < Math.max(atMs, this.work.faultUntilMs) + 60_000 + settleMsMax
    );
  }

  private noteFault(forMs: number): void {
    this.work.faultUntilMs = Math.max(this.work.faultUntilMs, this.round.nowMs + forMs);
  }

  private publish(): void {
    const records = this.pods.map(({ address }) => address).filter((one) => !this.unlisted.has(one));
    if (this.dns.records().some((one) => !records.includes(one))) this.droppedAtMs = this.round.nowMs;
    this.dns.publish(records);
  }
}

function namesOf(pods: readonly Pod[]): string {
  return pods.map(({ name }) => name).join(", ");
}

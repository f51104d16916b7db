/**
 * Runs one scenario on real members: starts them, runs clients while faults are injected, heals every fault, and checks the
 * result.
 */

import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { ClientError } from "@quorate/client";
import {
  type Fault,
  knowsNames,
  memberName,
  RandomStreams,
  type RunMeasurement,
  RunMeter,
  type RunRecord,
  type RunReport,
  type RunVerdict,
  recordOf,
  type Scenario,
  type Seen,
} from "@quorate/sim";
import { awaitResponses, digestsOf, findLost, judgeHistory } from "./clients/checks.ts";
import { pause, Workload } from "./clients/workload.ts";
import { beginFault } from "./faults/live-faults.ts";
import { checkRunnable } from "./faults/reach.ts";
import { LabError } from "./lab-error.ts";
import { MarkCounter } from "./marks.ts";
import { LiveCluster } from "./members/live-cluster.ts";
import { type LiveMember, orNull } from "./members/live-member.ts";
import type { Target } from "./members/target.ts";

/** Options of `runLive`. */
export type LiveOptions = {
  readonly target: Target;
  /** An empty directory for the members' data and logs. The caller removes it. */
  readonly directory: string;
  /** Aborts the run, without a verdict. */
  readonly signal?: AbortSignal;
};

/** The result of `runLive`. */
export type LiveRun = {
  /** The run's record for the simulator's reports, measured in real time. */
  readonly record: Omit<RunRecord, "replay">;
  /** The hash of the lab's keys, or null unless it is the same on all members. */
  readonly sha256: string | null;
  /** An HTML view of the history, if it is not linearizable. */
  readonly historyPage: string | null;
};

const checkTitles = {
  V3: "every member completes a write after the faults",
  S12: "no acknowledged write is lost",
  S5: "all members hold the same keys",
  linearizability: "one order of the calls explains all responses",
  thresholds: "measurements are within the scenario's limits",
};

type CheckResult = NonNullable<RunRecord["checks"]>[number]["result"];

const startMsMax = 60_000;
const findMsMax = 5000;
/** The interval at which a fault that targets a role polls for a member with that role. */
const pollEveryMs = 50;

/**
 * Runs a scenario on real members, and leaves no process, port or key behind.
 *
 * @throws LabError if the scenario cannot be run, or the cluster is unavailable before any fault; the signal's reason if
 * aborted
 */
export async function runLive(scenario: Scenario, options: LiveOptions): Promise<LiveRun> {
  const { target, directory, signal = new AbortController().signal } = options;
  checkRunnable(scenario, target);
  const isRemote = target.kind === "remote";
  const prefix = `quorate-lab/${randomBytes(6).toString("hex")}/`;
  const cluster = new LiveCluster();
  try {
    await cluster.open(target, scenario.plan, directory);
    const silence = await awaitResponses(cluster.members, prefix, isRemote ? findMsMax : startMsMax, signal);
    signal.throwIfAborted();
    if (silence !== null)
      throw new LabError(`the cluster is unavailable before any fault was injected: ${silence}`);
    return await new Trial(scenario, cluster, prefix, signal).run();
  } finally {
    if (isRemote)
      await Promise.all(
        cluster.members.map(({ client }) => orNull(client.delete({ prefix }, { timeoutMs: 2000 }))),
      );
    await cluster.close();
  }
}

/** One run, from the moment when the cluster serves requests. */
class Trial {
  private readonly scenario: Scenario;
  private readonly cluster: LiveCluster;
  private readonly prefix: string;
  private readonly signal: AbortSignal;
  private readonly streams: RandomStreams;
  private readonly meter: RunMeter;
  private readonly workload: Workload;
  private readonly marks = new MarkCounter();
  private readonly beganMs = performance.now();
  private readonly injected: string[] = [];
  /** By the keys of `checkTitles`. A check without an entry was not run. */
  private readonly results = new Map<string, CheckResult>();
  private sha256: string | null = null;
  /** Set before the members are stopped, so that their exits are not recorded. */
  private isMeasured = false;

  constructor(scenario: Scenario, cluster: LiveCluster, prefix: string, signal: AbortSignal) {
    const { plan } = scenario;
    this.scenario = scenario;
    this.cluster = cluster;
    this.prefix = prefix;
    this.signal = signal;
    this.streams = new RandomStreams(plan.seed);
    this.meter = new RunMeter(plan, (node) => memberName(node - 1));
    this.workload = new Workload({
      plan: plan.workload,
      members: cluster.members,
      prefix,
      nowMs: () => this.nowMs,
      see: (seen) => this.see(0, seen),
    });
  }

  async run(): Promise<LiveRun> {
    const { members } = this.cluster;
    await Promise.all(members.map((member) => member.observe((seen) => this.see(member.id, seen))));
    await this.endure();
    this.see(0, { kind: "liveness-begun", core: members.map(({ id }) => id), electWithinMs: 0 });
    const ofMembers = await this.judgeMembers();
    this.signal.throwIfAborted();
    const measurement = this.measure();
    const ofHistory = judgeHistory(this.scenario.plan.name, this.workload.history);
    const verdict =
      ofMembers === null || (ofHistory.verdict.kind === "violation" && ofMembers.kind !== "violation")
        ? ofHistory.verdict
        : ofMembers;
    this.results.set("linearizability", "inconclusive");
    if (ofHistory.verdict.kind === "violation") this.note("linearizability", false);
    else if (ofHistory.verdict.kind === "pass" && this.workload.acknowledged.length > 0)
      this.note("linearizability", true);
    const search = ofHistory.verdict.kind === "unknown" ? "not finished" : "ok";
    return {
      record: this.record(verdict, measurement, search),
      sha256: this.sha256,
      historyPage: ofHistory.page,
    };
  }

  private get nowMs(): number {
    return performance.now() - this.beganMs;
  }

  private note(check: keyof typeof checkTitles, hasPassed: boolean): void {
    this.results.set(check, hasPassed ? "passed" : "failed");
  }

  private see(node: number, seen: Seen): void {
    if (this.isMeasured) return;
    this.meter.take({ ...seen, node, atUs: Math.round(this.nowMs * 1000) });
    this.marks.take(seen);
  }

  /** The fault phase. Every injected fault is healed, also after an error. */
  private async endure(): Promise<void> {
    const { plan } = this.scenario;
    const ending = new AbortController();
    const over = AbortSignal.any([this.signal, ending.signal]);
    setMaxListeners(0, over);
    const parts = [
      this.workload.run(this.streams.stream("clients"), over),
      ...plan.faults.map((fault) => this.inflict(fault, over)),
    ];
    await Promise.all([
      pause(plan.safetyMs - this.nowMs, over).then(() => ending.abort()),
      ...parts.map((part) => part.catch(() => ending.abort())),
    ]);
    await Promise.all(parts);
  }

  private async inflict(fault: Fault, over: AbortSignal): Promise<void> {
    const { id, kind, atMs, durationMs } = fault;
    const stage = {
      cluster: this.cluster,
      workload: this.workload,
      random: this.streams.stream(`fault ${id}`),
    };
    for (await pause(atMs - this.nowMs, over); !over.aborted; await pause(pollEveryMs, over)) {
      const injection = await beginFault(fault, stage);
      if (injection === null) continue;
      const { whom, ends } = injection;
      if (knowsNames(fault, this.cluster)) this.injected.push(id);
      this.see(0, { kind: "fault-hit", id, what: kind, whom });
      await pause(durationMs ?? this.scenario.plan.safetyMs, over);
      await Promise.all(ends.map(async (end) => end()));
      this.see(0, { kind: "fault", id, what: "", on: false });
      return;
    }
  }

  /** Returns the first failure, or null. */
  private async judgeMembers(): Promise<RunVerdict | null> {
    const { prefix, workload } = this;
    const { members } = this.cluster;
    const silence = await awaitResponses(members, prefix, this.scenario.plan.livenessMs, this.signal);
    this.note("V3", silence === null);
    const atUs = this.nowMs * 1000;
    for (const { name, crash } of members)
      if (crash !== null)
        return { kind: "crash", node: name, atUs, text: `the member exited unexpectedly with ${crash}` };
    if (silence !== null) return { kind: "liveness", invariant: "V3", atUs, text: silence };
    const violation = (invariant: string, text: string): RunVerdict => ({
      kind: "violation",
      invariant,
      node: "",
      atUs,
      text,
    });
    try {
      await workload.readAll();
      const lost = await findLost((members[0] as LiveMember).client, workload.acknowledged);
      if (workload.acknowledged.length === 0)
        return {
          kind: "unknown",
          text: "no write was acknowledged, so there was nothing to check; give the clients time without a fault",
        };
      this.note("S12", lost === null);
      if (lost !== null) return violation("S12", lost);
      const digests = await digestsOf(members, prefix);
      const [sha256 = null, other] = new Set(digests.values());
      if (members.length > 1) this.note("S5", other === undefined);
      if (other !== undefined)
        return violation(
          "S5",
          `members hold different keys: ${[...digests].map(([name, digest]) => `${name} ${digest.slice(0, 12)}`).join(", ")}`,
        );
      this.sha256 = sha256;
      return null;
    } catch (error) {
      if (error instanceof ClientError)
        return { kind: "unknown", text: `the members could not be compared: ${error.message}` };
      throw error;
    }
  }

  /**
   * The lab cannot see when a leader last heard from a majority, so a partitioned leader counts as lost since the last
   * write before the partition.
   */
  private measure(): RunMeasurement {
    this.isMeasured = true;
    const measured = this.meter.finish(this.nowMs * 1000);
    const outages = measured.outages.map((outage) => {
      if (outage.cause !== "stepped down" && outage.cause !== "replaced") return outage;
      // The successor may have acknowledged a write before its role was polled.
      const before = this.workload.acknowledged.findLast(({ atMs }) => atMs <= outage.lostAtMs - pollEveryMs);
      return { ...outage, lostAtMs: before?.atMs ?? outage.lostAtMs };
    });
    return { ...measured, outages };
  }

  private record(
    finding: RunVerdict,
    measurement: RunMeasurement,
    search: RunRecord["figures"]["search"],
  ): LiveRun["record"] {
    const { scenario, injected } = this;
    const plan = { ...scenario.plan, members: this.cluster.machines.size };
    const moments = [...this.workload.acknowledged.map(({ atMs }) => atMs), plan.safetyMs];
    const unansweredMs = Math.round(
      moments.reduce((most, atMs, place) => Math.max(most, atMs - (moments[place - 1] ?? 0)), 0),
    );
    const { writes, reads, answered, unknown } = measurement.requests;
    const report: RunReport = {
      ...{ verdict: finding, hash: 0, virtualUs: this.nowMs * 1000, injected, coverage: this.marks.counts },
      figures: {
        ...{ calls: writes + reads, answered, unknown, unansweredMs, search, faults: injected.length },
        ...{ committed: measurement.timeline?.committed ?? 0, entries: 0, observations: 0, envelopes: 0 },
        liveness: "asked",
      },
    };
    const record = recordOf({ seed: plan.seed, plan, report, measurement }, { scenario, replay: "" });
    if (record.thresholds.length > 0)
      this.note("thresholds", !record.thresholds.some(({ isBroken }) => isBroken));
    const checks = Object.entries(checkTitles).map(
      ([id, title]) => ({ id, title, result: this.results.get(id) ?? "not run" }) as const,
    );
    return { ...record, checks };
  }
}

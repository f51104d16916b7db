/**
 * The imitated platform: a Deployment, a StatefulSet or three virtual machines, all of whose replicas are called pods here.
 * Each pod has its own network, host name and temporary directory. In a container, the process has the ID 1.
 */

import { mkdirSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Subprocess } from "@quorate/testkit";
import type { RandomStream } from "@quorate/testkit/random";
import type { ApplicationSettings } from "./application.ts";
import { type Bug, type LedgerReader, nowMs, record } from "./ledger.ts";
import { NameServer, serviceName } from "./name-server.ts";
import { addressOf, type Network } from "./network.ts";
import { type Controller, type RecipeName, recipes } from "./recipes.ts";

/** A version of the application, compared by identity. A bad one names the release that a rollback returns to. */
export type Release = { readonly bug: Bug | null; readonly lastGood?: Release };

export type Pod = {
  readonly name: string;
  /** Its place in a StatefulSet or among the machines; null in a Deployment. */
  readonly ordinal: number | null;
  readonly link: number;
  readonly node: string;
  readonly release: Release;
  /** The running process, and the ledger's ID of the latest one, which is 0 before the first. */
  process: Subprocess | null;
  id: number;
  crashes: number;
  isReady: boolean;
  isDeleted: boolean;
  /** Its node is silent. The platform does not know that yet, so the pod stays ready and listed in DNS. */
  isLost: boolean;
  /** It is not replaced before this time, because its machine is away; null if the machine stays. */
  awayUntilMs: number | null;
  /** Its volume and temporary directory are deleted when its process has exited. */
  losesData: boolean;
};

type PlatformOptions = Pick<ApplicationSettings, "entry" | "isVerbose"> & {
  readonly recipe: RecipeName;
  /** The path of the application's script. */
  readonly script: string;
  readonly bucket: { readonly url: string; readonly environment: NodeJS.ProcessEnv };
  readonly network: Network;
  readonly ledger: LedgerReader;
  readonly random: RandomStream;
};

/** The manifests' grace period, and Kubernetes' default for probes. */
const [gracePeriodMs, probeEveryMs] = [120_000, 10_000];
const restartMs = 1000;

/** Polls until `check` passes, and returns false if it has not within `timeoutMs`. */
export async function within(timeoutMs: number, check: () => boolean): Promise<boolean> {
  const endMs = nowMs() + timeoutMs;
  while (!check()) {
    if (nowMs() > endMs) return false;
    await sleep(100);
  }
  return true;
}

const isOver = (pod: Pod): boolean => pod.isDeleted || pod.isLost;

export class Platform {
  /** The desired state, which operations change and {@link reconcile} brings about. */
  readonly desired: { replicas: number; release: Release; isStopped: boolean } = {
    replicas: 3,
    release: { bug: null },
    isStopped: false,
  };
  readonly pods = new Set<Pod>();
  readonly controller: Controller;
  readonly network: Network;
  /** As with `publishNotReadyAddresses`, a pod is listed from its first process until it is gone. */
  readonly nameServer = new NameServer(() =>
    [...this.pods].filter(({ id }) => id > 0).map(({ link }) => addressOf(link)),
  );
  private readonly options: PlatformOptions;
  private podCount = 0;
  private processCount = 0;

  constructor(options: PlatformOptions) {
    this.options = options;
    this.network = options.network;
    this.controller = recipes[options.recipe].controller;
  }

  /** The pods that are neither deleted nor lost. */
  get live(): Pod[] {
    return [...this.pods].filter((pod) => !isOver(pod));
  }

  /** Starts and deletes pods, as one pass of the controller does. */
  reconcile(): void {
    const replicas = this.desired.isStopped ? 0 : this.desired.replicas;
    if (this.controller === "deployment") this.surge(replicas);
    else this.replaceInTurn(replicas);
  }

  /** Sends SIGTERM, and SIGKILL after the grace period. */
  delete(pod: Pod): void {
    if (pod.isDeleted) return;
    pod.isDeleted = true;
    if (pod.process?.signal("SIGTERM")) record({ what: "terminate", id: pod.id });
    setTimeout(() => pod.process?.signal("SIGKILL"), gracePeriodMs);
    if (this.controller === "deployment" && !this.live.some((other) => this.hasJoined(other)))
      record({ what: "excuse", reason: "no ready replica was left running" });
  }

  /** Silences the pod's node, and resolves when the platform has given the pod up, after `forMs`. */
  async lose(pod: Pod, forMs: number, losesDisk: boolean): Promise<void> {
    pod.isLost = true;
    pod.awayUntilMs = nowMs() + forMs;
    pod.losesData = losesDisk || this.controller === "deployment";
    record({ what: "lost", id: pod.id, hasLostData: pod.losesData });
    // The link goes before the process, so that no peer sees its connections close.
    pod.process?.signal("SIGSTOP");
    await this.network.unplug(pod.link);
    pod.process?.signal("SIGKILL");
    await within(forMs + 5000, () => !this.pods.has(pod));
  }

  /** A Deployment with `maxSurge: 100%` and `maxUnavailable: 0`. It deletes unready pods first, and then the newest. */
  private surge(replicas: number): void {
    const pods = [...this.pods]
      .filter(({ isDeleted }) => !isDeleted)
      .sort((one, other) => Number(one.isReady) - Number(other.isReady) || other.link - one.link);
    const current = pods.filter(({ release }) => release === this.desired.release);
    const outdated = pods.filter(({ release }) => release !== this.desired.release);
    const missing = Math.min(replicas - current.length, 2 * replicas - pods.length);
    for (let count = 0; count < missing; count++) void this.runPod(null);
    const ready = current.filter(({ isReady }) => isReady).length;
    for (const pod of current.slice(0, Math.max(0, current.length - replicas))) this.delete(pod);
    for (const pod of outdated.slice(0, Math.max(0, outdated.length + ready - replicas))) this.delete(pod);
  }

  /** Starts missing pods in parallel, and updates one pod at a time, from the highest ordinal down. */
  private replaceInTurn(replicas: number): void {
    const podAt = (ordinal: number) => [...this.pods].find((pod) => pod.ordinal === ordinal);
    for (let ordinal = 0; ordinal < replicas; ordinal++) if (!podAt(ordinal)) void this.runPod(ordinal);
    for (const pod of this.pods) if ((pod.ordinal ?? 0) >= replicas) this.delete(pod);
    for (let pod = podAt(replicas - 1); pod !== undefined; pod = podAt((pod.ordinal ?? 0) - 1)) {
      if (pod.release !== this.desired.release) this.delete(pod);
      if (pod.isDeleted || !pod.isReady) return;
    }
  }

  /** The pods of one release get different nodes, as the recipes' spread constraint demands. Old and new pods share them. */
  private pickNode(ordinal: number | null): string {
    const others = [...this.pods].filter((pod) => pod.isLost || pod.release === this.desired.release);
    let number = ordinal ?? 0;
    while (ordinal === null && others.some(({ node }) => node === `node-${number}`)) number++;
    return `node-${number}`;
  }

  private async runPod(ordinal: number | null): Promise<void> {
    const isMachine = this.controller === "vms";
    // A machine keeps its address, and every new pod gets another.
    const link = isMachine ? (ordinal ?? 0) : this.podCount++;
    const pod: Pod = {
      ...{
        name: `app-${ordinal ?? `x${link}`}`,
        ordinal,
        link,
        node: this.pickNode(ordinal),
        release: this.desired.release,
      },
      ...{ process: null, id: 0, crashes: 0, awayUntilMs: null },
      ...{ isReady: false, isDeleted: false, isLost: false, losesData: false },
    };
    const [temporary, volume] = [`/run/tmp/${link}`, `/run/volumes/${pod.name}`];
    const deleteLostData = (): void => {
      for (const path of pod.losesData ? [temporary, volume] : [])
        rmSync(path, { recursive: true, force: true });
      pod.losesData = false;
    };
    this.pods.add(pod);
    await sleep(isMachine ? 200 : this.options.random.between(1000, 3000));
    await this.network.plug(link);
    while (!isOver(pod)) {
      await this.runProcess(pod, temporary, volume);
      deleteLostData();
      // The kubelet restarts at once after the first crash, and then after 10 s, 20 s and so on.
      const delayMs =
        isMachine || ++pod.crashes === 1 ? restartMs : Math.min(300_000, 2500 * 2 ** pod.crashes);
      if (delayMs > restartMs && !isOver(pod)) record({ what: "back-off", id: pod.id, forMs: delayMs });
      await within(delayMs, () => isOver(pod));
    }
    if (!isMachine || pod.awayUntilMs !== null) await this.network.unplug(link);
    await sleep(Math.max(500, (pod.awayUntilMs ?? 0) - nowMs()));
    deleteLostData();
    rmSync(temporary, { recursive: true, force: true });
    this.pods.delete(pod);
  }

  private async runProcess(pod: Pod, temporary: string, volume: string): Promise<void> {
    const { recipe, entry, isVerbose, script, bucket, random } = this.options;
    const isMachine = this.controller === "vms";
    const [id, { bug }] = [++this.processCount, pod.release];
    const machines = [0, 1, 2].map(addressOf);
    const options = recipes[recipe].options({
      serviceName,
      node: pod.node,
      machines,
      volume,
      bucketUrl: bucket.url,
    });
    const settings: ApplicationSettings = { id, entry, bug, options, isVerbose };
    mkdirSync(temporary, { recursive: true });
    pod.id = id;
    pod.process = new Subprocess(
      [
        ...this.network.enter(pod.link),
        ...["unshare", "--uts", ...(isMachine ? [] : ["--pid", "--fork", "--mount-proc"])],
        ...["sh", "-c", `hostname ${pod.name} && exec "$@"`, "sh"],
        ...[process.execPath, script, JSON.stringify(settings)],
      ],
      {
        env: { PATH: process.env["PATH"], TMPDIR: temporary, ...bucket.environment },
        detached: true,
        onLine: (line) => record({ what: "log", id, line }),
      },
    );
    record({ what: "start", id, pod: pod.name, bug });
    const probe = setInterval(
      () => (pod.isReady ||= this.hasJoined(pod)),
      isMachine ? 1000 : random.between(1000, probeEveryMs),
    );
    const { code } = await pod.process.ended;
    clearInterval(probe);
    pod.process = null;
    pod.isReady &&= pod.isLost;
    record({ what: "exit", id, code, isExpected: isOver(pod) });
  }

  private hasJoined({ process, id }: Pod): boolean {
    return process !== null && this.options.ledger.latest(id, "ready") !== undefined;
  }
}

/**
 * In place of a kubelet, runs each pod of a StatefulSet as a process of `deploy-app.mjs`, with a disk and a loopback address of its own.
 */

import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Subprocess } from "@quorate/testkit";
import { appPath, DeployEvents } from "../deploy-events.ts";
import type { ApiServer } from "./api-server.ts";

type PodObject = {
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly deletionGracePeriodSeconds?: number;
  };
  readonly spec: { readonly containers: readonly { readonly image: string }[] };
};

/** A pod, as this kubelet knows it. */
export type RunningPod = {
  readonly name: string;
  readonly image: string | undefined;
  readonly startAtMs: number;
  /** Null until the start time has passed. */
  process: Subprocess | null;
  /** Null until the pod is deleted; then the end of its grace period. */
  killAtMs: number | null;
  isReady: boolean;
};

const podsPath = "/api/v1/namespaces/default/pods";
const entry = resolve(import.meta.dirname, "../../../packages/quorate/src/index.ts");
const hosts = ["127.0.2.1", "127.0.2.2", "127.0.2.3"];

export class ReplicaKubelet {
  readonly events: DeployEvents;
  /** Every pod so far, by UID, the oldest first. */
  readonly pods = new Map<string, RunningPod>();
  /** How long a new pod takes until its process begins. */
  startMs = 0;
  private readonly server: ApiServer;
  private readonly folder: string;
  private readonly port: number;

  constructor(server: ApiServer, folder: string, port: number) {
    this.server = server;
    this.folder = folder;
    this.port = port;
    this.events = new DeployEvents(folder);
  }

  /** Runs the pods until `isDone` holds. */
  async runUntil(isDone: (pods: readonly RunningPod[]) => boolean, signal: AbortSignal): Promise<void> {
    while (!isDone([...this.pods.values()])) {
      const { items } = JSON.parse((await this.server.call("GET", podsPath)).body) as { items: PodObject[] };
      for (const item of items) await this.reconcile(item);
      await sleep(200, undefined, { signal });
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { process } of this.pods.values()) await process?.stop();
  }

  private async reconcile({ metadata, spec }: PodObject): Promise<void> {
    const { name, uid, deletionGracePeriodSeconds: graceSeconds } = metadata;
    const pod = this.pods.get(uid) ?? {
      ...{ name, image: spec.containers[0]?.image, startAtMs: Date.now() + this.startMs },
      ...{ process: null, killAtMs: null, isReady: false },
    };
    this.pods.set(uid, pod);
    if (graceSeconds !== undefined) return this.terminate(pod, graceSeconds);
    if (Date.now() >= pod.startAtMs) pod.process ??= this.launch(name);
    if (pod.isReady || !this.events.of("ready").some(({ pid }) => pid === pod.process?.pid)) return;
    pod.isReady = true;
    const conditions = [{ type: "Ready", status: "True", lastTransitionTime: "2020-01-01T00:00:00Z" }];
    await this.server.patch(`${podsPath}/${name}/status`, { status: { phase: "Running", conditions } });
  }

  private async terminate(pod: RunningPod, graceSeconds: number): Promise<void> {
    if (pod.killAtMs === null) pod.process?.signal("SIGTERM");
    pod.killAtMs ??= Date.now() + graceSeconds * 1000;
    if (Date.now() >= pod.killAtMs) await pod.process?.stop("SIGKILL");
    if ((pod.process?.pid ?? null) === null)
      await this.server.call("DELETE", `${podsPath}/${pod.name}?gracePeriodSeconds=0`);
  }

  private launch(name: string): Subprocess {
    const { folder, port } = this;
    const env = this.events.env(entry, {
      ...{ peers: hosts, expect: 3, secret: "the secret of this StatefulSet", bootstrap: "auto" },
      ...{ name, port, host: hosts[Number(name.at(-1))] ?? "", dataDir: join(folder, name) },
    });
    return new Subprocess([process.execPath, appPath], { env: { ...env, WRITE_EVERY_MS: "250" } });
  }
}

/**
 * Kubernetes' real scheduler and controllers, with nodes that exist only as objects. No container runs: in place of the kubelets,
 * this file reports each scheduled pod as ready, and removes each terminating one.
 */

import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { Subprocess, until } from "@quorate/testkit";
import type { ApiServer } from "./api-server.ts";

type Pod = {
  readonly metadata: {
    readonly name: string;
    readonly deletionTimestamp?: string;
    readonly annotations?: { readonly version?: string };
  };
  readonly spec: { readonly nodeName?: string };
  readonly status: { readonly phase: string; readonly conditions?: readonly { readonly reason?: string }[] };
};

/** The node of a pod that the scheduler has found no place for. */
export const pending = "pending";
const ready = [{ type: "Ready", status: "True", lastTransitionTime: "2020-01-01T00:00:00Z" }];
const controllers = [
  ...["deployment", "replicaset", "statefulset", "disruption"],
  ...["serviceaccount", "nodelifecycle", "persistentvolume-binder"],
];

/** Constructing it starts the two processes, and disposing of it kills them. */
export class FakeNodes {
  private readonly server: ApiServer;
  private readonly processes: readonly Subprocess[];

  /** Takes the programs from the folder of `apiServerProgram`. */
  constructor(server: ApiServer, apiServerProgram: string) {
    const start = (name: string, ...flags: readonly string[]): Subprocess =>
      new Subprocess([
        join(dirname(apiServerProgram), name),
        ...[`--kubeconfig=${server.kubeconfig}`, "--secure-port=0", "--leader-elect=false", ...flags],
      ]);
    this.server = server;
    this.processes = [
      start("kube-scheduler"),
      // The nodes send no heartbeats.
      start(
        "kube-controller-manager",
        `--controllers=${controllers.join()}`,
        "--node-monitor-grace-period=1h",
      ),
    ];
  }

  /** Adds a ready node. */
  async addNode(name: string, taints: readonly object[] = []): Promise<void> {
    await this.server.create({
      apiVersion: "v1",
      kind: "Node",
      metadata: { name, labels: { "kubernetes.io/hostname": name } },
      spec: { taints },
      status: { capacity: { cpu: 64, memory: "256Gi", pods: 110 }, conditions: ready },
    });
    await this.waitForTaints(name, taints.length);
  }

  /** Adds a volume that any node can mount. */
  async addVolume(name: string): Promise<void> {
    const csi = { driver: "fake.example", volumeHandle: name };
    const spec = { capacity: { storage: "1Ti" }, accessModes: ["ReadWriteOnce"], csi };
    await this.server.create({ apiVersion: "v1", kind: "PersistentVolume", metadata: { name }, spec });
  }

  /** Does what `kubectl cordon` or `kubectl uncordon` does. */
  async cordon(node: string, unschedulable: boolean): Promise<void> {
    await this.server.patch(`/api/v1/nodes/${node}`, { spec: { unschedulable } });
    await this.waitForTaints(node, unschedulable ? 1 : 0);
  }

  /** Evicts a node's pods as `kubectl drain` does, which waits for the disruption budget. */
  async evict(namespace: string, node: string): Promise<void> {
    for (const { metadata, spec } of await this.runKubelets(namespace)) {
      if (spec.nodeName !== node) continue;
      const path = `/api/v1/namespaces/${namespace}/pods/${metadata.name}/eviction`;
      const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name: metadata.name } };
      await until(async () => (await this.server.call("POST", path, eviction)).status === 201);
    }
  }

  /**
   * Waits until the only pods are `running` ready ones and `unschedulable` others, all with this `version` annotation.
   * @returns their nodes, sorted
   */
  async placement(
    namespace: string,
    running: number,
    unschedulable = 0,
    version?: string,
  ): Promise<string[]> {
    let pods: readonly Pod[] = [];
    const count = (matches: (status: Pod["status"]) => boolean): number =>
      pods.filter(({ status }) => matches(status)).length;
    await until(
      async () => {
        pods = await this.runKubelets(namespace);
        return (
          pods.length === running + unschedulable &&
          pods.every(
            ({ metadata }) => !metadata.deletionTimestamp && metadata.annotations?.version === version,
          ) &&
          count(({ phase }) => phase === "Running") === running &&
          count(({ conditions }) => conditions?.[0]?.reason === "Unschedulable") === unschedulable
        );
      },
      () =>
        `${running} running pods: ${JSON.stringify(pods.map(({ spec, status }) => [spec.nodeName, status]))}`,
    );
    return pods.map(({ spec }) => spec.nodeName ?? pending).toSorted();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.processes.map((child) => child.stop()));
  }

  /** Returns the pods as they were before. A request that fails is repeated by the next call. */
  private async runKubelets(namespace: string): Promise<readonly Pod[]> {
    const path = `/api/v1/namespaces/${namespace}/pods`;
    const { items } = await this.read<{ items: Pod[] }>(path);
    for (const { metadata, spec, status } of items) {
      if (metadata.deletionTimestamp !== undefined)
        await this.server.call("DELETE", `${path}/${metadata.name}?gracePeriodSeconds=0`);
      else if (spec.nodeName !== undefined && status.phase !== "Running")
        await this.server.call("PATCH", `${path}/${metadata.name}/status`, {
          status: { phase: "Running", conditions: ready },
        });
    }
    return items;
  }

  /** The node controller removes the taint of a new node, and taints a cordoned one. */
  private async waitForTaints(node: string, count: number): Promise<void> {
    const read = () => this.read<{ spec: { taints?: unknown[] } }>(`/api/v1/nodes/${node}`);
    await until(async () => ((await read()).spec.taints?.length ?? 0) === count);
  }

  private async read<Value>(path: string): Promise<Value> {
    for (const child of this.processes) assert.notEqual(child.pid, null, child.output);
    return JSON.parse((await this.server.call("GET", path)).body) as Value;
  }
}

/**
 * Three members' registries in one process, without sockets: what the replicated map itself costs.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { makeNodeClock, nodeRandom } from "@quorate/member/node";
import { type Instance, keyOf, type Registration, RegistryNode } from "@quorate/registry";

/** The size of the load. */
export type RegistrySize = {
  readonly instances: number;
  /** Instances of each service. */
  readonly perService: number;
  readonly watchers: number;
  /** How long changes are made. */
  readonly seconds: number;
};

/** The results without sockets; times in milliseconds. */
export type CoreMetrics = {
  readonly registerMs: number;
  /** CPU time of all members together. */
  readonly registerCpuMs: number;
  readonly heapMb: number;
  readonly firstListMs: number;
  readonly hereMs: readonly number[];
  readonly elsewhereMs: readonly number[];
  /** Share of one core that a member takes while all instances report and nothing changes. */
  readonly restShare: number;
  /** The time until an empty member has all records. */
  readonly joinMs: number;
};

const memberIds = [1, 2, 3];
const reportEveryMs = 10_000;
const changesPerSecond = 20;

class Members {
  readonly nodes = new Map<number, RegistryNode>();

  begin(id: number): RegistryNode {
    const node = new RegistryNode({
      clock: makeNodeClock(),
      wallNow: () => Date.now(),
      random: nodeRandom,
      links: {
        self: id,
        peers: () => memberIds.filter((other) => other !== id),
        nameOf: (member) => `m${member}`,
        heardAgoMs: (peer) => (this.nodes.has(peer) ? 0 : null),
        request: async (peer, bytes) => {
          await new Promise((resolve) => setImmediate(resolve));
          return this.node(peer).answer(id, bytes);
        },
      },
      prober: async () => ({ status: "critical", output: "connection refused", isSilent: true }),
      journal: { append: () => undefined, reserveIndex: () => undefined, sync: async () => undefined },
    });
    this.nodes.set(id, node);
    return node;
  }

  node(id: number): RegistryNode {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`member ${id} is not there`);
    return node;
  }

  /** Waits until a condition holds at a member, and returns `performance.now()`. */
  async until(id: number, holds: (node: RegistryNode) => boolean): Promise<number> {
    while (!holds(this.node(id))) await sleep(5);
    return performance.now();
  }
}

export async function measureCore(size: RegistrySize): Promise<CoreMetrics> {
  const { instances, perService, watchers, seconds } = size;
  const members = new Members();
  for (const id of memberIds) members.begin(id);
  await sleep(300);
  const emptyMb = heapMb();

  const registrations = Array.from({ length: instances }, (_, at) => registrationOf(at, perService));
  const beganMs = performance.now();
  const idleCpu = process.cpuUsage();
  for (const [at, registration] of registrations.entries()) {
    members.node(ownerOf(at)).register(registration);
    if (at % 500 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  for (const id of memberIds) await members.until(id, (node) => node.counts.instances === instances);
  const registerMs = performance.now() - beganMs;
  const { user, system } = process.cpuUsage(idleCpu);
  const registerCpuMs = (user + system) / 1000;
  const heap = (heapMb() - emptyMb) / memberIds.length;

  const listedAtMs = performance.now();
  members.node(1).directory.instances("default", "service-0");
  const firstListMs = performance.now() - listedAtMs;

  const stopReports = report(members, registrations);
  await sleep(2000);
  const cpu = process.cpuUsage();
  await sleep(5000);
  const used = process.cpuUsage(cpu);
  const restShare = (used.user + used.system) / 1000 / 5000 / memberIds.length;

  const { hereMs, elsewhereMs } = await change(
    members,
    registrations.slice(0, perService),
    watchers,
    seconds,
  );

  await members.node(3).stop();
  members.nodes.delete(3);
  const joinedAtMs = performance.now();
  members.begin(3);
  const joinMs = (await members.until(3, (node) => node.counts.instances === instances)) - joinedAtMs;
  stopReports();
  for (const node of members.nodes.values()) await node.stop();
  return { registerMs, registerCpuMs, heapMb: heap, firstListMs, hereMs, elsewhereMs, restShare, joinMs };
}

function ownerOf(at: number): number {
  return (at % memberIds.length) + 1;
}

/** Sends every instance's heartbeat when it is due, in batches. */
function report(members: Members, registrations: readonly Registration[]): () => void {
  const everyMs = 50;
  const portion = Math.ceil((registrations.length * everyMs) / reportEveryMs);
  let next = 0;
  const timer = setInterval(() => {
    for (let count = 0; count < portion; count++, next = (next + 1) % registrations.length) {
      const node = members.nodes.get(ownerOf(next));
      const key = keyOf(registrations[next] as Registration);
      void node?.report([{ key, fence: null, check: null, status: "passing", output: null }]);
    }
  }, everyMs);
  return () => clearInterval(timer);
}

/** Changes instances of the service that all watchers follow, and measures the time until each has the new list. */
async function change(
  members: Members,
  service: readonly Registration[],
  watchers: number,
  seconds: number,
): Promise<{ readonly hereMs: number[]; readonly elsewhereMs: number[] }> {
  const hereMs: number[] = [];
  const elsewhereMs: number[] = [];
  let changed = { id: "", mark: "", atMs: 0, member: 0 };
  for (let count = 0; count < watchers; count++) {
    const member = ownerOf(count);
    const { directory } = members.node(member);
    let isWoken = false;
    let seen = "";
    const look = (): void => {
      isWoken = false;
      const index = directory.serviceIndex("default", "service-0");
      const list: readonly Instance[] = directory.instances("default", "service-0");
      following.confirm(index);
      const { id, mark, atMs } = changed;
      if (seen === mark || list.find((instance) => instance.id === id)?.meta["mark"] !== mark) return;
      seen = mark;
      (member === changed.member ? hereMs : elsewhereMs).push(performance.now() - atMs);
    };
    const following = directory.follow("default", "service-0", {
      name: `watcher ${count}`,
      onChange: () => {
        if (!isWoken) setImmediate(look);
        isWoken = true;
      },
    });
  }
  for (let turn = 0; turn < seconds * changesPerSecond; turn++) {
    const at = turn % service.length;
    const registration = service[at] as Registration;
    changed = { id: registration.id, mark: String(turn), atMs: performance.now(), member: ownerOf(at) };
    members
      .node(changed.member)
      .register({ ...registration, meta: { ...registration.meta, mark: changed.mark } });
    await sleep(1000 / changesPerSecond + 30);
  }
  return { hereMs, elsewhereMs };
}

/** An instance as a client library registers it. */
function registrationOf(at: number, perService: number): Registration {
  return {
    namespace: "default",
    service: `service-${Math.floor(at / perService)}`,
    id: `instance-${at}`,
    address: `10.${(at >> 16) & 255}.${(at >> 8) & 255}.${at & 255}`,
    port: 8080,
    tags: ["v1", "http"],
    meta: { version: "1.4.2", commit: "0a1b2c3d" },
    taggedAddresses: {},
    weights: { passing: 1, warning: 1 },
    zone: `zone-${at % 3}`,
    node: "",
    checks: [
      {
        id: "ttl",
        name: "heartbeat",
        notes: "",
        probe: { kind: "ttl", ttlMs: 3 * reportEveryMs },
        intervalMs: 0,
        timeoutMs: 0,
        successBeforePassing: 0,
        failuresBeforeWarning: 0,
        failuresBeforeCritical: 0,
        removeAfterMs: 0,
        status: "passing",
        output: "",
      },
    ],
    attributes: { registeredFrom: "10.0.0.1" },
  };
}

function heapMb(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 1e6;
}

import { randomBytes, randomInt } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { readBoundedSync } from "@quorate/foundation/bounded-read";
import { isSystemName, replaceFile } from "@quorate/storage";
import { failure, usageError } from "@quorate/terminal/command-error";

/**
 * The configuration of a local cluster: names, ports and a token. It is chosen once and stored in the data directory,
 * so that the next start brings back the same cluster.
 */

/** One member. */
export type PlannedMember = { readonly name: string; readonly clientPort: number; readonly peerPort: number };

/** A cluster. Its token keeps two local clusters apart if their ports ever overlap. */
export type ClusterPlan = { readonly token: string; readonly members: readonly PlannedMember[] };

/** The options from the command line; null if not given. */
export type PlanRequest = {
  readonly dataDir: string;
  readonly members: number | null;
  readonly basePort: number | null;
};

const membersDefault = 3;
const membersMax = 9;
const basePortDefault = 2379;
const planName = "cluster.json";
const portMax = 65_535;
/**
 * The range `[lo, hi)` in which free ports are chosen. These ports, and the Consul ports derived from them, are below the
 * ephemeral range, from which the system could give one to another socket while its member is starting or down.
 */
const chosenPorts = { lo: 20_000, hi: 22_300 } as const;

/**
 * Reads the plan in the directory, or creates and stores a new one, and checks that its ports are free.
 * @throws CommandError if the request contradicts the stored plan, or ports are in use
 */
export async function openPlan(request: PlanRequest): Promise<ClusterPlan> {
  checkRequest(request);
  if (existsSync(request.dataDir) && !statSync(request.dataDir).isDirectory())
    throw failure(`${request.dataDir} is not a directory; choose another --data-dir`);
  const file = join(request.dataDir, planName);
  const kept = existsSync(file) ? readPlan(file) : null;
  if (kept !== null) {
    checkAgainst(kept, request);
    await rejectTaken(
      kept,
      `the cluster in ${request.dataDir} is configured for these ports; stop the process that uses them, or give another --data-dir`,
    );
    return kept;
  }
  if (existsSync(request.dataDir) && !readdirSync(request.dataDir).every(isSystemName)) {
    throw failure(`${request.dataDir} is not empty and holds no local cluster; choose another --data-dir`);
  }
  const plan = await makePlan(request);
  await rejectTaken(plan, "stop the process that uses them, or choose free ports with --base-port 0");
  await keepPlan(plan, request.dataDir, file);
  return plan;
}

/**
 * Ports of etcd's Procfile for the usual base (2379, 22379, 32379, …, each with the next one for peers); consecutive
 * pairs from any other.
 */
export function portsFrom(basePort: number, members: number): readonly (readonly [number, number])[] {
  return Array.from({ length: members }, (_, position): readonly [number, number] => {
    const isProcfile = basePort === basePortDefault && members <= 6;
    const clientPort = isProcfile
      ? basePort + (position === 0 ? 0 : (position + 1) * 10_000)
      : basePort + position * 2;
    return [clientPort, clientPort + 1];
  });
}

/** A member's ports for the Consul API and DNS. */
export type ConsulPorts = { readonly http: number; readonly dns: number };

/** The members' preferred Consul ports: with the default base port 2379, Consul's own and the ones after them. */
export function consulPortsOf(members: readonly Pick<PlannedMember, "clientPort">[]): readonly ConsulPorts[] {
  const shift = (members[0]?.clientPort ?? basePortDefault) - basePortDefault;
  return members.map((_, at) => ({ http: 8500 + shift + at, dns: 8600 + shift + at }));
}

/** Like `consulPortsOf`, but ports that are in use, perhaps by Consul, are replaced by free ones. */
export async function findConsulPorts({ members }: ClusterPlan): Promise<readonly ConsulPorts[]> {
  const wanted = consulPortsOf(members);
  const possible = wanted.flatMap(({ http, dns }) => [http, dns]).filter((port) => port <= portMax);
  const planned = members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort]);
  const lost = new Set([...planned, ...(await takenPorts(possible))]);
  const kept = new Set([...planned, ...possible]);
  // Some that are free now belong to members that are still to start.
  const free = await freePorts(kept.size + members.length * 2);
  const others = free.filter((port) => !kept.has(port)).values();
  const orOther = (port: number): number =>
    port > portMax || lost.has(port) ? (others.next().value ?? 0) : port;
  return wanted.map(({ http, dns }) => ({ http: orOther(http), dns: orOther(dns) }));
}

function checkRequest({ dataDir, members, basePort }: PlanRequest): void {
  if (dataDir === "") throw usageError("--data-dir is empty; it must name a directory");
  if (members !== null && (members < 1 || members > membersMax))
    throw usageError(`--members ${members}: it must be from 1 to ${membersMax}; 3 and 5 are usual`);
  if (basePort === null || basePort === 0) return;
  if (basePort < 1 || basePort + 2 * (members ?? membersDefault) > portMax)
    throw usageError(
      `--base-port ${basePort}: it must leave room for all members below ${portMax}; 0 chooses free ports`,
    );
}

function checkAgainst(plan: ClusterPlan, { dataDir, members, basePort }: PlanRequest): void {
  const count = plan.members.length;
  if (members !== null && members !== count) {
    throw usageError(
      `--members ${members}: ${dataDir} holds a cluster of ${count}; omit --members, choose another --data-dir, or remove the directory`,
    );
  }
  const [first] = plan.members;
  if (basePort !== null && basePort !== 0 && basePort !== first?.clientPort) {
    throw usageError(
      `--base-port ${basePort}: the cluster in ${dataDir} uses ports from ${first?.clientPort}, which are part of its membership; omit --base-port, or choose another --data-dir`,
    );
  }
}

async function makePlan({ members, basePort }: PlanRequest): Promise<ClusterPlan> {
  const count = members ?? membersDefault;
  const pairs = basePort === 0 ? await freePairs(count) : portsFrom(basePort ?? basePortDefault, count);
  return {
    token: `local-${randomBytes(6).toString("hex")}`,
    members: pairs.map(([clientPort, peerPort], position) => ({
      name: `m${position + 1}`,
      clientPort,
      peerPort,
    })),
  };
}

async function freePairs(count: number): Promise<readonly (readonly [number, number])[]> {
  const ports = await freePorts(count * 2);
  return Array.from({ length: count }, (_, position) => [
    ports[position * 2] ?? 0,
    ports[position * 2 + 1] ?? 0,
  ]);
}

async function rejectTaken({ members }: ClusterPlan, remedy: string): Promise<void> {
  const ports = members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort]);
  const taken = await takenPorts(ports);
  if (taken.length === 0) return;
  const text = taken.length === 1 ? `port ${taken[0]} is` : `ports ${taken.join(", ")} are`;
  throw failure(`${text} in use, perhaps by an etcd or another local cluster: ${remedy}`);
}

function readPlan(file: string): ClusterPlan {
  let plan: unknown;
  try {
    plan = JSON.parse(readBoundedSync(file).toString());
  } catch (error) {
    throw failure(
      `${file} cannot be read: ${(error as Error).message}; remove the directory to start a new cluster`,
    );
  }
  if (isPlan(plan)) return plan;
  throw failure(`${file} does not describe a local cluster; choose another --data-dir`);
}

function isPlan(value: unknown): value is ClusterPlan {
  const { version, token, members } = (value ?? {}) as {
    version?: unknown;
    token?: unknown;
    members?: unknown;
  };
  if (version !== 1 || typeof token !== "string" || !Array.isArray(members) || members.length === 0)
    return false;
  return (members as readonly Partial<PlannedMember>[]).every(
    ({ name, clientPort, peerPort }) =>
      typeof name === "string" &&
      /^[\w-]+$/.test(name) &&
      Number.isInteger(clientPort) &&
      Number.isInteger(peerPort),
  );
}

async function keepPlan(plan: ClusterPlan, dataDir: string, file: string): Promise<void> {
  try {
    mkdirSync(dataDir, { recursive: true });
    const text = `${JSON.stringify({ version: 1, ...plan }, null, 2)}\n`;
    await replaceFile(file, (handle) => handle.writeFile(text), { mode: 0o666 });
  } catch (error) {
    throw failure(`${dataDir} cannot be used: ${(error as Error).message}; choose another --data-dir`, {
      cause: error,
    });
  }
}

/**
 * Ports of this machine's loopback interface.
 */

/** Returns the ports that are in use. */
export async function takenPorts(ports: readonly number[]): Promise<readonly number[]> {
  const areFree = await Promise.all(ports.map(isFree));
  return ports.filter((_, at) => areFree[at] !== true);
}

/** Different ports that are free now. The search starts at random, so that clusters that start together get different ones. */
export async function freePorts(count: number): Promise<readonly number[]> {
  const { lo, hi } = chosenPorts;
  const start = randomInt(hi - lo);
  const ports: number[] = [];
  for (let step = 0; step < hi - lo && ports.length < count; step++) {
    const port = lo + ((start + step) % (hi - lo));
    if (await isFree(port)) ports.push(port);
  }
  if (ports.length < count)
    throw failure(
      `too few ports from ${lo} to ${hi - 1} are free on 127.0.0.1; choose others with --base-port`,
    );
  return ports;
}

/** Listens on the port for a moment. */
async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen({ port, host: "127.0.0.1", exclusive: true });
    await once(server, "listening");
    return true;
  } catch {
    return false;
  } finally {
    server.close();
  }
}

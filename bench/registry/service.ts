/**
 * The registry from a client's view: three member processes, with registrations, heartbeats and service watches over
 * gRPC.
 */

import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type ClientDuplexStream, credentials, makeGenericClientConstructor } from "@grpc/grpc-js";
import {
  decode,
  encode,
  FollowRequest,
  ListInstancesRequest,
  ListServicesRequest,
  ListServicesResponse,
  type Method,
  RegisterRequest,
  Registration,
  RegistryCheck,
  ReportRequest,
  registryService,
} from "@quorate/etcd-api";
import { type ProcessMachine, startTestbed } from "@quorate/testkit/fixtures/processes";
import type { RegistrySize } from "./core.ts";

/** What was measured; times in milliseconds. */
export type ServiceMetrics = {
  readonly registerMs: number;
  /** CPU time of all members together, until each lists every instance. */
  readonly registerCpuMs: number;
  /** Resident memory that a member has more than before, with garbage that is not collected yet. */
  readonly residentMb: number;
  readonly firstListMs: number;
  readonly allListMs: number;
  readonly changeMs: readonly number[];
  /** Share of one core that a member takes while all instances report and nothing else happens. */
  readonly restShare: number;
};

const { methods } = registryService;
const reportEveryMs = 10_000;
/** Heartbeats begin when all instances are registered, and none may expire before then. */
const ttlMs = 600_000;
const changesPerSecond = 10;
const inFlight = 32;
const Client = makeGenericClientConstructor({}, "bench");
type BenchClient = InstanceType<typeof Client>;

export async function measureService(size: RegistrySize): Promise<ServiceMetrics> {
  const { instances, perService, watchers, seconds } = size;
  const cluster = await startTestbed("quorate");
  const clients = cluster.machines.map(
    ({ clientUrl }) => new Client(clientUrl.replace("http://", ""), credentials.createInsecure(), unlimited),
  );
  const clientOf = (at: number): BenchClient => clients[at % clients.length] as BenchClient;
  try {
    const emptyMb = residentMb(cluster.machines);
    const beganMs = performance.now();
    const idleCpu = cpuSeconds(cluster.machines);
    await registerAll(size, clientOf);
    for (const client of clients) while ((await countAll(client)) < instances) await sleep(20);
    const registerMs = performance.now() - beganMs;
    const registerCpuMs = (cpuSeconds(cluster.machines) - idleCpu) * 1000;

    const listedAtMs = performance.now();
    const service = ListInstancesRequest.create({ service: "service-0" });
    await call(clientOf(0), methods.listInstances, service);
    const firstListMs = performance.now() - listedAtMs;
    const allAtMs = performance.now();
    await call(clientOf(0), methods.listInstances, ListInstancesRequest.create());
    const allListMs = performance.now() - allAtMs;

    const stopReports = report(instances, clientOf);
    await sleep(2000);
    const cpuBefore = cpuSeconds(cluster.machines);
    await sleep(5000);
    const restShare = (cpuSeconds(cluster.machines) - cpuBefore) / 5 / cluster.machines.length;
    const changeMs = await change(perService, watchers, seconds, clientOf);
    stopReports();
    const heldMb = residentMb(cluster.machines) - emptyMb;
    return { registerMs, registerCpuMs, residentMb: heldMb, firstListMs, allListMs, changeMs, restShare };
  } finally {
    for (const client of clients) client.close();
    await cluster.stop();
  }
}

const unlimited = { "grpc.max_receive_message_length": -1 };

function call<Request extends object>(
  client: BenchClient,
  method: Method<Request>,
  request: Request,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      method.path,
      (message: Request) => Buffer.from(encode(method.request, message)),
      (bytes: Buffer) => bytes,
      request,
      (error, answer) => {
        if (error === null) resolve(answer as Buffer);
        else reject(error);
      },
    );
  });
}

async function countAll(client: BenchClient): Promise<number> {
  const bytes = await call(client, methods.listServices, ListServicesRequest.create());
  return decode(ListServicesResponse, bytes).services.reduce((sum, { instances }) => sum + instances, 0);
}

async function registerAll(
  { instances, perService }: RegistrySize,
  clientOf: (at: number) => BenchClient,
): Promise<void> {
  let next = 0;
  const register = async (): Promise<void> => {
    while (next < instances) {
      const at = next++;
      await call(clientOf(at), methods.register, registrationOf(at, perService, ""));
    }
  };
  await Promise.all(Array.from({ length: inFlight }, register));
}

/** Sends every instance's heartbeat when it is due, in batches, over one stream per member. */
function report(instances: number, clientOf: (at: number) => BenchClient): () => void {
  const streams = [0, 1, 2].map((at) => stream(clientOf(at), methods.report, () => undefined));
  const everyMs = 50;
  const portion = Math.ceil((instances * everyMs) / reportEveryMs);
  let next = 0;
  const timer = setInterval(() => {
    for (let count = 0; count < portion; count++, next = (next + 1) % instances)
      streams[next % streams.length]?.write(ReportRequest.create({ id: `instance-${next}` }));
  }, everyMs);
  return () => {
    clearInterval(timer);
    for (const each of streams) each.end();
  };
}

function stream<Request extends object>(
  client: BenchClient,
  method: Method<Request>,
  onMessage: (bytes: Buffer) => void,
): ClientDuplexStream<Request, Buffer> {
  const opened = client.makeBidiStreamRequest(
    method.path,
    (message: Request) => Buffer.from(encode(method.request, message)),
    (bytes: Buffer) => bytes,
  );
  opened.on("error", () => undefined);
  opened.on("data", onMessage);
  return opened;
}

/** Changes instances of the service that all watchers follow, and measures the time until each has the new list. */
async function change(
  perService: number,
  watchers: number,
  seconds: number,
  clientOf: (at: number) => BenchClient,
): Promise<readonly number[]> {
  const taken: number[] = [];
  let mark = "";
  let changedAtMs = 0;
  let answered = 0;
  let lists = 0;
  const streams = Array.from({ length: watchers }, (_, at) => {
    let seen = "";
    const followed = stream(clientOf(at), methods.follow, (bytes) => {
      lists++;
      if (seen === mark || !bytes.includes(mark)) return;
      seen = mark;
      answered++;
      taken.push(performance.now() - changedAtMs);
    });
    followed.write(FollowRequest.create({ service: "service-0", client: `watcher ${at}` }));
    return followed;
  });
  while (lists < watchers) await sleep(10);
  for (let turn = 0; turn < seconds * changesPerSecond; turn++) {
    const at = turn % perService;
    answered = 0;
    mark = `mark-${turn}-`;
    changedAtMs = performance.now();
    await call(clientOf(at), methods.register, registrationOf(at, perService, mark));
    // The next change waits for all watchers, so that queueing does not distort the latencies.
    while (answered < watchers && performance.now() - changedAtMs < 10_000) await sleep(5);
    await sleep(Math.max(0, 1000 / changesPerSecond - (performance.now() - changedAtMs)));
  }
  for (const each of streams) each.cancel();
  return taken;
}

function registrationOf(at: number, perService: number, mark: string): RegisterRequest {
  const check = RegistryCheck.create({ id: "ttl", kind: "ttl", ttlMs, removes: true });
  const registration = Registration.create({
    service: `service-${Math.floor(at / perService)}`,
    id: `instance-${at}`,
    address: `10.${(at >> 16) & 255}.${(at >> 8) & 255}.${at & 255}`,
    port: 8080,
    tags: ["v1", "http"],
    meta: [
      { key: "version", value: "1.4.2" },
      { key: "mark", value: mark },
    ],
    zone: `zone-${at % 3}`,
    checks: [check],
  });
  return RegisterRequest.create({ registration });
}

function residentMb(members: readonly ProcessMachine[]): number {
  const sizes = members.map(({ pid }) => {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    return Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1000;
  });
  return sizes.reduce((sum, size) => sum + size, 0) / members.length;
}

/** CPU time that the members have taken, in seconds. */
function cpuSeconds(members: readonly ProcessMachine[]): number {
  let ticks = 0;
  for (const { pid } of members) {
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
    ticks += Number(fields[11]) + Number(fields[12]);
  }
  return ticks / 100;
}

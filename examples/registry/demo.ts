/**
 * `npm run demo:registry`: three members, and twenty instances of two services under a steady load of calls. One member
 * is partitioned and rejoins; then all instances are restarted. The demo exits by itself, with code 1 if a check fails.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { styleText } from "node:util";
import { openRegistry, type Registry } from "quorate/discovery";
import { registryService, SetNamespaceRequest } from "quorate/etcd-api";
import type { MemberPlan } from "./member.ts";

const services = ["web", "users"] as const;
const instancesEach = 10;
const callEveryMs = 10;
/** After the partition heals, all members must agree within this time. */
const agreementMsMax = 10_000;
const stepMsMax = 120_000;
const firstPort = 24_100;

const root = mkdtempSync(join(tmpdir(), "quorate-registry-demo-"));
const children = new Set<ChildProcess>();
const registries: Registry[] = [];
let broken = 0;

/** Prints and records the result of one check. */
function check(passed: boolean, text: string): void {
  if (!passed) broken += 1;
  console.log(`  ${passed ? styleText("green", "✓") : styleText("red", "✗")} ${text}`);
}

function title(text: string): void {
  console.log(`\n${styleText("bold", text)}`);
}

async function until(what: string, isSo: () => boolean): Promise<number> {
  const sinceMs = performance.now();
  while (!isSo()) {
    if (performance.now() - sinceMs > stepMsMax) throw new Error(`timed out waiting for: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  return Math.round(performance.now() - sinceMs);
}

async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  for (let port = firstPort; ports.length < count; port++) {
    const server = createServer().listen({ port, host: "127.0.0.1", exclusive: true });
    const isFree = await once(server, "listening").then(
      () => true,
      () => false,
    );
    server.close();
    if (isFree) ports.push(port);
  }
  return ports;
}

function start(program: string, options: object): ChildProcess {
  const child = spawn(process.execPath, [join(import.meta.dirname, program), JSON.stringify(options)], {
    stdio: ["ignore", "ignore", "inherit", "ipc"],
  });
  children.add(child);
  child.once("exit", () => children.delete(child));
  return child;
}

function open(endpoints: readonly string[], namespace = "default"): Registry {
  const registry = openRegistry({ endpoints, namespace, cacheDir: null });
  registries.push(registry);
  return registry;
}

function idsOf(registry: Registry, service: string): string {
  const offered = registry
    .service(service)
    .instances()
    .filter(({ isOffered }) => isOffered);
  return offered.map(({ id }) => id).join(" ");
}

/** Calls both services alternately and continuously. Each order is sent once, so that retries cannot hide a failure. */
class Load {
  calls = 0;
  readonly failures: string[] = [];
  private readonly running = new Set<Promise<void>>();
  private readonly timer: NodeJS.Timeout;

  constructor(registry: Registry) {
    this.timer = setInterval(() => {
      const service = registry.service(services[this.calls % services.length] ?? "web");
      this.calls += 1;
      const call = service
        .fetch("/", { method: "POST", triesMax: 1, timeoutMs: 30_000 })
        .then(async (response) => void (await response.text()))
        .catch((error: unknown) => void this.failures.push(`${service.name}: ${(error as Error).message}`))
        .finally(() => this.running.delete(call));
      this.running.add(call);
    }, callEveryMs);
  }

  async stop(): Promise<void> {
    clearInterval(this.timer);
    await Promise.all(this.running);
  }
}

async function run(): Promise<void> {
  const ports = await freePorts(6 + services.length * instancesEach);
  const url = (at: number): string => `http://127.0.0.1:${ports[at]}`;
  const names = ["m1", "m2", "m3"];
  const endpoints = names.map((_, at) => url(at * 2));

  title("Starting three members and twenty instances of two services");
  const initialCluster = names.map((name, at) => ({ name, peerUrls: [url(at * 2 + 1)] }));
  const members = names.map((name, at) => {
    const places = { clientUrl: url(at * 2), peerUrl: url(at * 2 + 1), dataDir: join(root, name) };
    return start("member.ts", { name, initialCluster, ...places } satisfies MemberPlan);
  });
  await Promise.all(members.map((member) => once(member, "message")));
  const [majority, minority] = [open(endpoints.slice(0, 2)), open(endpoints.slice(2))];
  const startInstance = (service: string, at: number): ChildProcess => {
    const port = ports[6 + services.findIndex((name) => name === service) * instancesEach + at];
    return start("instance.ts", { endpoints, service, id: `${service}-${at}`, port });
  };
  const instances = services.flatMap((service) =>
    Array.from({ length: instancesEach }, (_, at) => ({ service, at, child: startInstance(service, at) })),
  );
  const areAllThere = (): boolean =>
    [majority, minority].every((side) =>
      services.every((name) => idsOf(side, name).split(" ").length === instancesEach),
    );
  check(
    true,
    `all instances are listed at every member after ${await until("all instances", areAllThere)} ms`,
  );
  const load = new Load(majority);

  title("m3 is partitioned from the others");
  const core = SetNamespaceRequest.create({ name: "core", mode: "cp" });
  await majority.client.rpc(registryService.methods.setNamespace, core);
  members[2]?.send("cut");
  await until("the cut", () => minority.service("web").standing.told?.hasQuorum === false);
  const place = { service: "new", address: "127.0.0.1", port: ports[0] ?? 0 };
  const [here, there] = await Promise.all([
    majority.register({ ...place, id: "here" }),
    minority.register({ ...place, id: "there" }),
  ]);
  await until("both sides", () => idsOf(majority, "new") === "here" && idsOf(minority, "new") === "there");
  check(true, "always available: both sides register, and discover the instances that they know");
  const refusal = await open(endpoints.slice(2), "core")
    .register({ ...place, timeoutMs: 1 })
    .then(
      () => null,
      (error: unknown) => (error as Error).message,
    );
  check(
    refusal !== null,
    `consistent: the side without a majority rejects registrations (${refusal ?? "it did not"})`,
  );
  await open(endpoints.slice(0, 2), "core").register(place);
  check(true, "consistent: the majority keeps working");

  title("The partition heals");
  members[2]?.send("heal");
  const agreedMs = await until("agreement", () =>
    [majority, minority].every((side) => idsOf(side, "new") === "here there"),
  );
  check(agreedMs <= agreementMsMax, `all members agree after ${agreedMs} ms`);
  await Promise.all([here.deregister(), there.deregister()]);

  title("All instances are restarted, one of each service at a time");
  for (let at = 0; at < instancesEach; at++) {
    await Promise.all(
      instances
        .filter((instance) => instance.at === at)
        .map(async (instance) => {
          const exit = once(instance.child, "exit");
          instance.child.kill("SIGTERM");
          await exit;
          instance.child = startInstance(instance.service, at);
        }),
    );
    await until("the restarted instances", areAllThere);
    console.log(`  ${at + 1} of ${instancesEach}: ${load.calls} calls, ${load.failures.length} failed`);
  }
  await load.stop();
  for (const failure of new Set(load.failures)) console.log(`    ${failure}`);
  check(load.failures.length === 0, `${load.calls} calls in all, ${load.failures.length} lost`);
}

try {
  await run();
} catch (error) {
  check(false, (error as Error).message);
} finally {
  await Promise.all(registries.map((registry) => registry[Symbol.asyncDispose]()));
  const ends = [...children].map((child) => once(child, "exit"));
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(ends);
  rmSync(root, { recursive: true, force: true });
}
console.log(
  broken === 0 ? styleText("green", "\nAll checks passed.") : styleText("red", `\n${broken} broken.`),
);
process.exit(broken === 0 ? 0 : 1);

/**
 * Runs one recipe's plan as the first process of a sandbox, and copies the ledger to standard output. When it exits, the kernel
 * ends all other processes of the sandbox, and removes its network and its files.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { credentials, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { randomStream } from "@quorate/testkit/random";
import { buildSync } from "esbuild";
import { firstStart, type HoldKind, type LedgerEvent, LedgerReader, nowMs, record } from "./ledger.ts";
import { bucketAddress, Network, shell } from "./network.ts";
import { operations } from "./operations.ts";
import { type Operation, parseEpisode } from "./plan.ts";
import { Platform, type Pod, within } from "./platform.ts";
import type { RecipeName } from "./recipes.ts";

export type RunSettings = {
  readonly recipe: RecipeName;
  readonly entry: string;
  readonly seed: number;
  readonly plan: readonly string[];
  /** `full` is the worst case: each operation begins just after the caches of DNS were filled. */
  readonly dnsCaches: "full" | "random";
  /** A person acts after this time without a recovery. */
  readonly patienceMs: number;
  readonly isVerbose: boolean;
};

if (process.pid !== 1) throw new Error("run.ts needs a sandbox. Use npm run bench -- operations.");
const settings = JSON.parse(process.argv[2] ?? "") as RunSettings;
const { recipe, seed } = settings;
await shell("mount -t tmpfs tmpfs /run");

// The replicas run plain JavaScript, so that stripping types adds nothing to their restarts.
const script = "/run/application.mjs";
const source = fileURLToPath(new URL("./application.ts", import.meta.url));
buildSync({ entryPoints: [source], outfile: script, bundle: true, platform: "node", format: "esm" });

const network = new Network();
await network.open();
const bucket = await S3StandIn.start({ after: () => undefined }, bucketAddress);
const environment = {
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
};
const ledger = new LedgerReader();
const random = randomStream(seed, "platform");
const platform = new Platform({
  ...settings,
  script,
  network,
  bucket: { url: bucket.url(), environment },
  ledger,
  random,
});
await platform.nameServer.open();
setInterval(() => {
  process.stdout.write(ledger.read());
  platform.reconcile();
}, 100);

function lastMs({ id, process }: Pod, what: LedgerEvent["what"], kind?: HoldKind): number {
  return process === null ? 0 : (ledger.latest(id, what, kind)?.atMs ?? 0);
}

/** Whether the platform is in the desired state, every replica does its work, and the singleton and the schedule run. */
function isWorking(): boolean {
  const { live, pods, desired } = platform;
  const isRecent = (atMs: number, ageMsMax: number): boolean => nowMs() - atMs < ageMsMax;
  const working = live.filter(
    (pod) =>
      pod.isReady &&
      pod.release === desired.release &&
      isRecent(Math.min(lastMs(pod, "enter", "lock"), lastMs(pod, "write"), lastMs(pod, "count")), 3500),
  );
  return (
    pods.size === desired.replicas &&
    working.length === desired.replicas &&
    live.some((pod) => isRecent(lastMs(pod, "beat", "singleton"), 1000)) &&
    live.some((pod) => isRecent(lastMs(pod, "slot"), 4000))
  );
}

/** Waits until the application has worked for 4 s without a break. */
function recovers(): Promise<boolean> {
  let sinceMs = nowMs();
  return within(settings.patienceMs, () => {
    if (!isWorking()) sinceMs = nowMs();
    return nowMs() - sinceMs > 4000;
  });
}

/** Does what a person would try, in order, and returns whether it helped. */
async function intervene(): Promise<boolean> {
  const restart = async (): Promise<boolean> => {
    await operations["full-restart"]({ platform, variant: "via-zero", victims: platform.live, random });
    return recovers();
  };
  record({ what: "person", action: "restarted all replicas" });
  if (await restart()) return true;
  record({ what: "person", action: "deleted all data" });
  record({ what: "excuse", reason: "a person deleted the data" });
  for (const pod of platform.pods) pod.losesData = true;
  return restart();
}

async function apply({ text, kind, variant, victim, delayMs }: Operation, streamName: string): Promise<void> {
  await sleep(delayMs);
  const choices = randomStream(seed, streamName);
  const beatMs = (pod: Pod): number => lastMs(pod, "beat", "singleton");
  const holderFirst = platform.live.sort((one, other) => beatMs(other) - beatMs(one));
  const victims =
    victim === null
      ? choices.shuffle(platform.live)
      : [...holderFirst.slice(victim), ...holderFirst.slice(0, victim)];
  const describe = (pod: Pod): string =>
    `${pod.name} ${ledger.latest(pod.id, "status")?.role}${pod === holderFirst[0] ? " holder" : ""}`;
  record({ what: "operation", name: text, victims: victims.map(describe) });
  await operations[kind]({ platform, variant, victims, random: choices });
}

/** Waits until the cluster tolerates a failure again, and has every replica report the map. */
async function audit(): Promise<void> {
  const isHealthy = ({ id }: Pod): boolean => ledger.latest(id, "status")?.isHealthy === true;
  if (!(await within(45_000, () => platform.live.every(isHealthy)))) record({ what: "unhealthy" });
  const requestedAtMs = nowMs();
  for (const pod of platform.live) pod.process?.write("audit");
  const hasReported = ({ id }: Pod): boolean => (ledger.latest(id, "audit")?.sinceMs ?? 0) > requestedAtMs;
  if (!(await within(20_000, () => platform.live.every(hasReported)))) record({ what: "unaudited" });
}

/** Waits for the line of input that permits the next episode. */
async function prepareEpisode(): Promise<void> {
  await once(process.stdin, "data");
  // In production, days pass until the next operation: the kubelet forgets the crashes, and DNS catches up.
  for (const pod of platform.pods) pod.crashes = 0;
  platform.nameServer.fillCaches(() => (settings.dnsCaches === "full" ? 1 : random.below(1000) / 1000));
}

for (const [at, name] of [firstStart, ...settings.plan].entries()) {
  if (at > 0) await prepareEpisode();
  record({ what: "begin", name, recipe });
  if (at > 0)
    await Promise.all(parseEpisode(name).map((each, part) => apply(each, `${recipe} ${at} ${part}`)));
  const hasRecovered = (await recovers()) || (at > 0 && (await intervene()));
  if (hasRecovered) await audit();
  else {
    const lines = platform.live.map(({ id }) => ledger.latest(id, "log")?.line ?? "nothing");
    console.error(`No recovery from ${name}. The replicas last logged:\n${lines.join("\n")}`);
  }
  if (hasRecovered || at > 0) record({ what: "end" });
  if (!hasRecovered) break;
}
process.stdout.write(ledger.read(), () => process.exit());

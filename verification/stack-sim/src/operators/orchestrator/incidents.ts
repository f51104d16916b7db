/**
 * What goes wrong with an application on a platform. Each incident begins with working pods, and ends when they work again.
 */

import { autopilotTimingDefault } from "@quorate/member";
import type { Deployment } from "./deployment.ts";
import type { Pod } from "./pod.ts";

type Ending = "crash" | "exit";
const endings: readonly Ending[] = ["crash", "exit"];
const half = 500_000;

export const incidents: Readonly<Record<string, (deployment: Deployment) => Promise<void>>> = {
  async "restart of holders"(deployment) {
    const { round, pods } = deployment;
    const { random } = round;
    // The TTL outlasts the run, so only proof can free a permit.
    const semaphoreOf = ({ client }: Pod) => client.semaphore("all", { limit: 100, ttlSeconds: 3600 });
    const holders = await Promise.all(
      pods.map(async (pod) => ({ pod, permit: await round.insist(() => semaphoreOf(pod).acquire()) })),
    );
    const victims = random.chance(half) ? [random.pick(pods)] : most(deployment);
    const [silent] = random.sample(
      without(pods, victims),
      Math.min(pods.length - victims.length, random.below(2)),
    );
    await outage(deployment, () =>
      Promise.all([
        silent && deployment.disturb(silent, random.below(3000)),
        endTogether(deployment, victims, (pod) => deployment.restart(pod, true)),
      ]),
    );
    await round.sleep(1000);
    const requests = await round.insist(() => semaphoreOf(random.pick(deployment.serving)).requests());
    for (const { pod, permit } of holders) {
      const isStored = requests.some(({ fencingToken }) => fencingToken === permit.fencingToken);
      if (victims.includes(pod)) {
        if (isStored) round.fail("XD5", `the permit of ${pod.name} has outlasted its restart`);
      } else if (!isStored && !isOutdated(permit.signal))
        round.fail("XD5", `the permit of ${pod.name} was freed while its process runs`);
      else await permit.release();
    }
  },

  "correlated crash": (deployment) =>
    outage(deployment, () =>
      endTogether(deployment, most(deployment), (pod) => deployment.restart(pod, true)),
    ),

  async "correlated loss of directories"(deployment) {
    const { random } = deployment.round;
    const victims = most(deployment);
    const resumed = victims.filter(() => random.chance(150_000));
    const isInPlace = random.chance(half);
    const revision = await copiedRevision(deployment, [...without(deployment.pods, victims), ...resumed]);
    await outage(deployment, () =>
      endTogether(deployment, victims, (pod) => {
        if (isInPlace || resumed.includes(pod)) return deployment.restart(pod, resumed.includes(pod));
        deployment.kill(pod);
        return deployment.launch();
      }),
    );
    deployment.forgetWrites(revision);
  },

  "crash loop": (deployment) =>
    outage(deployment, () => Promise.all(most(deployment).map((pod) => crashLoop(deployment, pod, true)))),

  async "rollback of a release that crashes"(deployment) {
    const { random } = deployment.round;
    const replaced = most(deployment);
    const keepsDirectory = random.chance(half);
    const revision = await copiedRevision(deployment, without(deployment.pods, replaced));
    await outage(deployment, async () => {
      const loops = replaced.map(async (old) => {
        const pod = deployment.launch();
        await untilReadyOrLate(deployment, pod);
        const [last] = await Promise.all([
          crashLoop(deployment, pod, keepsDirectory),
          deployment.stop([old]),
        ]);
        return last;
      });
      for (const bad of await Promise.all(loops)) {
        deployment.launch();
        deployment.kill(bad);
      }
    });
    deployment.forgetWrites(revision);
  },

  async "deploy without close()"(deployment) {
    const ending = deployment.round.random.pick(endings);
    let revision = await copiedRevision(deployment, deployment.pods);
    await outage(deployment, async () => {
      for (const old of deployment.serving) {
        await deployment.untilReady([deployment.launch()], 60_000);
        await deployment[ending](old);
        deployment.kill(old);
        revision = Math.min(revision, Math.max(...deployment.pods.map((pod) => pod.revision())));
      }
    });
    if (ending === "crash") deployment.forgetWrites(revision);
  },

  async visitors(deployment) {
    const { round, serving } = deployment;
    const { random } = round;
    await deployment.stop(serving.slice(random.between(1, 2)));
    const visitors = Array.from({ length: random.between(1, 2) }, () => deployment.launch());
    deployment.unlist(visitors);
    await deployment.untilReady(visitors);
    await round.sleep(random.pick([0, 2000, autopilotTimingDefault.stableMs + 2000]));
    for (const visitor of visitors) deployment.remove(visitor);
    await deployment.untilWorking();
  },

  "long partition": (deployment) =>
    outage(deployment, async () => {
      const heal = isolate(deployment, most(deployment));
      await deployment.round.sleep(aboutGraceMs(deployment));
      heal();
    }),

  async "partition with eviction"(deployment) {
    const { round } = deployment;
    const { random } = round;
    // New pods know of the cluster only through one that stays.
    if (deployment.pods.length === 1) await deployment.start(1);
    const evicted = most(deployment).slice(0, deployment.pods.length - 1);
    const revision = await copiedRevision(deployment, without(deployment.pods, evicted));
    const { respond } = deployment.dns;
    await outage(deployment, async () => {
      const heal = isolate(deployment, evicted);
      if (random.chance(half))
        deployment.dns.respond = (pod, records) =>
          evicted.includes(pod) ? "timeout" : respond(pod, records);
      await round.sleep(random.below(2000));
      const relist = deployment.unlist(evicted);
      for (const _ of evicted) deployment.launch();
      // Evicted voters that still reach the bucket keep their archive, so the others must wait for them.
      if (random.chance(half) && !deployment.hasArchive)
        await deployment.untilWorking(without(deployment.pods, evicted));
      else await round.sleep(aboutGraceMs(deployment));
      heal();
      deployment.dns.respond = respond;
      if (random.chance(300_000)) return relist();
      await round.sleep(random.below(3000));
      for (const pod of evicted) deployment.kill(pod);
    });
    deployment.forgetWrites(revision);
  },

  async "DNS outage"(deployment) {
    const { round, dns, work, recoverAfterMs, droppedAtMs, dnsLagMs } = deployment;
    // With that option, a lost pod is awaited until the name has omitted it for so long. Until then, the outage would not be alone.
    const awaitedMs = recoverAfterMs ? droppedAtMs + dnsLagMs + 1.3 * recoverAfterMs - round.nowMs : 0;
    const { respond } = dns;
    const fail = (): Promise<void> => {
      const response = round.random.pick(["failure", "timeout", []] as const);
      const affected = most(deployment);
      dns.respond = (pod, records) => (affected.includes(pod) ? response : records);
      return round.sleep(aboutGraceMs(deployment));
    };
    if (awaitedMs > 0 && round.random.chance(half))
      return outage(deployment, () => fail().then(() => (dns.respond = respond)));
    if (awaitedMs > 0) await round.sleep(awaitedMs);
    await deployment.untilWorking();
    const { holder } = work;
    await fail();
    await deployment.untilWorking();
    if (!holder?.isHeld()) round.fail("XD4", `${holder?.pod.name} has lost the singleton`);
    const stopped = deployment.pods.find(({ status }) => status?.state === "unavailable");
    if (stopped !== undefined) round.fail("XD4", `${stopped.name} reports: ${stopped.status?.message}`);
    dns.respond = respond;
  },
};

/** Writes may fail from the beginning of `cause` until the pods that it leaves work. */
async function outage(deployment: Deployment, cause: () => Promise<unknown>): Promise<void> {
  const end = deployment.beginOutage();
  await cause();
  await deployment.untilWorking();
  end();
}

/** Whether a holder has itself given up, as it does when temporary replicas begin again, and has not found its key deleted. */
function isOutdated(signal: AbortSignal): boolean {
  return (
    signal.aborted && /higher fencing tokens|cut off|given way|store was lost/.test(String(signal.reason))
  );
}

/** At least half of the pods, often the voters first. */
function most({ pods, round: { random } }: Deployment): readonly Pod[] {
  const count = random.between(Math.ceil(pods.length / 2), pods.length);
  return random.chance(half) ? pods.slice(0, count) : random.sample(pods, count);
}

function without(pods: readonly Pod[], others: readonly Pod[]): Pod[] {
  return pods.filter((pod) => !others.includes(pod));
}

/** A time that ends before, during or after a recovery. */
function aboutGraceMs({ round, recoverAfterMs = 42_000 }: Deployment): number {
  return round.random.between(recoverAfterMs / 2, recoverAfterMs + 5000);
}

/** A revision that one of these pods has on its disk. */
async function copiedRevision({ round }: Deployment, pods: readonly Pod[]): Promise<number> {
  const revision = Math.max(0, ...pods.map((pod) => pod.revision()));
  // A member may apply an entry before it has written it.
  await round.sleep(300);
  return revision;
}

/** Partitions or pauses pods, until the returned function is called. */
function isolate(deployment: Deployment, pods: readonly Pod[]): () => void {
  const { round } = deployment;
  const ends = [deployment.partition(pods)];
  if (round.random.chance(250_000)) {
    round.note("pausing them too");
    ends.push(...pods.map(({ application }) => application.pause()));
  }
  return () => {
    for (const end of ends) end();
  };
}

/** Ends processes at nearly the same time, and has each followed by another. */
async function endTogether(
  deployment: Deployment,
  pods: readonly Pod[],
  follow: (pod: Pod) => Pod,
): Promise<void> {
  const { round } = deployment;
  const { random } = round;
  const kinds = random.sample(endings, random.between(1, 2));
  const spreadMs = random.pick([1, 30, 1000]);
  await Promise.all(
    pods.map(async (pod) => {
      await round.sleep(random.below(spreadMs));
      await deployment[random.pick(kinds)](pod);
      await round.sleep(random.below(2000));
      follow(pod);
    }),
  );
}

/** A pod's process ends soon after it is ready, several times. Resolves to the last one, which has just started. */
async function crashLoop(deployment: Deployment, first: Pod, keepsDirectory: boolean): Promise<Pod> {
  const { round } = deployment;
  const { random } = round;
  const ending = random.pick(endings);
  let pod = first;
  for (let left = random.between(1, 3); left > 0; left--) {
    await untilReadyOrLate(deployment, pod);
    await round.sleep(random.below(random.pick([1, 100, 1000])));
    await deployment[pod.isReady ? ending : "crash"](pod);
    await round.sleep(random.below(1000));
    pod = deployment.restart(pod, keepsDirectory);
  }
  return pod;
}

async function untilReadyOrLate({ round, work }: Deployment, pod: Pod): Promise<void> {
  for (const endMs = round.nowMs + 5000; !pod.isReady && round.nowMs < endMs;) await round.sleep(20);
  if (pod.isReady) work.begin(pod);
}

/**
 * What each operation does to the platform. An operation resolves when its cause is over, and does not wait for the recovery.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { RandomStream } from "@quorate/testkit/random";
import { type Bug, nowMs, record } from "./ledger.ts";
import type { OperationKind } from "./plan.ts";
import { type Platform, type Pod, within } from "./platform.ts";

type OperationInput = {
  readonly platform: Platform;
  readonly variant: string | null;
  /** The live pods, in the order in which the operation picks them. */
  readonly victims: readonly Pod[];
  readonly random: RandomStream;
};

function chosen({ variant, victims }: OperationInput, usual: "one" | "all"): readonly Pod[] {
  return victims.slice(0, { one: 1, two: 2 }[variant ?? usual]);
}

function outageMs({ variant, random }: OperationInput): number {
  return variant === null ? random.between(5000, 20_000) : Number(variant) * 1000;
}

async function loseNodes(input: OperationInput, count: number): Promise<void> {
  const { platform, variant, victims, random } = input;
  const forMs = random.between(45_000, 60_000);
  await Promise.all(victims.slice(0, count).map((pod) => platform.lose(pod, forMs, variant === "with-disk")));
}

export const operations: Readonly<Record<OperationKind, (input: OperationInput) => Promise<unknown> | void>> =
  {
    nothing: () => sleep(20_000),

    async deploy({ platform, variant }) {
      const { desired } = platform;
      const [before, release] = [desired.release, { bug: null }];
      desired.release = release;
      if (variant !== "rollback") return;
      await within(90_000, () => platform.live.some((pod) => pod.release === release && pod.isReady));
      if (desired.release === release) desired.release = before.lastGood ?? before;
    },

    async "bad-deploy"({ platform: { desired }, variant, random }) {
      const bad = { bug: (variant ?? "late") as Bug, lastGood: desired.release.lastGood ?? desired.release };
      desired.release = bad;
      await sleep(random.between(25_000, 45_000));
      if (desired.release === bad) desired.release = bad.lastGood;
    },

    scale({ platform: { desired }, variant, random }) {
      desired.replicas = Number(variant ?? (desired.replicas > 3 ? 3 : random.between(4, 5)));
    },

    /** Each eviction waits for the disruption budget. A virtual machine reboots. */
    async drain({ platform, variant, victims, random }) {
      const isAllowed = () =>
        platform.live.filter(({ isReady }) => isReady).length >= platform.desired.replicas;
      for (const pod of victims.slice(0, variant === "all" ? 3 : 1)) {
        if (!(await within(90_000, isAllowed))) return;
        if (platform.controller === "vms") pod.awayUntilMs = nowMs() + random.between(15_000, 25_000);
        platform.delete(pod);
      }
    },

    oom(input) {
      for (const pod of chosen(input, "one")) pod.process?.signal("SIGKILL");
    },

    "oom-with-disk"(input) {
      for (const pod of chosen(input, "one")) {
        pod.losesData = true;
        record({ what: "lost", id: pod.id, hasLostData: true });
        pod.process?.signal("SIGKILL");
      }
    },

    exception: (input) =>
      Promise.all(
        chosen(input, "all").map(async (pod) => {
          await sleep(input.random.below(1000));
          pod.process?.write("throw");
        }),
      ),

    "node-loss": (input) => loseNodes(input, 1),

    "node-loss-of-two": (input) => loseNodes(input, 2),

    async pause(input) {
      const [pod] = input.victims;
      if (pod === undefined) return;
      const { id, process } = pod;
      record({ what: "pause", id });
      process?.signal("SIGSTOP");
      await sleep(outageMs(input));
      process?.signal("SIGCONT");
      record({ what: "resume", id });
    },

    async partition(input) {
      const [pod] = input.victims;
      if (pod !== undefined) await input.platform.network.partition(pod.link, () => sleep(outageMs(input)));
    },

    async "dns-outage"({ platform }) {
      platform.nameServer.downUntilMs = nowMs() + 10_000;
      await sleep(10_000);
    },

    async "full-restart"({ platform, variant, victims, random }) {
      platform.desired.isStopped = variant === "via-zero";
      for (const pod of victims) platform.delete(pod);
      await within(90_000, () => !victims.some((pod) => platform.pods.has(pod)));
      if (variant === "via-zero") await sleep(random.between(3000, 10_000));
      platform.desired.isStopped = false;
    },
  };

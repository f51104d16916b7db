/**
 * The faults of the soak test: one after another, each with random victims and a random length.
 */

import { createClient } from "@quorate/client";
import { pause } from "@quorate/foundation";
import type { LinkFault, RandomStream } from "@quorate/sim";
import type { SupervisedProcess } from "@quorate/testkit";
import type { ProcessMachine, ProcessTestbed } from "@quorate/testkit/process-testbed";
import { type Features, users } from "../../index.ts";
import { orNull } from "../members/live-member.ts";
import type { FaultyLinks } from "../network/faulty-links.ts";
import type { LinkDirection } from "../network/peer-network.ts";
import { canIdentifyDialers } from "./proc-files.ts";

type Scene = {
  readonly testbed: ProcessTestbed;
  readonly links: FaultyLinks;
  readonly victims: readonly ProcessMachine[];
  readonly random: RandomStream;
};

/** Begins a fault, and returns the functions that end it. */
type Inject = (scene: Scene) => readonly (() => void)[];

const healthyLink: LinkFault = {
  ...{ isCut: false, isClogged: false, delayUs: 0, jitterUs: 0, bytesPerSecond: 0 },
  ...{ lossPerMillion: 0, duplicatePerMillion: 0, reorderPerMillion: 0, reorderByUs: 0 },
};

const onProcesses =
  (inject: (process: SupervisedProcess, random: RandomStream) => () => void): Inject =>
  ({ victims, random }) =>
    victims.flatMap(({ process }) => (process === null ? [] : [inject(process, random)]));

const onLinks =
  (isBothWays: boolean, draw: (random: RandomStream) => Partial<LinkFault>): Inject =>
  ({ testbed, links, victims, random }) => {
    const isOutgoing = random.chance(500_000);
    const directions = victims.flatMap(({ place }) =>
      testbed.machines.flatMap((other): readonly LinkDirection[] => {
        const outgoing = [place, other.place] as const;
        const incoming = [other.place, place] as const;
        return isBothWays ? [outgoing, incoming] : [isOutgoing ? outgoing : incoming];
      }),
    );
    return [links.afflict(directions, { ...healthyLink, ...draw(random) })];
  };

const processFaults: Readonly<Record<string, Inject>> = {
  kill: onProcesses((process) => process.holdDown()),
  pause: onProcesses((process) => process.pause()),
  "restart storm": onProcesses((process, random) => {
    const timer = setInterval(() => process.kill(), random.between(300, 2500));
    process.kill();
    return () => clearInterval(timer);
  }),
  "client pause": ({ testbed, random }) => {
    const applications = [...testbed.applications];
    return random.sample(applications, Math.ceil(applications.length / 3)).map((one) => one.pause());
  },
};

const networkFaults: Readonly<Record<string, Inject>> = {
  partition: onLinks(true, () => ({ isCut: true })),
  "one-way partition": onLinks(false, () => ({ isCut: true })),
  delay: onLinks(true, (random) => ({ delayUs: 1000 * random.between(5, 200), jitterUs: 20_000 })),
};

const faultKinds = Object.entries({ ...processFaults, ...(canIdentifyDialers ? networkFaults : {}) });

export type SoakFaultsDeps = {
  readonly testbed: ProcessTestbed;
  readonly links: FaultyLinks;
  readonly features: Features;
  readonly random: RandomStream;
  /** The length of a round's active phase; faults and the gaps between them last up to a fifth of it. */
  readonly activeMs: number;
  readonly onFault: (kind: string, text: string) => void;
};

/** Injects faults until the signal is aborted, and then ends the current one at once. */
export async function injectFaults(deps: SoakFaultsDeps, signal: AbortSignal): Promise<void> {
  const { testbed, links, random, activeMs, onFault } = deps;
  const drawMs = (): number => random.between(Math.ceil(activeMs / 100), Math.ceil(activeMs / 5));
  const wait = (delayMs: number): Promise<void> => pause(testbed.clock, delayMs, signal);
  for (await wait(drawMs()); !signal.aborted; await wait(drawMs())) {
    const [kind, inject] = random.pick(faultKinds);
    const victims = await drawVictims(deps);
    if (signal.aborted) return;
    const durationMs = drawMs();
    const names = kind === "client pause" ? "some applications" : victims.map(({ name }) => name).join(", ");
    const ends = victims.length === 0 ? [] : inject({ testbed, links, victims, random });
    if (ends.length === 0) continue;
    onFault(kind, `${kind} of ${names} for ${durationMs} ms`);
    await wait(durationMs);
    for (const end of ends) end();
  }
}

async function drawVictims(deps: SoakFaultsDeps): Promise<readonly ProcessMachine[]> {
  const { testbed, random } = deps;
  const enabled = testbed.machines.filter(({ isEnabled }) => isEnabled);
  const choice = random.pick(["one", "one", "one", "leader", "leader", "leader", "majority", "all"] as const);
  if (choice === "all" || enabled.length === 0) return enabled;
  if (choice === "majority") return random.sample(enabled, Math.floor(enabled.length / 2) + 1);
  const leader = choice === "leader" ? await findLeader(enabled, deps) : undefined;
  return [leader ?? random.pick(enabled)];
}

async function findLeader(
  machines: readonly ProcessMachine[],
  { testbed, features }: SoakFaultsDeps,
): Promise<ProcessMachine | undefined> {
  const application = testbed.startApplication("faults");
  const options = {
    ...application.clientSeams({}),
    ...(features.auth === "off" ? {} : { credentials: users.root }),
  };
  const isLeader = async ({ clientUrl }: ProcessMachine): Promise<boolean> => {
    await using client = createClient({ ...options, endpoints: [clientUrl] });
    const status = await orNull(client.maintenance.status({ timeoutMs: 1000, once: true }));
    return status !== null && status.leader === status.header?.memberId;
  };
  const answers = await Promise.all(machines.map(isLeader));
  application.kill();
  return machines[answers.indexOf(true)];
}

/**
 * What happens around a self-forming cluster: its disks are cloned, another cluster reuses its addresses, a stale copy is forced to be
 * a new cluster, and the name server is slow. None of it may harm the cluster.
 */

import { DataDirectory } from "@quorate/storage";
import { infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { OperatorSession, onlyAt } from "../operator-session.ts";
import { pathsOf } from "../provisioning.ts";
import { copyData, removeTree, runToEnd } from "../recovery/offline-tools.ts";
import { joinName, peerUrlOf } from "../self-forming/addresses.ts";
import { settle } from "../self-forming/settling.ts";

/** A task begins in a settled cluster of at least three, with at least two spare machines. */
type Task = (session: OperatorSession, spares: readonly ServerMachine[]) => Promise<void>;

const otherName = "other-peers";
export const otherDataDir = "srv/other";
const foreignKey = "neighbours/foreign";

const tasks: Readonly<Record<string, Task>> = {
  async "cloned disks"(session, spares) {
    const { round } = session;
    const { random, enabledMachines } = round;
    const originals = random.sample(enabledMachines, spares.length);
    await Promise.all(spares.map((spare, at) => clone(round, originals[at] as ServerMachine, spare)));
    infrastructureOf(round.testbed).publish(
      otherName,
      spares.map(({ peerUrl }) => new URL(peerUrl).host),
    );
    await whileStopped(
      round,
      random.sample(enabledMachines, random.pick([0, 1, 1, enabledMachines.length])),
      async () => {
        for (const spare of spares) startOutsider(round, spare, {});
        await round.sleep(random.below(3000));
      },
    );
    await useOutsiders(session, spares);
  },
  async "second cluster at a reused address"(session, spares) {
    const { round } = session;
    const gone = round.random.pick(round.enabledMachines);
    const urls = [peerUrlOf(gone), "http://10.0.2.1:2380", "http://10.0.2.2:2380"];
    infrastructureOf(round.testbed).publish(
      otherName,
      urls.map((url) => new URL(url).host),
    );
    await whileStopped(round, [gone], async () => {
      for (const [at, spare] of spares.entries())
        startOutsider(round, spare, {
          "listen-peer-urls": urls[at] as string,
          expect: "0",
          "bootstrap-expect": String(spares.length),
        });
      await round.sleep(3000);
      await useOutsiders(session, spares);
    });
  },
  async "stale member forced to be a new cluster"(session, spares) {
    const { round } = session;
    const { random } = round;
    const [stale, spare] = [random.pick(round.enabledMachines), random.pick(spares)];
    await clone(round, stale, spare);
    const replaced = new Set<ServerMachine>();
    const ends = round.enabledMachines.map((machine) =>
      infrastructureOf(round.testbed).followEvents(machine, (event) => {
        if (event.kind === "membership" && event.step === "identity-conflict" && event.cause === "replaced")
          replaced.add(machine);
      }),
    );
    await whileStopped(round, [stale], async () => {
      // The flag is accepted only while nobody responds.
      await whileStopped(round, round.enabledMachines, async () => {
        startOutsider(round, spare, {
          "listen-peer-urls": peerUrlOf(stale),
          join: joinName,
          "force-new-cluster": "true",
        });
        await round.sleep(1000);
      });
      await useOutsiders(session, [spare]);
      for (const end of ends) end();
      const others = round.enabledMachines;
      if (others.every((one) => replaced.has(one))) await expectStillReplaced(session, others);
      await whileStopped(round, others, async () => {
        for (const machine of others)
          await runToEnd(round, machine, ({ disk }) =>
            new DataDirectory(disk, pathsOf(machine)).clearVerdicts(["replaced"]),
          );
      });
    });
  },
  async "slow name server"(session) {
    const { round } = session;
    const infrastructure = infrastructureOf(round.testbed);
    const machines = round.enabledMachines;
    await whileStopped(round, machines, async () => {
      for (const machine of machines)
        machine.flags.set("initial-advertise-peer-urls", peerUrlOf(machine).replace(/:\d+$/, ".test$&"));
      infrastructure.delayLookUps(round.random.pick([1000, 1000, 5000]));
    });
    await settle(session);
    infrastructure.delayLookUps(0);
  },
};

export const neighboursOperator: Workload = {
  name: "neighbours",
  percent: 60,
  needsInfrastructure: true,
  invariants: {
    XN1: "copies and other clusters stay out",
    XN2: "a replaced member stays out after a restart",
  },
  async run(round) {
    if (!round.hasFlag("join")) return;
    const application = round.startApplication("operator");
    await round.operate(async () => {
      await round.pace(500);
      await round.exclusively("membership", () => OperatorSession.run(round, application, runTask));
    });
  },
};

async function runTask(session: OperatorSession): Promise<void> {
  const { round, client } = session;
  const spares = round.testbed.machines.filter(({ isEnabled }) => !isEnabled).slice(0, 3);
  if (round.enabledMachines.length < 3 || spares.length < 2) return;
  await settle(session);
  const [name, task] = round.nextOf("task", Object.entries(tasks));
  round.note(`task: ${name}`);
  await task(session, spares);
  await settle(session);
  if (await round.insist(() => client.get(foreignKey)))
    round.fail("XN1", `after "${name}", the cluster has a key that was written to another`);
  for (const spare of spares) await removeTree(round, spare, otherDataDir);
  round.mark(name);
  round.noteEffect("neighbours");
}

/** Restarts a majority that has met its successor, which is gone now. */
async function expectStillReplaced(
  { round, client }: OperatorSession,
  machines: readonly ServerMachine[],
): Promise<void> {
  await whileStopped(round, machines, () => round.sleep(1));
  await round.sleep(2500);
  const machine = round.random.pick(machines);
  if ((await round.attempt(client.get(foreignKey, onlyAt(machine)))).kind === "ok")
    round.fail("XN2", `${machine.name} had learned that it was replaced, and serves after a restart`);
  round.mark("replaced members restarted");
}

export async function clone(round: Round, from: ServerMachine, to: ServerMachine): Promise<void> {
  await runToEnd(round, to, ({ disk }) => copyData(from, disk, otherDataDir));
}

async function whileStopped(
  { random, testbed }: Round,
  machines: readonly ServerMachine[],
  work: () => Promise<void>,
): Promise<void> {
  await Promise.all(
    machines.map((one) => one.stop(random.pick(["gracefully", "kill", "power-loss"] as const))),
  );
  await work();
  for (const machine of machines) {
    infrastructureOf(testbed).assignIp(machine, new URL(peerUrlOf(machine)).hostname);
    machine.start();
  }
}

/** The cluster's own clients do not know this port. */
export function clientUrlOf({ clientUrl }: ServerMachine): string {
  return clientUrl.replace(/:\d+$/, ":3379");
}

export function startOutsider(
  { testbed }: Round,
  machine: ServerMachine,
  given: Readonly<Record<string, string>>,
): void {
  const inherited = [...machine.flags].filter(([flag]) =>
    /^(?:encryption|autopilot|bootstrap|expect|bcrypt|initial-cluster-token)/.test(flag),
  );
  const flags = {
    ...Object.fromEntries(inherited),
    name: `other-${machine.name}`,
    join: otherName,
    "data-dir": otherDataDir,
    "listen-peer-urls": machine.peerUrl,
    "listen-client-urls": clientUrlOf(machine),
    ...given,
  };
  infrastructureOf(testbed).assignIp(machine, new URL(flags["listen-peer-urls"]).hostname);
  infrastructureOf(testbed).startOutsider(machine, new Map(Object.entries(flags)));
}

/** Writes to the outsiders for a while, checks that no member has let one in, and stops them. */
async function useOutsiders(
  { round, application }: OperatorSession,
  outsiders: readonly ServerMachine[],
): Promise<void> {
  const client = round.client(application, "root", {
    endpoints: outsiders.map(clientUrlOf),
    requestTimeoutMs: 500,
  });
  for (const endMs = round.nowMs + 3000; round.nowMs < endMs; await round.sleep(500))
    await round.attempt(client.put(foreignKey, "value"));
  await client.close();
  for (const machine of round.enabledMachines) {
    const members = infrastructureOf(round.testbed).memberOf(machine)?.members() ?? [];
    const outsider = members.find(({ name }) => name.startsWith("other-"));
    if (outsider !== undefined) round.fail("XN1", `${machine.name} lists ${outsider.name} as a member`);
  }
  await Promise.all(outsiders.map((one) => one.stop("kill")));
}

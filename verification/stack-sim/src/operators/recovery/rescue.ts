/**
 * Recovery from the data of survivors: `rescue` into a new directory, or `--force-new-cluster` in place.
 */

import {
  OperationError,
  type RescueOptions,
  type RescueResult,
  rescueCluster,
  rescueMember,
} from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import { allowNewClusterOn, type StoreHost, type StoreRescueReport } from "@quorate/store-member/node";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { addressOf, dataDirOf, type Recovery, type Scene, startFounder } from "./new-cluster.ts";
import { copyData, createDataDirectory, exists, removeTree, runToEnd } from "./offline-tools.ts";

type Rescue = (host: StoreHost, options: RescueOptions) => Promise<RescueResult>;

/** Rescues on `machine`, from its own data and from copies of the data of `others`. All servers are stopped. */
export async function rescue(
  scene: Scene,
  machine: ServerMachine,
  others: readonly ServerMachine[],
): Promise<Recovery> {
  const { round, bump, token } = scene;
  const copies = `${machine.directory}/copies`;
  const run = others.length === 0 ? alone(machine) : await withCopies(round, machine, others, copies);
  const { report: rehearsed, sources } = await rehearse(scene, machine, run);
  await makeMistake(scene, machine, run);
  const newDataDir = `${machine.directory}/data-${scene.label}`;
  const result = await createDataDirectory(round, machine, newDataDir, (host, signal) =>
    run(host, {
      ...identityOf(machine),
      signal,
      newDataDir,
      newToken: token,
      ...(bump === null ? {} : { bumpRevision: bump }),
    }),
  );
  if (result !== null && result.report?.revision !== rehearsed.revision + (bump ?? 0))
    round.fail(
      "XB7",
      `a rescue of revision ${rehearsed.revision} with a bump of ${bump} reports revision ${result.report?.revision}`,
    );
  await removeTree(round, machine, copies);
  await startFounder(scene, machine, newDataDir, [machine]);
  return recoveryOf(scene, machine, rehearsed, sources);
}

/** Starts `machine` with `--force-new-cluster`. The flag stays until the disaster is over, so restarts must not force it again. */
export async function forceNewCluster(scene: Scene, machine: ServerMachine): Promise<Recovery> {
  const { round, bump } = scene;
  const { report, sources } = await rehearse(scene, machine, alone(machine));
  // Stands for the start without the flag that must follow an earlier use of it.
  await runToEnd(round, machine, (host) => allowNewClusterOn(host, dataDirOf(machine)));
  machine.flags.set("force-new-cluster", "true");
  if (bump !== null) machine.flags.set("force-new-cluster-bump-revision", String(bump));
  machine.start();
  if (round.random.below(2) === 0) {
    await round.sleep(round.random.below(round.random.pick([10, 60])));
    await machine.stop("power-loss");
    machine.start();
  }
  return recoveryOf(scene, machine, report, sources);
}

/** Data from more members than a quorum can spare include every acknowledged write. */
function recoveryOf(
  { oldMachines, standbys }: Scene,
  machine: ServerMachine,
  report: StoreRescueReport,
  sources: number,
): Recovery {
  const isComplete = 2 * (sources - standbys) >= oldMachines.length - standbys;
  const { revision, uncommitted } = report;
  return {
    founders: [machine],
    revision,
    isComplete,
    certainUpTo: isComplete ? revision : revision - uncommitted,
  };
}

function alone(machine: ServerMachine): Rescue {
  const place = { dataDir: dataDirOf(machine) };
  return (host, options) => rescueMember(place, { ...options, host: operationHostOn(host) });
}

/** Copies the data of `others` to `machine`. One more directory that is named does not exist. */
async function withCopies(
  round: Round,
  machine: ServerMachine,
  others: readonly ServerMachine[],
  directory: string,
): Promise<Rescue> {
  // The rescue opens only copies, so a later power failure could still take what the survivor had not synced.
  await machine.stop("power-loss");
  await runToEnd(round, machine, async ({ disk }) => {
    await disk.removeTree(directory);
    for (const other of others) await copyData(other, disk, `${directory}/${other.name}`);
  });
  const all = [
    dataDirOf(machine),
    ...["missing", ...others.map(({ name }) => name)].map((name) => `${directory}/${name}`),
  ];
  const places = round.random.sample(all, all.length).map((dataDir) => ({ dataDir }));
  return (host, options) => rescueCluster(places, { ...options, host: operationHostOn(host) });
}

function identityOf(machine: ServerMachine): Pick<RescueOptions, "name" | "addresses"> {
  return { name: machine.name, addresses: [addressOf(machine)] };
}

/** Rescues into a scratch directory, without a bump, which shows the revision of the old data and must leave them as they are. */
async function rehearse(
  { round }: Scene,
  machine: ServerMachine,
  run: Rescue,
): Promise<{ readonly report: StoreRescueReport; readonly sources: number }> {
  const newDataDir = `${machine.directory}/rehearsal`;
  const result = await runToEnd(round, machine, async (host) => {
    await host.disk.removeTree(newDataDir);
    return run(host, { newDataDir, bumpRevision: 0 });
  });
  if (result instanceof OperationError) throw result;
  await removeTree(round, machine, newDataDir);
  const { survivors, chosen, report } = result;
  for (const { dataDir, found, damage } of survivors) {
    if ((found === null) !== dataDir.endsWith("/missing"))
      round.fail("XB6", `a rescue reports of ${dataDir}: ${damage?.message ?? "it has data"}`);
    if (found !== null && (found.lastTerm - chosen.lastTerm || found.lastIndex - chosen.lastIndex) > 0)
      round.fail("XB6", `${dataDir} has a more recent log than the survivor that was chosen`);
  }
  const { revision, uncommitted } = report as StoreRescueReport;
  round.note(`the survivors have revision ${revision}, with ${uncommitted} uncommitted entries`);
  return {
    report: report as StoreRescueReport,
    sources: survivors.filter(({ found }) => found !== null).length,
  };
}

/** A rescue that must be rejected, or a dry run. Neither may create anything. */
async function makeMistake(
  { round, oldMachines, oldToken }: Scene,
  machine: ServerMachine,
  run: Rescue,
): Promise<void> {
  const newDataDir = `${machine.directory}/mistake`;
  const peer = oldMachines.find((one) => one !== machine);
  const mistakes: readonly (readonly [string, Partial<RescueOptions>, RegExp | null])[] = [
    ["a dry run", { dryRun: true }, null],
    ["a rescue into the old directory", { newDataDir: dataDirOf(machine) }, /is not empty/],
    ["a rescue with too large a bump", { bumpRevision: 2 ** 52 + 1 }, /cannot be bumped/],
    ["a rescue with the old token", { newToken: oldToken }, /is the old cluster's/],
  ];
  const [what, options, expected] = round.random.pick(mistakes);
  const result = await runToEnd(round, machine, async (host) => {
    await host.disk.removeTree(newDataDir);
    return run(host, { newDataDir, ...options });
  });
  const outcome = result instanceof OperationError ? result.message : result.report && "it succeeded";
  if (expected === null ? outcome !== null : !expected.test(outcome ?? ""))
    round.fail("XB6", `${what} ended wrongly: ${outcome}`);
  if (await exists(round, machine, newDataDir)) round.fail("XB6", `${what} left ${newDataDir}`);
  if (peer !== undefined && oldMachines.length > 2 && round.random.below(3) === 0)
    await rescueBeside(round, machine, peer);
}

/** Tries a rescue while another old member runs. It must stop if that member can be reached. */
async function rescueBeside(round: Round, machine: ServerMachine, peer: ServerMachine): Promise<void> {
  const newDataDir = `${machine.directory}/mistake`;
  const { hostname, port } = new URL(peer.proxiedPeerUrl ?? `http://${addressOf(peer)}`);
  peer.start();
  // A real process needs longer until it listens, and the check below applies only from then on.
  await round.sleep(peer.proxiedPeerUrl === undefined ? 200 : 3000);
  const result = await runToEnd(round, machine, (host) => {
    const isReachable = (): Promise<boolean> =>
      new Promise((resolve) => {
        const socket = host.sockets.connect({ host: hostname, port: Number(port) }, () => end(true));
        const cancel = round.testbed.clock.setTimer(() => end(false), 100);
        const end = (isOpen: boolean): void => {
          cancel();
          socket.destroy();
          resolve(isOpen);
        };
        socket.on("error", () => end(false));
      });
    let before = Promise.resolve(false);
    let plannedAtMs = 0;
    return alone(machine)(host, {
      newDataDir,
      // Our probes enclose the rescue's own, which under faults may fail or time out.
      onPlan({ chosen }) {
        const isKnown = chosen.members.some(({ addresses }) => addresses.includes(addressOf(peer)));
        if (isKnown) before = isReachable();
        plannedAtMs = round.nowMs;
      },
      async confirm() {
        if ((await before) && (await isReachable()) && round.nowMs - plannedAtMs < 200)
          round.fail("XB6", `a rescue went ahead while ${peer.name} was running`);
        throw new OperationError("aborted", "declined");
      },
    });
  });
  if (result instanceof OperationError) round.mark(`rescue beside a running member: ${result.code}`);
  await peer.stop("kill");
}

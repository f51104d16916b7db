/**
 * Starts a member of a disk machine. Its data directory has the layout of a store's, `log` and `state`, so the life cycle repairs it and
 * sets it aside in the same way.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { diskIdentityOf } from "@quorate/machine/identity";
import {
  assembleMember,
  closeLinks,
  clusterIdOf,
  DamageError,
  namesToJoin,
  placeOfState,
  type RepairableState,
} from "@quorate/member";
import type { Host, NodeSettings, StartPlan } from "@quorate/member/node";
import { asStorageError, DataDirectory, DataPaths, DiskError, joinPath } from "@quorate/storage";
import { ClockCheck } from "../clock-check.ts";
import { OutcomeReporter } from "../outcome-reporter.ts";
import { trialName } from "./backup-file.ts";
import { DiskMember, type DiskRun } from "./disk-member.ts";
import { DiskRunner } from "./disk-runner.ts";
import { type AnySpec, setStateAside } from "./state-files.ts";
import { ThrowPoll } from "./throw-poll.ts";

export async function startDiskMember(
  host: Host,
  spec: AnySpec,
  settings: NodeSettings,
  start: (settings: NodeSettings, plan: StartPlan<NodeSettings, DiskRun>) => Promise<DiskRun>,
): Promise<DiskMember<unknown, unknown, unknown>> {
  const { disk, clock } = host;
  const { dataDir } = settings;
  const { identityFile } = new DataPaths({ dataDir, walDir: dataDir });
  const foreign = await disk.open(identityFile, "read").catch(() => null);
  await foreign?.close();
  if (foreign !== null)
    throw definiteError(
      "refused",
      `${dataDir} has the data of another kind of machine; give a machine from defineDiskMachine an empty dataDir`,
    );
  const directory = new DataDirectory(disk, { dataDir });
  const home = { disk, stateDir: directory.paths.stateDir, spec };
  const state: RepairableState = {
    isDamage: (error) => error instanceof DamageError,
    async place() {
      const runner = await DiskRunner.open(home, clock);
      await runner.close();
      return placeOfState(runner);
    },
    replace: (number) => setStateAside(home, number),
  };
  const open: StartPlan<NodeSettings, DiskRun>["open"] = async (identified, seams) => {
    // A second process must not touch the files of a running member.
    const runner = await directory
      .whileLocked(async () => {
        await disk.removeTree(joinPath(home.stateDir, trialName));
        return DiskRunner.open(home, clock);
      })
      .catch(async (error: unknown) => {
        await closeLinks(seams);
        throw error instanceof DiskError ? asStorageError(error) : error;
      });
    try {
      const member = await assembleMember({ ...identified, stateMachine: runner }, seams);
      runner.reportFailure((error) => member.fail("this member cannot continue", error));
      const poll = new ThrowPoll(member, runner.runs, clock);
      const clocks = new ClockCheck(member, host, (request) => poll.respond(request));
      return { member, runner, clocks, reporter: new OutcomeReporter(member, runner, clock) };
    } catch (error) {
      await runner.close().catch(() => undefined);
      throw error;
    }
  };
  const plan = { directory, state, open };
  return new DiskMember(await start(settings, plan), {
    host,
    clusterId: settings.clusterId ?? clusterIdOf(settings.token ?? "quorate"),
    machineIdentity: diskIdentityOf(spec.name),
    rejoins: namesToJoin(settings.join) !== null,
    start: (signal) => start({ ...settings, signal, startTimeoutMs: undefined }, plan),
  });
}

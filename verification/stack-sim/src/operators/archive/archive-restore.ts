/**
 * Loses every disk and restores the archive, to its latest moment or an earlier one, once or twice.
 */

import type { Restored } from "@quorate/archive";
import type { Client } from "@quorate/client";
import { pause } from "@quorate/foundation";
import { OperationError, restoreArchive } from "@quorate/operations";
import { operationHostOn } from "@quorate/operations/on-host";
import { type Application, infrastructureOf, type ServerMachine } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { provideAllKeys } from "../encryption/key-files.ts";
import { retire } from "../provisioning.ts";
import { grow } from "../recovery/disaster.ts";
import { isEndOfSkip } from "../recovery/key-transfer.ts";
import { addressOf, clusterNames, startFounder } from "../recovery/new-cluster.ts";
import { createDataDirectory } from "../recovery/offline-tools.ts";
import { orOperationError } from "../recovery/snapshot-contents.ts";
import { readKeys, type StoredKey, WriteLedger, writeKeys } from "../recovery/write-ledger.ts";
import { ArchiveCopy, archiveInvariants } from "./archive-copy.ts";
import { archiveOf, bucketIsNeeded, setArchiveFlags, weekMs } from "./archive-flags.ts";

/** One incarnation of the cluster. `inherited` has the revision up to which it has the writes of each earlier one. */
type Generation = {
  readonly firstRevision: number;
  readonly ledger: WriteLedger;
  readonly inherited: ReadonlyMap<WriteLedger, number>;
};

export const archiveRestoreOperator: Workload = {
  name: "archive-restore",
  percent: 0,
  needsInfrastructure: true,
  invariants: archiveInvariants,
  prepare(context) {
    context.memory.set(bucketIsNeeded, true);
    return setArchiveFlags(context, [weekMs]);
  },
  async run(round) {
    if (round.number > 1) return;
    const history = new RestoredCluster(round);
    await round.operate(async () => {
      if (round.isCombined) await round.think(round.random.below(round.activeMs));
      await round.exclusively("membership", async () => {
        const size = round.enabledMachines.length;
        if (round.isCombined) await provideAllKeys(round);
        for (let left = round.nextOf("restores", [1, round.tasksMin]); left > 0; left--)
          await history.loseAndRestore();
        await grow(round, history.connect(), size);
        // The next operator may begin another generation, or another archive.
        if (round.isCombined) await history.checkArchive();
      });
    });
    await round.healed;
    if (!round.isCombined) await history.checkArchive();
  },
};

class RestoredCluster {
  private readonly round: Round;
  private readonly application: Application;
  private readonly generations: Generation[] = [];
  /** Earlier moments lack the users. */
  private revisionMin = 0;
  /** The highest that any incarnation has used. */
  private used = { revision: 0, term: 0 };

  constructor(round: Round) {
    this.round = round;
    this.application = round.startApplication("operator");
    this.begin(0, new Map());
  }

  connect(): Client {
    return this.round.client(this.application, "root");
  }

  async loseAndRestore(): Promise<void> {
    const { round } = this;
    const { random } = round;
    const confirmed = await this.writeAndLose();
    const spans = await this.spans();
    const { from, to } = random.pick(spans.filter((span) => span.to.revision >= this.revisionMin));
    const earlier = to.revision - random.below(to.revision - Math.max(from.revision, this.revisionMin) + 1);
    const target = random.chance(500_000) ? earlier : null;
    const machine = random.pick(round.testbed.machines);
    const dataDir = `${machine.directory}/restored-${this.generations.length}`;
    round.note(`restoring ${target ?? "the latest moment"} on ${machine.name}`);
    round.mark(`restore ${this.generations.length}, ${target === null ? "latest" : "earlier"}`);
    const report = await this.restore(machine, dataDir, target);
    // A request of the lost cluster may have arrived late, but none can since the restore.
    const kept = target ?? (await this.spans()).at(-1)?.to.revision ?? 0;
    if (target === null && kept < confirmed)
      round.fail("XV3", `revision ${confirmed} was reported as archived, but the archive ends at ${kept}`);
    await startFounder({ round, token: clusterNames(round).token }, machine, dataDir, [machine]);
    const client = this.connect();
    const { keys, revision } = await round.insist(() => readKeys(client, round.prefix));
    if (report !== null && report.revision !== kept && !isEndOfSkip(round, kept, report.revision, keys))
      round.fail("XV1", `a restore of revision ${kept} reports revision ${report.revision}`);
    const { raftTerm } = await round.insist(() => client.maintenance.status({ endpoint: machine.clientUrl }));
    if (revision <= this.used.revision || raftTerm <= this.used.term)
      round.fail(
        "XV5",
        `the restored cluster has revision ${revision} and term ${raftTerm}, after ${JSON.stringify(this.used)}`,
      );
    this.compare(keys, kept, "the cluster that was restored to");
    round.noteEffect("archive");
    round.noteEffect("archive restore");
    this.used = { revision, term: raftTerm };
    this.begin(report?.newRevision ?? revision - 1_000_000, this.lineageOf(kept));
  }

  /** The last generation is archived too, and the earlier ones are still there. */
  async checkArchive(): Promise<void> {
    const { round } = this;
    const client = this.connect();
    const { revision } = await round.insist(() => client.put("operator/probe", ""));
    await round.insist(() => client.maintenance.waitForArchive(revision));
    const copy = new ArchiveCopy(round, this.application);
    if ((await copy.verify()) < revision) round.fail("XV3", `the archive lacks revision ${revision}`);
    const { from, to } = round.random.pick((await copy.status())?.spans ?? []);
    const target = to.revision - round.random.below(to.revision - from.revision + 1);
    this.compare((await copy.export(target)).keys, target, "the export of");
  }

  /** Returns the highest revision that was reported as archived. */
  private async writeAndLose(): Promise<number> {
    const { round, used } = this;
    const { random, testbed } = round;
    const { ledger } = this.generations.at(-1) as Generation;
    const client = this.connect();
    const writer = new AbortController();
    const writing = writeKeys(round, ledger, writer.signal);
    await round.sleep(random.below(round.activeMs / 2));
    let confirmed = 0;
    // A restored cluster may be lost before it has archived anything.
    if (this.revisionMin === 0 || random.chance(700_000)) {
      const { revision } = await round.insist(() => client.put("operator/probe", ""));
      this.revisionMin ||= revision;
      confirmed = Math.max(revision, await round.insist(() => client.maintenance.waitForArchive(revision)));
      await round.sleep(random.below(random.pick([1, round.activeMs / 2])));
    }
    round.declareRollback({ isByOperator: true });
    const terms = round.enabledMachines.map((one) => infrastructureOf(testbed).memberOf(one)?.term ?? 0);
    await Promise.all(
      round.enabledMachines.map((one) => one.stop(random.pick(["kill", "kill", "gracefully"] as const))),
    );
    writer.abort();
    await writing;
    for (const machine of testbed.machines) await retire(round, machine);
    this.used = {
      revision: Math.max(used.revision, confirmed, ledger.acknowledged),
      term: Math.max(used.term, ...terms),
    };
    return confirmed;
  }

  /** Repeats the command while the bucket fails, or while late requests change the head. */
  private restore(machine: ServerMachine, dataDir: string, target: number | null): Promise<Restored | null> {
    const { round } = this;
    const access = archiveOf(round);
    return createDataDirectory(round, machine, dataDir, async (host, signal) => {
      await host.disk.createDirectory(machine.directory);
      const options = {
        ...{ signal, dataDir, name: machine.name, addresses: [addressOf(machine)] },
        ...(target === null ? {} : { to: target }),
        host: operationHostOn(host, infrastructureOf(round.testbed).bucketFor(host, access.url)),
      };
      for (; ; await pause(host.clock, 300, signal)) {
        const result = await orOperationError(restoreArchive(access, options));
        if (!(result instanceof OperationError)) return result;
        if (!/cannot be reached|still writing/.test(result.message)) throw result;
        round.note(`retrying after: ${result.message}`);
      }
    });
  }

  private async spans() {
    return (await new ArchiveCopy(this.round, this.application).status())?.spans ?? [];
  }

  private begin(firstRevision: number, inherited: Generation["inherited"]): void {
    const ledger = new WriteLedger(`${this.round.prefix}${this.generations.length}/`);
    this.generations.push({ firstRevision, ledger, inherited });
  }

  private lineageOf(revision: number): Generation["inherited"] {
    const { ledger, inherited } = this.generations.findLast(
      (one) => one.firstRevision <= revision,
    ) as Generation;
    return new Map([...inherited, [ledger, revision]]);
  }

  private compare(keys: readonly StoredKey[], revision: number, what: string): void {
    const lineage = this.lineageOf(revision);
    for (const { ledger } of this.generations) {
      const difference = ledger.differenceTo(keys, lineage.get(ledger) ?? 0);
      if (difference !== null) this.round.fail("XV1", `in ${what} revision ${revision}, ${difference}`);
    }
  }
}

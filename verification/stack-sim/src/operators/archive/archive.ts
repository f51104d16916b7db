/**
 * Continuous backup beside any other workload. An operator waits for the archive, and rebuilds random moments of it.
 */

import type { ArchiveStatus } from "@quorate/archive";
import type { Client } from "@quorate/client";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { keyFilesOf } from "../encryption/key-files.ts";
import { isEndOfSkip } from "../recovery/key-transfer.ts";
import { differenceToCluster, WriteLedger, writeKeys } from "../recovery/write-ledger.ts";
import { ArchiveCopy, archiveInvariants } from "./archive-copy.ts";
import { addArchiveSecret, archiveMs, bucketIsNeeded, setArchiveFlags, weekMs } from "./archive-flags.ts";

export const archiveOperator: Workload = {
  name: "archive",
  percent: 30,
  needsInfrastructure: true,
  invariants: archiveInvariants,
  prepare: (context) => setArchiveFlags(context, [1000, 1000, 3000, weekMs]),
  async run(round) {
    const { random } = round;
    const auditor = new Auditor(round);
    // The faults restart the members, one after another or together. With automatic recovery, a member that is left out would not serve.
    const getsSecret =
      !round.hasFlag("archive-auto-recover") && random.chance(500_000) && addArchiveSecret(round);
    const work = Promise.all([
      writeKeys(round, auditor.ledger, round.signal),
      auditor.keepWaiting(),
      round.think(random.below(round.activeMs)).then(() => auditor.audit()),
    ]);
    // The cluster must heal, and every operator must finish, without the bucket.
    const isAbsent = random.chance(250_000) && !round.remember(bucketIsNeeded, () => false);
    if (isAbsent) await round.think(random.below(round.activeMs));
    const unblock = isAbsent ? infrastructureOf(round.testbed).blockBuckets() : null;
    await round.healed;
    unblock?.();
    if (isAbsent) round.mark("healed without the bucket");
    await work;
    await auditor.untilCaughtUp();
    round.noteEffect("archive");
    if (getsSecret)
      round.mark((await auditor.isEncrypted()) ? "encrypted in place" : "secret at some members");
    await auditor.audit();
  },
};

class Auditor {
  readonly ledger: WriteLedger;
  private readonly round: Round;
  private readonly application: Application;
  private readonly client: Client;
  /** The highest revision that was reported as archived, and the wall time of the first report. */
  private confirmed = 0;
  private firstConfirmedAtMs = Number.POSITIVE_INFINITY;
  /** Writes, with the wall time before which they had not been sent. */
  private readonly writes: { readonly revision: number; readonly sentAtMs: number }[] = [];

  constructor(round: Round) {
    this.round = round;
    this.ledger = new WriteLedger(`${round.prefix}keys/`);
    this.application = round.startApplication("operator");
    this.client = round.client(this.application, "root");
  }

  /** Writes, and at times waits for the archive. Always waiting would hide the uploads that the lag causes. */
  async keepWaiting(): Promise<void> {
    const { round, client } = this;
    const { signal, random } = round;
    const waitPercent = random.pick([0, 30, 100]);
    while (round.isActive) {
      const sentAtMs = this.wallTime().nowMs;
      const put = await round.attempt(client.put(`${round.prefix}time`, "", { signal }));
      if (put.kind === "ok") {
        const { revision } = put.value;
        this.writes.push({ revision, sentAtMs });
        if (random.below(100) < waitPercent) {
          const waited = await round.attempt(client.maintenance.waitForArchive(revision, { signal }));
          if (waited.kind === "ok") await this.confirm(Math.max(revision, waited.value));
        }
      }
      await round.pace(1500);
    }
  }

  /** Nobody asks for the last upload. */
  async untilCaughtUp(): Promise<void> {
    const { round, client } = this;
    const { revision } = await round.insist(() => client.put(`${round.prefix}end`, ""));
    await untilHealed(round, "XV4", async () => {
      const reached = await this.lastRevision();
      return reached >= revision ? null : `the archive ends at revision ${reached}, before ${revision}`;
    });
    await this.confirm(await round.insist(() => client.maintenance.waitForArchive(revision)));
  }

  /** Checks the archive as if every disk were lost at this instant. */
  async audit(): Promise<void> {
    const { round, confirmed } = this;
    const { nowMs, errorMs } = this.wallTime();
    const keptFromMs = Math.max(this.firstConfirmedAtMs, nowMs - archiveMs(round, "retention"));
    const providedKeys = new Set(keyFilesOf(round).current.map(({ name }) => name));
    const copy = new ArchiveCopy(round, this.application);
    const status = await copy.status();
    const latest = status === null ? 0 : await copy.verify();
    if (latest < confirmed)
      round.failUnlessRolledBack(
        "XV3",
        `revision ${confirmed} was reported as archived, but the archive ends at ${latest}`,
      );
    if (status === null) return;
    const fromMs = status.spans[0]?.from.atMs ?? 0;
    if (fromMs > keptFromMs + 2 * errorMs + 2)
      round.failUnlessRolledBack("XV2", `the archive begins ${Math.round(fromMs - keptFromMs)} ms too late`);
    const retired = status.valueKeys.find((name) => !providedKeys.has(name));
    if (retired !== undefined)
      round.failUnlessRolledBack("XV2", `${retired} was reported as not needed, but the archive needs it`);
    if (status.spans.length > 1) round.mark("gap");
    if (fromMs > this.firstConfirmedAtMs) round.mark("old moments deleted");
    await this.checkMoment(copy, round.random.pick(status.spans));
  }

  async isEncrypted(): Promise<boolean> {
    return (await new ArchiveCopy(this.round, this.application).status())?.isEncrypted === true;
  }

  private async checkMoment(copy: ArchiveCopy, { from, to }: ArchiveStatus["spans"][number]): Promise<void> {
    const { round } = this;
    const { random } = round;
    // A span may contain a bump of the revision, or a jump of a clock.
    const within = (first: number, last: number): number =>
      random.pick([
        first,
        last,
        last - random.below(Math.min(last - first, 100_000) + 1),
        last - random.below(Math.min(last - first, 100_000) + 1),
      ]);
    const target = random.chance(600_000)
      ? within(from.revision, to.revision)
      : new Date(within(from.atMs, to.atMs));
    const { revision, keys } = await copy.export(target);
    const fail = (text: string): void =>
      round.failUnlessRolledBack(
        "XV1",
        `the export of ${JSON.stringify(target)} has revision ${revision}, ${text}`,
      );
    round.mark(target instanceof Date ? "time exported" : "revision exported");
    if (target instanceof Date) {
      const endMs = target.getTime() + this.wallTime().errorMs + 1;
      const late = this.writes.find((write) => write.revision <= revision && write.sentAtMs > endMs);
      if (late !== undefined)
        fail(`but revision ${late.revision} was written ${Math.round(late.sentAtMs - endMs)} ms later`);
    } else if (revision !== target) {
      const hasWrite = this.writes.some((write) => write.revision >= target && write.revision <= revision);
      if (hasWrite || !isEndOfSkip(round, target, revision, keys)) fail("which was not requested");
    }
    for (const one of new Set([revision, target instanceof Date ? revision : target])) {
      const difference =
        this.ledger.differenceTo(keys, one) ?? (await differenceToCluster(round, this.client, keys, one));
      if (difference !== null) fail(`and ${difference} at revision ${one}`);
    }
  }

  private async confirm(revision: number): Promise<void> {
    this.confirmed = Math.max(this.confirmed, revision);
    this.firstConfirmedAtMs = Math.min(this.firstConfirmedAtMs, this.wallTime().nowMs);
    if ((await this.lastRevision()) < revision)
      this.round.failUnlessRolledBack("XV3", `revision ${revision} was reported as archived before it was`);
  }

  private async lastRevision(): Promise<number> {
    const status = await new ArchiveCopy(this.round, this.application).status();
    return status?.spans.at(-1)?.to.revision ?? 0;
  }

  private wallTime(): { readonly nowMs: number; readonly errorMs: number } {
    return infrastructureOf(this.round.testbed).wallTime();
  }
}

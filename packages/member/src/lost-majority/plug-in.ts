/**
 * The entry point `@quorate/member/lost-majority`: the recovery of temporary replicas. See README.md in this folder.
 */

import type { LostMajorityPlugIn, MemberRecovery, RecoveryDeps } from "../lost-majority-plug-in.ts";
import { hasWaited, MajorityWatch } from "./majority-watch.ts";
import { ResumedDirectory } from "./resumed-directory.ts";
import { SeenCluster } from "./seen-cluster.ts";

/** @internal */
export const lostMajority: LostMajorityPlugIn = {
  forNewcomer: (self) => (self.placement.recoverAfterMs === undefined ? null : new SeenCluster(self)),
  forMember,
};

function forMember(deps: RecoveryDeps): MemberRecovery | null {
  const { engine, life, forming } = deps;
  const { self, discovery } = forming;
  const { recoverAfterMs: graceMs } = self.placement;
  const directory =
    life.settings.isTemporary && !life.settings.autoRecover ? new ResumedDirectory(deps) : null;
  const watch =
    graceMs === undefined ? null : new MajorityWatch({ ...deps, self, discovery, graceMs, directory });
  if (watch === null && directory === null) return null;
  /** Where DNS can show that members are gone, the serving lease and the survivor poll decide instead. */
  const mayBeAbandoned = (): boolean => directory?.isResuming === true && watch?.dependsOnDns !== true;
  return {
    get leaseMs() {
      return watch?.leaseMs;
    },
    get campaignObstacle() {
      return directory?.findCampaignObstacle(mayBeAbandoned()) ?? null;
    },
    check(hasLeader) {
      const haste = directory?.check(hasLeader) ?? "routine";
      const everyMs = watch?.pollEveryMs ?? Number.POSITIVE_INFINITY;
      return {
        haste: watch?.check(hasLeader) === true ? "now" : haste,
        everyMs,
        isWatching: watch?.wantsPoll === true || mayBeAbandoned() || hasWaited(life.waits),
      };
    },
    noteStatus(status, polledAtMs) {
      if (status.stage !== "member" || status.incarnation !== engine.incarnationGuard.incarnation) return;
      watch?.noteStatus(status, polledAtMs);
      directory?.noteStatus(status);
    },
    observe(poll, hadLeader, isRival) {
      directory?.notePoll(poll, hadLeader);
      const judgement = watch?.observe(poll, hadLeader, isRival) ?? null;
      if (judgement !== null || !mayBeAbandoned()) return judgement;
      return directory?.observe(poll, watch?.isRecovering ?? false, isRival) ?? null;
    },
    save: () => life.noteWaits(watch?.waits ?? null),
    answer: (question, status) => ({
      ...status,
      ...directory?.answer(mayBeAbandoned()),
      ...watch?.answer(question),
      ...(status.shortage && { shortage: { ...status.shortage, outlook: watch?.describeOutlook() } }),
    }),
    settles: (other) => watch?.settles(other) ?? false,
    describeOutlook: () => watch?.describeOutlook(),
    beforeServing: () => directory?.beforeServing() ?? Promise.resolve(),
    prospects: () => watch?.prospects() ?? {},
    get resumedAtMs() {
      return directory?.resumedAtMs;
    },
  };
}

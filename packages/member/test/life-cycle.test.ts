/** Every input of the life cycle's rules against their invariants, and the expiry of evidence. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { lifeCycleReasons } from "@quorate/foundation/log-events";
import { DataDirectory, NodeDisk } from "@quorate/storage";
import { both, product } from "@quorate/testkit/fixtures/inputs";
import { decide, type Evidence, type Step } from "../src/life-cycle/decide.ts";
import { LifeCycle, type Recovery } from "../src/life-cycle/life-cycle.ts";

const directories = product<Evidence["directory"]>({
  data: ["none", "member", "unfinished-restore", "unfinished-download", "unfinished-set-aside"],
  verdict: [null, "removed", "outdated", "copy", "replaced", "survivor"],
  ...{ isIsolated: both, isDamaged: both, isRecovering: both },
});
const allSettings = product<Evidence["settings"]>({
  isStatic: both,
  isTemporary: both,
  isForced: both,
  autoRecover: both,
});
const surroundings = product<Omit<Evidence, "directory" | "settings">>({
  ...{
    isRunning: both,
    isRemovalProven: both,
    isOwnerAlive: both,
    isClaimUnfinished: both,
    lacksOrder: both,
  },
  doubt: [null, "moved", "accused"],
  peers: [
    "peers-unknown",
    "no-cluster",
    "cluster-found",
    "no-quorum",
    "ambiguous-cluster",
    "unidentified-peer",
    "cluster-seen",
    "silent-peers",
    "awaits-init",
    "second-cluster",
    "older-cluster",
  ],
  archive: [
    "archive-empty",
    "archive-unknown",
    "archive-unusable",
    "archive-needs-restore",
    "archive-of-other-deployment",
    "archive-leased",
    "archive-released",
    "archive-expired",
    "archive-ahead",
    "archive-has-successor",
  ],
});

const mayClaim = ({ settings, directory, isOwnerAlive, isClaimUnfinished }: Evidence): boolean =>
  settings.autoRecover &&
  !isOwnerAlive &&
  !directory.isIsolated &&
  !directory.isDamaged &&
  (directory.verdict === null || (directory.verdict === "replaced" && isClaimUnfinished));

/** Safety: what must hold whenever a step is taken. */
const needs: Record<Step["kind"], readonly [string, (evidence: Evidence) => boolean]> = {
  run: [
    "an isolated, damaged, copied, replaced, removed or unverified member never serves",
    ({ directory: { data, isIsolated, isDamaged, verdict }, doubt, isRemovalProven }) =>
      data === "member" &&
      !isIsolated &&
      !isDamaged &&
      (verdict ?? "removed") === "removed" &&
      doubt === null &&
      !isRemovalProven,
  ],
  found: [
    "a cluster is founded only if disk, peers and archive are all known to have none, and nobody's order is missing",
    ({ directory, peers, archive, lacksOrder }) =>
      !lacksOrder &&
      directory.data === "none" &&
      !directory.isDamaged &&
      peers === "no-cluster" &&
      archive === "archive-empty",
  ],
  join: [
    "only a node without data joins, and only its own cluster",
    ({ directory, peers }) => directory.data === "none" && peers === "cluster-found",
  ],
  continue: [
    "a member that could serve continues as the best survivor, or claims an expired head without a living owner",
    (one) =>
      (one.directory.verdict === "survivor"
        ? !one.directory.isIsolated && !one.directory.isDamaged
        : mayClaim(one) && one.archive === "archive-expired") &&
      one.directory.data === "member" &&
      !one.isRemovalProven,
  ],
  restore: [
    "a restore also needs an empty directory and a recent poll",
    (one) =>
      mayClaim(one) &&
      one.directory.data === "none" &&
      one.peers !== "peers-unknown" &&
      (one.archive === "archive-expired" ||
        (one.archive === "archive-released" && one.peers !== "cluster-found" && one.peers !== "no-quorum")),
  ],
  "set-aside": [
    "data are set aside only on proof, and only a removal ends an isolation",
    (one) => {
      const { directory, settings, archive, peers } = one;
      if (directory.data === "unfinished-set-aside" || (one.isRemovalProven && !settings.isStatic))
        return true;
      if (directory.isIsolated) return false;
      if (directory.verdict === "outdated") return true;
      const isExcluded = !one.isRunning && (directory.verdict === "copy" || directory.verdict === "replaced");
      if (!settings.autoRecover) return (peers === "older-cluster" || isExcluded) && settings.isTemporary;
      return archive === "archive-has-successor" || (archive === "archive-ahead" && mayClaim(one));
    },
  ],
  discard: [
    "only an unfinished download is deleted",
    ({ directory }) => directory.data === "unfinished-download",
  ],
  force: [
    "only an operator forces a cluster, and only from whole data at a start",
    ({ settings, directory: { data }, isRunning }) =>
      settings.isForced && !isRunning && (data === "member" || data === "none"),
  ],
  repair: [
    "an isolated member is not repaired",
    ({ directory }) => directory.isDamaged && !directory.isIsolated,
  ],
  ask: [
    "a start asks only for what it lacks, and an ordinary one never asks the archive",
    ({ isRunning, peers, archive, directory }) =>
      !isRunning && (peers === "peers-unknown" || (archive === "archive-unknown" && directory.isRecovering)),
  ],
  stop: [
    "missing evidence never ends a process",
    ({ directory: { data }, isRemovalProven, archive }) =>
      data === "member"
        ? isRemovalProven
        : data === "unfinished-restore" ||
          archive === "archive-unusable" ||
          archive === "archive-needs-restore",
  ],
  // Progress.
  wait: [
    "a sound member never waits, nor a node that could join, found or restore",
    (one) => {
      const { directory, peers, archive } = one;
      if (directory.isIsolated) return true;
      if (mayClaim(one) && archive === "archive-expired" && peers !== "peers-unknown") return false;
      if (directory.data === "member")
        return one.doubt !== null || directory.verdict === "copy" || directory.verdict === "replaced";
      return (
        peers !== "cluster-found" &&
        !(peers === "no-cluster" && archive === "archive-empty" && !one.lacksOrder)
      );
    },
  ],
};

test("every input of the life cycle gives a step that keeps the invariants", { timeout: 120_000 }, (t) => {
  const [kinds, reasons] = [new Set<string>(), new Set<string>()];
  for (const {
    isRunning,
    isRemovalProven,
    isOwnerAlive,
    isClaimUnfinished,
    lacksOrder,
    doubt,
    peers,
    archive,
  } of surroundings)
    for (const directory of directories)
      for (const settings of allSettings) {
        const evidence = {
          isRunning,
          isRemovalProven,
          isOwnerAlive,
          isClaimUnfinished,
          lacksOrder,
          doubt,
          peers,
          archive,
          directory,
          settings,
        };
        const { kind, reason } = decide(evidence);
        const [invariant, holds] = needs[kind];
        const hidesRival = reason === "member" && (peers === "second-cluster" || peers === "older-cluster");
        if (hidesRival || !holds(evidence))
          assert.fail(`${kind} (${reason}): ${invariant}: ${JSON.stringify(evidence)}`);
        kinds.add(kind);
        reasons.add(reason);
      }
  assert.deepEqual(kinds, new Set(Object.keys(needs)));
  assert.deepEqual(reasons, new Set(Object.keys(lifeCycleReasons)));
  t.diagnostic(`${surroundings.length * directories.length * allSettings.length} inputs`);
});

test("evidence that permits a step expires, and so does the sign of a living owner", () => {
  let nowMs = 0;
  const directory = new DataDirectory(new NodeDisk(), { dataDir: "unused" });
  const settings = { isStatic: false, isTemporary: true, isForced: false };
  const life = new LifeCycle({ now: () => nowMs }, directory, settings, { isAutomatic: true } as Recovery);
  const at = (atMs: number): string => {
    nowMs = atMs;
    const { kind, reason } = life.next();
    return `${kind} ${reason}`;
  };
  life.notePeers("no-cluster");
  life.noteArchive({ finding: "archive-empty", validMs: 1000 });
  assert.deepEqual([1000, 1001, 20_000].map(at), [
    "found no-cluster",
    "wait archive-unknown",
    "wait peers-unknown",
  ]);
  life.notePeers("no-cluster");
  life.noteLeader(7);
  life.noteArchive({ finding: "archive-expired", validMs: 9000, owner: { incarnation: 7, leaseMs: 3000 } });
  assert.deepEqual([22_999, 23_000].map(at), ["wait archive-expired", "restore archive-expired"]);
});

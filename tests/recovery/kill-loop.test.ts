/**
 * Kills the leader `QUORATE_ROUNDS` times while six clients write without a pause and three watch. The checks are the simulator's.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { RandomStreams } from "@quorate/sim";
import { ClusterRun, type Recorder, type Workload } from "@quorate/stack-sim";
import { until } from "@quorate/testkit";
import { startTestbed } from "@quorate/testkit/fixtures/processes";
import { KeyUser } from "../../verification/stack-sim/src/workloads/keys/key-user.ts";
import { Ledger, ledgerInvariants } from "../../verification/stack-sim/src/workloads/keys/ledger.ts";
import { Watcher } from "../../verification/stack-sim/src/workloads/keys/watchers.ts";
import { findLeader } from "../support/leader.ts";

const rounds = Number(process.env["QUORATE_ROUNDS"] ?? 2);
const ignore = (): void => undefined;

/** Each key is written once, so the final read shows any write that was lost. */
const writes: Workload = {
  name: "writes",
  percent: 100,
  invariants: ledgerInvariants,
  async run(round) {
    const ledger = new Ledger(round);
    await ledger.open();
    const request = {
      ...ledger.everything,
      startRevision: ledger.known.revision + 1,
      noPut: false,
      noDelete: false,
      prevKv: false,
    };
    const watchers = ["w1", "w2", "w3"].map((name) =>
      new Watcher(ledger, name).watch(request, Number.POSITIVE_INFINITY),
    );
    const writers = ["a", "b", "c", "d", "e", "f"].map(async (name) => {
      const user = new KeyUser(ledger, name);
      for (let serial = 0; round.isActive; serial++) await user.put(`${name}/${serial}`, 0);
    });
    await Promise.all([...watchers, Promise.all([...writers, round.healed]).then(() => ledger.close())]);
  },
};

test("leaders are killed under load, and nothing acknowledged or watched is lost", {
  timeout: 600_000,
}, async (t) => {
  const violations: string[] = [];
  const calls = { ok: 0, refused: 0, unknown: 0 };
  const recorder: Recorder = {
    violation: (invariant, text) => void violations.push(`${invariant}: ${text}`),
    call: (outcome) => void calls[outcome]++,
    ...{ note: ignore, mark: ignore },
  };
  await using testbed = await startTestbed("quorate", { recorder });
  const progress = (from = calls.ok) => until(() => calls.ok > from + 20);
  const killLeader = async (): Promise<void> => {
    await progress();
    const { leader } = await until(() => findLeader(testbed).catch(() => null));
    await testbed.machines[testbed.endpoints.indexOf(leader)]?.stop("kill");
    await progress();
    await testbed.serve();
    await progress();
  };
  const features = { auth: "off", encryption: "off" } as const;
  const run = new ClusterRun(
    { testbed, recorder, features, streams: new RandomStreams(1), memory: new Map() },
    [writes],
  );
  for (let round = 0; round < rounds; round++)
    await run.round(0, { begin: ignore, end: killLeader }).finally(() => assert.deepEqual(violations, []));
  t.diagnostic(JSON.stringify(calls));

  const hashes = new Set<string>();
  let revision = 0;
  for (const endpoint of testbed.endpoints) {
    await using client = await connect({ endpoints: [endpoint] });
    // After a linearizable read, the member has applied every write.
    const read = await client.range({ key: "any" });
    revision ||= read.revision;
    const { hash, compactRevision } = await client.maintenance.hashKv(revision);
    hashes.add(`${hash} ${compactRevision}`);
  }
  assert.equal(hashes.size, 1, `the members' hashes differ: ${[...hashes].join(", ")}`);
});

/** A scripted cluster fails when its members violate one of the simulator's invariants. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MemberLog } from "@quorate/member";
import { Tally, text } from "../fixtures/member/tally.ts";
import { VirtualCluster } from "../fixtures/member/virtual-cluster.ts";
import type { VirtualHost } from "../fixtures/member/virtual-host.ts";
import { StoreCluster } from "../fixtures/member/virtual-store.ts";

/** Gives a host a log that reports each write as durable at once. */
function acknowledgeEarly(host: VirtualHost): void {
  const { program } = host;
  const hasty = (log: MemberLog): MemberLog => ({
    ...log,
    append: async (write) => void log.append(write),
  });
  host.program = (settings, { logPlace, ...seams }) =>
    program(settings, {
      ...seams,
      logPlace: { ...logPlace, create: async () => hasty(await logPlace.create()) },
    });
}

/** A cluster in which the state of `c` has a text that no entry gave it. */
async function diverged(): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.started();
  const { machine } = cluster.host("c");
  assert.ok(machine instanceof Tally);
  machine.texts.push("stray");
  return cluster;
}

for (const [kind, make] of Object.entries({
  virtual: () => new VirtualCluster(),
  store: () => new StoreCluster().cluster,
}))
  test(`${kind} cluster: fails when a member sends what is not on its disk`, async () => {
    const cluster = make();
    acknowledgeEarly(cluster.host("c"));
    cluster.startAll();
    await assert.rejects(cluster.advance(1000), /violation of S9 at c, .* on disk/);
  });

test("virtual cluster: members that reach different states fail every later wait, even one for a rejection", async () => {
  const cluster = await diverged();
  const violation = /violation of S5 at \w, .*has digest/;
  const proposed = cluster.member("c").propose(text("one"));
  await assert.rejects(cluster.rejection(proposed.then(() => cluster.converged())), violation);
  await assert.rejects(cluster.advance(0), violation);
});

test("virtual cluster: a waiver switches off only the invariant that it names", async () => {
  const cluster = await diverged();
  assert.throws(() => cluster.waive("S99"), /S99 is not a checked invariant/);
  cluster.waive("S5");
  assert.equal(await cluster.propose("c", "one"), 2);
  await cluster.advance(200);
  const snapshots = Promise.all(cluster.up().map(({ running }) => running.snapshot()));
  await assert.rejects(cluster.run(snapshots), /violation of N1/);
});

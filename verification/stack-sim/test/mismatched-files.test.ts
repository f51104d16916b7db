/** Whole servers whose own files disagree with each other, or with what they have acknowledged. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { founderFlags } from "@quorate/testkit/testbed";
import { copyFolders, writeFolders } from "../src/operators/damage/rollback.ts";
import { deadStandbyMs, SelfFormingCluster } from "./self-forming-cluster.ts";

type Change = { readonly older?: readonly string[]; readonly deleted?: readonly string[] };

async function changeFiles(cluster: SelfFormingCluster, { older = [], deleted = [] }: Change): Promise<void> {
  const [victim = assert.fail()] = cluster.machines("a");
  await cluster.stop("a", "gracefully");
  const copy = await copyFolders(victim, older);
  cluster.start("a");
  await cluster.sleep(1500);
  await cluster.stop("a", "gracefully");
  victim.damageCount++;
  await victim.runTool(async (host) => {
    await writeFolders(host, victim, copy);
    for (const path of deleted) await host.disk.removeTree(`${victim.flags.get("data-dir")}/${path}`);
  });
}

const changes: Readonly<Record<string, Change>> = {
  "a deleted log": { deleted: ["log"] },
  "a deleted database": { deleted: ["state"] },
  "a deleted identity": { deleted: ["log/identity"] },
  "no hard state files": { deleted: ["log/state-a", "log/state-b"] },
  "an older log": { older: ["log"] },
  "an older database": { older: ["state"] },
  "an older data directory": { older: ["log", "state"] },
};

for (const kind of ["self-forming", "static"]) {
  for (const [title, change] of Object.entries(changes)) {
    test(`a ${kind} member with ${title} serves and votes again, without an exit`, () =>
      new SelfFormingCluster(1).run(async (cluster) => {
        for (const machine of kind === "static" ? cluster.machines("abc") : []) {
          machine.flags.clear();
          for (const [flag, value] of founderFlags(machine, cluster.machines("abc")))
            machine.flags.set(flag, value);
        }
        await cluster.form("abc");
        await changeFiles(cluster, change);
        cluster.start("a");
        await cluster.until(() => cluster.running.length === 3);
        await cluster.sleep(1000);
        await cluster.stop("b");
      }));
  }
}

test("a member with a deleted log that was removed meanwhile joins as a new member", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abcd");
    await changeFiles(cluster, { deleted: ["log"] });
    await cluster.until(() => cluster.roles === "bcd+", 3 * deadStandbyMs);
    cluster.machines("a")[0]?.expectedExits.add(/was removed from the cluster/);
    cluster.start("a");
    await cluster.until(() => cluster.running.length === 4 && cluster.roles === "bcd+a");
  }));

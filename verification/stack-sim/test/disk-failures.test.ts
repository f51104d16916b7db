/** Whole servers in virtual time whose volume fills up, or whose repair is interrupted. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest } from "@quorate/store";
import { bytesOf } from "@quorate/testkit/text";
import { SelfFormingCluster } from "./self-forming-cluster.ts";
import { simulate } from "./simulated-deployment.ts";

const largePut = (key: string) => putRequest({ key: bytesOf(key), value: new Uint8Array(1_000_000) });

test("a server on a full volume waits without a repair, and catches up when there is room", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    const [machine = assert.fail()] = cluster.machines("a");
    const id = machine.machine.member?.id;
    const { memory } = machine.machine.disk;
    // Small files still fit, such as the record of a repair.
    memory.quotaBytes = memory.usedBytes + 500_000;
    const other = cluster.machines("b")[0]?.machine.process?.running?.storeMember ?? assert.fail();
    await Promise.allSettled([other.execute(largePut("1"))]);
    const own = machine.machine.process?.running?.storeMember ?? assert.fail();
    await cluster.until(() => own.member.diskSpace.levels.own === "full");
    await cluster.sleep(5000);
    assert.ok(own.store.durableIndex() < other.store.appliedIndex);
    memory.quotaBytes = Number.POSITIVE_INFINITY;
    const { appliedIndex } = other.store;
    await cluster.until(() => own.store.durableIndex() >= appliedIndex);
    assert.equal(machine.lastExit, null);
    assert.deepEqual([machine.machine.member?.id, machine.machine.member?.repairCount], [id, 0]);
  }));

test("a repair whose peers fail during the download completes when they are back", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    const [machine = assert.fail()] = cluster.machines("a");
    const store = machine.machine.process?.running?.storeMember ?? assert.fail();
    // A download of several chunks.
    for (const key of "123") await store.execute(largePut(key));
    await cluster.stop("a", "gracefully");
    const isDamaged = cluster.testbed.damageDatabase(machine, ([[key, value] = assert.fail()]) => [
      key,
      value.with(value.length - 1, (value.at(-1) ?? 0) ^ 1),
    ]);
    assert.ok(isDamaged);
    cluster.start("a");
    const logDir = `${machine.flags.get("data-dir")}/log`;
    const isDownloading = async (): Promise<boolean> =>
      [...(await machine.readFiles(logDir))].some(
        ([name, bytes]) => name.startsWith("draft-") && bytes.length > 500_000,
      );
    while (!(await isDownloading())) await cluster.sleep(1);
    await cluster.stop("bc", "kill");
    await cluster.sleep(1000);
    cluster.start("bc");
    await cluster.until(() => cluster.running.length === 3);
    assert.equal(machine.machine.member?.repairCount, 1);
  }));

test("a replica repairs its damaged database although closing that fails", () =>
  simulate(async (deployment) => {
    const application = deployment.round.startApplication("damaged");
    let isDamaged = false;
    const openBackend: typeof application.host.openBackend = async (options) => {
      const backend = await application.host.openBackend(options);
      const close = backend.close.bind(backend);
      backend.close = async () => {
        await close();
        if (!isDamaged) return;
        isDamaged = false;
        throw new Error("an I/O error");
      };
      return backend;
    };
    const pod = deployment.launch({ ...application, host: { ...application.host, openBackend } });
    await Promise.all([deployment.untilReady([pod]), deployment.start(2)]);
    deployment.beginOutage();
    isDamaged = true;
    assert.ok(pod.member?.stopForRepair({ state: "diverged", message: "its data differ" }));
    await deployment.until("XD1", () => (pod.member?.repairCount === 1 ? null : "it is not repaired"));
    await deployment.untilWorking();
    await deployment.verify();
  }));

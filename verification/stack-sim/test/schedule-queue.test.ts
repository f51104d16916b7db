/** More runs are due than a replica may have at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type ScheduleHandlerOptions } from "@quorate/client";
import { limitRuns } from "@quorate/client/embedded";
import { dropped, type Scene, withClients } from "./scripted-clients.ts";

const minute = 60_000;
const at = (atMs: number): Date => new Date(Date.UTC(2030, 0, 1) + atMs);
const ignore = (): void => undefined;
const names = ["a", "b", "c", "d", "e"];

/** Five dates, of which `a` is due at minute 1 and each next one a second later. A replica has room for two. */
async function dates(scene: Scene, kind: "stored" | "declared", options: ScheduleHandlerOptions = {}) {
  const started: string[] = [];
  const times = names.map((name, index) => [name, at(minute + 1000 * index)] as const).toReversed();
  const { schedules } = scene.start("reader").client;
  if (kind === "stored")
    for (const [name, date] of times) await schedules.set(name, date, { handler: "mail" });
  return {
    started,
    statuses: async () => (await schedules.list()).map(({ runs }) => runs[0]?.status ?? "waiting"),
    /** Its jobs stall until the time. With `hidesRestores` it takes the store for etcd. */
    replica: (replica: string, untilMs: number, hidesRestores = false) => {
      const { client } = scene.start(replica);
      limitRuns(client, 2);
      if (hidesRestores)
        Object.defineProperty(Client.coordinatorOf(client), "hidesRestores", { value: true });
      const job = async (name: string): Promise<void> => {
        started.push(`${name} on ${replica}`);
        if (scene.now() < untilMs) await scene.sleepUntil(untilMs);
      };
      const all = { ...options, onError: ignore };
      if (kind === "stored") client.schedules.handle("mail", ({ name }) => job(name), all);
      else for (const [name, date] of times) client.schedule(name, date, () => job(name), all);
      return client;
    },
  };
}

for (const kind of ["stored", "declared"] as const) {
  for (const [title, options, hidesRestores] of [
    ['with missed: "skip"', { missed: "skip" }, false],
    ["on a store that records no restore", {}, true],
  ] as const) {
    test(`${kind}: runs that waited beyond graceMs start oldest first, ${title}`, () =>
      withClients(async (scene) => {
        const { started, replica, statuses } = await dates(scene, kind, { ...options, graceMs: 5000 });
        replica("one", 2 * minute, hidesRestores);
        await scene.sleepUntil(2 * minute - 1000);
        assert.deepEqual(await statuses(), ["running", "running", "waiting", "waiting", "waiting"]);
        await scene.sleepUntil(2 * minute + 5000);
        assert.deepEqual(started.slice(2, 4).sort(), ["c on one", "d on one"]);
        assert.deepEqual(await statuses(), Array(5).fill("succeeded"));
      }));

    for (const ending of ["continues", "crashes"])
      test(`${kind}: a new replica skips late runs only if the one where they wait is gone, which ${ending}, ${title}`, () =>
        withClients(async (scene) => {
          const { replica, statuses } = await dates(scene, kind, { ...options, graceMs: 5000 });
          const one = replica("one", 2 * minute, hidesRestores);
          await scene.sleepUntil(1.5 * minute);
          replica("two", 0, hidesRestores);
          await scene.sleepUntil(1.75 * minute);
          if (ending === "crashes") one.destroy(new Error("killed"));
          await scene.sleepUntil(2 * minute + 5000);
          assert.deepEqual(
            (await statuses()).slice(2),
            Array(3).fill(ending === "crashes" ? "skipped" : "succeeded"),
          );
        }));
  }

  test(`${kind}: a wait before a lost lease does not excuse a late run on a store that records no restore`, () =>
    withClients(async (scene) => {
      const { started, replica } = await dates(scene, kind, { graceMs: 5000 });
      const one = replica("one", 2 * minute, true);
      await scene.sleepUntil(1.5 * minute);
      Client.loseLeases(one, "its store was replaced");
      await scene.sleepUntil(3 * minute);
      assert.deepEqual(started, ["a on one", "b on one"]);
    }));

  test(`${kind}: a full replica leaves the runs to another one`, () =>
    withClients(async (scene) => {
      const { started, replica } = await dates(scene, kind);
      replica("one", 2 * minute);
      await scene.sleepUntil(minute + 1500);
      replica("two", 0);
      await scene.sleepUntil(minute + 6000);
      assert.deepEqual(started, ["a on one", "b on one", "c on two", "d on two", "e on two"]);
    }));

  for (const ending of ["close", "crash"])
    test(`${kind}: the runs that wait at a ${ending} start after the restart`, () =>
      withClients(async (scene) => {
        const { started, replica } = await dates(scene, kind);
        const one = replica("one", 3 * minute);
        await scene.sleepUntil(2.5 * minute);
        if (ending === "close") await one.close();
        else one.destroy(new Error("killed"));
        replica("two", 0);
        await scene.sleepUntil(4 * minute);
        assert.deepEqual(started.toSorted(), ["a on one", "b on one", "c on two", "d on two", "e on two"]);
      }));
}

test("stalled jobs and a full budget stop neither another handler nor a declared schedule", () =>
  withClients(async (scene) => {
    const { started, replica } = await dates(scene, "stored");
    const client = replica("one", 3 * minute);
    client.schedules.handle("other", () => started.push("other"));
    await client.schedules.set("other", at(1.5 * minute), { handler: "other" });
    client.schedule("declared", at(1.6 * minute), () => started.push("declared"));
    // As much as a shared machine may take, which is beyond the limit.
    const { budget } = Client.coordinatorOf(client);
    while (budget.hasOverdraft(2 ** 20, 1 / 2)) budget.add(2 ** 20);
    try {
      assert.throws(() => client.schedule("more", "@manual", ignore), { code: "busy" });
      await assert.rejects(client.schedules.set("more", "@manual", { handler: "other" }), { code: "busy" });
      await scene.sleepUntil(2 * minute);
      assert.deepEqual(started, ["a on one", "other", "declared"]);
    } finally {
      client.destroy();
    }
  }));

test("schedules that are always due take turns, and those that back off hold no turn", () =>
  withClients(async ({ start, sleep, sleepUntil }) => {
    const { client } = start("one");
    limitRuns(client, 1);
    const counts = new Map<string, number>();
    const job = async ({ name }: { readonly name: string }): Promise<void> => {
      counts.set(name, (counts.get(name) ?? 0) + 1);
      if (name === "failing") throw new Error("failed");
      await sleep(2000);
    };
    client.schedules.handle("mail", job, { delivery: "at-least-once", onError: ignore });
    for (const name of ["failing", "a", "b"])
      await client.schedules.set(name, "@every 1s", { handler: "mail" });
    await sleepUntil(minute / 2);
    assert.ok(
      ["a", "b"].every((name) => (counts.get(name) ?? 0) >= 5),
      JSON.stringify([...counts]),
    );
  }));

test("the budget and the bound are whole after runs and calls that fail, time out or are canceled", () =>
  withClients(async ({ start, sleep }) => {
    const scripted = start("one");
    const { client } = scripted;
    const { schedules } = client;
    const { budget } = Client.coordinatorOf(client);
    limitRuns(client, 2);
    const started = new Set<string>();
    const job = async (name: string, signal: AbortSignal): Promise<void> => {
      started.add(name);
      if (name.includes("fails")) throw new Error("failed");
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    };
    const options = { timeoutMs: 20_000, stopTimeoutMs: 1000, onError: ignore };
    const handler = schedules.handle("mail", ({ name, signal }) => job(name, signal), options);
    const declare = async (name: string) => {
      await schedules.set(name, "@manual", { handler: "mail" });
      await schedules.get(name).runNow();
      const declared = client.schedule(
        `${name}!`,
        "@manual",
        ({ signal }) => job(`${name}!`, signal),
        options,
      );
      await declared.runNow();
      return declared;
    };
    const declared = [];
    for (const name of ["fails", "canceled", "removed", "times out", "withdrawn", "lost"])
      declared.push(await declare(name));
    await sleep(2000);
    for (const end of ["", "!"]) {
      await schedules.get(`withdrawn${end}`).cancel();
      await schedules.get(`canceled${end}`).cancel();
      await schedules.get(`removed${end}`).remove();
    }
    await sleep(15_000);
    const heal = scripted.partition();
    await assert.rejects(schedules.set("unreachable", "@manual", { handler: "mail" }));
    await sleep(15_000);
    heal();
    await sleep(30_000);
    await assert.rejects(schedules.set("invalid", "never", { handler: "mail" }), { code: "invalid" });
    scripted.onNextTxn(() => Promise.reject(dropped()));
    await schedules.set("dropped", "@manual", { handler: "mail" }).catch(ignore);
    assert.equal(started.size, 10);
    started.clear();
    for (const name of ["x", "y", "z"]) declared.push(await declare(name));
    await sleep(2000);
    assert.deepEqual([...started].sort(), ["x", "x!", "y", "y!"]);
    await Promise.all([handler, ...declared].map((each) => each.stop()));
    await sleep(5000);
    assert.deepEqual([started.size, budget.usedBytes], [4, 0]);
  }));

/** An application blocks its event loop, while its member runs on in another thread. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { statusError } from "@quorate/client";
import { RpcCode } from "@quorate/etcd-api";
import { holdKinds, type Scene, type ScriptedClient, withBothClients } from "./scripted-clients.ts";

const kinds = Object.entries(holdKinds);

test("a stall of less than half the TTL loses no hold, whenever it begins", () =>
  withBothClients(async ({ start, sleep }) => {
    const { client, process } = start("holder");
    const holds = await Promise.all(kinds.map(([kind, take]) => take(client, kind)));
    for (let runMs = 500; runMs <= 7000; runMs += 500) {
      await sleep(runMs);
      const resume = process.pause();
      await sleep(4990);
      resume();
    }
    await sleep(10_000);
    for (const hold of holds) hold.throwIfLost();
  }));

test("after a stall beyond the TTL the holds have passed on, and their signals are aborted", () =>
  withBothClients(async ({ start, sleep, until }) => {
    const [holder, next] = [start("holder"), start("next")];
    const holds = await Promise.all(kinds.map(([kind, take]) => take(holder.client, kind)));
    const resume = holder.process.pause();
    let granted = 0;
    for (const [kind, take] of kinds) void take(next.client, kind).then(() => granted++);
    await until(() => granted === kinds.length, 10_500);
    resume();
    await sleep(1);
    for (const { signal, held } of holds) {
      assert.equal(signal.aborted, true);
      assert.equal((await holder.client.txn().if(held).commit()).succeeded, false);
    }
  }));

test("throwIfLost throws after a stall beyond the TTL, before any timer has run", async () => {
  for (const [kind, take] of kinds)
    await withBothClients(async ({ start }) => {
      const { client, process } = start("holder");
      const hold = await take(client, "job");
      process.machineClock.spend(10_000);
      assert.throws(() => hold.throwIfLost(), { code: /lost$/ }, kind);
    });
});

/** Runs a script for both calls by which a counter writes. It uses a comparison if the server lacks `Add`. */
async function withEachWrite(
  script: (scene: Scene, writer: ScriptedClient, method: string) => Promise<void>,
): Promise<void> {
  for (const method of ["Add", "Txn"])
    await withBothClients((scene) => {
      const writer = scene.start("writer");
      if (method === "Txn")
        writer.onNext("Add", () =>
          Promise.reject(statusError(RpcCode.unimplemented, "unknown service", null)),
        );
      return script(scene, writer, method);
    });
}

test("a write whose response arrives during a stall succeeds, and has taken effect once", () =>
  withEachWrite(async ({ sleep }, writer, method) => {
    writer.onNext(method, (send) => {
      const response = send();
      // The request has left by then.
      void sleep(0)
        .then(() => writer.process.pause())
        .then((resume) => sleep(60_000).then(resume));
      return response;
    });
    const counter = writer.client.counter("hits");
    assert.equal(await counter.add(), 1);
    assert.ok(writer.rounds.flat().includes(method));
    assert.equal(await counter.get(), 1);
  }));

test("a write that times out during a stall has taken effect once, and its outcome is unknown", () =>
  withEachWrite(async ({ start, sleep }, writer, method) => {
    writer.onNext(method, (send) => {
      const response = send();
      // The request has left by then, and its response is lost.
      void sleep(0)
        .then(() => {
          writer.partition();
          return writer.process.pause();
        })
        .then((resume) => sleep(60_000).then(resume));
      return response;
    });
    await assert.rejects(writer.client.counter("hits").add(), { outcome: "unknown" });
    assert.equal(await start("reader").client.counter("hits").get(), 1);
  }));

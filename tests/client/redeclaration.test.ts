/** A singleton, a schedule or a machine that is declared again on the same client, by mistake or under hot reload. */

import assert from "node:assert/strict";
import type { Client, ClientError, Hold } from "@quorate/client";
import { aborted, pause } from "@quorate/foundation";
import { defineMachine } from "@quorate/machine/define";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { inDevelopment, withNodeEnv } from "@quorate/testkit/fixtures/node-env";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const yearly = "0 2 1 1 *";
const ignore = (): void => undefined;
const version1 = defineMachine({
  initial: { cents: 0 },
  commands: { pay: (state, cents: number) => (state.cents += cents) },
});
const version2 = (note: string) =>
  version1.upgrade({
    migrate: ({ cents }) => ({ paid: cents, note }),
    commands: { refund: (state, cents: number) => (state.paid -= cents) },
  });

async function connect(rig: Rig): Promise<Client> {
  return rig.connect({ endpoints: (await rig.start()).endpoints });
}

onSimulatedAndEtcd("a name that is declared again", { timeout: 60_000 }, (test, kind) => {
  test("singleton: the latest task starts when the first has ended, which keeps its hold until then", async (rig) => {
    const client = await connect(rig);
    const events: string[] = [];
    const first = client.singleton("one", async ({ signal, held }) => {
      events.push("first starts");
      await aborted(signal);
      events.push(`first ends, held: ${(await client.txn().if(held).commit()).succeeded}`);
    });
    await rig.until(() => first.isActive);
    inDevelopment(() => client.singleton("one", () => events.push("second starts")));
    const third = inDevelopment(() => client.singleton("one", () => events.push("third starts")));
    await rig.until(() => third.isActive);
    assert.deepEqual(await first.holder(), await third.holder());
    assert.deepEqual(events, ["first starts", "first ends, held: true", "third starts"]);
    await first.stop();
    assert.deepEqual([first.isActive, third.isActive], [false, true]);
    await assert.rejects(first.holder(), { code: "closed" });
  });

  test("singleton: an invalid call leaves the earlier task running", async (rig) => {
    const client = await connect(rig);
    const { signal } = await new Promise<Hold>((resolve) => client.singleton("one", resolve));
    assert.throws(() => client.singleton("one", ignore, { ttlSeconds: 0 }), { code: "invalid" });
    assert.equal(signal.aborted, false);
  });

  test("schedule: only the latest job runs, at its own times, after the run in progress", async (rig) => {
    const client = await connect(rig);
    const events: string[] = [];
    const release = Promise.withResolvers<void>();
    const first = client.schedule("report", "* * * * * *", async ({ signal }) => {
      events.push("first starts");
      await release.promise;
      events.push(`first ends, aborted: ${signal.aborted}`);
    });
    await rig.until(() => events.length > 0);
    inDevelopment(() => {
      client.schedule("report", "*/2 * * * * *", () => events.push("second"), { onError: ignore });
      client.schedule("report", yearly, () => events.push("third"), { onError: ignore });
    });
    await first.runNow();
    release.resolve();
    await rig.until(() => events.includes("third"));
    assert.deepEqual(events.slice(0, 3), ["first starts", "first ends, aborted: false", "third"]);
    await rig.until(
      async () => (await client.count({ prefix: "/quorate/schedule/report/candidate/" })) === 1,
    );
    assert.equal((await first.status()).next?.toISOString().slice(4), "-01-01T02:00:00.000Z");
  });

  test("machine: edited commands run, and the earlier result stays usable", async (rig) => {
    const client = await connect(rig);
    const first = await client.machine("till", version1);
    const edited = defineMachine({
      initial: { cents: 0 },
      commands: { double: (state) => (state.cents *= 2) },
    });
    const second = await client.machine("till", edited);
    assert.deepEqual([await first.propose("pay", 5), await second.propose("double")], [5, 10]);
  });

  test("machine: a new migration closes the earlier result, which would prevent its activation", async (rig) => {
    const client = await connect(rig);
    const first = await client.machine("till", version1);
    await first.propose("pay", 5);
    const second = await client.machine("till", version2("new"));
    await assert.rejects(first.propose("pay", 1), { code: "closed", message: /opened again with version 2/ });
    await assert.rejects(second.propose("refund", 1), {
      code: "version-inactive",
      message: /which is not active(?!: replica).*activate\(\)/s,
    });
    await second.activate();
    assert.equal(await second.propose("refund", 1), 4);
  });

  test("machine: an activation runs the latest code of its migration", async (rig) => {
    const client = await connect(rig);
    await client.machine("till", version1);
    const earlier = await client.machine("till", version2("earlier"));
    const later = await client.machine("till", version2("later"));
    await earlier.activate();
    assert.equal(await later.read(({ note }) => note), "later");
  });

  if (kind === "etcd") return;

  const declarations: Record<string, (client: Client, work: () => void) => { stop(): Promise<void> }> = {
    singleton: (client, work) => client.singleton("one", work),
    schedule: (client, work) => client.schedule("one", "* * * * * *", work),
    handler: (client, work) => client.schedules.handle("one", work),
    shards: (client, work) => client.shards("one", work, { keys: ["key"] }),
  };
  for (const [primitive, declare] of Object.entries(declarations))
    test(`${primitive}: outside development, a name is rejected until its first use is stopped`, async (rig) => {
      const client = await connect(rig);
      await client.schedules.set("stored", "* * * * * *", { handler: "one" });
      const ran = new Set<string>();
      const first = declare(client, () => void ran.add("first"));
      for (const mode of [undefined, "", "production", "test"])
        assert.throws(() => withNodeEnv(mode, () => declare(client, () => void ran.add("rejected"))), {
          code: "already-exists",
          message: /"one" is already declared on this client.*NODE_ENV/s,
        });
      await rig.until(() => ran.has("first"));
      void first.stop();
      const second = declare(client, () => void ran.add("second"));
      await rig.until(() => ran.has("second"));
      assert.throws(() => declare(client, ignore), { code: "already-exists" });
      await second.stop();
      declare(client, () => void ran.add("third"));
      await rig.until(() => ran.has("third"));
      assert.deepEqual([...ran], ["first", "second", "third"]);
      await client.close();
      assert.throws(() => declare(client, ignore), { code: "closed" });
    });

  test("shards: a use without open, before or after the holder, is no second declaration", async (rig) => {
    const client = await connect(rig);
    client.shards("one");
    const opened = new Promise((resolve) => client.shards("one", resolve, { keys: ["key"] }));
    client.shards("one");
    await opened;
  });

  for (const limits of [{}, { stopTimeoutMs: 100, ttlSeconds: 2 }])
    test(`singleton: a task that ignores its signal delays the next, which reports that, with ${JSON.stringify(limits)}`, async (rig) => {
      const client = await connect(rig);
      const release = Promise.withResolvers<void>();
      const first = client.singleton("one", () => release.promise, { ...limits, onError: ignore });
      await rig.until(() => first.isActive);
      await inDevelopment(() => client.singleton("one", ignore)).stop();
      const errors: ClientError[] = [];
      const last = client.singleton("one", ignore, { onError: (error) => errors.push(error as ClientError) });
      await pause(rig.clock, 30_000);
      assert.deepEqual([last.isActive, errors.map(({ code }) => code)], [false, ["busy"]]);
      assert.match(errors[0]?.message ?? "", /earlier task.*still runs/);
      release.resolve();
      await rig.until(() => last.isActive);
    });

  test("schedule: the later job waits for an earlier one that has lost its claim", async (rig) => {
    const client = await connect(rig);
    const [started, release] = [Promise.withResolvers<Hold>(), Promise.withResolvers<void>()];
    const job = (hold: Hold): Promise<void> => {
      started.resolve(hold);
      return release.promise;
    };
    client.schedule("report", "* * * * * *", job, { onError: ignore });
    const { signal } = await started.promise;
    for (const id of await client.leaseIds()) await client.revokeLease(id);
    await aborted(signal);
    let runs = 0;
    inDevelopment(() => client.schedule("report", "* * * * * *", () => runs++, { onError: ignore }));
    await pause(rig.clock, 30_000);
    assert.equal(runs, 0);
    release.resolve();
    await rig.until(() => runs > 0);
  });
});

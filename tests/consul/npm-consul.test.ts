/** The unmodified npm package `consul`, against three members whose leader is killed. */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { type ProcessMachine, type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import Consul from "consul";

type Entry = { readonly Value: string; readonly Session?: string; readonly LockIndex: number };

const clients: Consul[] = [];
let cluster: ProcessTestbed;

/** A client of a member. */
function clientOf({ consulUrl }: ProcessMachine): Consul {
  const client = new Consul({ host: "127.0.0.1", port: Number(new URL(consulUrl).port) });
  clients.push(client);
  return client;
}

/** Retries a call, because requests are rejected while there is no leader. */
async function persist<Value>(work: () => Promise<Value>): Promise<Value> {
  for (;;) {
    try {
      return await work();
    } catch (error) {
      if (!/No cluster leader/.test(String(error))) throw error;
    }
  }
}

before(async () => {
  cluster = await startTestbed("quorate", { names: ["a", "b", "c"], hasConsul: true });
});

after(async () => {
  for (const client of clients) client.destroy();
  await cluster.stop();
});

describe("npm consul", () => {
  test("puts, reads, lists and deletes", async () => {
    const [one, two] = cluster.machines.map(clientOf) as [Consul, Consul, Consul];
    assert.equal(await one.kv.set("app/a", "1"), true);
    assert.equal(await one.kv.set({ key: "app/b", value: "2", flags: 5 }), true);
    assert.equal(((await two.kv.get("app/a")) as unknown as Entry).Value, "1");
    assert.deepEqual(await two.kv.keys("app/"), ["app/a", "app/b"]);
    assert.equal(await two.kv.get("app/none"), undefined);
    assert.equal(await one.kv.del({ key: "app/", recurse: true }), true);
    assert.equal(await two.kv.get({ key: "app/", recurse: true }), undefined);
  });

  test("keeps its session, its lock and its watch when the leader is killed", async (context) => {
    const place = await clientOf(cluster.machines[0] as ProcessMachine).status.leader();
    const leader = cluster.machines.find(
      (member) => new URL(member.peerUrl).host === place,
    ) as ProcessMachine;
    const [first, second] = cluster.machines.filter((member) => member !== leader).map(clientOf) as [
      Consul,
      Consul,
    ];

    const seen: (string | undefined)[] = [];
    // oxlint-disable-next-line typescript/unbound-method -- the client wants it so, and binds it itself
    const watch = second.watch({ method: second.kv.get, options: { key: "lock" } });
    context.after(() => watch.end());
    const told = (value: string | undefined): Promise<void> =>
      new Promise((resolve) => {
        const look = (): void => {
          if (seen.at(-1) !== value) return;
          watch.off("change", look);
          resolve();
        };
        watch.on("change", look);
        look();
      });
    watch.on("error", () => undefined);
    watch.on("change", (entry: Entry | undefined) => seen.push(entry?.Value));

    // Created at the member that will be stopped.
    const { ID: session } = await clientOf(leader).session.create({ ttl: "30s", lockdelay: "0s" });
    const held = told("held");
    assert.equal(await clientOf(leader).kv.set({ key: "lock", value: "held", acquire: session }), true);
    await held;

    await leader.stop("kill");
    const [renewed] = await persist(() => first.session.renew(session));
    assert.equal(renewed?.ID, session);
    const { ID: other } = await persist(() => second.session.create({ ttl: "30s" }));
    // This client has no word for "no".
    assert.equal(await second.kv.set({ key: "lock", value: "stolen", acquire: other }), undefined);
    assert.equal(((await second.kv.get("lock")) as unknown as Entry).Session, session);

    const next = told("next");
    await first.session.destroy(session);
    assert.equal(await second.kv.set({ key: "lock", value: "next", acquire: other }), true);
    await next;
    const { Session: holder, LockIndex } = (await first.kv.get("lock")) as unknown as Entry;
    assert.deepEqual([holder, LockIndex], [other, 2]);
  });
});

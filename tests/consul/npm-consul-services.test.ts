/** The unmodified npm package `consul`: a service is registered, watched and removed at three different members. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, test } from "node:test";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import Consul from "consul";

type Entry = {
  readonly Service: { readonly ID: string };
  readonly Checks: readonly { readonly Output: string }[];
};

let cluster: ProcessTestbed;
let clients: readonly Consul[] = [];

before(async () => {
  cluster = await startTestbed("quorate", { names: ["a", "b", "c"], hasConsul: true });
  clients = cluster.machines.map(
    ({ consulUrl }) => new Consul({ host: "127.0.0.1", port: Number(new URL(consulUrl).port) }),
  );
});

after(async () => {
  for (const client of clients) client.destroy();
  await cluster.stop();
});

/** What a watch sees: IDs of the instances that pass. */
class Sight {
  private readonly watch: ReturnType<Consul["watch"]>;
  private seen: string | null = null;

  constructor(client: Consul, service: string) {
    this.watch = client.watch({
      // oxlint-disable-next-line typescript/unbound-method -- the client wants it so, and binds it itself
      method: client.health.service,
      options: { service, passing: true } as never,
    });
    this.watch.on("error", () => undefined);
    this.watch.on("change", (entries: readonly Entry[]) => {
      this.seen = entries.map(({ Service }) => Service.ID).join(" ");
    });
  }

  async until(ids: string): Promise<void> {
    while (this.seen !== ids) await once(this.watch, "change");
  }

  end(): void {
    this.watch.end();
  }
}

describe("npm consul", () => {
  test("registers, heartbeats and deregisters at any member, and watches see each change", async (context) => {
    const [one, two, three] = clients as [Consul, Consul, Consul];
    const sight = new Sight(two, "web");
    context.after(() => sight.end());
    await sight.until("");
    for (const [id, port] of [
      ["web-1", 8001],
      ["web-2", 8002],
    ] as const)
      await one.agent.service.register({
        name: "web",
        id,
        address: "127.0.0.1",
        port,
        tags: ["v1"],
        check: { ttl: "30s" } as never,
      });
    await one.agent.check.pass("service:web-1");
    await sight.until("web-1");
    // Gossip takes a moment to reach every member.
    while (((await three.catalog.service.nodes("web")) as readonly unknown[]).length < 2)
      await new Promise((resolve) => setImmediate(resolve));
    await three.agent.check.pass({ id: "service:web-2", note: "well" });
    await sight.until("web-1 web-2");
    assert.deepEqual(Object.keys(await one.agent.service.list()), ["web-1", "web-2"]);
    assert.deepEqual(await three.catalog.service.list(), { consul: [], web: ["v1"] });
    await two.agent.service.maintenance({ id: "web-1", enable: true, reason: "disk" });
    await sight.until("web-2");
    await three.agent.service.deregister("web-2");
    await sight.until("");
    await two.agent.service.maintenance({ id: "web-1", enable: false });
    await sight.until("web-1");
  });

  test("registers again when its heartbeat is rejected", async () => {
    const [one, two] = clients as [Consul, Consul];
    const service = { name: "job", id: "job-1", check: { ttl: "30s", status: "passing" } as never };
    const beat = async (client: Consul): Promise<string> => {
      try {
        await client.agent.check.pass("service:job-1");
        return "taken";
      } catch (error) {
        const { response } = error as { readonly response?: { readonly statusCode: number } };
        if (response?.statusCode !== 404) throw error;
        await client.agent.service.register(service);
        return "registered";
      }
    };
    assert.equal(await beat(one), "registered");
    assert.equal(await beat(one), "taken");
    await one.agent.service.deregister("job-1");
    assert.equal(await beat(one), "registered");
    const sight = new Sight(two, "job");
    await sight.until("job-1");
    sight.end();
  });

  test("finds a service whose member was killed", async () => {
    const [one, two] = clients as [Consul, Consul];
    await one.agent.service.register({ name: "api", id: "api-1", address: "127.0.0.1", port: 8003 });
    const sight = new Sight(two, "api");
    await sight.until("api-1");
    sight.end();
    await cluster.machines[0]?.stop("kill");
    const found = (await two.health.service({ service: "api", passing: true })) as readonly Entry[];
    assert.deepEqual(
      found.map(({ Service }) => Service.ID),
      ["api-1"],
    );
    await two.agent.service.deregister("api-1");
    assert.deepEqual(await two.health.service("api"), []);
  });
});

/**
 * Changes services through Consul's agent API, and an external node through its catalog API, on a cluster that has recovered from its
 * faults. Blocking queries of the catalog and of health, at any member, must follow a model of both. With unique IDs, each change of
 * a service comes from any of several hosts, at any member. A service that moves must leave no passing instance behind.
 */

import { registryService, SetNamespaceRequest } from "@quorate/etcd-api";
import type { Round, Workload } from "../../run/round.ts";
import { ConsulClient } from "./consul-client.ts";

type Service = {
  ID: string;
  Name: string;
  Tags: string[];
  Port: number;
  status: string;
  inMaintenance: boolean;
};

/** The external node. It has one check, `alive`, and one instance of the service `cache`. */
type ExternalNode = { readonly Address: string; readonly rack: string; readonly status: string };

type Model = { readonly services: Map<string, Service>; node: ExternalNode | null };

/** The fields that are read from the rows of any response. */
type Row = {
  Node?: { Address: string; Meta: { rack?: string } };
  Checks?: { Status: string }[];
  Address?: string;
  Service?: { ID: string };
  ServiceID?: string;
  ServicePort?: number;
  CheckID?: string;
  Status?: string;
};

/** A query, with the lines that a service or the external node adds to it, and the lines of a response. */
type View = {
  readonly path: string;
  expect?(service: Service): readonly (string | false)[];
  expectOfNode?(node: ExternalNode): readonly (string | false)[];
  read(text: string): readonly string[];
};

const changesPerRound = 20;
const patienceMs = 15_000;

const rows = (line: (row: Row) => string | undefined) => (text: string) =>
  (JSON.parse(text) as Row[]).map((row) => line(row) ?? "");

const views: readonly View[] = [
  {
    path: "health/service/web?passing",
    expect: ({ ID, Name, status, inMaintenance }) => [
      Name === "web" && status === "passing" && !inMaintenance && ID,
    ],
    read: rows((row) => row.Service?.ID),
  },
  {
    path: "health/service/db?tag=x&tag=y",
    expect: ({ ID, Name, Tags }) => [Name === "db" && Tags.length === 2 && ID],
    read: rows((row) => row.Service?.ID),
  },
  {
    path: "catalog/service/web?stale",
    expect: ({ ID, Name, Port }) => [Name === "web" && `${ID}:${Port}`],
    read: rows((row) => `${row.ServiceID}:${row.ServicePort}`),
  },
  {
    path: "health/checks/db?stale",
    expect: ({ ID, Name, status, inMaintenance }) =>
      Name === "db" ? [`${ID} ${status}`, inMaintenance && `${ID} critical`] : [],
    read: rows((row) => `${row.ServiceID} ${row.Status}`),
  },
  {
    path: "health/state/critical?stale",
    expect: ({ ID, status, inMaintenance }) => [
      status === "critical" && `service:${ID}`,
      inMaintenance && `_service_maintenance:${ID}`,
    ],
    expectOfNode: ({ status }) => [status === "critical" && "alive"],
    read: rows((row) => row.CheckID),
  },
  {
    path: "health/service/cache?stale",
    expectOfNode: ({ Address, rack, status }) => [`${Address} ${rack} ${status}`],
    read: rows(({ Node, Checks }) => `${Node?.Address} ${Node?.Meta.rack} ${Checks?.[0]?.Status}`),
  },
  {
    path: "catalog/service/cache?node-meta=rack:a",
    expectOfNode: ({ Address, rack }) => [rack === "a" && Address],
    read: rows((row) => row.Address),
  },
  {
    path: "catalog/nodes?node-meta=rack:b",
    expectOfNode: ({ Address, rack }) => [rack === "b" && Address],
    read: rows((row) => row.Address),
  },
  {
    path: "catalog/services?stale",
    expectOfNode: () => ["cache"],
    expect: ({ Name, Tags }) => [Name, ...Tags.map((tag) => `${Name} ${tag}`)],
    read: (text) =>
      Object.entries(JSON.parse(text) as Record<string, string[]>).flatMap(([name, tags]) =>
        name === "consul" ? [] : [name, ...tags.map((tag) => `${name} ${tag}`)],
      ),
  },
];

export const consulCatalogWorkload: Workload = {
  name: "consul-catalog",
  percent: 0,
  needsInfrastructure: true,
  invariants: { XC6: "Consul's catalog and health queries follow the services and nodes" },
  async run(round) {
    await round.healed;
    const application = round.startApplication("agent");
    const agent = new ConsulClient(round, application);
    const others = round.random.chance(500_000) ? await startHostsWithUniqueIds(round) : [];
    const hosts = [agent, ...others];
    const model: Model = { services: new Map(), node: null };
    const seen = new Map<View, string>();
    const follow = async (view: View): Promise<never> => {
      const client = new ConsulClient(round, application);
      for (let index = 0; ;) {
        const reply = await client.send(`GET /v1/${view.path}&index=${index}&wait=5m`, {
          timeoutMs: 600_000,
        });
        index = reply.index;
        if (reply.status === 200) seen.set(view, listing(view.read(reply.text)));
        else await round.sleep(300);
      }
    };
    const expected = (view: View): string =>
      listing([
        ...[...model.services.values()].flatMap((service) => view.expect?.(service) ?? []),
        ...((model.node && view.expectOfNode?.(model.node)) ?? []),
      ]);
    const converge = async (): Promise<void> => {
      for (const endMs = round.nowMs + patienceMs; ; await round.sleep(20)) {
        const wrong = views.find((view) => seen.get(view) !== expected(view));
        if (wrong === undefined) return;
        if (round.nowMs > endMs)
          return round.fail(
            "XC6",
            `${wrong.path} shows [${seen.get(wrong)}] instead of [${expected(wrong)}]`,
          );
      }
    };
    const work = async (): Promise<void> => {
      for (let count = 0; count < changesPerRound; count++) {
        const host = round.random.below(hosts.length);
        if (round.random.chance(300_000)) await changeNode(round, agent, model);
        else await changeService(round, hosts[host] ?? agent, `10.9.0.${host + 1}`, model);
        await converge();
      }
    };
    await Promise.race([work(), ...views.map(follow)]);
    await moveService(round, agent);
    application.kill();
  },
};

/** A service returns on another host, and a second service takes its former endpoint. One member accepts all, so no clock decides. */
async function moveService(round: Round, first: ConsulClient): Promise<void> {
  const second = new ConsulClient(round, round.startApplication("moved"), first.machine);
  const steps = [
    [first, "orders", "10.9.2.1"],
    [second, "orders", "10.9.2.2"],
    [first, "billing", "10.9.2.1"],
  ] as const;
  for (const [host, Name, Address] of steps) {
    await putUntilServed(round, host, "agent/service/register", { Name, ID: `${Name}-0`, Address, Port: 80 });
    await round.sleep(20);
  }
  const reader = new ConsulClient(round, round.startApplication("reader"));
  for (const endMs = round.nowMs + patienceMs; ; await round.sleep(20)) {
    const { text } = await reader.send("GET /v1/health/service/orders?passing");
    if (text.includes('"10.9.2.2"') && !text.includes('"10.9.2.1"')) break;
    if (round.nowMs > endMs) return round.fail("XC6", `after its move, orders is listed as ${text}`);
  }
  for (const [host, Name] of steps.slice(1))
    await putUntilServed(round, host, `agent/service/deregister/${Name}-0`, {});
}

/** Makes service IDs unique, and starts clients on two more hosts. */
async function startHostsWithUniqueIds(round: Round): Promise<readonly ConsulClient[]> {
  const root = round.client(round.startApplication("operator"), "root");
  const request = SetNamespaceRequest.create({ name: "default", ids: "unique" });
  // A member that has just returned may have missed the announcement.
  for (const { clientUrl } of round.enabledMachines)
    await round.insist(() =>
      root.rpc(registryService.methods.setNamespace, request, { endpoint: clientUrl }),
    );
  return ["second", "third"].map((name) => new ConsulClient(round, round.startApplication(name)));
}

function listing(lines: readonly (string | false)[]): string {
  return [...new Set(lines.filter((line) => line !== false))].sort().join(", ");
}

async function putUntilServed(round: Round, agent: ConsulClient, path: string, body: object): Promise<void> {
  while ((await agent.send(`PUT /v1/${path}`, { body })).kind !== "ok") await round.sleep(300);
}

/** Makes one random change to the external node, in the cluster and in the model. */
async function changeNode(round: Round, agent: ConsulClient, model: Model): Promise<void> {
  const { random } = round;
  const known = model.node;
  if (known !== null && random.chance(150_000)) {
    model.node = null;
    return putUntilServed(round, agent, "catalog/deregister", { Node: "external" });
  }
  const drawn = {
    Address: `10.9.1.${random.between(1, 9)}`,
    rack: random.pick(["a", "b"]),
    status: random.pick(["passing", "warning", "critical"]),
  };
  // One field at a time, so that no change wakes a query on behalf of another.
  const field = random.pick(["Address", "rack", "status"] as const);
  model.node = known === null ? drawn : { ...known, [field]: drawn[field] };
  await putUntilServed(round, agent, "catalog/register", {
    Node: "external",
    Address: model.node.Address,
    NodeMeta: { rack: model.node.rack },
    Check: { CheckID: "alive", Name: "alive", Status: model.node.status },
    ...(known === null ? { Service: { Service: "cache", Address: "10.9.0.2", Port: 80 } } : {}),
  });
}

/** A member that has just started may not have heard of another member's change yet. No `status` means no service. */
async function untilCaughtUp(
  round: Round,
  agent: ConsulClient,
  id: string,
  status: string | undefined,
): Promise<void> {
  for (const endMs = round.nowMs + patienceMs; ; await round.sleep(20)) {
    const reply = await agent.send("GET /v1/health/state/any?stale");
    if (reply.status === 200) {
      const checks = JSON.parse(reply.text) as Row[];
      if (checks.find(({ CheckID }) => CheckID === `service:${id}`)?.Status === status) return;
    }
    if (round.nowMs > endMs)
      return round.fail("XC6", `${agent.machine.name} lists ${id} wrongly: ${reply.text}`);
  }
}

/** Makes one random change to a service of the agent, in the cluster and in the model. */
async function changeService(
  round: Round,
  agent: ConsulClient,
  Address: string,
  { services }: Model,
): Promise<void> {
  const { random } = round;
  const put = (path: string, body: object = {}): Promise<void> =>
    putUntilServed(round, agent, `agent/${path}`, body);
  const ID = random.pick(["s1", "s2"]);
  const known = services.get(ID);
  await untilCaughtUp(round, agent, ID, known?.status);
  const kind = random.pick(["register", "report", "maintain", "deregister"]);
  const status = random.pick(["passing", "passing", "warning", "critical"]);
  if (known === undefined || kind === "register") {
    const fields = {
      ID,
      Name: random.pick(["web", "db"]),
      Tags: random.sample(["x", "y"], random.below(3)),
      Port: random.between(80, 81),
    };
    await put("service/register", { ...fields, Address, Check: { TTL: "1h", Status: status } });
    // A check keeps its status when its service is registered again.
    services.set(ID, { status, inMaintenance: false, ...known, ...fields });
  } else if (kind === "report") {
    known.status = status;
    await put(`check/update/service:${ID}`, { Status: status });
  } else if (kind === "maintain") {
    known.inMaintenance = !known.inMaintenance;
    await put(`service/maintenance/${ID}?enable=${known.inMaintenance}`);
  } else {
    services.delete(ID);
    await put(`service/deregister/${ID}`);
  }
}

/**
 * Health checks, protection and the operators' tools, against instances whose true state is known.
 */

import { ClientError } from "@quorate/client";
import { type RegistryCheck, registryService } from "@quorate/etcd-api";
import { diffRegistry, planRegistryRepair, repairRegistry, verifyRegistry } from "@quorate/operations";
import { accessOn, operationHostOn } from "@quorate/operations/on-host";
import { makeCheckRunnerOn, type ProberSettings } from "@quorate/registry-server/prober";
import type { Script } from "./checks.ts";
import { reservePlace, serve } from "./instance-server.ts";
import type { Namespace, RegistryRpc } from "./namespace.ts";

const { methods } = registryService;

/** A process with a client of one member. */
function startProcess({ round, service }: Script, namespace: Namespace) {
  const application = round.startApplication(service);
  const endpoints = [round.random.pick(round.enabledMachines).clientUrl];
  return { application, endpoints, rpc: namespace.connect(application, { endpoints }) };
}

export async function checkProbes(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const { application, rpc } = startProcess(script, namespace);
  let changing = 200;
  const { url, address, port } = await serve(application, (path, head) => {
    if (path === "/moved") return { status: 302, location: "/200" };
    if (path === "/secret") return { status: /^PUT .*x-token: 1\r\n/is.test(head) ? 200 : 403 };
    return { status: path === "/changing" ? changing : Number(path.slice(1)) };
  });
  const closed = { kind: "tcp", target: `${address}:${reservePlace(application).port}` };
  const http = (path: string) => ({ kind: "http", target: url + path });
  const cases: Record<string, readonly [Partial<RegistryCheck>, string | undefined]> = {
    ok: [http("/200"), "passing"],
    busy: [http("/429"), "warning"],
    failing: [http("/500"), "critical"],
    redirected: [{ ...http("/moved"), followRedirects: true }, "passing"],
    unfollowed: [http("/moved"), "critical"],
    secret: [{ ...http("/secret"), method: "PUT", headers: [{ key: "X-Token", value: "1" }] }, "passing"],
    changing: [{ ...http("/changing"), successBeforePassing: 2, failuresBeforeCritical: 2 }, "passing"],
    tolerated: [
      { ...http("/500"), status: "passing", failuresBeforeWarning: 1, failuresBeforeCritical: 1000 },
      "warning",
    ],
    open: [{ kind: "tcp", target: `${address}:${port}` }, "passing"],
    closed: [closed, "critical"],
    removed: [{ ...http("/500"), removes: true, criticalMs: 200 }, undefined],
    alias: [{ kind: "alias", target: `${service}-busy` }, "warning"],
    silent: [{ kind: "ttl", ttlMs: 200, intervalMs: 0 }, "critical"],
  };
  // Real applications share one address, so only simulated ones have a neighbour that the members must not probe.
  if (round.testbed.isSimulated)
    cases["foreign"] = [
      { kind: "http", target: (await serve(round.startApplication("neighbour"))).url },
      "critical",
    ];
  const chosen = Object.entries(cases).filter(
    ([name]) => ["busy", "changing"].includes(name) || round.random.below(2) === 0,
  );
  await Promise.all(
    chosen.map(([name, [check, health]]) => {
      const status = health === "passing" || health === "warning" ? "critical" : "passing";
      // A service for each, so that none is protected because of the others.
      const id = `${service}-${name}`;
      return rpc.register({
        service: id,
        id,
        address,
        port,
        checks: [{ intervalMs: 200, status, ...check }],
      });
    }),
  );
  const read = async (names: readonly string[]): Promise<object> => {
    const listed = await rpc.list();
    return Object.fromEntries(names.map((name) => [name, listed.get(`${service}-${name}`)?.health]));
  };
  const expected = Object.fromEntries(chosen.map(([name, [, health]]) => [name, health]));
  await script.becomes("the health", () => read(Object.keys(expected)), expected);
  const secret = (await rpc.list(`${service}-secret`)).get(`${service}-secret`);
  script.equal("the listed value of a header", secret?.registration?.checks[0]?.headers[0]?.value ?? "", "");
  changing = 503;
  await script.becomes("the health", () => read(["changing"]), { changing: "critical" });
  await Promise.all(chosen.map(([name]) => rpc.call(methods.deregister, { id: `${service}-${name}` })));
}

/** Instances that all stop their heartbeats but still accept connections stay registered until an operator releases them. */
export async function checkProtection(script: Script, namespace: Namespace): Promise<void> {
  const { service } = script;
  const { application, endpoints, rpc } = startProcess(script, namespace);
  const { address, port } = await serve(application);
  const checks = [{ kind: "ttl", ttlMs: 300, removes: true }];
  const root = namespace.root.at(endpoints[0] as string);
  const isOffered = script.round.random.below(2) === 0;
  await root.call(methods.setNamespace, { name: namespace.name, failing: isOffered ? "offer" : "hide" });
  await Promise.all(
    [1, 2, 3, 4].map((at) => rpc.register({ service, id: `${service}-${at}`, address, port, checks })),
  );
  await script.becomes("the states of the silent instances", () => statesOf(rpc, service), [
    `critical, protected, ${isOffered ? "offered" : "not offered"}`,
  ]);
  const { released } = await root.call(methods.release, { service });
  script.equal("whether at least two were released", released >= 2, true);
  await script.becomes("the states after the release", () => statesOf(rpc, service), []);
}

async function statesOf(rpc: RegistryRpc, service: string): Promise<readonly string[]> {
  const states = [...(await rpc.list(service)).values()].map(
    ({ health, protection, offered }) =>
      `${health}, ${protection === "" ? "unprotected" : "protected"}, ${offered ? "offered" : "not offered"}`,
  );
  return [...new Set(states)];
}

export async function checkTools(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const { application, endpoints, rpc } = startProcess(script, namespace);
  const { host } = application;
  const idOf = (name: string): string => `${service}-${name}`;
  const identified = (name: string, status = 200) =>
    serve(application, () => ({ status, body: JSON.stringify({ service, id: idOf(name) }) }));
  const places = {
    dead: reservePlace(application),
    good: await identified("good"),
    moved: await identified("unregistered"),
    unfit: await identified("unfit", 500),
  };
  for (const [name, { address, port }] of Object.entries(places))
    await rpc.register({ service, id: idOf(name), address, port });
  const options = {
    ...{ namespace: namespace.name, services: [service], httpPath: "/health" },
    memberEndpoints: round.enabledMachines.map(({ clientUrl }) => clientUrl),
    probeHost: {
      loadCheckRunner: async (settings: ProberSettings) => makeCheckRunnerOn(host, settings),
      sleep: operationHostOn(host).sleep,
      now: () => host.clock.now(),
      wallNow: host.wallNow,
    },
  };
  const { findings } = await verifyRegistry(rpc.client, options);
  if (findings.some(({ text }) => text.includes("no response within")))
    throw new ClientError("timeout", "a probe timed out", { isTransient: true });
  script.equal("the findings", findings.map(({ kind, id }) => `${kind} ${id}`).sort(), [
    `dead ${idOf("dead")}`,
    `missing ${idOf("unregistered")}`,
    `unfit ${idOf("unfit")}`,
    `wrong-address ${idOf("moved")}`,
  ]);
  const access = accessOn(host, round.clientOptions(application, "root", { endpoints }));
  const plan = await planRegistryRepair(access, options);
  // The instance is registered again before the plan is applied, so the plan no longer concerns it.
  const { address, port } = places.moved;
  await rpc.register({ service, id: idOf("moved"), address, port }, { newLife: true });
  await repairRegistry(
    access,
    { ...plan, steps: plan.steps.filter(({ action }) => action !== "wait") },
    options,
  );
  script.equal(
    "the instances after the repair",
    [...(await rpc.list(service)).keys()],
    ["good", "moved", "unfit"].map(idOf),
  );
  const differing = async (): Promise<readonly string[]> =>
    (await diffRegistry(access, options)).differences.flatMap((one) =>
      one.service === service ? [one.id] : [],
    );
  await script.becomes("the instances on which members differ", differing, []);
}

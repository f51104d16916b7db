/**
 * The documented results of the registry's gRPC service at one member: incarnations, heartbeats, bad input and permissions.
 */

import { ClientError } from "@quorate/client";
import { FollowRequest, ReportRequest, registryService } from "@quorate/etcd-api";
import type { Script } from "./checks.ts";
import type { InstanceFields, Namespace, RegistryRpc } from "./namespace.ts";

const { methods } = registryService;
const ttlCheck = { id: "beat", kind: "ttl", ttlMs: 60_000 };

const invalidFields: Readonly<Record<string, InstanceFields>> = {
  "no service": { service: "" },
  "a port above 65535": { port: 65_536 },
  "a negative weight": { weight: -1 },
  "a long ID": { id: "x".repeat(5000) },
  "too many checks": { checks: Array.from({ length: 17 }, (_, at) => ({ ...ttlCheck, id: `c${at}` })) },
  "too much metadata": { meta: Array.from({ length: 65 }, (_, at) => ({ key: `k${at}`, value: "" })) },
  "two checks with one ID": { checks: [ttlCheck, ttlCheck] },
  "an unknown kind of check": { checks: [{ kind: "script" }] },
  "an unknown status": { checks: [{ ...ttlCheck, status: "fine" }] },
};

export async function checkApi(script: Script, namespace: Namespace): Promise<void> {
  const { round, service } = script;
  const { name, mode } = namespace;
  const endpoints = [round.random.pick(round.enabledMachines).clientUrl];
  const rpc = namespace.connect(round.startApplication("api"), { endpoints });
  const id = `${service}-1`;
  const described = {
    ...{ service, id, address: "db.example", port: 5432, tags: ["b", "a"], zone: "east" },
    ...{ weight: 3, warningWeight: 2, meta: [{ key: "rack", value: "7" }] },
    taggedAddresses: [{ name: "wan", address: "wan.example", port: 15_432 }],
  };
  const fields = { ...described, checks: [ttlCheck] };
  const shows = (what: string, expected: object): Promise<void> =>
    script.becomes(
      `${id} ${what}`,
      async () => pick((await rpc.call(methods.listInstances, { id })).instances[0], expected),
      expected,
    );

  const first = await rpc.register(fields);
  script.equal("the registration", pick(first.registration, described), described);
  script.equal("the fence after registering again", (await rpc.register(fields)).fence, first.fence);
  const { fence } = await rpc.register(fields, { newLife: true });
  script.equal("whether a new incarnation has a higher fence", fence > first.fence, true);

  const stale = { id, fence: first.fence };
  await script.rejects(
    "a replaced update",
    rpc.register(fields, { update: true, formerFence: first.fence }),
    "already-exists",
  );
  script.equal("a replaced drain", (await rpc.call(methods.drain, { ...stale, limitMs: 1 })).known, false);
  script.equal("a replaced deregistration", (await rpc.call(methods.deregister, stale)).known, false);
  const beats = [
    { ...stale, status: "critical" },
    { id, fence, check: "other" },
    { id: "nobody" },
    { id, fence, status: "warning" },
  ];
  script.equal("the verdicts", await report(rpc, beats), [
    "gone",
    "unknown-check",
    "unknown-instance",
    "taken",
  ]);
  await shows("after a warning", { fence, health: "warning", offered: true, draining: false });

  await rpc.call(methods.setMaintenance, { id, on: true, reason: "upgrade" });
  await shows("in maintenance", { offered: false, maintenance: "upgrade" });
  const { services } = await rpc.call(methods.listServices, {});
  const summary = services.find((one) => one.name === service);
  const counts = { instances: 1, offered: 0, protected: 0 };
  script.equal("the service's counts", pick(summary, counts), counts);
  script.equal("the service's tags", summary?.tags.toSorted(), ["a", "b"]);
  await rpc.call(methods.setMaintenance, { id, on: false });
  await shows("after maintenance", { offered: true, maintenance: "" });

  const drain = await rpc.call(methods.drain, { id, limitMs: 1 });
  script.equal("a drain", [drain.known, drain.fence], [true, fence]);
  await rpc.register({ ...fields, port: 1 }, { update: true, formerFence: fence });
  await shows("after a drain and an update", { fence, health: "warning", offered: false, draining: true });
  await rpc.register(fields);
  await shows("after registering again", { fence, health: "warning", offered: true, draining: false });

  await Promise.all([
    ...Object.entries(invalidFields).map(([what, bad]) =>
      script.rejects(what, rpc.register({ ...fields, ...bad }), "invalid"),
    ),
    script.rejects("an empty request", rpc.call(methods.register, {}), "invalid"),
    script.rejects("an update without a fence", rpc.register(fields, { update: true }), "invalid"),
    script.rejects("an unknown reported status", report(rpc, [{ id, status: "fine" }]), "invalid"),
    script.rejects("following no service", follow(rpc, ""), "invalid"),
    script.rejects(
      "an unknown mode",
      namespace.root.call(methods.setNamespace, { name, mode: "ca" }),
      "invalid",
    ),
    mode === "ap"
      ? script.rejects("a role", rpc.register(fields, { role: "primary" }), "failed-precondition")
      : script.rejects(
          "a probe",
          rpc.register({ ...fields, checks: [{ kind: "alias", target: id }] }),
          "invalid",
        ),
    script.rejects(
      "changing the mode of a namespace with instances",
      namespace.root
        .at(rpc.client.endpoint)
        .call(methods.setNamespace, { name, mode: mode === "ap" ? "cp" : "ap" }),
      "failed-precondition",
    ),
  ]);
  const { namespaces } = await rpc.call(methods.listNamespaces, {});
  script.equal("the listed mode", namespaces.find((one) => one.name === name)?.mode, mode);
  script.equal("the first list of a follower", await follow(rpc, service), [id]);

  const moved = await rpc.register({ ...fields, service: `${service}-moved` });
  await script.becomes("the former service", async () => (await rpc.list(service)).size, 0);
  script.equal("a removal", (await rpc.call(methods.deregister, { id, byOperator: true })).known, true);
  script.equal("a second removal", (await rpc.call(methods.deregister, { id })).known, false);
  script.equal(
    "maintenance of nothing",
    (await rpc.call(methods.setMaintenance, { id, on: true })).known,
    false,
  );
  const former = { formerFence: moved.fence };
  await script.rejects(
    "an update after removal",
    rpc.register(fields, { ...former, update: true }),
    "not-found",
  );
  await script.rejects(
    "an automatic return",
    rpc.register(fields, { ...former, automatic: true, newLife: true }),
    "failed-precondition",
  );
  script.equal(
    "whether an explicit return has a higher fence",
    (await rpc.register(fields)).fence > moved.fence,
    true,
  );
}

/** A user with permission for one service can do nothing to another, and permission to read or to write gives only that. */
export async function checkPermissions(script: Script, namespace: Namespace): Promise<void> {
  const { round, service: own } = script;
  const endpoints = [round.random.pick(round.enabledMachines).clientUrl];
  const application = round.startApplication("restricted");
  const root = namespace.root.at(endpoints[0] as string);
  const { auth } = root.client;
  if (!(await auth.status()).enabled) return;
  const other = { service: `${own}-other`, id: `${own}-other`, checks: [ttlCheck] };
  const { id, service } = other;
  const prefix = `${namespace.name}/${own}/`;
  await root.register(other);
  await auth.addRole(own);
  await auth.grantPermission(own, "readwrite", { prefix });
  await auth.addUser(own, "password");
  await auth.grantRole(own, own);
  const rpc = namespace.connect(application, {
    endpoints,
    credentials: { username: own, password: "password" },
  });
  // A linearizable read makes the member apply the grant.
  await root.client.get(prefix, { endpoint: endpoints[0] });
  await rpc.register({ service: own, id: own });
  await script.becomes("the user's own service", async () => [...(await rpc.list(own)).keys()], [own]);
  const writes = {
    "registering in another service": () => rpc.register({ service, id: "intruder" }),
    "taking an ID over": () => rpc.register({ service: own, id }),
    deregistering: () => rpc.call(methods.deregister, { id }),
    draining: () => rpc.call(methods.drain, { id, limitMs: 1 }),
    maintenance: () => rpc.call(methods.setMaintenance, { id, on: true }),
    reporting: () => report(rpc, [{ id, status: "critical" }]),
  };
  const reads = {
    listing: () => rpc.list(service),
    "listing by ID": () => rpc.call(methods.listInstances, { id }),
    following: () => follow(rpc, service),
  };
  const others = {
    "listing the services": () => rpc.call(methods.listServices, {}),
    comparing: () => rpc.call(methods.compare, {}),
    releasing: () => rpc.call(methods.release, { service: own }),
    "setting a mode": () => rpc.call(methods.setNamespace, { name: namespace.name, mode: namespace.mode }),
  };
  const rejectAll = (calls: Readonly<Record<string, () => Promise<unknown>>>, permission: string) =>
    Promise.all(
      Object.entries(calls).map(([what, call]) =>
        script.rejects(`${what} with ${permission} permission`, call(), "permission-denied"),
      ),
    );
  await rejectAll(others, "no");
  for (const [permission, forbidden] of [
    ["read", writes],
    ["write", reads],
  ] as const) {
    await auth.grantPermission(own, permission, { prefix: `${namespace.name}/${service}/` });
    await root.client.get(prefix, { endpoint: endpoints[0] });
    await rejectAll(forbidden, permission);
  }
  script.equal("whether the other instance is offered", (await root.list(service)).get(id)?.offered, true);
  await auth.deleteUser(own);
  await auth.deleteRole(own);
  round.mark("permissions checked");
}

/** Sends heartbeats on one stream, each after the response to the one before, and returns the verdicts. */
async function report(
  { client, namespace }: RegistryRpc,
  beats: readonly Partial<ReportRequest>[],
): Promise<string[]> {
  const { stream } = await client.rpcDuplex(methods.report);
  const responses = stream[Symbol.asyncIterator]();
  const verdicts: string[] = [];
  for (const beat of beats) {
    stream.send(ReportRequest.create({ namespace, ...beat }));
    const response = await responses.next();
    verdicts.push(response.done === true ? "no response" : response.value.verdict);
  }
  stream.end();
  await responses.next();
  return verdicts;
}

/** The IDs in the first list that a follower gets. */
async function follow({ client, namespace }: RegistryRpc, service: string): Promise<readonly unknown[]> {
  const { stream } = await client.rpcDuplex(methods.follow);
  stream.send(FollowRequest.create({ namespace, service }));
  for await (const { instances } of stream) return instances.map(({ registration }) => registration?.id);
  throw new ClientError("internal", "the stream ended without a list");
}

/** The fields of `value` that `like` has, as plain data. */
function pick(value: object | null | undefined, like: object): unknown {
  return structuredClone(Object.fromEntries(Object.entries(value ?? {}).filter(([key]) => key in like)));
}

/**
 * Requests of every kind, each with the permissions that it needs. None of them changes anything outside the round's own keys.
 */

import { type Client, ClientError, type ClientErrorCode, compare, op } from "@quorate/client";
import {
  DeregisterRequest,
  encryptionService,
  LeaseGrantRequest,
  ListInstancesRequest,
  leaseService,
  lockService,
  OpenRequest,
  registryService,
  UnlockRequest,
} from "@quorate/etcd-api";
import type { RandomStream } from "@quorate/sim";
import type { Need } from "./access-history.ts";
import { type Administrator, registryCell } from "./administrator.ts";

/** A request to one member. */
export type Probe = {
  readonly name: string;
  readonly need: Need;
  /** Whether the member decides by its own copy of the users, which may lag. Otherwise it is decided in the order of the log. */
  readonly isLocal?: boolean;
  /** The error that shows that the request was allowed. */
  readonly allowedAs?: ClientErrorCode;
  send(client: Client): Promise<unknown>;
};

/** What probes refer to. */
export type ProbeTargets = {
  readonly administrator: Administrator;
  /** Requests an operator's route with the caller's credentials, and returns the HTTP status. */
  readonly get: (path: string) => Promise<number>;
};

/** The cell of the key that is attached to a probed lease. */
export const leasedCell = 1;
/** No member has this ID. */
const unknownMember = 1n;

/** Draws a probe. */
export function drawProbe(random: RandomStream, targets: ProbeTargets): Probe {
  const draw = random.pick([keyProbes, keyProbes, keyProbes, leaseProbes, serviceProbes, rootProbes]);
  return random.pick(draw(random, targets));
}

/** One probe of each kind that {@link drawProbe} draws. */
export function everyProbe(random: RandomStream, targets: ProbeTargets): readonly Probe[] {
  return [keyProbes, leaseProbes, serviceProbes, rootProbes].flatMap((draw) => draw(random, targets));
}

function keyProbes(random: RandomStream, { administrator }: ProbeTargets): readonly Probe[] {
  const [cell, other] = [random.below(4), random.below(4)];
  const [key, otherKey] = [administrator.key(cell), administrator.key(other)];
  const cells = { from: cell, to: random.between(cell + 1, 4) };
  const range = administrator.selection(cells);
  const all = Array.from({ length: cells.to - cell }, (_, at) => cell + at);
  return [
    { name: `get ${cell}`, need: { read: [cell] }, send: (client) => client.get(key) },
    { name: `range ${all.join()}`, need: { read: all }, send: (client) => client.range(range) },
    {
      name: `stale count ${all.join()}`,
      need: { read: all },
      isLocal: true,
      send: (client) => client.count(range, { serializable: true }),
    },
    { name: `put ${cell}`, need: { write: [cell] }, send: (client) => client.put(key, "probe") },
    {
      name: `put ${cell} with the previous value`,
      need: { read: [cell], write: [cell] },
      send: (client) => client.put(key, "probe", { withPrevious: true }),
    },
    { name: `delete ${cell}`, need: { write: [cell] }, send: (client) => client.delete(key) },
    {
      name: `delete ${cell} with the previous value`,
      need: { read: [cell], write: [cell] },
      send: (client) => client.delete(key, { withPrevious: true }),
    },
    {
      name: `delete ${all.join()} in a branch that is not taken`,
      need: { write: all },
      send: (client) => client.txn().else(op.delete(range)).commit(),
    },
    {
      name: `compare the values of ${all.join()} and put ${other}`,
      need: { read: all, write: [other] },
      send: (client) =>
        client.txn().if(compare.value(range).equals("probe")).do(op.put(otherKey, "probe")).commit(),
    },
    {
      name: `put ${cell} and get ${other} in a nested transaction`,
      need: { read: [other], write: [cell] },
      send: (client) =>
        client
          .txn()
          .do(op.put(key, "probe"), client.txn().do(op.get(otherKey)).nested())
          .commit(),
    },
    {
      name: `watch ${all.join()}`,
      need: { read: all },
      isLocal: true,
      async send(client) {
        const watch = client.watch(range);
        await watch.started.finally(() => watch.close());
      },
    },
  ];
}

/** Sends a request about a lease of the administrator, which must outlive the request. */
export const onLeaseOf =
  (administrator: Administrator) =>
  (send: (client: Client, id: bigint) => Promise<unknown>) =>
  async (client: Client): Promise<void> => {
    const root = administrator.client;
    const prepared = (async () => {
      const { id } = await root.rpc(leaseService.methods.leaseGrant, LeaseGrantRequest.create({ ttl: 600 }));
      administrator.leases.push(id);
      await root.put(`${administrator.key(leasedCell)}/${id}`, "leased", { lease: id });
      // The probed member must know the key.
      await root.count({ key: "none" }, { endpoint: client.endpoint });
      return id;
    })();
    const id = await prepared.catch((cause: unknown) => {
      if (!(cause instanceof ClientError)) throw cause;
      throw new ClientError("unavailable", "the lease could not be prepared", { cause });
    });
    await send(client, id);
  };

function leaseProbes(random: RandomStream, { administrator }: ProbeTargets): readonly Probe[] {
  const cell = random.below(4);
  const onLease = onLeaseOf(administrator);
  return [
    {
      name: "list the keys of a lease",
      need: { read: [leasedCell] },
      isLocal: true,
      send: onLease((client, id) => client.leaseInfo(id, { withKeys: true })),
    },
    {
      name: "revoke a lease",
      need: { write: [leasedCell] },
      send: onLease((client, id) => client.revokeLease(id)),
    },
    {
      name: `put ${cell} under a lease`,
      need: { write: [cell, leasedCell] },
      send: onLease((client, lease) => client.put(administrator.key(cell), "probe", { lease })),
    },
    {
      name: "grant a lease",
      need: {},
      send: (client) => client.rpc(leaseService.methods.leaseGrant, LeaseGrantRequest.create({ ttl: 1 })),
    },
  ];
}

function serviceProbes(random: RandomStream, { administrator }: ProbeTargets): readonly Probe[] {
  const { namespace } = administrator;
  const name = `${administrator.key(0)}/lock-${random.next()}`;
  const key = Buffer.from(name);
  const registry = registryService.methods;
  return [
    {
      name: "acquire a lock",
      need: { read: [0], write: [0] },
      async send(client) {
        const lock = await client.lock(name, { ttlSeconds: 2, waitMs: 0 });
        await lock.release();
      },
    },
    {
      name: "unlock",
      need: { write: [0] },
      send: (client) => client.rpc(lockService.methods.unlock, UnlockRequest.create({ key })),
    },
    {
      name: "list instances",
      need: { read: [registryCell] },
      isLocal: true,
      send: (client) => client.rpc(registry.listInstances, ListInstancesRequest.create({ namespace })),
    },
    {
      name: "deregister an unknown instance",
      need: {},
      isLocal: true,
      send: (client) => client.rpc(registry.deregister, DeregisterRequest.create({ namespace, id: "none" })),
    },
    {
      name: "decrypt an exported value",
      need: { read: [0] },
      isLocal: true,
      allowedAs: "invalid",
      send: (client) =>
        client.rpc(encryptionService.methods.open, OpenRequest.create({ values: [{ key, value: key }] })),
    },
    { name: "member status", need: {}, isLocal: true, send: (client) => client.maintenance.status() },
    { name: "list alarms", need: {}, isLocal: true, send: (client) => client.maintenance.alarms() },
    { name: "list members", need: {}, isLocal: true, send: (client) => client.cluster.members() },
    {
      name: "read the own user",
      need: {},
      send: (client) => client.auth.user(administrator.user),
    },
  ];
}

function rootProbes(random: RandomStream, { get }: ProbeTargets): readonly Probe[] {
  const path = random.pick(["/nodes", "/raft/stepdown"]);
  const probes: readonly Omit<Probe, "need">[] = [
    { name: "list users", send: (client) => client.auth.users() },
    { name: "list roles", send: (client) => client.auth.roles() },
    { name: "read another user", send: (client) => client.auth.user("app") },
    { name: "read another role", send: (client) => client.auth.role("app") },
    {
      name: "add an existing role",
      allowedAs: "already-exists",
      send: (client) => client.auth.addRole("app"),
    },
    { name: "compact the future", allowedAs: "future-revision", send: (client) => client.compact(2 ** 52) },
    { name: "hash the keys", isLocal: true, send: (client) => client.maintenance.hashKv() },
    {
      name: "remove an unknown member",
      isLocal: true,
      allowedAs: "not-found",
      send: (client) => client.cluster.remove(unknownMember),
    },
    {
      name: `GET ${path}`,
      isLocal: true,
      async send() {
        const status = await get(path);
        if (status === 200) return;
        throw new ClientError(
          status === 401 || status === 403 ? "permission-denied" : "unavailable",
          `HTTP ${status}`,
        );
      },
    },
  ];
  return probes.map((probe) => ({ ...probe, need: { isRoot: true } }));
}

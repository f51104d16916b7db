/**
 * Requests that are sent only to be denied. Their needs may be incomplete, and some would do harm if they were allowed.
 */

import { type Client, ClientError } from "@quorate/client";
import {
  AlarmAction,
  AlarmType,
  archiveService,
  authService,
  clusterService,
  electionService,
  encryptionService,
  kvService,
  leaseService,
  lockService,
  type Method,
  maintenanceService,
  registryService,
} from "@quorate/etcd-api";
import type { RandomStream } from "@quorate/sim";
import type { Need } from "./access-history.ts";
import type { Administrator } from "./administrator.ts";
import { leasedCell, onLeaseOf, type Probe } from "./probes.ts";

const auth = authService.methods;
const cluster = clusterService.methods;
const election = electionService.methods;
const lease = leaseService.methods;
const maintenance = maintenanceService.methods;
const registry = registryService.methods;
const root = { isRoot: true };

export function forbiddenProbes(random: RandomStream, administrator: Administrator): readonly Probe[] {
  const cell = random.below(4);
  const key = Buffer.from(administrator.key(cell));
  const name = Buffer.from(`${administrator.key(0)}/queue`);
  const leader = { name, key, rev: 1, lease: 0n };
  const onLease = onLeaseOf(administrator);
  return [
    ...[call(auth.authEnable, root), call(auth.authDisable, root)],
    ...[call(auth.userAdd, root), call(auth.userDelete, root), call(auth.userGrantRole, root)],
    ...[call(auth.userRevokeRole, root), call(auth.roleDelete, root)],
    ...[call(auth.roleGrantPermission, root), call(auth.roleRevokePermission, root)],
    // No caller may log in with these, so they are sent whenever the caller is not root.
    call(auth.authenticate, root, { name: administrator.user, password: "" }),
    call(auth.authenticate, root, { name: "nobody", password: "password" }),
    call(auth.userChangePassword, root, { name: administrator.user }),
    ...[call(cluster.memberAdd, root), call(cluster.memberUpdate, root), call(cluster.memberPromote, root)],
    ...[call(maintenance.defragment, root), call(maintenance.hash, root)],
    ...[call(maintenance.moveLeader, root), call(maintenance.downgrade, root)],
    call(maintenance.alarm, root, { action: AlarmAction.ACTIVATE }),
    call(maintenance.alarm, root, { action: AlarmAction.DEACTIVATE, alarm: AlarmType.NOSPACE }),
    ...[call(registry.release, root), call(registry.setNamespace, root)],
    ...[call(registry.listNamespaces, {}), call(lease.leaseTimeToLive, {}), call(lease.leaseLeases, {})],
    ...[call(encryptionService.methods.status, {}), call(encryptionService.methods.seal, {})],
    call(archiveService.methods.wait, {}),
    ...[
      call(lockService.methods.lock, { write: [0] }, { name }),
      call(election.leader, { read: [0] }, { name }),
    ],
    call(election.campaign, { write: [0] }, { name }),
    call(election.proclaim, { write: [cell] }, { leader }),
    call(election.resign, { write: [cell] }, { leader }),
    stream(maintenance.snapshot, root),
    stream(election.observe, { read: [0] }, { name }),
    stream(kvService.methods.rangeStream, { read: [cell] }, { key }),
    {
      name: "read all keys from a cell on",
      need: root,
      send: (client) =>
        client.rpc(kvService.methods.range, create(kvService.methods.range, { key, rangeEnd: Buffer.of(0) })),
    },
    { name: "list the leases", need: { read: [leasedCell] }, send: onLease((client) => client.leaseIds()) },
    { name: "renew a lease", need: { write: [leasedCell] }, send: onLease(renew) },
  ];
}

function create<Request extends object, Response extends object>(
  method: Method<Request, Response>,
  fields: Partial<Request>,
): Request {
  return { ...method.request.create(), ...fields };
}

function call<Request extends object, Response extends object>(
  method: Method<Request, Response>,
  need: Need,
  fields: NoInfer<Partial<Request>> = {},
): Probe {
  return { name: method.path, need, send: (client) => client.rpc(method, create(method, fields)) };
}

function stream<Request extends object, Response extends object>(
  method: Method<Request, Response>,
  need: Need,
  fields: NoInfer<Partial<Request>> = {},
): Probe {
  return {
    name: method.path,
    need,
    send: (client) => first(client.rpcStream(method, create(method, fields))),
  };
}

async function renew(client: Client, id: bigint): Promise<void> {
  const { stream: renewals } = await client.rpcDuplex(lease.leaseKeepAlive);
  renewals.send(create(lease.leaseKeepAlive, { id }));
  await first(renewals);
}

/** Resolves with the first response. A stream that ends without one has not shown that it was allowed. */
async function first(responses: AsyncIterable<unknown>): Promise<unknown> {
  for await (const response of responses) return response;
  throw new ClientError("unavailable", "the stream ended without a response");
}

/**
 * The backend for etcd, which has no registry: consistent namespaces only, as keys in the same layout. etcd's gRPC
 * resolver finds instances registered here, and this backend finds those written for that resolver.
 */

import { ClientError, compare, type KeyValue, op, type WatchBatch } from "@quorate/client";
import { pause } from "@quorate/foundation";
import {
  encodeEndpoint,
  type Health,
  type Instance,
  instanceKey,
  namespacePrefix,
  processRoleAttribute,
  RegistryFormatError,
  readEndpoint,
  readRegistration,
  removalKey,
  roleHeldText,
  roleKey,
  rolesPrefix,
  splitInstanceKey,
} from "@quorate/registry";
import { fromRecord, type ServiceInstance } from "../instance.ts";
import type { Context } from "../settings.ts";
import type { Application, Backend, Incarnation, ListListener, Staleness } from "./backend.ts";
import { LeasedIncarnation } from "./leased-incarnation.ts";

/** The server does not report its watchers. They have seen a change after this time, or will not soon. */
const spreadMs = 1_000;
const retryMs = 500;

/** Keeps instances as keys with leases. */
export class KeyBackend implements Backend {
  private readonly context: Context;
  /** By fence. */
  private readonly incarnations = new Map<number, LeasedIncarnation>();
  /** Leases of registrations whose outcome is unknown: their keys are this process's own. */
  private readonly uncertain = new Set<bigint>();

  constructor(context: Context) {
    this.context = context;
  }

  async register(application: Application): Promise<Incarnation> {
    const { client, namespace } = this.context;
    const { registration, ttlMs, stopMs, formerFence } = application;
    const { service, id, checks } = registration;
    const record = toRecord(this.context, application);
    const [looked] = checks;
    if (looked !== undefined) {
      const text = `the server at ${client.endpoint} cannot run the health check ${looked.id || looked.kind}`;
      throw new ClientError("invalid", text, {
        remedy: "remove the check: the instance reports its own health",
      });
    }
    if (formerFence !== 0) await this.refuseRemoved(id);
    const key = instanceKey({ namespace, service, id });
    const formers = await this.findFormers(key, id);
    // A role is written together with the key of its holder.
    const isTaken = (kv: KeyValue): boolean =>
      (kv.keyText().startsWith(rolesPrefix) ? kv.modRevision : kv.createRevision) > formerFence &&
      !this.uncertain.has(kv.lease);
    if (formerFence !== 0 && formers.some(isTaken))
      throw new ClientError("already-exists", `${id} was registered again by another process`);
    const held = formers.find((kv) => kv.keyText().startsWith(rolesPrefix) && kv.lease !== 0n && isTaken(kv));
    if (held !== undefined) throw new ClientError("already-exists", roleHeldText(id, held.keyText()));
    const lease = await client.lease({ ttlSeconds: Math.ceil(ttlMs / 1000) });
    try {
      const fence = await this.replace(application, formers, encodeEndpoint(record), lease.id);
      const write = (status: Health, output: string): Promise<boolean> =>
        this.rewrite(key, fence, (known) => withHealth(known, status, output, this.context.wallNow()));
      const incarnation = new LeasedIncarnation({
        context: this.context,
        id,
        key,
        fence,
        lease,
        stopMs,
        write,
      });
      for (const { lease: former } of formers) this.uncertain.delete(former);
      this.incarnations.set(fence, incarnation);
      incarnation.signal.addEventListener("abort", () => this.incarnations.delete(fence));
      return incarnation;
    } catch (error) {
      if (error instanceof ClientError && error.outcome === "unknown") this.uncertain.add(lease.id);
      await lease[Symbol.asyncDispose]();
      throw error;
    }
  }

  async update(application: Application, fence: number): Promise<void> {
    const { namespace } = this.context;
    const { service, id } = application.registration;
    const record = toRecord(this.context, application);
    const isUpdated = await this.rewrite(
      instanceKey({ namespace, service, id }),
      fence,
      ({ checks, registeredMs, maintenance }) => ({ ...record, checks, registeredMs, maintenance }),
    );
    // A drained instance has no key.
    if (!isUpdated && this.incarnations.get(fence)?.isDrained !== true)
      throw new ClientError("not-found", `${id} is no longer registered with fence ${fence}`);
  }

  async deregister(service: string, id: string, fence: number): Promise<void> {
    const incarnation = this.incarnations.get(fence);
    // The lease holds the key and the role. Revoking stops its renewals even if the call fails.
    await (incarnation === undefined ? this.remove(service, id, fence) : incarnation.revoke());
  }

  /** Removes the key, since resolvers know of nothing else, and leaves the role where it is. */
  async drain(service: string, id: string, fence: number, limitMs: number): Promise<readonly string[]> {
    const incarnation = this.incarnations.get(fence);
    const { client, namespace } = this.context;
    // If the key is already gone, the incarnation must not take that for its own deletion.
    if (incarnation && (await client.get(instanceKey({ namespace, service, id })))?.createRevision === fence)
      incarnation.isDrained = true;
    await this.remove(service, id, fence);
    await pause(this.context.clock, Math.min(spreadMs, limitMs), new AbortController().signal);
    return [
      `any client that watches keys at ${this.context.client.endpoint}, which does not report its watchers`,
    ];
  }

  follow(service: string, listener: ListListener): () => void {
    const ending = new AbortController();
    void this.tell(service, listener, ending.signal);
    return () => ending.abort();
  }

  close(): void {
    for (const incarnation of this.incarnations.values()) incarnation.end();
  }

  /** The keys of earlier incarnations of an ID, in any service: instances and roles. */
  private async findFormers(key: string, id: string): Promise<readonly KeyValue[]> {
    const { client, namespace } = this.context;
    // A user who may read only one service has registered in no other.
    const scan = (prefix: string, keysOnly: boolean): Promise<readonly KeyValue[]> =>
      client.getAll(prefix, { keysOnly }).catch((error: unknown) => {
        if (error instanceof ClientError && error.code === "permission-denied") return [];
        throw error;
      });
    const [keys, roles] = await Promise.all([
      scan(namespacePrefix(namespace), true),
      scan(`${rolesPrefix}${namespacePrefix(namespace)}`, false),
    ]);
    const names = keys
      .map((kv) => kv.keyText())
      .filter((name) => splitInstanceKey(namespace, name)?.id === id);
    const found = await Promise.all([...new Set([key, ...names])].map((name) => client.get(name)));
    // Other programs use the address as ID, so the same ID in another of their services is another instance.
    const instances = found.flatMap((kv) =>
      kv !== null && (kv.keyText() === key || this.isOurs(kv)) ? [kv] : [],
    );
    return [...instances, ...roles.filter((kv) => kv.text() === id)];
  }

  /** Whether a key was written by this library, and so has a lease of its own. */
  private isOurs(kv: KeyValue): boolean {
    const key = kv.keyText();
    if (key.startsWith(rolesPrefix)) return true;
    return (readEndpoint(this.context.namespace, key, kv.text(), kv)?.checks.length ?? 0) > 0;
  }

  /** Writes a new incarnation in place of the former ones, and returns its fence. If the role is taken, nothing changes. */
  private async replace(
    { registration: { service, id }, role }: Application,
    formers: readonly KeyValue[],
    value: string,
    lease: bigint,
  ): Promise<number> {
    const { client, namespace } = this.context;
    const key = instanceKey({ namespace, service, id });
    const roleName = roleKey(namespace, service, role);
    const holder = role === "" ? null : await client.get(roleName);
    if (holder !== null && holder.text() !== id)
      throw new ClientError("already-exists", `${holder.text()} is ${role} of ${service}`);
    // A process with the same ID has taken the role since the roles were read. Its instance key, which has the same revision, may
    // be among `formers` all the same.
    const knownHolder = formers.find((kv) => kv.keyText() === roleName);
    if (holder !== null && knownHolder?.modRevision !== holder.modRevision)
      throw new ClientError("already-exists", roleHeldText(id, roleName));
    const takeRole = role === "" ? [] : [op.put(roleName, id, { lease })];
    const roleIsAt = (revision: number) =>
      role === "" ? [] : [compare.modRevision(roleName).equals(revision)];
    const conflict = (): ClientError => {
      const text = `${id}${role === "" ? "" : ` or the role ${role}`} was registered by another process at the same time`;
      return new ClientError("already-exists", text, { isTransient: true });
    };
    // The same race, if that process has another role or service than this one asks for.
    const isUnseenHolder = (kv: KeyValue): boolean =>
      readEndpoint(namespace, kv.keyText(), kv.text(), kv)?.attributes[processRoleAttribute] !== undefined &&
      !formers.some((other) => other.keyText().startsWith(rolesPrefix) && other.lease === kv.lease);
    if (formers.some((kv) => !kv.keyText().startsWith(rolesPrefix) && isUnseenHolder(kv))) throw conflict();
    let roleRevision = holder?.modRevision ?? 0;
    const removed = formers.filter((kv) => kv.keyText() !== roleName);
    if (removed.length > 0) {
      // The fence is the create revision, and one transaction cannot delete and create the same key.
      const result = await client
        .txn()
        .if(
          ...roleIsAt(roleRevision),
          ...removed.map((kv) => compare.createRevision(kv.key).lessThan(kv.createRevision + 1)),
        )
        .do(...removed.map((kv) => op.delete(kv.key)), ...takeRole)
        .commit();
      if (!result.succeeded) throw conflict();
      roleRevision = result.revision;
    }
    const result = await client
      .txn()
      .if(compare.missing(key), ...roleIsAt(roleRevision))
      .do(op.put(key, value, { lease }), ...takeRole)
      .commit();
    if (!result.succeeded) throw conflict();
    // This tells an incarnation that is drained, and so has no key to watch, that it has been replaced.
    const leases = new Set(
      [...formers, ...(holder === null ? [] : [holder])]
        .filter((kv) => this.isOurs(kv))
        .map((kv) => kv.lease),
    );
    for (const former of leases)
      if (former !== 0n) await client.revokeLease(former, { repeatable: true }).catch(() => undefined);
    return result.revision;
  }

  private async refuseRemoved(id: string): Promise<void> {
    const { client, namespace } = this.context;
    const removal = await client.get(removalKey(namespace, id));
    if (removal === null) return;
    const { ttl } = await client.leaseInfo(removal.lease);
    const text = `${id} was removed by hand (${removal.text()}); it may re-register automatically in ${Math.max(1, ttl)} s`;
    throw new ClientError("failed-precondition", text);
  }

  private async remove(service: string, id: string, fence: number): Promise<void> {
    const { client, namespace } = this.context;
    const key = instanceKey({ namespace, service, id });
    const isSameIncarnation = compare.createRevision(key).equals(fence);
    await client.txn().if(isSameIncarnation).do(op.delete(key)).commit({ repeatable: true });
  }

  /** Changes one incarnation. False: it has no key any more. */
  private async rewrite(key: string, fence: number, change: (known: Instance) => Draft): Promise<boolean> {
    const { client, namespace } = this.context;
    for (;;) {
      const present = await client.get(key);
      const known = present === null ? null : readEndpoint(namespace, key, present.text(), present);
      if (present === null || known === null || present.createRevision !== fence) return false;
      const isSame = compare.modRevision(key).equals(present.modRevision);
      const put = op.put(key, encodeEndpoint(change(known)), { lease: present.lease });
      if ((await client.txn().if(isSame).do(put).commit({ repeatable: true })).succeeded) return true;
    }
  }

  /** Reads the keys and watches them indefinitely. Never throws. */
  private async tell(service: string, listener: ListListener, ended: AbortSignal): Promise<void> {
    const { client, namespace, clock } = this.context;
    const prefix = `${namespacePrefix(namespace)}${service}/`;
    const instances = new Map<string, ServiceInstance>();
    const note = (keyValue: KeyValue): void => {
      const key = keyValue.keyText();
      const instance = readEndpoint(namespace, key, keyValue.text(), keyValue);
      if (instance === null) instances.delete(key);
      else instances.set(key, fromRecord(instance));
    };
    const show = (): void => {
      const sorted = [...instances.values()].sort((one, other) => (one.id < other.id ? -1 : 1));
      const standing: Staleness = {
        mode: "cp",
        member: client.endpoint,
        hasQuorum: true,
        ageMs: 0,
        missingMembers: [],
      };
      listener.onList(sorted, standing, () => undefined);
    };
    // The watch resumes automatically, and only these events show that it was interrupted.
    const deafen = this.context.hear((event) => {
      if (event.type === "watch-interrupted") listener.onInterrupted(event.error);
      else if (event.type === "watch-resumed") show();
    });
    ended.addEventListener("abort", deafen);
    while (!ended.aborted) {
      try {
        const { keyValues, revision } = await client.range({ prefix }, { signal: ended });
        instances.clear();
        for (const keyValue of keyValues) note(keyValue);
        show();
        const watch = client.watch({ prefix, startRevision: revision + 1, signal: ended });
        for await (const batch of watch as AsyncIterable<WatchBatch>) {
          for (const { type, keyValue } of batch.events) {
            if (type === "put") note(keyValue);
            else instances.delete(keyValue.keyText());
          }
          if (batch.events.length > 0) show();
        }
      } catch (error) {
        if (ended.aborted) return;
        listener.onInterrupted(error as ClientError);
        await pause(clock, retryMs, ended);
      }
    }
  }
}

/** An instance without its place in time, which its key has. */
type Draft = Parameters<typeof encodeEndpoint>[0];

/** Checked as a member of Quorate would. Throws ClientError `invalid`. */
function toRecord(
  { namespace, wallNow }: Context,
  { registration, ttlMs, health, output, role }: Application,
): Draft {
  const { weight, warningWeight, taggedAddresses, meta } = registration;
  const registeredMs = wallNow();
  try {
    const read = readRegistration({
      ...registration,
      namespace,
      meta: Object.fromEntries(meta.map(({ key, value }) => [key, value])),
      taggedAddresses: Object.fromEntries(taggedAddresses.map(({ name, ...place }) => [name, place])),
      weights: { passing: weight || 1, warning: warningWeight || 1 },
      checks: [{ ...reports, status: health, output, probe: { kind: "ttl", ttlMs } }],
      attributes: role === "" ? {} : { [processRoleAttribute]: "true" },
    });
    instanceKey(read);
    return {
      ...read,
      kind: "instance",
      checks: read.checks.map((check) => ({ ...check, sinceMs: registeredMs, isSilent: false })),
      registeredMs,
      maintenance: null,
      isDraining: false,
      protection: null,
      flapping: null,
    };
  } catch (cause) {
    if (!(cause instanceof RegistryFormatError)) throw cause;
    throw new ClientError("invalid", cause.message, { cause });
  }
}

/** The check that an instance reports for. */
const reports = {
  id: "ttl",
  name: "reports",
  notes: "",
  intervalMs: 0,
  timeoutMs: 0,
  successBeforePassing: 0,
  failuresBeforeWarning: 0,
  failuresBeforeCritical: 0,
  removeAfterMs: 0,
};

function withHealth(known: Instance, status: Health, output: string, sinceMs: number): Draft {
  return { ...known, checks: known.checks.map((check) => ({ ...check, status, output, sinceMs })) };
}

/**
 * The keys of an etcd that knows no registry: the consistent half of it, in the same layout. A gRPC resolver of etcd finds what is
 * registered here, and what others wrote for it is found here.
 */

import { ClientError, compare, type KeyValue, type Lease, op, pause, type WatchBatch } from "@quorate/client";
import type { Registration } from "@quorate/etcd-api";
import {
  encodeEndpoint,
  type Health,
  type Instance,
  instanceKey,
  namespacePrefix,
  RegistryFormatError,
  readEndpoint,
  readRegistration,
  removalKey,
  roleKey,
} from "@quorate/registry";
import { fromRecord, type ServiceInstance } from "../instance.ts";
import type { Context } from "../settings.ts";
import type { Application, Backend, Life, ListListener, Standing } from "./backend.ts";

/** Nobody tells who watches keys: those who do have heard of a change after so long, or will not soon. */
const spreadMs = 1_000;
const retryMs = 500;

/** Keeps instances as keys with leases. */
export class KeyBackend implements Backend {
  private readonly context: Context;
  /** By instance. */
  private readonly lives = new Map<string, KeptLife>();
  /** Leases that were granted for instances of this process, and may still hold their keys. */
  private readonly leases = new Set<bigint>();

  constructor(context: Context) {
    this.context = context;
  }

  async register(application: Application): Promise<Life> {
    const { client, namespace } = this.context;
    const { registration, ttlMs, role, formerFence } = application;
    const { service, id, checks } = registration;
    const record = toRecord(namespace, registration, ttlMs);
    const [looked] = checks;
    if (looked !== undefined) {
      const text = `nobody at ${client.endpoint} carries out the check ${looked.id || looked.kind}`;
      throw new ClientError("invalid", text, { remedy: "leave it out: the instance reports by itself" });
    }
    if (formerFence !== 0) await this.refuseRemoved(id);
    const key = instanceKey({ namespace, service, id });
    const former = await client.get(key);
    if (
      former !== null &&
      formerFence !== 0 &&
      former.createRevision > formerFence &&
      !this.leases.has(former.lease)
    )
      throw new ClientError("already-exists", `${id} was registered anew by somebody else`);
    const lease = await client.lease({ ttlSeconds: Math.ceil(ttlMs / 1000) });
    this.leases.add(lease.id);
    try {
      // A life that follows another has a revision of its own: that is its fence.
      if (former !== null) {
        const isSame = compare.modRevision(key).equals(former.modRevision);
        await client.txn().if(isSame).do(op.delete(key)).commit({ repeatable: true });
      }
      const put = op.put(key, encodeEndpoint(record), { lease: lease.id });
      const claim = client.txn().if(compare.missing(key));
      const roleName = roleKey(namespace, service, role);
      const result =
        role === ""
          ? await claim.do(put).commit()
          : await claim
              .if(compare.missing(roleName))
              .do(put, op.put(roleName, id, { lease: lease.id }))
              .commit();
      if (!result.succeeded) {
        const holder = role === "" ? null : await client.get(roleName);
        const text =
          holder === null
            ? `${id} was registered by somebody else at the same time`
            : `${holder.text()} is ${role} of ${service}`;
        throw new ClientError("already-exists", text);
      }
      const life = new KeptLife(result.revision, lease, (status, output) =>
        this.rewrite(key, result.revision, (known) => withHealth(known, status, output)),
      );
      this.lives.set(id, life);
      return life;
    } catch (error) {
      await lease[Symbol.asyncDispose]();
      throw error;
    }
  }

  async update({ registration, ttlMs }: Application, fence: number): Promise<void> {
    const { namespace } = this.context;
    const { service, id } = registration;
    const record = toRecord(namespace, registration, ttlMs);
    await this.rewrite(instanceKey({ namespace, service, id }), fence, ({ checks, registeredMs }) => ({
      ...record,
      checks,
      registeredMs,
    }));
  }

  async deregister(service: string, id: string, fence: number): Promise<void> {
    await this.remove(service, id, fence);
    const lease = this.lives.get(id)?.lease;
    this.lives.delete(id);
    if (lease === undefined) return;
    await lease.revoke();
    this.leases.delete(lease.id);
  }

  /** Removes the key, since resolvers know of nothing else, and leaves the role where it is. */
  async drain(service: string, id: string, fence: number, limitMs: number): Promise<readonly string[]> {
    await this.remove(service, id, fence);
    await pause(this.context.clock, Math.min(spreadMs, limitMs), new AbortController().signal);
    return [`whoever watches keys at ${this.context.client.endpoint}, which does not tell who does`];
  }

  follow(service: string, listener: ListListener): () => void {
    const ending = new AbortController();
    void this.tell(service, listener, ending.signal);
    return () => ending.abort();
  }

  close(): void {
    this.lives.clear();
  }

  private async refuseRemoved(id: string): Promise<void> {
    const { client, namespace } = this.context;
    const removal = await client.get(removalKey(namespace, id));
    if (removal === null) return;
    const { ttl } = await client.leaseInfo(removal.lease);
    const text = `${id} was removed by hand (${removal.text()}); it may come back by itself in ${Math.max(1, ttl)} s`;
    throw new ClientError("failed-precondition", text);
  }

  private async remove(service: string, id: string, fence: number): Promise<void> {
    const { client, namespace } = this.context;
    const key = instanceKey({ namespace, service, id });
    const isSameLife = compare.createRevision(key).equals(fence);
    await client.txn().if(isSameLife).do(op.delete(key)).commit({ repeatable: true });
  }

  /** Changes what is said of an instance, if it is still of that life. */
  private async rewrite(key: string, fence: number, change: (known: Instance) => Draft): Promise<void> {
    const { client, namespace } = this.context;
    for (;;) {
      const present = await client.get(key);
      const known = present === null ? null : readEndpoint(namespace, key, present.text(), present);
      if (present === null || known === null || present.createRevision !== fence) return;
      const isSame = compare.modRevision(key).equals(present.modRevision);
      const put = op.put(key, encodeEndpoint(change(known)), { lease: present.lease });
      if ((await client.txn().if(isSame).do(put).commit({ repeatable: true })).succeeded) return;
    }
  }

  /** Reads the keys and follows them, for ever. Throws nothing. */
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
      const standing: Standing = {
        mode: "cp",
        member: client.endpoint,
        hasQuorum: true,
        ageMs: 0,
        missingMembers: [],
      };
      listener.onList(sorted, standing, () => undefined);
    };
    // The watch comes back by itself, and only these events tell that it was away.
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
function toRecord(namespace: string, registration: Registration, ttlMs: number): Draft {
  const { weight, warningWeight, taggedAddresses, meta } = registration;
  const registeredMs = Date.now();
  try {
    const read = readRegistration({
      ...registration,
      namespace,
      meta: Object.fromEntries(meta.map(({ key, value }) => [key, value])),
      taggedAddresses: Object.fromEntries(taggedAddresses.map(({ name, ...place }) => [name, place])),
      weights: { passing: weight || 1, warning: warningWeight || 1 },
      checks: [{ ...reports, probe: { kind: "ttl", ttlMs } }],
      attributes: {},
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
  status: "passing",
  output: "",
};

function withHealth(known: Instance, status: Health, output: string): Draft {
  const sinceMs = Date.now();
  return { ...known, checks: known.checks.map((check) => ({ ...check, status, output, sinceMs })) };
}

/** A life on a lease: the client renews it. */
class KeptLife implements Life {
  readonly fence: number;
  readonly signal: AbortSignal;
  readonly lease: Lease;
  private readonly write: (status: Health, output: string) => Promise<void>;

  constructor(fence: number, lease: Lease, write: (status: Health, output: string) => Promise<void>) {
    this.fence = fence;
    this.lease = lease;
    this.signal = lease.signal;
    this.write = write;
  }

  report(status: Health, output: string): void {
    // What cannot be written now is written with the next change; the lease says whether it lives.
    void this.write(status, output).catch(() => undefined);
  }

  end(): void {}
}

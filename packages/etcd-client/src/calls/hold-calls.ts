/**
 * The calls of `quorate.holds.Holds`, which renew many leases at once and release a lock without a read. Only the client of an embedded
 * member makes them.
 */

import { holdsService, type Method } from "@quorate/etcd-api";
import { toClientError } from "../client-error.ts";
import type { Settings } from "../settings.ts";

/** What the calls need of the client's `Caller`. */
type Unary = <Request extends object, Response extends object>(
  method: Method<Request, Response>,
  request: Request,
  options: Options,
) => Promise<Response>;

type Options = {
  readonly signal?: AbortSignal | undefined;
  readonly timeoutMs?: number | undefined;
  readonly once?: boolean | undefined;
  readonly repeatable?: boolean | undefined;
};

/** A lease that is due. */
export type Renewal = {
  readonly id: bigint;
  /** How long its response may take. */
  readonly patienceMs: number;
  /** `sentMs`: when the request was sent. A TTL of zero means that the lease no longer exists. */
  onRenewed(ttlSeconds: number, sentMs: number): void;
  /** The lease must be renewed by itself. */
  onFailed(): void;
};

/** A key, and the ID of its lease. */
type HeldKey = { readonly id: bigint; readonly key: Uint8Array; readonly createRevision: number };

/** The member's limit. */
const leasesPerCall = 1_000;

/** Renews leases in batches and releases locks through the service `quorate.holds.Holds`. */
export class HoldCalls {
  private readonly settings: Settings;
  private readonly unary: Unary;
  private readonly due: Renewal[] = [];

  constructor(settings: Settings, unary: Unary) {
    this.settings = settings;
    this.unary = unary;
  }

  /** Whether the member is known to have the service. */
  get isAvailable(): boolean {
    return this.settings.isEmbedded === true;
  }

  /** Renews a lease together with all others that become due in this task. */
  renew(renewal: Renewal): void {
    if (this.due.push(renewal) > 1) return;
    // Not queueMicrotask, which fake timers replace.
    void Promise.resolve().then(() => {
      while (this.due.length > 0) void this.renewTogether(this.due.splice(0, leasesPerCall));
    });
  }

  /** Revokes a key's lease. Resolves to whether the key was gone before that. Throws ClientError. */
  async release(held: HeldKey, options: Options): Promise<boolean> {
    try {
      return (await this.unary(holdsService.methods.release, held, { ...options, repeatable: true })).wasGone;
    } catch (cause) {
      const { code, outcome } = toClientError(cause);
      // After a lost response, the first attempt has probably revoked the lease.
      if (code === "lease-not-found") return outcome === "refused";
      throw cause;
    }
  }

  /** Makes one attempt. The keep-alive streams deal with every kind of failure. */
  private async renewTogether(batch: readonly Renewal[]): Promise<void> {
    const timeoutMs = Math.min(...batch.map(({ patienceMs }) => patienceMs));
    const request = { leases: batch.map(({ id }) => ({ id })) };
    const sentMs = this.settings.clock.now();
    const ttls = new Map<bigint, number>();
    try {
      const { leases } = await this.unary(holdsService.methods.renew, request, { timeoutMs, once: true });
      for (const { id, ttl } of leases) ttls.set(id, ttl);
    } catch {
      // Each lease is renewed by itself below.
    }
    for (const renewal of batch) {
      const ttl = ttls.get(renewal.id);
      if (ttl === undefined) renewal.onFailed();
      else renewal.onRenewed(ttl, sentMs);
    }
  }
}

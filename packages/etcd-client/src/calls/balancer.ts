/**
 * Endpoint selection: keeps one endpoint while it works, and fails over to one that is not known to be unhealthy.
 */

import { retryDelayMs } from "../backoff.ts";
import { ClientError } from "../client-error.ts";
import type { Settings } from "../settings.ts";
import type { Endpoint } from "./endpoint.ts";

const none: ReadonlySet<Endpoint> = new Set();

/** All endpoints, and the choice of the next one. */
export class Balancer {
  readonly endpoints: readonly Endpoint[];
  private readonly settings: Settings;
  private preferredIndex: number;
  /** The latest failure of any endpoint; null if one has served since. @internal */
  lastFailure: ClientError | null = null;

  constructor(settings: Settings) {
    this.settings = settings;
    this.endpoints = settings.addresses.map((address) => ({
      url: address.url,
      connection: settings.dial(address, settings),
      failures: 0,
      suspectUntilMs: 0,
    }));
    this.preferredIndex = Math.floor(settings.random() * this.endpoints.length);
  }

  /**
   * Returns the preferred endpoint unless it is suspect. Otherwise the next one that is not suspect becomes preferred;
   * if all are suspect, the one that has been so longest. Endpoints in `tried` come last.
   */
  pick(tried: ReadonlySet<Endpoint> = none): Endpoint {
    const preferred = this.at(this.preferredIndex);
    if (preferred.failures === 0 && tried.size === 0) return preferred;
    const nowMs = this.settings.clock.now();
    const count = this.endpoints.length;
    let best = this.preferredIndex;
    let bestCost = Infinity;
    for (let step = 0; step < count; step += 1) {
      const index = (this.preferredIndex + step) % count;
      const endpoint = this.at(index);
      const suspectMs = Math.max(0, endpoint.suspectUntilMs - nowMs);
      const cost = suspectMs + (tried.has(endpoint) ? triedCostMs : 0);
      if (cost >= bestCost) continue;
      best = index;
      bestCost = cost;
    }
    if (bestCost === 0) this.preferredIndex = best;
    return this.at(best);
  }

  /** The endpoint of a URL as it was given. Throws ClientError `invalid` if there is none. */
  find(url: string): Endpoint {
    const found = this.endpoints.find((endpoint) => endpoint.url === url.replace(/(?<!\/)\/+$/, ""));
    if (found !== undefined) return found;
    throw new ClientError("invalid", `"${url}" is not an endpoint of this client`);
  }

  /** Records that an endpoint has served a call. */
  succeeded(endpoint: Endpoint): void {
    this.lastFailure = null;
    if (endpoint.failures === 0) return;
    endpoint.failures = 0;
    endpoint.suspectUntilMs = 0;
    this.settings.emit({ type: "endpoint-recovered", endpoint: endpoint.url });
  }

  /** Records a failure that is the endpoint's fault. */
  failed(endpoint: Endpoint, error: ClientError): void {
    // An error without an endpoint may itself quote the latest failure.
    if (error.endpoint !== null) this.lastFailure = error;
    endpoint.failures += 1;
    endpoint.suspectUntilMs =
      this.settings.clock.now() + suspectMsMin + retryDelayMs(endpoint.failures, this.settings.random);
    if (endpoint.failures > 1) return;
    this.settings.emit({ type: "endpoint-failed", endpoint: endpoint.url, error });
  }

  /** Closes all connections. */
  close(): void {
    for (const endpoint of this.endpoints) endpoint.connection.close();
  }

  private at(index: number): Endpoint {
    const endpoint = this.endpoints[index];
    if (endpoint === undefined) throw new Error(`no endpoint ${index}`);
    return endpoint;
  }
}

/** Longer than any endpoint stays suspect. */
const triedCostMs = 1e9;
/** A failed endpoint is avoided for at least this long if there are others. */
const suspectMsMin = 500;

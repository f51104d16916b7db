/**
 * Resolves the host names of health checks without crowding out the member's own lookups.
 *
 * `getaddrinfo` runs on two threads of Node's pool and cannot be cancelled. While a name server is down, checks would
 * queue lookups there faster than they fail, and a peer's name would wait behind all of them. So checks queue here, where
 * a lookup is shared by the checks of one host and dropped when they have all timed out.
 */

import type { LookupAddress } from "node:dns";
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";

/** Lookups that are handed to the system at a time: as many as it runs. */
const runningMax = 2;

type Lookup = PromiseWithResolvers<LookupAddress[]> & { waiters: number; isRunning: boolean };

/** The lookups of one prober. */
export class NameResolver {
  private readonly system: (host: string) => Promise<LookupAddress[]>;
  /** In order of arrival. */
  private readonly lookups = new Map<string, Lookup>();
  private running = 0;

  /** `system` resolves one name; by default the operating system does. */
  constructor(system = (host: string) => lookup(host, { all: true })) {
    this.system = system;
  }

  /** The addresses of a host. After `signal` aborts, the promise may never settle. @throws the resolver's error */
  resolve(host: string, signal: AbortSignal): Promise<LookupAddress[]> {
    const family = isIP(host);
    if (family !== 0) return Promise.resolve([{ address: host, family }]);
    const entry = this.lookups.get(host) ?? {
      ...Promise.withResolvers<LookupAddress[]>(),
      waiters: 0,
      isRunning: false,
    };
    this.lookups.set(host, entry);
    entry.waiters++;
    const leave = (): void => {
      if (--entry.waiters === 0 && !entry.isRunning) this.lookups.delete(host);
    };
    signal.addEventListener("abort", leave, { once: true });
    this.startNext();
    return entry.promise;
  }

  private startNext(): void {
    for (const [host, entry] of this.lookups) {
      if (this.running === runningMax) return;
      if (!entry.isRunning) void this.run(host, entry);
    }
  }

  private async run(host: string, entry: Lookup): Promise<void> {
    entry.isRunning = true;
    this.running++;
    try {
      entry.resolve(await this.system(host));
    } catch (error) {
      entry.reject(error);
    }
    this.running--;
    this.lookups.delete(host);
    this.startNext();
  }
}

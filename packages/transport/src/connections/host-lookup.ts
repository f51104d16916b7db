/**
 * Resolves a peer's host name before it is dialed. The timeouts of a dial are meant for the network, and a name server may need
 * seconds: five, if the first one in the machine's list is down.
 */

import { isIP } from "node:net";
import type { Clock } from "@quorate/foundation";
import type { HostPort } from "../address.ts";
import type { Destination, Sockets } from "../sockets.ts";

/** How long a look-up may take before the previous result is used. */
const patienceMs = 100;
const hostsMax = 256;

type Entry = { known: readonly string[] | null; pending: Promise<readonly string[]> | null };

/** A look-up cannot be cancelled, and occupies a thread of the pool. So all dials of a process share one per host. */
const entriesBySockets = new WeakMap<Sockets, Map<string, Entry>>();

/**
 * Adds the host's IP addresses to `to`. While the name server is slow or down, they are those of its last response.
 * @throws the resolver's error
 */
export async function lookUpHost(sockets: Sockets, clock: Clock, to: HostPort): Promise<Destination> {
  if (isIP(to.host) !== 0) return to;
  const entry = entryOf(sockets, to.host);
  entry.pending ??= sockets
    .lookUp(to.host)
    .then(
      (ips) => (entry.known = ips),
      (error: unknown) => {
        if ((error as NodeJS.ErrnoException).code === "ENOTFOUND") entry.known = null;
        if (entry.known === null) throw error;
        return entry.known;
      },
    )
    .finally(() => (entry.pending = null));
  const { known, pending } = entry;
  if (known === null) return { ...to, ips: await pending };
  const late = Promise.withResolvers<readonly string[]>();
  const cancel = clock.setTimer(() => late.resolve(known), patienceMs);
  return { ...to, ips: await Promise.race([pending, late.promise]).finally(cancel) };
}

function entryOf(sockets: Sockets, host: string): Entry {
  const entries = entriesBySockets.get(sockets) ?? new Map<string, Entry>();
  const entry = entries.get(host) ?? { known: null, pending: null };
  if (entries.size > hostsMax) entries.clear();
  entriesBySockets.set(sockets, entries.set(host, entry));
  return entry;
}

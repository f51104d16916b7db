/**
 * Waits until no client sends new calls to a draining instance: every follower of its service, at every member, has confirmed a
 * list without it, and responses that may be cached have expired.
 */

import { type Clock, pause } from "@quorate/foundation";
import type { Directory } from "./directory.ts";
import { encodeMessage, fieldsOf } from "./peers/messages.ts";
import { namespaceOf } from "./records/instance.ts";
import type { RegistryLinks } from "./seams.ts";

/** Dependencies of a {@link DrainConfirmation}. */
export type DrainConfirmationDeps = {
  readonly directory: Directory;
  readonly links: RegistryLinks;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
};

const pollMs = 20;

/** Collects the confirmations of drains. */
export class DrainConfirmation {
  /** Until then, followers from before a restart of this member may still be reconnecting. */
  reconnectingUntilMs = Number.NEGATIVE_INFINITY;
  private readonly deps: DrainConfirmationDeps;

  constructor(deps: DrainConfirmationDeps) {
    this.deps = deps;
  }

  /** Describes the clients, at any member, that have not confirmed within `limitMs`. */
  async unconfirmed(key: string, service: string, limitMs: number): Promise<readonly string[]> {
    const { links, requestTimeoutMs } = this.deps;
    const elsewhere = links.peers().map(async (peer) => {
      const question = encodeMessage({ kind: "told", key, service, waitMs: limitMs });
      try {
        const response = fieldsOf(await links.request(peer, question, limitMs + requestTimeoutMs));
        return response.list("unconfirmed", 1_000_000, (value) => String(value));
      } catch {
        return [`all clients of ${links.nameOf(peer)}, which did not respond`];
      }
    });
    return (await Promise.all([this.unconfirmedHere(key, service, limitMs), ...elsewhere])).flat();
  }

  /** The same for the clients of this member. */
  async unconfirmedHere(key: string, service: string, limitMs: number): Promise<readonly string[]> {
    const { clock, directory, links } = this.deps;
    const namespace = namespaceOf(key);
    const endMs = clock.now() + limitMs;
    while (directory.instance(key)?.isDraining === false) {
      if (clock.now() >= endMs) return [`all clients of ${links.nameOf(links.self)}`];
      await pause(this.deps.clock, pollMs);
    }
    const index = directory.serviceIndex(namespace, service);
    const cachedUntilMs = directory.cachedUntilMs(namespace, service);
    for (;;) {
      const unconfirmed = directory.unconfirmed(namespace, service, index);
      const isCached = clock.now() < Math.max(cachedUntilMs, this.reconnectingUntilMs);
      if (unconfirmed.length === 0 && !isCached) return [];
      if (clock.now() >= endMs)
        return isCached
          ? [...unconfirmed, "a client that has just disconnected, or uses a cached response"]
          : unconfirmed;
      await pause(this.deps.clock, pollMs);
    }
  }
}

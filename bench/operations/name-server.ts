/**
 * Kubernetes' DNS for one headless Service. Each query goes to one of two caches, so two replicas can get different responses.
 */

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { AUTHORITATIVE_ANSWER, decode, encode, RECURSION_AVAILABLE, RECURSION_DESIRED } from "dns-packet";
import { nowMs } from "./ledger.ts";
import { gatewayAddress, shell } from "./network.ts";

export const serviceName = "app-peers.default.svc";
const cacheMs = 30_000;
const nxDomain = 3;

const resolverFiles = {
  "resolv.conf": `nameserver ${gatewayAddress}\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n`,
  "nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
};

type Cache = { addresses: readonly string[]; untilMs: number };

export class NameServer {
  /** Queries get no response until then. */
  downUntilMs = 0;
  /** Empty during the first start, which is not measured and would otherwise wait for them to expire. */
  private caches: readonly Cache[] = [];
  private readonly listed: () => readonly string[];

  constructor(listed: () => readonly string[]) {
    this.listed = listed;
  }

  /** Listens, and makes the sandbox's resolver use this server. */
  async open(): Promise<void> {
    for (const [name, text] of Object.entries(resolverFiles)) {
      writeFileSync(`/run/${name}`, text);
      await shell(`mount --bind /run/${name} /etc/${name}`);
    }
    const socket = createSocket("udp4", (query, { port, address }) => {
      // Sending fails if the pod is gone or partitioned.
      if (nowMs() >= this.downUntilMs) socket.send(this.respond(query), port, address, () => undefined);
    });
    await once(socket.bind(53, gatewayAddress), "listening");
  }

  /** Fills both caches with the current addresses. `share` returns how much of a cache's lifetime is left, from 0 to 1. */
  fillCaches(share: () => number): void {
    this.caches = [share(), share()].map((left) => ({
      addresses: this.listed(),
      untilMs: nowMs() + left * cacheMs,
    }));
  }

  private respond(query: Buffer): Buffer {
    const { id, questions = [] } = decode(query);
    const name = `${serviceName}.cluster.local`;
    const addresses = questions[0]?.name === name ? this.lookUp() : [];
    const flags = AUTHORITATIVE_ANSWER | RECURSION_DESIRED | RECURSION_AVAILABLE;
    return encode({
      type: "response",
      id,
      flags: addresses.length > 0 ? flags : flags | nxDomain,
      questions,
      answers: questions[0]?.type === "A" ? addresses.map((data) => ({ type: "A", name, ttl: 5, data })) : [],
    });
  }

  private lookUp(): readonly string[] {
    const cache = this.caches[Math.floor(Math.random() * this.caches.length)];
    if (cache === undefined) return this.listed();
    if (nowMs() >= cache.untilMs) [cache.addresses, cache.untilMs] = [this.listed(), nowMs() + cacheMs];
    return cache.addresses;
  }
}

/**
 * Connects the callers of one client to the holders, in this process and in others. All names share its links.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { nestOf } from "@quorate/etcd-client/running-work";
import { backoffMs } from "@quorate/foundation";
import type { Coordinator } from "../../coordinator.ts";
import { type Destination, type Exchange, moved, type Reply, type Request, refuse } from "../exchange.ts";
import { IncomingLink } from "./incoming-link.ts";
import { OutgoingLink } from "./outgoing-link.ts";

/** How long a closing process waits for its callers to read its last frames. */
const byeMs = 1_000;
const reopenLimits = { firstMs: 20, maxMs: 250, jitter: 0.2 };

/** Delivers requests by process ID, and keeps one link to each address. */
export class Switchboard implements Destination {
  /** The longest TTL of this client's shards. A process may be silent for that long. */
  ttlSeconds = 0;
  /** Whether this client has ever opened a link. */
  hasLinked = false;
  private readonly coordinator: Coordinator;
  private readonly holders = new Map<
    string,
    { readonly destination: Destination; readonly onAddress: () => void }
  >();
  private readonly outgoing = new Map<string, OutgoingLink>();
  /** Links that still have calls, and that another has replaced in `outgoing`. */
  private readonly retired = new Set<OutgoingLink>();
  private readonly incoming = new Set<IncomingLink>();
  /** How many links in a row have failed to open, by address. */
  private readonly failures = new Map<string, number>();
  private isServing = false;
  private isLeaving = false;

  constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
    onAbort(coordinator.caller.lifetime, () => {
      for (const link of [...this.outgoing.values(), ...this.retired]) link.close();
      for (const { wire } of this.incoming) wire.close();
    });
  }

  /** As in a `ProcessRecord`. */
  get address(): string | null {
    const { links } = this.coordinator;
    return links && (links.address ?? "");
  }

  /** Begins to accept links. Throws ClientError `closed`. */
  serve(): void {
    const { coordinator, holders, incoming } = this;
    const { links, shutdown } = coordinator;
    if (this.isServing || links === null) return;
    shutdown.add("rest", { subject: "the links of shards", stop: () => this.leave() });
    this.isServing = true;
    links.serve(
      (pipe) => {
        // A caller that has stalled has lost no hold, so it gets more time.
        const link = new IncomingLink(coordinator, pipe, this, () => 3_000 * this.ttlSeconds);
        incoming.add(link);
        void link.closed.then(() => incoming.delete(link));
        const isClosed = coordinator.caller.lifetime.aborted;
        if (this.isLeaving || isClosed) link.sayBye();
        if (isClosed) link.wire.close();
        else if (links.address === null) link.retire();
        return link.wire;
      },
      () => {
        if (links.address === null) for (const link of incoming) link.retire();
        for (const { onAddress } of holders.values()) onAddress();
      },
    );
  }

  /** See `Reception`. */
  receive(process: string, destination: Destination, onAddress: () => void): () => void {
    this.holders.set(process, { destination, onAddress });
    return () => this.holders.delete(process);
  }

  /** Whether the current code belongs to an object's `open`, method or disposal. Only their owners have a parent. */
  isInObject(): boolean {
    const { current } = this.coordinator.shutdown.work;
    return current !== undefined && nestOf(current).some(({ owner }) => owner.parent !== undefined);
  }

  isLocal(process: string): boolean {
    return this.holders.has(process);
  }

  /** Passes a request to a holder in this process. */
  request(request: Request, onReply: (reply: Reply) => void): Exchange {
    return this.holders.get(request.process)?.destination.request(request, onReply) ?? refuse(moved, onReply);
  }

  /** The link to an address; null if this client has no links. */
  linkTo(address: string): Destination | null {
    const { coordinator, outgoing, retired, failures } = this;
    const { links, random } = coordinator;
    const known = outgoing.get(address);
    if (known?.isRetired === true) retired.add(known);
    else if (known !== undefined) return known;
    if (links === null) return null;
    this.hasLinked = true;
    const failed = failures.get(address) ?? 0;
    const link: OutgoingLink = new OutgoingLink(coordinator, {
      links,
      address,
      delayMs: failed === 0 ? 0 : backoffMs(failed, reopenLimits, random),
      silenceMsMax: () => 1_000 * this.ttlSeconds,
      onClose(hasWorked) {
        if (retired.delete(link)) return;
        outgoing.delete(address);
        if (hasWorked) failures.delete(address);
        else failures.set(address, failed + 1);
      },
    });
    outgoing.set(address, link);
    return link;
  }

  /** Closes the idle links to all other addresses. */
  keepOnly(addresses: ReadonlySet<string | null>): void {
    for (const [address, link] of this.outgoing) if (!addresses.has(address) && link.isIdle) link.close();
    for (const address of this.failures.keys()) if (!addresses.has(address)) this.failures.delete(address);
  }

  private async leave(): Promise<void> {
    this.isLeaving = true;
    for (const link of this.incoming) link.sayBye();
    await this.coordinator.shutdown.settlesWithin(
      Promise.all(Array.from(this.incoming, ({ closed }) => closed)),
      byeMs,
    );
  }
}

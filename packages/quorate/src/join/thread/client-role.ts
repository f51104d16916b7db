/**
 * A replica that holds no data. It keeps a tunnel to one member, and moves on when that one stops, is silent or has no quorum.
 */

import type { Socket } from "node:net";
import { type Clock, pause } from "@quorate/foundation";
import type { Note, Report } from "../calls/call-link.ts";
import type { CallRouter } from "../calls/call-router.ts";
import { Upstream } from "../calls/upstream.ts";
import { type ClusterStatus, withoutMember } from "../protocol/cluster-status.ts";

type OpenTunnel = (address: string) => Promise<Socket | null>;

const pingEveryMs = 1000;
/** A member is given up after this many pings during which it was silent or had no quorum. */
const badPingsMax = 3;
const retryMs = 200;
/** Dials to silent addresses take longer than founders wait, so a search that lasts this long is reported before it ends. */
const searchMsMax = 2000;

export class ClientRole {
  /** Peer addresses, in the order in which they are tried. */
  members: readonly string[] = [];
  /** Cleared when the replica is about to stop, or is only a client. */
  acceptsInvitations = true;
  private readonly router: CallRouter;
  private readonly clock: Clock;
  private readonly onStatus: (status: ClusterStatus) => void;
  private readonly ending = new AbortController();
  private upstream: Upstream | null = null;
  private ping: Note = {};
  /** That of the latest search for the cluster; null before the first. An attempt to restore the archive ends a search and its tunnels. */
  private openTunnel: OpenTunnel | null = null;
  private wake: (inviter: string | null) => void = () => undefined;

  constructor(router: CallRouter, clock: Clock, onStatus: (status: ClusterStatus) => void) {
    this.router = router;
    this.clock = clock;
    this.onStatus = onStatus;
  }

  /** See `ReplicaRole.actAsClient`. Calls keep going through a member until {@link end}. */
  act(members: readonly string[], openTunnel: OpenTunnel): Promise<string | null> {
    if (this.ending.signal.aborted) return Promise.resolve(null);
    this.members = members;
    const isFirst = this.openTunnel === null;
    this.openTunnel = openTunnel;
    if (isFirst) void this.run();
    return new Promise((resolve) => (this.wake = resolve));
  }

  /** Tells the member that serves this replica. Without one, the report is lost. */
  report(report: Report): void {
    this.upstream?.link.note(report);
  }

  /** Asks members that close at the same time to stay until {@link end}. */
  announceClose(): void {
    this.acceptsInvitations = false;
    this.ping = { isClosing: true };
    this.upstream?.link.note(this.ping);
  }

  end(): void {
    this.ending.abort();
    this.upstream?.end();
    this.wake(null);
  }

  private async run(): Promise<void> {
    const { signal } = this.ending;
    while (!signal.aborted) {
      let wasServed = false;
      const cancelReport = this.clock.setTimer(() => signal.aborted || this.reportUnserved(), searchMsMax);
      for (const address of this.members) {
        const socket = (await this.openTunnel?.(address)) ?? null;
        if (signal.aborted) {
          socket?.destroy();
          break;
        }
        wasServed = socket !== null && (await this.follow(socket, address, cancelReport));
        if (!wasServed) continue;
        this.members = [...this.members.filter((other) => other !== address), address];
        break;
      }
      cancelReport();
      if (wasServed || signal.aborted) continue;
      this.reportUnserved();
      this.wake(null);
      await pause(this.clock, retryMs, signal);
    }
  }

  private reportUnserved(): void {
    this.onStatus(
      withoutMember(
        "this replica holds no data, and no member responds. If that lasts for minutes, and they are not only cut off, stop all replicas and then start them",
      ),
    );
  }

  /** Resolves when the tunnel has ended, to whether the member has accepted it. */
  private async follow(socket: Socket, address: string, onAccepted: () => void): Promise<boolean> {
    let status = null as ClusterStatus | null;
    let wasAccepted = false;
    let wasAvailable = false;
    const onNote = (note: Note): void => {
      wasAccepted ||= note.isDismissed !== true;
      if (wasAccepted) onAccepted();
      this.members = note.members ?? this.members;
      if (note.isInvited === true && this.acceptsInvitations) this.wake(address);
      if (note.status === undefined) return;
      status = note.status;
      // This client has nothing from a member that has never served it.
      wasAvailable ||= status.state !== "unavailable";
      const holds = { ...status.holds, hasLapsed: wasAvailable && status.holds?.hasLapsed === true };
      this.onStatus({ ...status, role: "client", holds });
      if (status.holds?.hasYielded === true) upstream.end();
    };
    const upstream: Upstream = new Upstream(socket, this.router, onNote);
    const over = new AbortController();
    this.upstream = upstream;
    if (!this.acceptsInvitations) upstream.link.note({ ...this.ping, declinesInvitations: true });
    void upstream.ended.then(() => over.abort());
    // Pings are counted instead of time, because this process may be the one that was paused.
    for (let badPings = 0; !over.signal.aborted; upstream.link.note(this.ping)) {
      if (badPings === badPingsMax) upstream.end();
      upstream.link.hasHeard = false;
      await pause(this.clock, pingEveryMs, over.signal);
      badPings = upstream.link.hasHeard && status?.state !== "unavailable" ? 0 : badPings + 1;
    }
    return wasAccepted;
  }
}

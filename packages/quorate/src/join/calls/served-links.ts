/**
 * The processes that use this one's member: others with the same data directory, and replicas that act as clients.
 */

import type { Socket } from "node:net";
import { type Clock, pause } from "@quorate/foundation";
import { CallLink, type Note, type Report } from "./call-link.ts";
import { type CallRouter, retirementMs } from "./call-router.ts";
import type { Route } from "./operator-relay.ts";

/** A guest is a process with the same data directory. */
export type LinkKind = "guest" | "client";

const guestsAnnounceMs = 500;
/** Three pings. A client that is paused or partitioned does not close its link. */
const closingValidMs = 3000;

export class ServedLinks {
  /** Receives the callers' notes. */
  onReport: (report: Report) => void = () => undefined;
  /** Called when a guest has come or gone. */
  onGuest: () => void = () => undefined;
  /** Finds the route for a caller that asks for a member's client API. */
  findRoute: (note: Note) => Promise<Route> = () => Promise.resolve("this replica serves no commands");
  /** Takes a connection that concerns the pipes between processes. */
  onPipe: (socket: Socket, isLocal: boolean) => void = (socket) => socket.destroy();
  private readonly router: CallRouter;
  private readonly clock: Clock;
  /** The links whose callers have spoken, in the order in which they are invited. */
  private readonly links = new Map<CallLink, LinkKind>();
  private readonly all = new Set<CallLink>();
  private readonly declining = new WeakSet<CallLink>();
  private readonly leaving = new WeakSet<CallLink>();
  private readonly closingUntilMs = new WeakMap<CallLink, number>();
  private state: Note = {};
  private isDismissing = false;
  private count = 0;

  constructor(router: CallRouter, clock: Clock) {
    this.router = router;
    this.clock = clock;
  }

  has(kind: LinkKind): boolean {
    return [...this.links.values()].includes(kind);
  }

  /** Whether the application of a client or a guest is closing, and may still need this member for its work. */
  hasClosingClients(): boolean {
    return [...this.links.keys()].some((link) => this.isClosing(link));
  }

  private isClosing(link: CallLink): boolean {
    return (this.closingUntilMs.get(link) ?? Number.NEGATIVE_INFINITY) > this.clock.now();
  }

  /** Resolves to whether all guests have left for good. They get a moment to announce that they close too, and those that leave get all the time that their work takes. */
  async untilGuestsLeave(): Promise<boolean> {
    const { clock, links, leaving } = this;
    const guests = new Set<CallLink>();
    const areLeaving = (): boolean => [...guests].every((link) => leaving.has(link));
    for (const startMs = clock.now(); this.has("guest"); await pause(clock, 20)) {
      for (const [link, kind] of links) if (kind === "guest") guests.add(link);
      const isWorking =
        areLeaving() && [...links.keys()].some((link) => guests.has(link) && this.isClosing(link));
      if (!isWorking && clock.now() - startMs >= guestsAnnounceMs) return false;
    }
    return areLeaving();
  }

  /** Without a `kind`, only the command line and pipes are served. `keep` lets a tunnel outlast its member. */
  accept(socket: Socket, kind: LinkKind | null, keep?: () => void): void {
    const peer = `${socket.remoteAddress ?? "same-directory"}:${socket.remotePort ?? ++this.count}`;
    const caller = this.router.connect((response) => link.send(response), peer);
    const link = new CallLink(socket, (message) => {
      if (message.kind === "note" && message.note.connectTo !== undefined && !this.links.has(link))
        void this.handOver(link, socket, message.note);
      else if (kind === null) link.close();
      else if (message.kind === "note") {
        if (kind === "guest" && !this.links.has(link)) this.onGuest();
        link.note(this.links.has(link) ? {} : this.greeting());
        this.links.set(link, kind);
        if (message.note.declinesInvitations === true) this.declining.add(link);
        if (message.note.isLeaving === true) this.leaving.add(link);
        if (message.note.isClosing === true) this.closingUntilMs.set(link, this.clock.now() + closingValidMs);
        this.onReport(message.note);
      } else if (message.kind !== "status") caller.receive(message);
    });
    link.onOtherProtocol = () => {
      this.all.delete(link);
      keep?.();
      this.onPipe(socket, kind === "guest");
    };
    this.all.add(link);
    if (this.isDismissing) link.close();
    void link.closed.then(() => {
      if (this.links.delete(link) && kind === "guest") this.onGuest();
      this.all.delete(link);
      caller.close();
    });
  }

  /** Tells all callers, and those that come later. */
  publish(change: Note): void {
    this.state = { ...this.state, ...change };
    for (const link of this.links.keys()) link.note(this.greeting());
  }

  /** Invites the clients in turn to become a member. */
  invite(): void {
    const [link] = [...this.links].find(([one, kind]) => kind === "client" && !this.declining.has(one)) ?? [];
    if (link === undefined) return;
    link.note({ isInvited: true });
    this.links.delete(link);
    this.links.set(link, "client");
  }

  /** Resolves when the callers have finished their calls and left. */
  async dismiss(timeoutMs = 1.5 * retirementMs): Promise<void> {
    this.isDismissing = true;
    this.publish({ isDismissed: true });
    const left = new AbortController();
    void Promise.all([...this.all].map(({ closed }) => closed)).then(() => left.abort());
    await pause(this.clock, timeoutMs, left.signal);
    for (const link of this.all) link.close();
  }

  private async handOver(link: CallLink, socket: Socket, note: Note): Promise<void> {
    link.detach();
    this.all.delete(link);
    const route = await this.findRoute(note);
    link.note({ ...this.state, refusal: typeof route === "string" ? route : "" });
    // The note leaves in a microtask.
    queueMicrotask(() => (typeof route === "string" ? socket.end() : route(socket)));
  }

  /** Each caller gets the first two members in another order, so that they do not all move to the same one. */
  private greeting(): Note {
    const { members = [] } = this.state;
    const [first, second, ...rest] = members;
    const isSwapped = first !== undefined && second !== undefined && ++this.count % 2 === 0;
    return isSwapped && rest.length > 0 ? { ...this.state, members: [second, first, ...rest] } : this.state;
  }
}

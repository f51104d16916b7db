/**
 * A link: this member's outgoing connection to one peer on one lane, redialed whenever it is lost.
 */

import type { CancelTimer } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import { parseAddress } from "../address.ts";
import type { Connection } from "../connections/connection.ts";
import { type CancelDial, type DialOutcome, dial } from "../connections/dial.ts";
import type { Environment } from "../connections/environment.ts";
import { lookUpHost } from "../connections/host-lookup.ts";
import type { DisconnectCause } from "../event.ts";
import { redialDelayMs } from "../limits.ts";
import type { Unit } from "../wire/frame.ts";
import { Lane, laneName } from "../wire/lane.ts";
import { LaneWriter, type LaneWriterHandlers, type Outgoing } from "./lane-writer.ts";

/** The callbacks to a link's owner. */
export type LinkHandlers = LaneWriterHandlers & {
  onOpen(connection: Connection): void;
  onUnit(connection: Connection, unit: Unit): void;
  onClosed(connection: Connection): void;
};

/**
 * `idle`: stopped or without addresses; `dialing`; `open`; `waiting`: between two dials. A message is rejected at once
 * only in `waiting` and `idle`, because a first dial may still succeed.
 */
export type LinkState = "idle" | "dialing" | "open" | "waiting";

/** A name server may list a member only once it is ready, and cache its absence. So a missing name is reported after this time. */
const nameCheckMs = 30_000;

export class Link {
  state: LinkState = "idle";
  readonly writer: LaneWriter;
  private readonly environment: Environment;
  private readonly peer: NodeId;
  private readonly lane: Lane;
  private readonly handlers: LinkHandlers;
  private addresses: readonly string[] = [];
  private attempt = 0;
  private failures = 0;
  private active: Connection | null = null;
  private cancelDial: CancelDial = () => {};
  private cancelTimer: CancelTimer = () => {};
  private cancelNameCheck: CancelTimer = () => {};

  constructor(environment: Environment, peer: NodeId, lane: Lane, handlers: LinkHandlers) {
    this.environment = environment;
    this.peer = peer;
    this.lane = lane;
    this.handlers = handlers;
    const { limits } = environment;
    this.writer =
      lane === Lane.urgent
        ? new LaneWriter(limits, limits.urgentQueue, "oldest", handlers)
        : new LaneWriter(limits, limits.bulkQueue, "newest", handlers);
  }

  get connection(): Connection | null {
    return this.active;
  }

  /**
   * Sets the peer's addresses. A connection to an address that is not among them stays until one to a new address is open: an
   * address is often changed before the member moves, and the member must not drop out meanwhile.
   */
  setAddresses(addresses: readonly string[]): void {
    const current = this.active?.identity.address ?? null;
    const same =
      addresses.length === this.addresses.length &&
      addresses.every((each, at) => each === this.addresses[at]);
    if (same && this.state !== "idle") return;
    this.addresses = addresses;
    if (addresses.length === 0) this.stop("the peer has no address");
    else if (this.state === "idle") this.dial();
    else if (current !== null && addresses.includes(current)) this.cancelDialing();
    else this.redial();
  }

  /** Queues an item, or rejects it while the peer is known to be unreachable. */
  send(item: Outgoing): boolean {
    if (this.state === "idle" || this.state === "waiting") return false;
    this.writer.push(item);
    return true;
  }

  /** Ends the backoff and dials now, because the peer is known to be up. */
  hurry(): void {
    if (this.state === "waiting") this.redial();
  }

  /** The peer is back after a long silence. Earlier failures no longer count, even if the dial in progress is about to time out. */
  resetBackoff(): void {
    this.failures = 0;
    this.hurry();
  }

  /** Ends the link until addresses are set again. */
  stop(text: string): void {
    this.cancelDialing();
    this.state = "idle";
    this.failures = 0;
    const connection = this.active;
    if (connection === null) this.writer.detach();
    else connection.close("local", text);
  }

  private cancelDialing(): void {
    this.cancelDial();
    this.cancelTimer();
  }

  private redial(): void {
    this.cancelDialing();
    this.dial();
  }

  private dial(): void {
    const address = this.addresses[this.attempt % this.addresses.length] as string;
    this.attempt++;
    if (this.active === null) this.state = "dialing";
    const target = { peer: this.peer, address, lane: this.lane };
    this.cancelDial = dial(this.environment, target, (outcome) => this.onOutcome(address, outcome));
  }

  private onOutcome(address: string, outcome: DialOutcome): void {
    if (!outcome.ok) {
      this.wait(outcome.refused, (retryMs) => {
        const { cause, text } = outcome;
        const lane = laneName(this.lane);
        this.environment.emit({
          kind: "dial-failed",
          peer: this.peer,
          lane,
          address,
          cause,
          text,
          retryMs,
        });
      });
      return;
    }
    const { connection } = outcome;
    this.cancelDial = () => {};
    this.active?.close("local", "the peer's address changed");
    this.cancelTimer();
    // The address that works is tried first the next time.
    this.attempt--;
    this.active = connection;
    this.state = "open";
    connection.start(
      {
        onUnit: (unit) => this.handlers.onUnit(connection, unit),
        onWritable: () => this.writer.pump(),
        onClosed: (cause, text) => this.onClosed(connection, cause, text),
      },
      outcome.rest,
    );
    if (connection.isClosed) return;
    if (outcome.isUnresolved && this.lane === Lane.urgent) this.checkName(connection);
    this.writer.attach(connection);
    this.handlers.onOpen(connection);
  }

  /** Reports the peer's name until it resolves. This link works without it, but two such peers could not find each other. */
  private checkName(connection: Connection): void {
    const { sockets, clock, emit } = this.environment;
    const { peer, address } = connection.identity;
    this.cancelNameCheck = clock.setTimer(() => {
      lookUpHost(sockets, clock, parseAddress(address)).catch((error: unknown) => {
        if (this.active !== connection) return;
        this.checkName(connection);
        emit({ kind: "name-unresolved", peer, address, text: (error as Error).message });
      });
    }, nameCheckMs);
  }

  private onClosed(connection: Connection, cause: DisconnectCause, text: string): void {
    const { clock, limits, emit } = this.environment;
    this.active = null;
    this.cancelDialing();
    this.cancelNameCheck();
    const { peer, lane, direction } = connection.identity;
    emit({ kind: "disconnected", peer, lane: laneName(lane), direction, cause, text });
    if (clock.now() - connection.openedAtMs >= limits.stableMs) this.failures = 0;
    if (this.state === "idle") this.writer.detach();
    else this.wait(false, () => {});
    this.handlers.onClosed(connection);
  }

  private wait(longest: boolean, onDelay: (retryMs: number) => void): void {
    const { clock, limits, random } = this.environment;
    this.failures++;
    const retryMs = longest ? limits.backoffMaxMs : redialDelayMs(this.failures, limits, random);
    this.cancelTimer = clock.setTimer(() => this.dial(), retryMs);
    if (this.active === null) {
      this.state = "waiting";
      this.writer.detach();
    }
    onDelay(retryMs);
  }
}

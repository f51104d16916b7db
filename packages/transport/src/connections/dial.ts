/**
 * Dials an address, and returns either a connection with a completed handshake or the reason for the failure.
 */

import { isIP, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { isLoopback } from "@quorate/foundation/loopback";
import type { NodeId } from "@quorate/raft";
import { formatAddress, parseAddress } from "../address.ts";
import type { LinkSecurity } from "../certificates/link-security.ts";
import { isHandshakeIgnored } from "../certificates/shared-secret.ts";
import type { DisconnectCause } from "../event.ts";
import { connectOptions, type Destination, type Sockets } from "../sockets.ts";
import { WireError } from "../transport-error.ts";
import { encodeHandshake, parseHandshake, type Refused, type Welcome } from "../wire/handshake.ts";
import { type Lane, laneName } from "../wire/lane.ts";
import { refusalCauseName, remedyOf } from "./admission.ts";
import { Connection } from "./connection.ts";
import type { Environment } from "./environment.ts";
import { lookUpHost } from "./host-lookup.ts";

export type DialTarget = { readonly peer: NodeId; readonly address: string; readonly lane: Lane };

export type DialOutcome =
  | {
      readonly ok: true;
      readonly connection: Connection;
      readonly rest: Uint8Array;
      /** Whether the name did not resolve, so that the peer was dialed where it had connected from. */
      readonly isUnresolved: boolean;
    }
  | {
      readonly ok: false;
      readonly cause: DisconnectCause;
      readonly text: string;
      /** Whether the peer refused this member for a lasting reason, which makes an early redial pointless. */
      readonly refused: boolean;
    };

/** Gives up a dial without an outcome. */
export type CancelDial = () => void;

/** Enough for a round trip around the earth; more would only delay the retry of a lost dial. */
const timeoutFactorMax = 4;

/**
 * Dials. The outcome comes exactly once unless cancelled, and never from inside this call.
 *
 * A timeout doubles the time limits of the next dial to the same peer, as in TCP (RFC 6298 §5.5): the peer may be too far away
 * for them. A connection that opens within the configured time resets the limits.
 */
export function dial(
  environment: Environment,
  target: DialTarget,
  onOutcome: (outcome: DialOutcome) => void,
): CancelDial {
  const attempt = new Dial(environment, target, onOutcome);
  return () => attempt.cancel();
}

class Dial {
  private readonly environment: Environment;
  private readonly target: DialTarget;
  private readonly onOutcome: (outcome: DialOutcome) => void;
  private beganAtMs = 0;
  private readonly timeoutFactor: number;
  private socket: Socket | null = null;
  private cancelTimer: () => void = () => {};
  private received: Uint8Array = new Uint8Array(0);
  private settled = false;
  /** Why the name did not resolve. That explains a failure better than a guessed address does. */
  private lookUpFailure: string | null = null;

  constructor(environment: Environment, target: DialTarget, onOutcome: (outcome: DialOutcome) => void) {
    this.environment = environment;
    this.target = target;
    this.onOutcome = onOutcome;
    this.timeoutFactor = environment.timeoutFactors.get(target.peer) ?? 1;
    this.connect().catch((error: unknown) => this.fail("error", (error as Error).message));
  }

  cancel(): void {
    if (!this.settled) this.settle()?.destroy();
  }

  /** @throws if the address is invalid or cannot be resolved */
  private async connect(): Promise<void> {
    const { tls, clock } = this.environment;
    const named = parseAddress(this.target.address);
    const to = isIP(named.host) === 0 ? await this.lookUp(named) : named;
    if (this.settled) return;
    this.beganAtMs = clock.now();
    this.awaitConnection();
    // Certificates that were replaced count for this connection.
    if (tls !== null) await tls.look();
    if (!this.settled) this.open(to, tls);
  }

  private awaitConnection(): void {
    this.cancelTimer();
    const lack = `no connection to ${this.target.address}`;
    this.cancelTimer = this.armTimer(this.environment.limits.dialTimeoutMs, lack);
  }

  /** Every dial tries the credentials first, so a link is encrypted as soon as both ends have them. */
  private open(to: Destination, tls: LinkSecurity | null): void {
    let mayFallBack = tls?.allowsPlain === true;
    const socket = openSocket(this.environment.sockets, to, tls, () => {
      mayFallBack = false;
      this.sayHello(socket);
    });
    this.socket = socket;
    socket.setNoDelay(true);
    socket.setKeepAlive(true, this.environment.limits.keepAliveMs);
    socket.on("connect", () => this.onConnected());
    socket.on("data", (bytes: Buffer) => this.onData(bytes));
    socket.on("error", (error: Error) => {
      if (this.settled || this.socket !== socket) return;
      if (!mayFallBack || !isHandshakeIgnored(error))
        return this.fail("error", tls?.explain(error) ?? error.message);
      socket.destroy();
      this.awaitConnection();
      this.open(to, null);
    });
    socket.on("close", () => {
      if (this.socket === socket) this.fail("closed", "the peer closed the connection during the handshake");
    });
  }

  /** A name server may list only ready members, and a member becomes ready only when its peers reach it. The handshake verifies the peer. */
  private async lookUp(named: Destination): Promise<Destination> {
    const { sockets, clock, sourceIps, advertised } = this.environment;
    try {
      return await lookUpHost(sockets, clock, named);
    } catch (error) {
      const ip = sourceIps.get(this.target.peer);
      // Behind a local proxy, this member would dial itself.
      if (ip === undefined || (isLoopback(ip) && advertised.some((own) => own.endsWith(`:${named.port}`))))
        throw error;
      this.lookUpFailure = (error as Error).message;
      return { ...named, ips: [ip] };
    }
  }

  private onConnected(): void {
    if (this.settled) return;
    this.cancelTimer();
    this.cancelTimer = this.armTimer(this.environment.limits.handshakeTimeoutMs, "no handshake");
  }

  private armTimer(configuredMs: number, lack: string): () => void {
    const { clock, timeoutFactors } = this.environment;
    const timeoutMs = configuredMs * this.timeoutFactor;
    return clock.setTimer(() => {
      timeoutFactors.set(this.target.peer, Math.min(2 * this.timeoutFactor, timeoutFactorMax));
      this.fail("timeout", `${lack} within ${timeoutMs} ms`);
    }, timeoutMs);
  }

  private sayHello(socket: Socket): void {
    if (this.settled) return;
    const { clusterId, self, versions, incarnation, advertised, machine } = this.environment;
    const { peer, lane } = this.target;
    const hello = { clusterId, from: self, to: peer, versions, lane, incarnation, addresses: advertised };
    socket.write(encodeHandshake({ kind: "hello", ...hello, machine: machine?.identity }));
  }

  private onData(bytes: Uint8Array): void {
    if (this.settled) return;
    this.received = this.received.length === 0 ? bytes : Buffer.concat([this.received, bytes]);
    try {
      const parsed = parseHandshake(this.received);
      if (parsed === null) return;
      const { handshake } = parsed;
      if (handshake.kind === "welcome") this.onWelcome(handshake, this.received.subarray(parsed.bytes));
      else if (handshake.kind === "refusal") this.onRefusal(handshake);
      else this.fail("bad-frame", "the peer responded to a hello with another hello");
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.fail(error.fault, error.message);
    }
  }

  private onWelcome(welcome: Welcome, rest: Uint8Array): void {
    const { peer, lane, address } = this.target;
    const { versions, limits, clock, emit, timeoutFactors } = this.environment;
    if (welcome.from !== peer || welcome.version < versions.min || welcome.version > versions.max) {
      this.fail("bad-frame", `member ${welcome.from} responded with version ${welcome.version}`);
      return;
    }
    const socket = this.settle();
    if (socket === null) return;
    socket.removeAllListeners("data");
    if (clock.now() - this.beganAtMs < limits.dialTimeoutMs) timeoutFactors.delete(peer);
    const { version, incarnation } = welcome;
    const identity = { peer, lane, direction: "out", address, version, incarnation } as const;
    emit({ kind: "connected", ...identity, lane: laneName(lane) });
    const connection = new Connection(socket, identity, limits, clock);
    this.onOutcome({ ok: true, connection, rest, isUnresolved: this.lookUpFailure !== null });
  }

  private onRefusal(refusal: Refused): void {
    if (this.lookUpFailure !== null) return this.fail("error", refusal.detail);
    const name = refusalCauseName(refusal.cause);
    this.environment.emit({
      kind: "refused-by-peer",
      peer: this.target.peer,
      address: this.target.address,
      cause: name ?? "unknown",
      text: refusal.detail,
      ...(refusal.code && { code: refusal.code }),
      remedy: name === null ? "The peer runs a later version; see its log." : remedyOf(name),
    });
    const isLasting = name !== "identity" && name !== "notNow";
    this.finish({ ok: false, cause: "refused", text: refusal.detail, refused: isLasting });
  }

  private fail(cause: DisconnectCause, text: string): void {
    this.finish({ ok: false, cause, text: this.lookUpFailure ?? text, refused: false });
  }

  private finish(outcome: DialOutcome): void {
    if (this.settled) return;
    this.settle()?.destroy();
    this.onOutcome(outcome);
  }

  private settle(): Socket | null {
    this.settled = true;
    this.cancelTimer();
    return this.socket;
  }
}

/**
 * Starts connecting. `onReady` is called when the socket is writable and, with TLS, the peer has been verified.
 * Otherwise the socket is destroyed with an error that gives the reason. `host` is what the peer's certificate must name; null
 * accepts any member's.
 */
export function openSocket(
  sockets: Sockets,
  to: Destination,
  tls: LinkSecurity | null,
  onReady: () => void,
  host: string | null = to.host,
): Socket {
  if (tls === null) return sockets.connect(to, onReady);
  const { onError = () => {}, ...credentials } = tls.dialOptions(host, formatAddress(to.host, to.port));
  // The peer is verified below, where the error can be more specific.
  const options = {
    ...connectOptions(to),
    ...credentials,
    minVersion: "TLSv1.3",
    rejectUnauthorized: false,
  } as const;
  const socket = connectTls(options, () => {
    const refusal = tls.refusalOfServer(socket, host);
    if (refusal === null) onReady();
    else socket.destroy(new Error(refusal));
  });
  socket.once("error", onError);
  return socket;
}

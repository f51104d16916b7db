/**
 * Inquiries: requests from a process that is not yet a member, such as one that must learn its ID before it can send a
 * hello. Each inquiry uses its own connection, which closes after the response. Concurrency, rate and size are limited.
 */

import type { Socket } from "node:net";
import { type Clock, errorMessage, type WallClock } from "@quorate/foundation";
import { parseAddress } from "../address.ts";
import type { LinkSecurity } from "../certificates/link-security.ts";
import { loadSecurity } from "../certificates/load-security.ts";
import { isKeyRejected } from "../certificates/shared-secret.ts";
import type { TlsOptions } from "../certificates/tls-identity.ts";
import {
  type Objection,
  type RefusalCauseName,
  refusalCauseName,
  withUpgradePath,
} from "../connections/admission.ts";
import { openSocket } from "../connections/dial.ts";
import { lookUpHost } from "../connections/host-lookup.ts";
import { type TcpLimits, tcpLimitsDefault } from "../limits.ts";
import { nodeSockets, type Sockets } from "../sockets.ts";
import { WireError } from "../transport-error.ts";
import {
  codeBytesMax,
  encodeHandshake,
  type Inquiry,
  inquiryBytesMax,
  parseHandshake,
  protocolVersions,
  type Refused,
  replyBytesMax,
} from "../wire/handshake.ts";

/** An authenticated connection to a member's peer port that carries another protocol. */
export type Tunnel = Socket;

/** What an inquirer needs. */
export type InquirerOptions = {
  /** The ID of the target cluster. Members of other clusters refuse the connection. */
  readonly clusterId: bigint;
  /** The identity of the inquirer's state machine. Members of another machine refuse the connection. @internal */
  readonly machine?: string | undefined;
  /** Null for plain TCP. Members that use TLS require the same kind of certificate as from another member. */
  readonly tls: TlsOptions | null;
  /** The members' shared secret, if they use one. */
  readonly secret?: string | readonly string[] | null;
  /** With `secret`, asks a member that has none over a plain connection. Default false. */
  readonly insecure?: boolean;
  /** Accepts any member's certificate, for addresses from DNS, which certificates rarely name. Default false. */
  readonly anyHost?: boolean;
  readonly clock: Clock;
  readonly wallNow: WallClock;
  /** Default: Node's. */
  readonly sockets?: Sockets;
};

/**
 * The result of an inquiry. `cause` is set if a member refused it, and null if no member responded or the response was
 * malformed.
 */
export type InquiryResponse =
  | { readonly ok: true; readonly bytes: Uint8Array }
  | {
      readonly ok: false;
      readonly cause: RefusalCauseName | null;
      /** See "Admission" in the README. @internal */
      readonly code?: string;
      readonly text: string;
      /** Set if there is no `cause`, but a process accepted the connection, and then sent nothing or ended it. */
      readonly contact?: "stalled" | "rejected";
      /** `absent`: the host reports that nothing listens. `mute`: the connection ended without a byte, as a proxy's does. @internal */
      readonly sign?: "absent" | "mute";
    };

/** The client side of inquiries. */
export class Inquirer {
  private readonly options: InquirerOptions;
  private readonly tls: LinkSecurity | null;

  private constructor(options: InquirerOptions, tls: LinkSecurity | null) {
    this.options = options;
    this.tls = tls;
  }

  /** Reads the certificates. @throws TransportError `config` */
  static async open(options: InquirerOptions): Promise<Inquirer> {
    const { clock, wallNow } = options;
    return new Inquirer(options, await loadSecurity(options, { clock, wallNow, emit: () => {} }));
  }

  /**
   * Sends an inquiry to an address, with a timeout that begins when its name is resolved. Never rejects.
   * @throws RangeError if the inquiry exceeds 900 bytes
   */
  ask(
    address: string,
    bytes: Uint8Array,
    timeoutMs: number = tcpLimitsDefault.inquiryTimeoutMs,
  ): Promise<InquiryResponse> {
    if (bytes.length > inquiryBytesMax)
      throw new RangeError(`an inquiry of ${bytes.length} bytes is too long`);
    return this.exchange("inquiry", address, bytes, timeoutMs).catch((error: unknown) => ({
      ok: false,
      cause: null,
      text: (error as Error).message,
    }));
  }

  /**
   * Opens an authenticated connection whose bytes the transport does not interpret. The caller must speak first, and close it. Null if
   * that fails; never rejects. @internal
   */
  async tunnel(address: string, timeoutMs: number): Promise<Tunnel | null> {
    let tunnel: Socket | null = null;
    const keep = (socket: Socket): void => {
      tunnel = socket.removeAllListeners("data").setNoDelay(true);
    };
    await this.exchange("tunnel", address, new Uint8Array(0), timeoutMs, keep).catch(() => undefined);
    return tunnel;
  }

  /** `keep` takes the socket after a reply; otherwise it is closed. @throws if the address is invalid or cannot be resolved */
  private async exchange(
    kind: Inquiry["kind"],
    address: string,
    bytes: Uint8Array,
    timeoutMs: number,
    keep?: (socket: Socket) => void,
    tls = this.tls,
    attemptsLeft = tls?.credentialCount ?? 1,
  ): Promise<InquiryResponse> {
    const { clusterId, machine, clock, sockets = nodeSockets, anyHost = false } = this.options;
    const question = encodeHandshake({ kind, clusterId, versions: protocolVersions, bytes, machine });
    const to = await lookUpHost(sockets, clock, parseAddress(address));
    const { promise, resolve } = Promise.withResolvers<InquiryResponse>();
    const socket = openSocket(sockets, to, tls, () => socket.write(question), anyHost ? null : to.host);
    let isConnected = false;
    let hasHeard = false;
    let mayRetry = false;
    const fail = (text: string, contact: "stalled" | "rejected", code = ""): void =>
      resolve({
        ...{ ok: false, cause: null, text, ...(isConnected && { contact }) },
        ...(code === "ECONNREFUSED" && { sign: "absent" }),
        ...(isConnected && !hasHeard && (code === "ECONNRESET" || code === "EPIPE") && { sign: "mute" }),
      });
    for (const event of ["secureConnect", "data"]) socket.once(event, () => (hasHeard = true));
    const cancel = clock.setTimer(() => fail(`no response within ${timeoutMs} ms`, "stalled"), timeoutMs);
    socket.on("connect", () => (isConnected = true));
    socket.on("error", (error: NodeJS.ErrnoException) => {
      mayRetry = attemptsLeft > 1 && isKeyRejected(error);
      fail(tls?.explain(error) ?? error.message, "rejected", error.code);
    });
    socket.on("close", () => fail("the connection was closed without a response", "rejected", "ECONNRESET"));
    listen(socket, (response) =>
      response.ok || response.cause !== null ? resolve(response) : fail(response.text, "rejected"),
    );
    const response = await promise;
    cancel();
    if (response.ok && keep !== undefined) keep(socket);
    else socket.destroy();
    if (mayRetry) return this.exchange(kind, address, bytes, timeoutMs, keep, tls, attemptsLeft - 1);
    const mayFallBack = tls?.allowsPlain === true && !response.ok && response.sign === "mute";
    return mayFallBack ? this.exchange(kind, address, bytes, timeoutMs, keep, null) : response;
  }

  /** Stops watching the certificate files. */
  close(): void {
    this.tls?.close();
  }
}

function listen(socket: Socket, resolve: (answer: InquiryResponse) => void): void {
  let received: Uint8Array = new Uint8Array(0);
  socket.on("data", (bytes: Buffer) => {
    received = received.length === 0 ? bytes : Buffer.concat([received, bytes]);
    try {
      const handshake = parseHandshake(received, true)?.handshake;
      if (handshake === undefined) return;
      if (handshake.kind === "reply") resolve({ ok: true, bytes: handshake.bytes });
      else if (handshake.kind === "refusal")
        resolve({
          ok: false,
          cause: causeOf(handshake),
          text: withUpgradePath(causeOf(handshake), handshake.detail),
          ...(handshake.code && { code: handshake.code }),
        });
      else resolve({ ok: false, cause: null, text: `got ${handshake.kind} instead of a response` });
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      resolve({ ok: false, cause: null, text: error.message });
    }
  });
}

/** An inquiry that was refused for its certificate was never read, so the refusal is not a response to it. */
function causeOf({ cause }: Refused): RefusalCauseName | null {
  const name = refusalCauseName(cause);
  return name === "certificate" ? null : name;
}

/** The outcome of an inquiry. */
export type InquiryOutcome =
  { readonly ok: true; readonly bytes: Uint8Array } | ({ readonly ok: false } & Objection);

const secondMs = 1000;

/** The server side of inquiries: handles all of one member's, within the limits. */
export class InquiryHandler {
  private readonly limits: Pick<TcpLimits, "inquiriesMax" | "inquiriesPerSecondMax">;
  private served = 0;
  /** The inquiries in the current one-second window. */
  private count = 0;
  private secondAtMs = Number.NEGATIVE_INFINITY;

  constructor(limits: Pick<TcpLimits, "inquiriesMax" | "inquiriesPerSecondMax">) {
    this.limits = limits;
  }

  /** Returns the response, or the reason why there is none. Never rejects. */
  async serve(
    bytes: Uint8Array,
    handler: ((bytes: Uint8Array) => Promise<Uint8Array>) | null,
    nowMs: number,
  ): Promise<InquiryOutcome> {
    if (handler === null) return refused("this member does not serve inquiries");
    if (!this.take(nowMs)) return refused("too many inquiries at this member");
    this.served++;
    try {
      const answer = await handler(bytes);
      if (answer.length > replyBytesMax) return refused(`a response of ${answer.length} bytes is too large`);
      return { ok: true, bytes: answer };
    } catch (error) {
      const code = (error as { code?: unknown } | null)?.code;
      const fits = typeof code === "string" && Buffer.byteLength(code) <= codeBytesMax;
      return { ...refused(errorMessage(error)), ...(fits && { code }) };
    } finally {
      this.served--;
    }
  }

  private take(nowMs: number): boolean {
    if (nowMs - this.secondAtMs >= secondMs) {
      this.secondAtMs = nowMs;
      this.count = 0;
    }
    const { inquiriesMax, inquiriesPerSecondMax } = this.limits;
    if (this.served >= inquiriesMax || this.count >= inquiriesPerSecondMax) return false;
    this.count++;
    return true;
  }
}

function refused(detail: string): InquiryOutcome {
  return { ok: false, cause: "notNow", detail };
}

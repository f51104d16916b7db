/**
 * Application requests between members. A MemberError thrown by the peer's handler reaches the caller with the same
 * code and definiteness.
 */

import { definiteError, indeterminateError, MemberError } from "@quorate/foundation/member-error";
import { FormatError } from "@quorate/foundation/record-reader";
import type { NodeId } from "@quorate/raft";
import { TransportError } from "@quorate/transport";
import { copyBytes, isBytes } from "../given-bytes.ts";
import type { Engine } from "../loop/engine.ts";
import { decodeReply, encodeReply, requestKind } from "../peer-requests.ts";

/** Handles a peer's request. `bytes` is a view: copy what you keep. */
export type ApplicationHandler = (peer: NodeId, bytes: Uint8Array) => Promise<Uint8Array>;

/** Sends and serves the application requests of one member. */
export class ApplicationRequests {
  private readonly engine: Engine;
  private handler: ApplicationHandler | null = null;

  constructor(engine: Engine) {
    this.engine = engine;
  }

  /** Sets the handler. May be called once. */
  serve(handler: ApplicationHandler): void {
    if (this.handler !== null)
      throw new RangeError("the handler for requests between members is already set");
    this.handler = handler;
  }

  /** Serves a peer's request. Any error but a MemberError reaches the peer as an indeterminate `failed`. */
  async answer(peer: NodeId, bytes: Uint8Array): Promise<Uint8Array> {
    try {
      return encodeReply(await this.handle(peer, bytes));
    } catch (error) {
      if (error instanceof MemberError) return encodeReply(error);
      throw error;
    }
  }

  private async handle(peer: NodeId, bytes: Uint8Array): Promise<Uint8Array> {
    this.engine.checkRunning();
    if (this.handler === null) {
      throw definiteError("refused", `member ${this.engine.id} has no handler for application requests yet`);
    }
    const response = await this.handler(peer, bytes);
    if (isBytes(response)) return response;
    throw indeterminateError("failed", "the response of the handler in onRequest must be a Uint8Array");
  }

  /** Sends a request to a peer, or to this member's own handler. @throws MemberError */
  async ask(peer: NodeId, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    this.engine.checkRunning();
    const { id, transport, replica, node, rest } = this.engine;
    // The caller may reuse its buffer immediately, but the links or the handler read it later.
    const own = copyBytes("the request", bytes);
    if (peer === id) return new Uint8Array(await this.inTime(this.handle(peer, own), timeoutMs));
    if (replica.roster.get(peer) === undefined)
      throw definiteError("member-not-found", `there is no member ${peer}`);
    let answer: Uint8Array | MemberError;
    try {
      const response = transport.request(peer, requestKind.application, own, { timeoutMs });
      answer = decodeReply(await (peer === node.lead ? rest.follow(response) : response));
    } catch (error) {
      if (error instanceof TransportError) throw toMemberError(peer, error);
      if (error instanceof FormatError)
        throw indeterminateError("failed", `member ${peer} sent a malformed response: ${error.message}`);
      throw error;
    }
    if (answer instanceof MemberError) throw answer;
    return answer;
  }

  private inTime<Value>(answer: Promise<Value>, timeoutMs: number): Promise<Value> {
    const { promise: late, reject } = Promise.withResolvers<never>();
    const cancel = this.engine.clock.setTimer(
      () =>
        reject(
          indeterminateError("timeout", `this member's own handler did not respond within ${timeoutMs} ms`),
        ),
      timeoutMs,
    );
    return Promise.race([answer, late]).finally(cancel);
  }
}

function toMemberError(peer: NodeId, error: TransportError): MemberError {
  const text = `member ${peer} did not respond: ${error.message}`;
  if (error.code === "too-large") return new MemberError("too-large", !error.indefinite, text);
  if (error.code === "failed") return indeterminateError("failed", text);
  if (error.indefinite) return indeterminateError("timeout", text);
  return definiteError("unreachable", text);
}

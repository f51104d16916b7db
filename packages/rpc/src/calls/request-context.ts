/**
 * The `CallContext` of a network call. Metadata and the abort signal are computed on first use.
 */

import type { CallAccount } from "@quorate/budget";
import type { CallContext } from "./call.ts";
import type { CallConnection } from "./call-wire.ts";
import type { Identity } from "./identity.ts";
import type { RpcError } from "./rpc-error.ts";

/** The context of one call. */
export class RequestContext implements CallContext {
  readonly path: string;
  readonly via: "grpc" | "gateway";
  readonly timeoutMs: number | null;
  readonly account: CallAccount;
  identity: Identity | null = null;
  refusal: RpcError | null = null;
  private readonly connection: CallConnection;
  /** Alternating names and values, with names in lower case. */
  private readonly rawHeaders: readonly string[];
  private controller: AbortController | null = null;
  private abortReason: Error | null = null;

  constructor(
    path: string,
    via: "grpc" | "gateway",
    timeoutMs: number | null,
    rawHeaders: readonly string[],
    connection: CallConnection,
    account: CallAccount,
  ) {
    this.account = account;
    this.path = path;
    this.via = via;
    this.timeoutMs = timeoutMs;
    this.rawHeaders = rawHeaders;
    this.connection = connection;
  }

  get peer(): string {
    return this.connection.peer;
  }

  get certificateName(): string | null {
    return this.connection.certificateName;
  }

  get isTrusted(): boolean {
    return this.connection.isTrusted === true;
  }

  get isGivenUp(): boolean {
    return this.connection.isGivenUp === true;
  }

  metadata(name: string): string | null {
    for (let at = 0; at + 1 < this.rawHeaders.length; at += 2) {
      if (this.rawHeaders[at] === name) return this.rawHeaders[at + 1] as string;
    }
    return null;
  }

  get signal(): AbortSignal {
    if (this.controller === null) {
      this.controller = new AbortController();
      if (this.abortReason !== null) this.controller.abort(this.abortReason);
    }
    return this.controller.signal;
  }

  /** Why the call was aborted, or null. */
  get aborted(): Error | null {
    return this.abortReason;
  }

  /** Aborts the call and its signal, even one that is created later. The first reason is kept. */
  abort(reason: Error): void {
    if (this.abortReason !== null) return;
    this.abortReason = reason;
    this.controller?.abort(reason);
  }
}

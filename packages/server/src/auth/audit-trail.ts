/**
 * Selects the requests for the audit log; `audit.ts` defines the records.
 *
 * Routes are wrapped once, at registration, so handlers contain no audit code. Without an audit sink they are not
 * wrapped.
 */

import { authService } from "@quorate/etcd-api";
import type { CallContext, ResponseSink, Route } from "@quorate/rpc";
import { RpcCode, type RpcError } from "@quorate/rpc";
import { etcdError, toRpcError } from "../protocol/error-table.ts";
import type { AccessTable } from "./access-table.ts";
import { type AuditOutcome, type AuditSink, traceIdOf } from "./audit.ts";

/**
 * Errors that count as denials, besides PERMISSION_DENIED and UNAUTHENTICATED. They are the error table's shared
 * objects.
 */
const denials: ReadonlySet<RpcError> = new Set([
  etcdError("userNameEmpty"),
  etcdError("oldAuthRevision"),
  etcdError("authenticationFailed"),
]);

/** Writes audit records for requests. */
export class AuditTrail {
  private readonly sink: AuditSink | null;
  private readonly table: AccessTable;

  /** A null sink disables auditing. */
  constructor(sink: AuditSink | null, table: AccessTable) {
    this.table = table;
    this.sink = sink;
  }

  /** Records a request that was denied before its handler ran, or on a stream. Other errors are ignored. */
  refused(request: object, context: CallContext, error: unknown): void {
    if (this.sink === null) return;
    const status = toRpcError(error);
    if (isDenial(status)) this.write("denied", request, context, outcomeOf(status));
  }

  /** Runs an administrative action that has no route, and records its outcome. */
  async administered<Value>(
    request: object,
    context: CallContext,
    run: () => Promise<Value>,
  ): Promise<Value> {
    try {
      const value = await run();
      this.write("admin", request, context, "ok");
      return value;
    } catch (error) {
      this.write("admin", request, context, outcomeOf(toRpcError(error)));
      throw error;
    }
  }

  /** Wraps a route so that its administrative and denied requests are recorded. */
  audited(route: Route): Route {
    if (this.sink === null) return route;
    switch (route.kind) {
      case "unary": {
        const { handle } = route;
        return {
          ...route,
          kind: "unary",
          handle: (request, context) => this.unary(request, context, () => handle(request, context)),
        };
      }
      case "server-stream": {
        const { handle } = route;
        return {
          ...route,
          kind: "server-stream",
          handle: (request, context, sink: ResponseSink<object>) =>
            this.settled(request, context, () => handle(request, context, sink)),
        };
      }
      // The admission check audits each message, and watches record their own denials.
      case "duplex":
        return route;
    }
  }

  private unary(
    request: object,
    context: CallContext,
    run: () => object | Promise<object>,
  ): object | Promise<object> {
    let response: object | Promise<object>;
    try {
      response = run();
    } catch (error) {
      this.failed(request, context, error);
      throw error;
    }
    if (!(response instanceof Promise)) {
      this.succeeded(request, context);
      return response;
    }
    return response.then(
      (value: object) => {
        this.succeeded(request, context);
        return value;
      },
      (error: unknown) => {
        this.failed(request, context, error);
        throw error;
      },
    );
  }

  private async settled<Value>(
    request: object,
    context: CallContext,
    run: () => Promise<Value>,
  ): Promise<Value> {
    try {
      const value = await run();
      this.succeeded(request, context);
      return value;
    } catch (error) {
      this.failed(request, context, error);
      throw error;
    }
  }

  private succeeded(request: object, context: CallContext): void {
    if (this.table.rule(context.path).isAdministrative(request)) this.write("admin", request, context, "ok");
  }

  private failed(request: object, context: CallContext, error: unknown): void {
    const status = toRpcError(error);
    if (isDenial(status) || isThrottledLogin(context, status))
      this.write("denied", request, context, outcomeOf(status));
    else if (this.table.rule(context.path).isAdministrative(request))
      this.write("admin", request, context, outcomeOf(status));
  }

  private write(
    event: "denied" | "admin",
    request: object,
    context: CallContext,
    outcome: AuditOutcome,
  ): void {
    const { identity, certificateName } = context;
    this.sink?.({
      event,
      user: identity?.user ?? null,
      by: identity?.by ?? null,
      certificate: certificateName,
      method: context.path.replace(/^\//, ""),
      what: this.table.rule(context.path).describe(request),
      outcome,
      peer: context.peer,
      via: context.via,
      traceId: traceIdOf(context.metadata("traceparent")),
    });
  }
}

function isDenial(status: RpcError): boolean {
  const { code } = status;
  return code === RpcCode.permissionDenied || code === RpcCode.unauthenticated || denials.has(status);
}

/** A throttled login suggests password guessing and is recorded. Other rate-limited requests are not. */
function isThrottledLogin({ path }: CallContext, status: RpcError): boolean {
  return status === etcdError("tooManyRequests") && path === authService.methods.authenticate.path;
}

function outcomeOf({ code, message }: RpcError): AuditOutcome {
  return { code, text: message };
}

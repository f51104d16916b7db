/**
 * Maps method paths to handlers, for both gRPC and the JSON gateway.
 */

import type { Method } from "@quorate/etcd-api";
import type { CallContext, DuplexHandler, ServerStreamHandler, UnaryHandler } from "./call.ts";
import type { RpcError } from "./rpc-error.ts";

/** Options of a route. */
export type RouteOptions = {
  /** Calls keep leases, registrations or the member alive, so other traffic must not delay them. Default false. */
  readonly isEssential?: boolean;
  /** Replaces DEADLINE_EXCEEDED and CANCELED as the status of a unary call whose request has arrived. @internal */
  readonly interruptedStatus?: RpcError | undefined;
};

/** A method with its handler. */
export type Route = RouteOptions &
  (
    | { readonly kind: "unary"; readonly method: Method; readonly handle: UnaryHandler<object, object> }
    | {
        readonly kind: "server-stream";
        readonly method: Method;
        readonly handle: ServerStreamHandler<object, object>;
      }
    | { readonly kind: "duplex"; readonly method: Method; readonly handle: DuplexHandler<object, object> }
  );

/**
 * The admission check that runs before a handler sees a request, and for each message of a client stream. It throws
 * RpcError to reject the request.
 */
export type AdmissionCheck = {
  (route: Route, request: object, context: CallContext): void | Promise<void>;
  /** Runs before a large message is decoded, to reject a caller that no message could authorize. */
  readonly beforeDecoding?: (route: Route, context: CallContext) => void | Promise<void>;
};

/** From this size a message is decoded only after its caller has been identified. */
export const largeMessageBytes = 16 * 1024;

/** All routes of a server. */
export class Router {
  private readonly routes = new Map<string, Route>();

  /** Adds a unary method. */
  unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    handle: UnaryHandler<Request, Response>,
    options: RouteOptions = {},
  ): void {
    this.add({
      ...options,
      kind: "unary",
      method: method as unknown as Method,
      handle: handle as unknown as UnaryHandler<object, object>,
    });
  }

  /** Adds a server-streaming method. */
  serverStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    handle: ServerStreamHandler<Request, Response>,
    options: RouteOptions = {},
  ): void {
    this.add({
      ...options,
      kind: "server-stream",
      method: method as unknown as Method,
      handle: handle as unknown as ServerStreamHandler<object, object>,
    });
  }

  /** Adds a bidirectional method. */
  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    handle: DuplexHandler<Request, Response>,
    options: RouteOptions = {},
  ): void {
    this.add({
      ...options,
      kind: "duplex",
      method: method as unknown as Method,
      handle: handle as unknown as DuplexHandler<object, object>,
    });
  }

  /** Returns the route of a path. Without one, the call fails with UNIMPLEMENTED. */
  find(path: string): Route | undefined {
    return this.routes.get(path);
  }

  /** The number of routes. */
  get size(): number {
    return this.routes.size;
  }

  /** All routes. */
  all(): Iterable<Route> {
    return this.routes.values();
  }

  /**
   * Adds a route.
   * @throws Error if its method already has one
   */
  add(route: Route): void {
    if (this.routes.has(route.method.path)) throw new Error(`${route.method.path} has two handlers`);
    this.routes.set(route.method.path, route);
  }
}

/**
 * What all routes of Consul's API share: dispatch, common parameters and response headers. Sockets are handled in
 * `http-listener.ts`.
 */

import { callEnded } from "@quorate/budget";
import { OverloadError } from "@quorate/foundation";
import { MemberError } from "@quorate/member";
import { ClosedPortError, RpcCode, RpcError, toRpcError } from "@quorate/server";
import { StoreError } from "@quorate/store";
import { type BlockingDeps, BlockingQueries } from "./blocking.ts";
import { ConsulRequest, type RequestHead, splitUrl } from "./request.ts";
import { badRequest, ConsulError, type ConsulResponse, textResponse } from "./response.ts";
import { type Found, type Route, Routes } from "./routes.ts";

/** The member's state that every response reports. */
export type Environment = {
  readonly datacenter: string;
  readonly knowsLeader: () => boolean;
  /** Milliseconds since the last contact with the leader; 0 at the leader. */
  readonly lastContactMs: () => number;
  /** Whether anonymous clients may do anything. */
  readonly isOpen: () => boolean;
  /** Why the web page that sent a request is rejected; null: it is not. Default: none is. */
  readonly refusalOfPage?: (head: RequestHead) => string | null;
  /** Why a request is rejected under its host name; null: it is not. Default: none is. */
  readonly refusalOfHost?: (route: Route, request: ConsulRequest) => Promise<string | null>;
  /** Called with the fields of a request body that were ignored. */
  readonly onUnknownFields?: (route: Route, head: RequestHead, fields: readonly string[]) => void;
  /** Called with unexpected errors. */
  readonly report: (path: string, error: unknown) => void;
};

/** The header's names for the consistency of a response. */
const effective = { default: "leader", consistent: "consistent", stale: "stale" } as const;

/** The text that makes clients retry. */
const noLeader = "No cluster leader";

/** Dispatches requests to routes. */
export class Api {
  private readonly routes: Routes;
  private readonly environment: Environment;
  private readonly queries: BlockingQueries;
  /** Whether clients should send their next request to another member. */
  isClosing = false;

  constructor(routes: readonly Route[], environment: Environment, deps: BlockingDeps) {
    this.routes = new Routes(routes);
    this.environment = environment;
    this.queries = new BlockingQueries(deps);
  }

  /** Returns the request's route, for which the body must be read, or a response that needs no body. */
  find(head: RequestHead): Found | ConsulResponse {
    try {
      deny(this.environment.refusalOfPage?.(head));
      return this.routes.find(head.method, splitUrl(head.url).path);
    } catch (error) {
      return this.complete(this.failure(head, error));
    }
  }

  /** Checks the host name and the caller of a request before its body is read. Returns the rejection, or null. */
  async admit({ route, name }: Found, head: RequestHead): Promise<ConsulResponse | null> {
    try {
      const request = new ConsulRequest(head, name, new Uint8Array());
      deny(await this.environment.refusalOfHost?.(route, request));
      await route.admit?.(request);
      return null;
    } catch (error) {
      return this.complete(this.failure(head, error));
    }
  }

  /** Responds to a request. Never throws. */
  async answer({ route, name }: Found, head: RequestHead, body: Uint8Array): Promise<ConsulResponse> {
    try {
      const request = new ConsulRequest(head, name, body);
      this.checkScope(request);
      const { consistency } = request;
      const handled = await route.handle(request);
      if (request.unknownFields.length > 0)
        this.environment.onUnknownFields?.(route, head, request.unknownFields);
      if (!("look" in handled)) return this.complete(handled);
      const answer = await this.queries.answer(request, handled);
      return this.complete(answer, {
        "X-Consul-Effective-Consistency": handled.effective ?? effective[consistency],
        "X-Consul-Query-Backend": "blocking-query",
      });
    } catch (error) {
      return this.complete(this.failure(head, error));
    }
  }

  /** Responds to all blocking queries with the current data, because the listener is about to close. */
  release(): void {
    this.isClosing = true;
    this.queries.release();
  }

  private checkScope(request: ConsulRequest): void {
    const datacenter = request.text("dc") ?? "";
    if (datacenter !== "" && datacenter !== this.environment.datacenter)
      throw new ConsulError(500, "No path to datacenter");
    for (const parameter of ["ns", "partition"]) {
      const value = request.text(parameter) ?? "";
      if (value !== "" && value !== "default")
        throw badRequest(`Invalid query parameter: "${parameter}": only default is supported`);
    }
    if ((request.text("peer") ?? "") !== "")
      throw badRequest('Invalid query parameter: "peer": Quorate does not support cluster peering');
  }

  private complete(answer: ConsulResponse, more: Readonly<Record<string, string>> = {}): ConsulResponse {
    const { knowsLeader, lastContactMs, isOpen } = this.environment;
    return {
      ...answer,
      headers: {
        "X-Consul-Default-ACL-Policy": isOpen() ? "allow" : "deny",
        "X-Consul-KnownLeader": String(knowsLeader()),
        "X-Consul-LastContact": String(Math.round(lastContactMs())),
        ...more,
        ...answer.headers,
      },
    };
  }

  private failure(head: RequestHead, error: unknown): ConsulResponse {
    const { status, message, headers } = this.asConsulError(head, error);
    return textResponse(status, message, headers);
  }

  private asConsulError(head: RequestHead, error: unknown): ConsulError {
    if (error instanceof ConsulError) return error;
    if (error instanceof MemberError) return ofMember(error);
    if (error instanceof OverloadError)
      return new ConsulError(error.code === "busy" ? 429 : 413, error.message);
    if (error === callEnded()) return new ConsulError(500, "the client has disconnected");
    if (error instanceof RpcError) return ofStore(error);
    // A member that is damaged, is stopping or lacks an encryption key has reported that itself.
    const status = error instanceof StoreError ? toRpcError(error) : null;
    if (status !== null && status.code !== RpcCode.unknown) return ofStore(status);
    this.environment.report(splitUrl(head.url).path, error);
    return new ConsulError(500, "this request failed with an internal server error; see the server's log");
  }
}

function deny(refusal: string | null = null): void {
  if (refusal !== null) throw new ConsulError(403, `Permission denied: ${refusal}`);
}

/** Converts a member error, stating whether the request may have taken effect. */
function ofMember({ code, definite, message }: MemberError): ConsulError {
  switch (code) {
    case "too-many-requests":
      return new ConsulError(429, message);
    case "too-large":
      return new ConsulError(413, message);
    case "no-leader":
    case "no-quorum":
    case "isolated":
    case "transferring":
    case "superseded":
    case "timeout":
      return new ConsulError(
        500,
        definite ? noLeader : `${noLeader} responded in time: the request may or may not have taken effect`,
      );
    default:
      return new ConsulError(500, message);
  }
}

/** Translates an etcd error into a Consul error. */
function ofStore(error: RpcError): ConsulError {
  const { code, message } = error;
  if (error instanceof ClosedPortError) return new ConsulError(403, `Permission denied: ${message}`);
  const text = message.replace(/^etcdserver: /, "");
  if (text === "revision of auth store is old")
    return new ConsulError(
      403,
      "ACL not found: users or roles changed after this token was signed; log in again",
    );
  switch (code) {
    case RpcCode.unauthenticated:
      return new ConsulError(403, "ACL not found: the token is not known, or has expired");
    case RpcCode.permissionDenied:
      return new ConsulError(403, "Permission denied: the token's user lacks a permission for this");
    case RpcCode.invalidArgument:
      return /user name is empty/.test(text)
        ? new ConsulError(
            403,
            "Permission denied: authentication is enabled; send NAME:PASSWORD or a token in X-Consul-Token",
          )
        : new ConsulError(/authentication failed/.test(text) ? 403 : 400, text);
    case RpcCode.resourceExhausted:
      return new ConsulError(/space/.test(text) ? 500 : 429, text);
    default:
      return new ConsulError(500, text);
  }
}

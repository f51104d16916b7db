/**
 * The client for the member that served the page: its dashboard routes and etcd's JSON gateway.
 */

import { defaultPrefix } from "@quorate/coordination/key-layout";
import {
  errorMessage,
  preconditionsHeader,
  unknownOutcomeStart,
  unknownOutcomeText,
} from "@quorate/foundation";
import { type ClusterView, portTokenFragment, portTokenHeader } from "../view.ts";

const timeoutMs = 5000;
/** A download may take any time, as long as it does not stall for this long. */
const stallMs = 30_000;
/** The error for a JWT that was issued before users or roles last changed. As in etcd, its status is 400. */
const outdatedToken = "etcdserver: revision of auth store is old";

/** The path under which a proxy serves the member, without a final slash. Empty without a proxy. */
export const pathPrefix: string = /^(.*)\/dashboard\/?$/.exec(location.pathname)?.[1] ?? "";

/** The address of one of the member's paths. */
export function addressOf(path: string): string {
  return location.origin + pathPrefix + path;
}

/** A failed request. `status` is 0 if there was no response. */
export class ApiError extends Error {
  readonly status: number;
  /** Whether the request is known to have had no effect. */
  readonly isRejection: boolean;

  constructor(status: number, message: string, isRejection: boolean = status >= 400 && status < 500) {
    super(message);
    this.name = "ApiError";
    this.status = status;
    this.isRejection = isRejection;
  }
}

/** A change that may have taken effect. After any other error of {@link Api.change}, nothing was changed. */
export class UnknownOutcome extends Error {}

/** What a dialog has shown of the cluster. */
export type Shown = {
  /** The members check these: the ID of the `leader`, and those of the `voters`. */
  readonly members?: Readonly<Record<string, string>>;
  /** Whether the rest is still true. */
  readonly holdsIn?: ((cluster: ClusterView) => boolean) | undefined;
};

/** The gateway's errors with a status from 500 that are certain to have changed nothing. */
const definiteErrors = /^etcdserver: (no leader$|unhealthy cluster|re-configuration failed)/;

/** Sends requests to the member on behalf of one user. */
export class Api {
  /** The value of the header `authorization`; null before a login. */
  readonly authorization: string | null;

  constructor(authorization: string | null) {
    this.authorization = authorization;
  }

  /** Fetches JSON. @throws ApiError */
  async get<Result>(path: string, limitMs: number = timeoutMs): Promise<Result> {
    return this.exchange(path, { method: "GET" }, limitMs);
  }

  /** Posts JSON, and returns the JSON response. @throws ApiError */
  async post<Result>(path: string, body: object, limitMs: number = timeoutMs): Promise<Result> {
    return this.exchange(path, this.json(body), limitMs);
  }

  /**
   * Posts a change, which is rejected if it arrives late, or if the cluster is no longer as `shown`.
   * @throws UnknownOutcome, or another error if nothing was changed
   */
  async change<Result>(
    path: string,
    body: object,
    shown: Shown = {},
    limitMs: number = timeoutMs,
  ): Promise<Result> {
    const cluster = await this.get<ClusterView>("/dashboard/cluster");
    if (shown.holdsIn?.(cluster) === false)
      throw new Error(
        "the cluster has changed, so the effect is no longer as shown; cancel, and choose the action again",
      );
    const preconditions = new URLSearchParams(shown.members);
    preconditions.set("deadline", cluster.deadline);
    const request = this.json(body, { [preconditionsHeader]: preconditions.toString() });
    try {
      return await this.exchange(path, request, limitMs);
    } catch (error) {
      const text = errorMessage(error);
      if (error instanceof ApiError && (error.isRejection || definiteErrors.test(text))) throw error;
      throw new UnknownOutcome(text.startsWith(unknownOutcomeStart) ? text : unknownOutcomeText(text));
    }
  }

  /** Posts JSON, and returns the response as a file. @throws ApiError */
  async download(path: string): Promise<Blob> {
    return this.send(path, this.json({}), stallMs, ({ body }, restartTimer) => {
      const watch = new TransformStream({
        transform(chunk, stream) {
          restartTimer();
          stream.enqueue(chunk);
        },
      });
      return new Response(body?.pipeThrough(watch)).blob();
    });
  }

  private exchange<Result>(path: string, request: RequestInit, limitMs: number): Promise<Result> {
    return this.send(path, request, limitMs, (response) => response.json() as Promise<Result>);
  }

  private json(body: object, more: Readonly<Record<string, string>> = {}): RequestInit {
    return {
      method: "POST",
      headers: { "content-type": "application/json", ...more },
      body: JSON.stringify(body),
    };
  }

  /** The page's only `fetch`. The time limit also covers `read`, which can restart it. */
  private async send<Result>(
    path: string,
    request: RequestInit,
    limitMs: number,
    read: (response: Response, restartTimer: () => void) => Promise<Result>,
  ): Promise<Result> {
    // The gateway takes only tokens.
    if (path.startsWith("/v3/") && this.authorization?.startsWith("Basic ") === true)
      throw new ApiError(
        503,
        "The login is completed when the cluster has a leader. This works from then on.",
        true,
      );
    const headers = new Headers(request.headers);
    if (this.authorization !== null) headers.set("authorization", this.authorization);
    const portToken = sessionStorage.getItem(portTokenHeader);
    if (portToken !== null) headers.set(portTokenHeader, portToken);
    const limit = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    const restartTimer = (): void => {
      clearTimeout(timer);
      timer = setTimeout(() => limit.abort(), limitMs);
    };
    restartTimer();
    try {
      // A client certificate, and the cookie of a login proxy, count as credentials.
      const response = await fetch(addressOf(path), {
        ...request,
        headers,
        signal: limit.signal,
        credentials: "same-origin",
        cache: "no-store",
      });
      if (!response.ok) throw await errorOf(response);
      return await read(response, restartTimer);
    } catch (error) {
      if (error instanceof ApiError) throw error;
      const cause = limit.signal.aborted ? ` within ${limitMs / 1000} s` : `: ${errorMessage(error)}`;
      throw new ApiError(0, `no response from ${location.host}${cause}`);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** A member's errors are JSON or plain text. An error page, or a gateway error without JSON, comes from a proxy. */
async function errorOf(response: Response): Promise<ApiError> {
  const { status, statusText, headers } = response;
  const text = await response.text().catch(() => "");
  const isPage = headers.get("content-type")?.startsWith("text/html") === true;
  const message = (isPage ? "" : errorMessageIn(text)) || `${status} ${statusText}`;
  if (status >= 502 && status <= 504 && !text.startsWith("{"))
    return new ApiError(0, `no response from the member behind ${location.host}: ${message}`);
  // The operator routes, whose errors list reasons, respond with 503 only before they act. A proxy may do so afterwards.
  const isRejection = status < 500 || (status === 503 && text.includes('"reasons":'));
  return new ApiError(message === outdatedToken ? 401 : status, message, isRejection);
}

/** The message for an error of {@link Api.change}. */
export function failureText(error: unknown): string {
  return error instanceof UnknownOutcome ? error.message : `Nothing was changed: ${errorMessage(error)}`;
}

/**
 * Moves the token of `quorate dashboard` from the address to the tab's session storage. Unlike a cookie, that is not shared
 * with other ports. Returns whether the address had a token.
 */
export function takePortToken(): boolean {
  if (!location.hash.startsWith(portTokenFragment)) return false;
  sessionStorage.setItem(portTokenHeader, location.hash.slice(portTokenFragment.length));
  history.replaceState(null, "", location.pathname);
  return true;
}

/** Extracts the error message, which the gateway and the operator routes put in different fields. */
function errorMessageIn(text: string): string {
  try {
    const { message, error, reason, reasons } = JSON.parse(text) as Record<string, unknown>;
    const said = [message, error, reason].find((one) => typeof one === "string" && one !== "");
    return [said, ...(Array.isArray(reasons) ? (reasons as readonly unknown[]) : [])]
      .filter((one) => typeof one === "string")
      .join("; ");
  } catch {
    return text.trim().slice(0, 500);
  }
}

/** The `coordination.prefix` of the member's application, or else the default one. Never rejects. */
export async function readPrefix(api: Api): Promise<string> {
  const found = await api.get<{ readonly prefix?: string }>("/dashboard/coordination").catch(() => null);
  return found?.prefix ?? defaultPrefix;
}

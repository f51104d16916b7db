/**
 * The client for the member that served the page: its dashboard routes and etcd's JSON gateway.
 */

import { defaultPrefix } from "@quorate/client/key-layout";
import { errorMessage } from "@quorate/foundation";
import { portTokenFragment, portTokenHeader } from "../view.ts";

const timeoutMs = 5000;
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

  constructor(status: number, message: string) {
    super(message);
    this.name = "ApiError";
    this.status = status;
  }
}

/** Sends requests to the member on behalf of one user. */
export class Api {
  /** The value of the header `authorization`; null before a login. */
  readonly authorization: string | null;

  constructor(authorization: string | null) {
    this.authorization = authorization;
  }

  /** Fetches JSON. @throws ApiError */
  async get<Result>(path: string, limitMs: number = timeoutMs): Promise<Result> {
    return (await this.send(path, { method: "GET" }, limitMs)).json() as Promise<Result>;
  }

  /** Posts JSON, and returns the JSON response. @throws ApiError */
  async post<Result>(path: string, body: object, limitMs: number = timeoutMs): Promise<Result> {
    return (await this.send(path, this.json(body), limitMs)).json() as Promise<Result>;
  }

  /** Posts JSON, and returns the response as a file. @throws ApiError */
  async download(path: string): Promise<Blob> {
    return (await this.send(path, this.json({}), null)).blob();
  }

  private json(body: object): RequestInit {
    return { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  }

  private async send(
    path: string,
    request: RequestInit,
    limitMs: number | null = timeoutMs,
  ): Promise<Response> {
    // The gateway takes only tokens.
    if (path.startsWith("/v3/") && this.authorization?.startsWith("Basic ") === true)
      throw new ApiError(
        503,
        "The login is completed when the cluster has a leader. This works from then on.",
      );
    const headers = new Headers(request.headers);
    if (this.authorization !== null) headers.set("authorization", this.authorization);
    const portToken = sessionStorage.getItem(portTokenHeader);
    if (portToken !== null) headers.set(portTokenHeader, portToken);
    let response: Response;
    try {
      const signal = limitMs === null ? null : AbortSignal.timeout(limitMs);
      // A client certificate, and the cookie of a login proxy, count as credentials.
      response = await fetch(addressOf(path), {
        ...request,
        headers,
        signal,
        credentials: "same-origin",
        cache: "no-store",
      });
    } catch (error) {
      throw new ApiError(0, `no response from ${location.host}: ${errorMessage(error)}`);
    }
    if (response.ok) return response;
    throw await errorOf(response);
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
  return new ApiError(message === outdatedToken ? 401 : status, message);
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

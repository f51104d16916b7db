/**
 * The client for the member that served the page: its dashboard routes and etcd's JSON gateway.
 */

import { defaultPrefix } from "@quorate/client/key-layout";
import { errorMessage } from "@quorate/foundation";
import { bytesOf, toBase64 } from "./bytes.ts";

const tokenName = "quorate-token";
const timeoutMs = 5000;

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
  /** The value of the `authorization` header: a token that is kept until the tab is closed. */
  private shown = sessionStorage.getItem(tokenName);

  get hasToken(): boolean {
    return this.shown !== null;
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

  /**
   * Obtains a token. Tokens cannot be issued without a leader, which is when an administrator is needed most. The name
   * and password are then sent with each request, and are kept only in this object.
   * @throws ApiError
   */
  async logIn(name: string, password: string): Promise<void> {
    try {
      const { token } = await this.post<{ token: string }>(
        "/v3/auth/authenticate",
        { name, password },
        15_000,
      );
      this.shown = token;
      sessionStorage.setItem(tokenName, token);
    } catch (error) {
      if (!(error instanceof ApiError) || (error.status !== 0 && error.status < 500)) throw error;
      this.shown = `Basic ${toBase64(bytesOf(`${name}:${password}`))}`;
      await this.get("/dashboard/cluster").catch(() => {
        this.shown = null;
        throw error;
      });
    }
  }

  logOut(): void {
    this.shown = null;
    sessionStorage.removeItem(tokenName);
  }

  private json(body: object): RequestInit {
    return { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
  }

  private async send(
    path: string,
    request: RequestInit,
    limitMs: number | null = timeoutMs,
  ): Promise<Response> {
    const headers = new Headers(request.headers);
    if (this.shown !== null) headers.set("authorization", this.shown);
    let response: Response;
    try {
      const signal = limitMs === null ? null : AbortSignal.timeout(limitMs);
      // A client certificate, and the cookie of a login proxy, count as credentials.
      response = await fetch(path, {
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
    const text = await response.text().catch(() => "");
    throw new ApiError(response.status, errorMessageIn(text) || `${response.status} ${response.statusText}`);
  }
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

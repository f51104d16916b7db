/**
 * The login of one browser tab: obtains its token, and has the cluster end that token after a logout.
 *
 * Both need a leader, and the page matters most when there is none. So each is retried until it succeeds.
 */

import { errorMessage } from "@quorate/foundation";
import { Api, ApiError, pathPrefix } from "./api.ts";
import { bytesOf, toBase64 } from "./bytes.ts";

/** The clusters behind one proxy share an origin, and so its storage. */
const tokenName = `quorate-token${pathPrefix}`;
/** The tokens that the cluster has yet to end, separated by spaces. */
const endingName = `quorate-ending${pathPrefix}`;
/** Longer than a member waits for a leader. */
const limitMs = 15_000;

type Credentials = { readonly name: string; readonly password: string };

/** The login of one tab. */
export class Session {
  /** Sends requests as the current user. Every login and logout replaces it. */
  api: Api = new Api(sessionStorage.getItem(tokenName));
  /** Whether the page needs a login. */
  isLoggedOut = false;
  /** What the user must know about a logout; empty if there is nothing. */
  notice = "";
  /** Whether the user has closed the notice of the latest logout, or has logged in since. */
  isNoticeDismissed = false;
  /** A login without a token yet. It is kept only in this object. */
  private waiting: Credentials | null = null;
  private isExchanging = false;
  private isEnding = false;
  private readonly redraw: () => void;
  private readonly onChange: () => void;

  /** `onChange` is called when {@link api} has been replaced. */
  constructor(redraw: () => void, onChange: () => void) {
    this.redraw = redraw;
    this.onChange = onChange;
  }

  /**
   * Obtains a token. Without a leader, an administrator's name and password are sent with each request until there is one.
   * @throws ApiError
   */
  async logIn(name: string, password: string): Promise<void> {
    try {
      this.useToken(await authenticate({ name, password }));
    } catch (error) {
      if (!isTemporary(error)) throw error;
      const api = new Api(`Basic ${toBase64(bytesOf(`${name}:${password}`))}`);
      await api.get("/dashboard/cluster").catch(() => {
        throw error;
      });
      this.use(api, { name, password });
    }
  }

  /** Forgets the login at once. A token that this member has rejected is ended too, because the others may still accept it. */
  logOut(): void {
    const token = sessionStorage.getItem(tokenName);
    sessionStorage.removeItem(tokenName);
    if (token !== null) this.end(token);
    this.use(new Api(null), null);
  }

  /** Retries what is unfinished. */
  poll(): void {
    if (this.waiting !== null && !this.isExchanging) void this.exchange(this.waiting);
    if (!this.isEnding) void this.endAll();
  }

  private use(api: Api, waiting: Credentials | null): void {
    this.api = api;
    this.waiting = waiting;
    this.isLoggedOut = api.authorization === null;
    if (tokensToEnd().length === 0) this.notice = "";
    if (!this.isLoggedOut) this.isNoticeDismissed = true;
    this.onChange();
  }

  private useToken(token: string): void {
    sessionStorage.setItem(tokenName, token);
    this.use(new Api(token), null);
  }

  private async exchange(credentials: Credentials): Promise<void> {
    this.isExchanging = true;
    try {
      const token = await authenticate(credentials);
      if (this.waiting === credentials) this.useToken(token);
      else this.end(token);
    } catch (error) {
      if (this.waiting === credentials && !isTemporary(error)) this.logOut();
    }
    this.isExchanging = false;
  }

  private end(token: string): void {
    sessionStorage.setItem(endingName, [...tokensToEnd(), token].join(" "));
    this.isNoticeDismissed = false;
    this.notice = "Ending the login on the cluster…";
    if (!this.isEnding) void this.endAll();
  }

  private async endAll(): Promise<void> {
    this.isEnding = true;
    try {
      for (let [token] = tokensToEnd(); token !== undefined; [token] = tokensToEnd()) {
        await endToken(token);
        sessionStorage.setItem(endingName, tokensToEnd().slice(1).join(" "));
        this.notice = "";
      }
    } catch (error) {
      this.notice = `The login could not be ended on the cluster, so its token may still be valid (${errorMessage(error)}). This tab keeps trying while it is open.`;
    }
    this.isEnding = false;
    this.redraw();
  }
}

async function authenticate(credentials: Credentials): Promise<string> {
  return (await new Api(null).post<{ token: string }>("/v3/auth/authenticate", credentials, limitMs)).token;
}

/** @throws ApiError */
async function endToken(token: string): Promise<void> {
  try {
    await new Api(token).post("/dashboard/logout", {}, limitMs);
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) return;
    throw error;
  }
}

function tokensToEnd(): readonly string[] {
  return sessionStorage.getItem(endingName)?.match(/\S+/g) ?? [];
}

/** Whether the member, or its quorum, is unavailable or busy. */
function isTemporary(error: unknown): boolean {
  return error instanceof ApiError && (error.status === 0 || error.status === 429 || error.status >= 500);
}

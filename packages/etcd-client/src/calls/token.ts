/**
 * Authentication: one token for all calls of a client, fetched on first use and again when a server rejects it. Also
 * keeps secrets out of logs.
 */

import { ClientError } from "../client-error.ts";

/**
 * Hides fields from `console.log` and JSON. For passwords, keys and tokens, because logging a client, lease or watch
 * also logs the objects that it refers to.
 */
export function conceal(object: object, ...names: readonly string[]): void {
  for (const name of names) Object.defineProperty(object, name, { enumerable: false });
}

/** The token of one user. */
export class TokenSource {
  private readonly authenticate: () => Promise<string>;
  /** The token, or the attempt to get one. Null: none is at hand. */
  private token: Promise<string> | null = null;
  /** Whether a login is in progress. */
  isFetching = false;

  /** `authenticate` requests a token from a server; throws ClientError. */
  constructor(authenticate: () => Promise<string>) {
    this.authenticate = authenticate;
    conceal(this, "token");
  }

  /** The token; empty if the cluster requires none. Concurrent callers share one attempt. Throws ClientError. */
  get(): Promise<string> {
    if (this.token === null || !this.isFetching) return (this.token ??= this.fetch());
    // The attempt began before this call, perhaps before the user was added or the password was changed.
    return this.token.catch((error: unknown) => {
      if (!(error instanceof ClientError && error.serverText.includes("authentication failed"))) throw error;
      return (this.token ??= this.fetch());
    });
  }

  /** A server rejected the token. The next {@link get} fetches another, unless that has already happened. */
  async refuse(refused: string): Promise<void> {
    const current = this.token;
    if (current === null || this.isFetching) return;
    const token = await current.catch(() => refused);
    if (token === refused && this.token === current) this.token = null;
  }

  private async fetch(): Promise<string> {
    this.isFetching = true;
    try {
      return await this.authenticate();
    } catch (error) {
      // A cluster without authentication serves every client. If it is enabled later, calls are rejected and the client
      // logs in again.
      if (error instanceof ClientError && error.serverText.includes("authentication is not enabled"))
        return "";
      this.token = null;
      throw error;
    } finally {
      this.isFetching = false;
    }
  }
}

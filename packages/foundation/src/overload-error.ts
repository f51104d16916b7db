/**
 * The error of a request that a member's budget rejects.
 */

/** The request had no effect. The message names the limit and the remedy. */
export class OverloadError extends Error {
  /** `busy`: a later attempt may succeed. `too-large`: it will not. */
  readonly code: "busy" | "too-large";

  constructor(code: OverloadError["code"], reason: string) {
    // Clients recognize these two beginnings.
    super(`${code === "busy" ? "too many requests" : "response would be too large"}: ${reason}`);
    this.name = "OverloadError";
    this.code = code;
  }
}

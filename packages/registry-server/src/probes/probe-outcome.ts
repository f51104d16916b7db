/**
 * The outcome and error types that all health checks share.
 */

import type { Health } from "@quorate/registry";

/** An instance's response to a health check. */
export type ProbeOutcome = {
  readonly status: Health;
  /** A short summary that is stable between checks. */
  readonly said: string;
  /** The start of the response body. May be empty. */
  readonly answer: string;
};

/** A check that was not run, or whose response is malformed. The instance does not count as silent. */
export class ProbeError extends Error {
  override readonly name = "ProbeError";
}

/** The User-Agent of health checks. */
export const userAgent = "Quorate Health Check";

/**
 * What the members, the command line and the dashboard agree on about an operator's action.
 */

/** The HTTP header, or gRPC metadata, with the preconditions of an action. */
export const preconditionsHeader = "quorate-preconditions";

/** How long an action may take to reach the member that carries it out. */
export const actionLifetimeMs = 10_000;

/** Starts {@link unknownOutcomeText}. */
export const unknownOutcomeStart = "The outcome is unknown";

/** The message for an action that may have taken effect. */
export function unknownOutcomeText(cause: string): string {
  return `${unknownOutcomeStart}: ${cause}. If a member has started the request, it can still take effect, even much later when a majority returns. Otherwise it expires ${actionLifetimeMs / 1000} s after sending. Check the result before you try again.`;
}

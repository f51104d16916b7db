/**
 * Bounds a wait of the shutdown.
 */

/** Settles with the work, or resolves after `timeoutMs`. Leaves no timer behind. */
export async function waitAtMost(work: Promise<unknown> | undefined, timeoutMs: number): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, timeoutMs);
  await Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

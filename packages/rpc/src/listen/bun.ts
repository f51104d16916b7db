/**
 * What listeners do differently under Bun.
 */

/** Bun's version; null on Node. */
export const bunVersion: string | null = process.versions["bun"] ?? null;

/** @throws Error if this is a release of Bun on which listeners are not known to work */
export function checkBunVersion(version = bunVersion): void {
  if (version === null) return;
  const [major = 0, minor = 0] = version.split(".").map(Number);
  if (major > 1 || (major === 1 && minor >= 5)) return;
  throw new Error(
    `a server needs Bun 1.5 or newer to serve gRPC and HTTP on one port; this is Bun ${version}. Upgrade it, or use Node`,
  );
}

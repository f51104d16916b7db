/**
 * Identifies the build. It is null in a checkout; the package's build replaces this module.
 */

/** What was built, and from which commit. */
export type PackagedBuild = { readonly version: string; readonly commit: string | null };

/** Null in a checkout. */
export const packagedBuild: PackagedBuild | null = null;

/**
 * Metadata that Quorate's clients add to etcd's calls, and that etcd ignores.
 */

/**
 * The metadata with which a client asks that a compaction keeps this many of the latest revisions, even if the request names a later one.
 * Only the store knows which revisions it has skipped.
 * @internal
 */
export const keptRevisionsMetadata = "quorate-kept-revisions";

/**
 * The metadata in which `AuthEnable` carries root's password, in the form of HTTP Basic authentication. etcd would take an `authorization`
 * for an invalid token.
 * @internal
 */
export const rootLoginMetadata = "quorate-root-login";

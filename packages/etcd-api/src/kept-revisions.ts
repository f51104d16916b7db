/**
 * The metadata with which a client asks that a compaction keeps this many of the latest revisions, even if the request names a later one.
 * Only the store knows which revisions it has skipped. etcd ignores it.
 * @internal
 */
export const keptRevisionsMetadata = "quorate-kept-revisions";

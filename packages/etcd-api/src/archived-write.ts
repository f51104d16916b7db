/**
 * The metadata with which a client asks that a transaction is acknowledged only once it is archived, if it succeeds. Its value is `true`.
 * etcd ignores it, and so does a member without automatic recovery.
 */
export const archivedWriteMetadata = "quorate-archived-write";

/**
 * An extension of the watch stream. A client that sends this metadata gets, under this watch ID, the revision up to which all its watches
 * are current. A watch of quiet keys can then resume after a compaction. Other servers ignore the metadata.
 * @internal
 */
export const watchPosition = { metadata: "quorate-watch-position", watchId: -2n } as const;

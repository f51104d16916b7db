/**
 * The interface of `@quorate/archive`. See README.md.
 */

export { ArchiveError } from "./archive-error.ts";
export type { Bucket, StoredObject } from "./buckets/bucket.ts";
export { probeBucket } from "./buckets/probe.ts";
export type { Moment } from "./format/records.ts";
export { MemberArchive } from "./member-archive.ts";
export { ArchiveReader, type ArchiveStatus } from "./reader/archive-reader.ts";
export type { Target } from "./reader/catalog.ts";
export type { Replayed, ReplayOptions } from "./reader/replay.ts";
export type { Restored } from "./reader/restore.ts";
export type { ArchiveAccess, ArchiveSettings } from "./settings.ts";
export type { Archiver } from "./writer/archiver.ts";

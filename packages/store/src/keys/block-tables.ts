/**
 * The tables that hold the version log and the key index of one generation.
 */

import type { WriteBuffer } from "../backend/write-buffer.ts";
import { CachedBlocks } from "../blocks/cached-blocks.ts";
import { NumberedRecords } from "../blocks/numbered-records.ts";
import { Table } from "./key-layout.ts";
import { LinkCache } from "./link-cache.ts";
import type { StorageTuning } from "./storage-tuning.ts";

export type BlockTables = {
  readonly header: NumberedRecords;
  readonly indexPages: NumberedRecords;
  readonly indexBlocks: CachedBlocks;
  readonly versionPages: NumberedRecords;
  readonly versionBlocks: CachedBlocks;
  readonly links: LinkCache;
  readonly values: NumberedRecords;
};

export function blockTables(
  buffer: WriteBuffer,
  generation: number,
  { cachedBlocks }: StorageTuning,
): BlockTables {
  const records = (table: Table): NumberedRecords => new NumberedRecords(buffer, generation, table);
  return {
    header: records(Table.header),
    indexPages: records(Table.indexPages),
    indexBlocks: new CachedBlocks(records(Table.indexBlocks), cachedBlocks),
    versionPages: records(Table.versionPages),
    versionBlocks: new CachedBlocks(records(Table.versionBlocks), Math.ceil(cachedBlocks / 8)),
    links: new LinkCache(cachedBlocks * 8),
    values: records(Table.values),
  };
}

/** The tables whose next ID is stored in the header, in that order. */
export function numberedTables(tables: BlockTables): readonly { nextId: number }[] {
  return [tables.indexPages, tables.indexBlocks, tables.versionPages, tables.versionBlocks];
}

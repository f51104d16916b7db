/**
 * Recognizes the keys of `cluster.shards`, which an import leaves out. They describe the source's processes, and a copy would keep shards
 * from the target's, which write their own. Each key is known by its value too, so any `coordination.prefix` works.
 */

import { readHold, readPlan, readProcess } from "@quorate/coordination/shard-layout";
import type { ExportRecord } from "./export-format.ts";

const folder = Buffer.from("/shards/");
const shardKey = /\/shards\/[^/]+\/(?:(plan)$|(process)\/[^/]+$|held\/(?:hash|key)\/)/;

/** Whether the record is a plan, a process or a hold of shards. */
export function isShardRecord({ key, value }: ExportRecord): boolean {
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  const match = bytes.includes(folder) ? shardKey.exec(bytes.toString("latin1")) : null;
  if (match === null) return false;
  const [, plan, process] = match;
  const text = new TextDecoder().decode(value);
  if (plan !== undefined) return readPlan(text) !== null;
  if (process !== undefined) return readProcess(text) !== null;
  const hold = readHold(text);
  return hold.process !== "" && hold.serial > 0;
}

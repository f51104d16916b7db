/**
 * Finds the primitives among the keys of an import, under any `coordination.prefix`. It goes by the keys' names, so it works for the
 * exports of every release, and for encrypted values. An application's own keys may have such names too.
 */

import { defaultPrefix } from "@quorate/coordination/key-layout";
import type { ExportRecord } from "./export-format.ts";

const layouts = [
  /(?<schedule>(?:stored-)?schedule\/[^/]+\/(?:state$|removed$|candidate\/|run\/)|finished-schedule\/[^/]*$)/,
  /(?<counter>counter\/[^/]+$)/,
  /counter\/\/(?:floor$|raised\/)/,
  /(?:singleton|semaphore|map)\/[^/]+\/./,
  /machine\/[^/]+\/(?:head$|pass$|tip$|(?:changes|checkpoint|log|running|turn)\/)/,
  /rate-limit\/[^/]+\/\d+-\d+\//,
  /shards\/[^/]+\/(?:plan$|process\/|held\/)/,
];
const primitiveKey = new RegExp(`^(?<prefix>.*?/)(?:${layouts.map(({ source }) => source).join("|")})`, "s");
/** Bounds the memory for an application that has such names under each of its records. */
const prefixesMax = 10_000;

/** Collects what keys in any order show of primitives. */
export class PrimitiveFinder {
  /** The first key of a primitive; null if there is none. */
  example: Uint8Array | null = null;
  private hasSchedules = false;
  /** With one character for each byte. A counter's key alone does not count, because it is just a name with an integer. */
  private readonly prefixes = new Set([defaultPrefix]);

  note({ key }: ExportRecord): void {
    const { prefix, schedule, counter } = primitiveKey.exec(keyText(key))?.groups ?? {};
    if (prefix === undefined) return;
    this.example ??= key.slice();
    this.hasSchedules ||= schedule !== undefined;
    if (counter === undefined && this.prefixes.size < prefixesMax) this.prefixes.add(prefix);
  }

  /** Whether this is the default prefix, or one with more than counters. */
  isCoordinationPrefix(prefix: string): boolean {
    return this.prefixes.has(prefix);
  }

  /** Whether the source may have run slots under `range`, the prefix of all its keys. It may have got its first schedule later. */
  mayHaveSlots(range: Uint8Array): boolean {
    const start = keyText(range);
    return this.hasSchedules || this.prefixes.values().some((prefix) => prefix.startsWith(start));
  }
}

/** One character for each byte. */
export function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}

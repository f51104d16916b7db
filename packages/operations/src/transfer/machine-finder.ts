/**
 * Finds the shared machines among the keys of an export or an import, because a machine is only usable if it is copied as a whole. It
 * goes by the keys' names, so encrypted values make no difference.
 */

import { unescapeName } from "@quorate/coordination/key-layout";
import { machineKeys } from "@quorate/coordination/machine-layout";
import { quote } from "../text.ts";
import type { ExportRecord } from "./export-format.ts";

/** A machine among the keys. */
export type FoundMachine = {
  /** Of its keys, with one character for each byte. */
  readonly prefix: string;
  /** "the machine NAME". */
  readonly subject: string;
  /** Its head, and its tip if it has one. */
  readonly ends: readonly ExportRecord[];
  /** Whether it has format 1 and has run a command. Its log's order and length are then revisions and versions, which no import keeps. */
  readonly needsRevisions: boolean;
};

type Seen = { head?: ExportRecord; tip?: ExportRecord; hasChunk?: true; hasEpochs?: true };

const folder = Buffer.from("/machine/");
const machineKey = /^(.*\/machine\/[^/]+\/)(head$|pass$|tip$|(?:changes|checkpoint|log|running|turn)\/.*)/s;
/** Only format 1 has a folder for each epoch of its log, and checkpoints after epoch 0. */
const epochKey = /^(?:log\/\d{10}\/|checkpoint\/(?!0{10})\d{10}-)/;

/** Collects the machines of keys in any order. */
export class MachineFinder {
  private readonly seen = new Map<string, Seen>();

  note(record: ExportRecord): void {
    const parts = splitMachineKey(record.key);
    if (parts === null) return;
    const [prefix, rest] = parts;
    const seen = this.seen.getOrInsertComputed(prefix, () => ({}));
    if (rest === machineKeys.head || rest === machineKeys.tip) seen[rest] = record;
    if (/^checkpoint\/\d{10}-/.test(rest)) seen.hasChunk = true;
    if (epochKey.test(rest)) seen.hasEpochs = true;
  }

  machines(): FoundMachine[] {
    return [...this.seen].flatMap(([prefix, { head, tip, hasChunk, hasEpochs }]) => {
      if (head === undefined || hasChunk !== true) return [];
      const name = unescapeName(Buffer.from(prefix.split("/").at(-2) ?? "", "latin1").toString());
      const ends = tip === undefined ? [head] : [head, tip];
      const needsRevisions = hasEpochs === true && tip !== undefined;
      return [{ prefix, subject: `the machine ${quote(name)}`, ends, needsRevisions }];
    });
  }
}

/** The prefix of the machine to which a key would belong, and the rest; null if it is no machine's. */
export function splitMachineKey(key: Uint8Array): readonly [prefix: string, rest: string] | null {
  if (!hasFolder(key)) return null;
  const match = machineKey.exec(Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1"));
  return match && [match[1] ?? "", match[2] ?? ""];
}

/** Runs for every key, and a call of `Buffer`'s own search costs more than this loop. */
function hasFolder(key: Uint8Array): boolean {
  for (let start = 0; start + folder.length <= key.length; start++) {
    let at = 0;
    while (at < folder.length && key[start + at] === folder[at]) at++;
    if (at === folder.length) return true;
  }
  return false;
}

/** Why a machine with `needsRevisions` cannot be imported, and the remedy. */
export function formatProblem({ subject }: FoundMachine): string {
  return `${subject} has the format of Quorate 0.7.0, which cannot be imported; convert it with quorate machine activate and export again, or copy the whole cluster with quorate snapshot restore or quorate archive restore --data-dir`;
}

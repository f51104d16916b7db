/**
 * Keeps a counter from reserving numbers that a restore or recovery has lost. The conditions are part of the batch's transaction, so the
 * store decides, even for a process that knows nothing of the restore. One of three grounds must hold:
 *
 * | ground | the batch is safe because |
 * |---|---|
 * | `intact` | the store has lost no batches. |
 * | `raised` | `raise` has written its key since the latest loss |
 * | `floor` | the restored data lack the counter, and the floor was written since the latest loss |
 *
 * No ground holds while the counter has the mark of an import, whose source may have reserved more numbers.
 *
 * Migration: in data that release 0.7.0 has restored, `intact` holds once anything has written the counter.
 */

import { type Compare, lostBatchesOperand, lostRevisionOperand } from "@quorate/etcd-api";
import type { Caller } from "@quorate/etcd-client/caller";
import { ClientError } from "@quorate/etcd-client/error";
import { get } from "@quorate/etcd-client/kv";
import { compare } from "@quorate/etcd-client/txn";
import { shellWord } from "@quorate/foundation";
import { counterFloorKey, counterImportKey, counterRaiseKey, defaultPrefix } from "./key-layout.ts";

const grounds = ["intact", "raised", "floor"] as const;
export type Ground = (typeof grounds)[number];

/** The conditions of a batch, and the number above which it begins. */
export type BatchTerms = { readonly conditions: readonly Compare[]; readonly floor: number };

export const noFloor = Number.MIN_SAFE_INTEGER;

/** The guard of one counter. */
export class BatchGuard {
  readonly raiseKey: string;
  readonly importKey: string;
  private readonly caller: Caller;
  private readonly prefix: string;
  private readonly name: string;
  private readonly key: string;
  /** The ground that has held last. */
  private latest: Ground = "intact";

  constructor(caller: Caller, prefix: string, name: string, key: string) {
    this.caller = caller;
    this.prefix = prefix;
    this.name = name;
    this.key = key;
    this.raiseKey = counterRaiseKey(this.prefix, name);
    this.importKey = counterImportKey(this.prefix, name);
  }

  /** The grounds, in the order in which to try them. */
  listGrounds(): Ground[] {
    return [this.latest, ...grounds.filter((one) => one !== this.latest)];
  }

  noteHeld(ground: Ground): void {
    this.latest = ground;
  }

  /** `exists`: whether the transaction expects the counter's key. Null if the ground cannot hold. Throws ClientError. */
  async termsOf(ground: Ground, exists: boolean): Promise<BatchTerms | null> {
    const terms = await this.lossTermsOf(ground, exists);
    return terms && { ...terms, conditions: [...terms.conditions, compare.missing(this.importKey)] };
  }

  private async lossTermsOf(ground: Ground, exists: boolean): Promise<BatchTerms | null> {
    const { key } = this;
    if (ground === "raised") return { conditions: [writtenSinceLoss(this.raiseKey)], floor: noFloor };
    if (ground === "intact") {
      const intact = compare.modRevision(key).greaterThan(lostBatchesOperand);
      return { conditions: exists ? [intact, writtenSinceLoss(key)] : [intact], floor: noFloor };
    }
    const floorKey = counterFloorKey(this.prefix);
    const text = (await get(this.caller, floorKey, {}))?.text() ?? "";
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(Number(text))) return null;
    const conditions = [
      ...(exists ? [compare.createRevision(key).greaterThan(lostRevisionOperand)] : []),
      writtenSinceLoss(floorKey),
      compare.value(floorKey).equals(text),
    ];
    return { conditions, floor: Number(text) };
  }

  /** The error of a batch for which no ground holds. `value` is null for a counter that does not exist. */
  rejection(value: number | null): ClientError {
    const { name, prefix } = this;
    const state = value === null ? "does not exist" : `is at ${value}`;
    const text = `counter "${name}" ${state}, but the store may have lost writes in a restore or recovery, or an import has written the counter, so next() could repeat numbers`;
    const flag = prefix === defaultPrefix ? "" : ` --prefix ${shellWord(prefix)}`;
    const remedy = `raise the counter above every number in use, once: counter(${JSON.stringify(name)}).raise(NUMBER). To give a floor to all counters that the restored data lack, new ones included, run: quorate counter raise --missing NUMBER${flag}`;
    return new ClientError("failed-precondition", text, { remedy });
  }
}

function writtenSinceLoss(key: string): Compare {
  return compare.modRevision(key).greaterThan(lostRevisionOperand);
}

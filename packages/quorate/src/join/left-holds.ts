/**
 * Frees the locks and singletons of a crashed process when its successor starts after a full stop. A new store would not have them, so
 * a resumed one must not make the application wait for their TTL. While the cluster has kept running, the TTL holds.
 */

import type { Client } from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import type { LeftHolds } from "./messages.ts";

const recordAfterMs = 100;
/** Further keys expire. */
const keysMax = 1024;

/** Records a client's queue keys shortly after it has stored a new one. */
export class HoldRecorder {
  private readonly save: (holds: LeftHolds) => void;
  private keys: Iterable<{ readonly key: Uint8Array; readonly createRevision: number }> = [];
  private cancelTimer: (() => void) | null = null;

  constructor(save: (holds: LeftHolds) => void) {
    this.save = save;
  }

  /** `keys` is read when the record is made. */
  note(keys: HoldRecorder["keys"]): void {
    this.keys = keys;
    this.cancelTimer ??= systemClock.setTimer(() => this.flush(), recordAfterMs);
  }

  flush(): void {
    if (this.cancelTimer === null) return;
    this.cancelTimer();
    this.cancelTimer = null;
    const keys = [...this.keys].slice(0, keysMax);
    this.save(keys.map(({ key, createRevision }) => [Buffer.from(key).toString("base64"), createRevision]));
  }
}

/**
 * Deletes the keys if the cluster has begun again since they were recorded. Only then is its revision ahead of that time, in
 * microseconds. Never rejects: what is not deleted expires.
 */
export async function freeLeftHolds(client: Client, holds: LeftHolds, recordedAtMs: number): Promise<void> {
  const options = { timeoutMs: 1000 };
  await Promise.allSettled(
    holds.map(async ([text, createRevision]) => {
      const key = Buffer.from(text, "base64");
      const { revision, keyValues } = await client.range({ key }, options);
      if (revision > recordedAtMs * 1000 && keyValues[0]?.createRevision === createRevision)
        await client.delete(key, options);
    }),
  );
}

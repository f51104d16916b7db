/**
 * Frees the locks, singletons and runs of a crashed process when its successor starts after a full stop. A new store would not have them, so
 * a resumed one must not make the application wait for their TTL. While the cluster has kept running, the TTL holds.
 */

import type { Client } from "@quorate/client";
import type { onHold } from "@quorate/client/embedded";
import { systemClock } from "@quorate/foundation/system-clock";
import type { LeftHolds } from "../protocol/messages.ts";

const recordAfterMs = 100;
/** Further keys expire. */
const keysMax = 1024;

type ReadHolds = Parameters<Parameters<typeof onHold>[1]>[0];

/** Records a client's holds shortly after it has gained one. */
export class HoldRecorder {
  private readonly save: (holds: LeftHolds) => void;
  private read: ReadHolds = () => ({ keys: [], leases: [] });
  private cancelTimer: (() => void) | null = null;

  constructor(save: (holds: LeftHolds) => void) {
    this.save = save;
  }

  /** `read` is called when the record is made. */
  note(read: ReadHolds): void {
    this.read = read;
    this.cancelTimer ??= systemClock.setTimer(() => this.flush(), recordAfterMs);
  }

  flush(): void {
    if (this.cancelTimer === null) return;
    this.cancelTimer();
    this.cancelTimer = null;
    const { keys, leases } = this.read();
    this.save([
      ...leases.map((id) => [String(id)] as const),
      ...keys
        .slice(0, keysMax)
        .map(({ key, createRevision }) => [Buffer.from(key).toString("base64"), createRevision] as const),
    ]);
  }
}

/**
 * Deletes the keys and leases if the cluster has begun again since they were recorded. Only then is its revision ahead of that time, in
 * microseconds. Never rejects: what is not deleted expires.
 */
export async function freeLeftHolds(client: Client, holds: LeftHolds, recordedAtMs: number): Promise<void> {
  const options = { timeoutMs: 1000 };
  await Promise.allSettled(
    holds.map(async ([text, createRevision]) => {
      const key =
        createRevision === undefined ? client.coordination.prefix || "/" : Buffer.from(text, "base64");
      const { revision, keyValues } = await client.range({ key }, options);
      if (revision <= recordedAtMs * 1000) return;
      if (createRevision === undefined) await client.revokeLease(BigInt(text), options);
      else if (keyValues[0]?.createRevision === createRevision) await client.delete(key, options);
    }),
  );
}

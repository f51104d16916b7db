/**
 * Follows all keys below a prefix in this member's own copy of the store: each as it is, and then every change.
 *
 * The mirror reads the store directly, whatever the state of the cluster. A member that could not read its namespaces, under an alarm
 * or without a leader, would treat the consistent ones as always available.
 */

import { pause } from "@quorate/foundation";
import { definiteError, type MemberClock, nextIteration } from "@quorate/member";
import { EventType, type KeyValue, prefixEnd, rangeRequest, successorOf } from "@quorate/store";
import type { OpenWatch, StoreMember } from "@quorate/store-member";

/** Receives a key's current value, or null if it was deleted. */
export type KeyListener = (key: string, kv: KeyValue | null) => void;

const retryMs = 200;
/** How long a caller waits for a mirror that is behind. */
const catchUpMs = 3_000;
/** Keys and bytes that are read in one event-loop iteration. */
const pageKeysMax = 1_000;
const pageBytesMax = 1024 * 1024;

/** The keys below one prefix. */
export class KeyMirror {
  private readonly storeMember: StoreMember;
  private readonly clock: MemberClock;
  private readonly prefix: Uint8Array;
  private readonly listener: KeyListener;
  private readonly known = new Set<string>();
  private watch: OpenWatch | null = null;
  private loadedRevision = 0;
  private isStopped = false;

  /** Reports the first page of keys before it returns. Keys must be text. */
  constructor(storeMember: StoreMember, clock: MemberClock, prefix: string, listener: KeyListener) {
    this.storeMember = storeMember;
    this.clock = clock;
    this.prefix = Buffer.from(prefix);
    this.listener = listener;
    void this.load();
  }

  /** Stops the mirror, and reports every key as deleted. */
  stop(): void {
    this.isStopped = true;
    this.watch?.cancel();
    for (const key of this.known) this.listener(key, null);
    this.known.clear();
  }

  /** Resolves when the listener has every change that the store has applied. @throws MemberError `timeout` */
  async caughtUp(): Promise<void> {
    const { revision } = this.storeMember.store;
    const endMs = this.clock.now() + catchUpMs;
    while (!this.isStopped) {
      this.poll();
      // A watch reports no progress before its first revision exists.
      if (this.watch !== null && (this.watch.progress() ?? this.loadedRevision) >= revision) return;
      if (this.clock.now() >= endMs)
        throw definiteError(
          "timeout",
          `this member has not loaded the keys below ${textOf(this.prefix)} yet`,
        );
      await pause(this.clock, 5);
    }
  }

  /** Loads all keys and watches them from there on. Repeats until that succeeds. */
  private async load(): Promise<void> {
    // A compaction or a snapshot can overtake the pages, and a value may lack its encryption key.
    const isLoaded = await this.tryLoad().catch(() => false);
    if (!isLoaded && !this.isStopped) this.clock.setTimer(() => void this.load(), retryMs);
  }

  private async tryLoad(): Promise<boolean> {
    const { store } = this.storeMember;
    const { revision } = store;
    const range = { key: this.prefix, rangeEnd: prefixEnd(this.prefix) ?? Uint8Array.of(0) };
    const missing = new Set(this.known);
    for (let key = range.key; ; await nextIteration(this.clock)) {
      if (this.isStopped) return false;
      const request = rangeRequest({ ...range, key, revision, limit: pageKeysMax });
      const page = store.range(request, { bytesMax: pageBytesMax, ignoresAlarm: true });
      if (!page.ok) return false;
      const { kvs, more } = page.response;
      for (const kv of kvs) {
        missing.delete(textOf(kv.key));
        this.take(textOf(kv.key), kv);
      }
      const last = kvs.at(-1);
      if (!more || last === undefined) break;
      key = successorOf(last.key);
    }
    for (const key of missing) this.take(key, null);
    const request = { ...range, startRevision: revision + 1, prevKv: false, noPut: false, noDelete: false };
    this.loadedRevision = revision;
    this.watch = this.storeMember.watch(request, () => this.poll(), "server");
    this.poll();
    return true;
  }

  /** Passes the pending changes to the listener now, instead of in the next event-loop iteration. */
  poll(): void {
    for (let batch = this.watch?.poll() ?? null; batch !== null; batch = this.watch?.poll() ?? null) {
      if (batch.kind === "canceled") {
        this.watch = null;
        void this.load();
        return;
      }
      for (const { events } of batch.groups) {
        for (const { type, kv } of events) this.take(textOf(kv.key), type === EventType.put ? kv : null);
      }
    }
  }

  private take(key: string, kv: KeyValue | null): void {
    if (kv === null) this.known.delete(key);
    else this.known.add(key);
    this.listener(key, kv);
  }
}

/** Bytes as text. Keys that are none are shown with replacement characters, which no key of ours has. */
export function textOf(bytes: Uint8Array): string {
  return utf8.decode(bytes);
}

const utf8 = new TextDecoder();

/**
 * Follows all keys below a prefix in this member's own copy of the store: each as it is, and then every change.
 */

import { type MemberClock, ownTurn } from "@quorate/member";
import { EventType, type KeyValue, prefixEnd, rangeRequest, systemPrincipal } from "@quorate/store";
import type { StoreMember } from "../store-member.ts";
import type { OpenWatch } from "../watch-pump.ts";

/** Takes a key as it is now; null: it is gone. */
export type KeyListener = (key: string, kv: KeyValue | null) => void;

const retryMs = 200;
const triesMax = 100;

/** The keys below one prefix. */
export class KeyMirror {
  private readonly storeMember: StoreMember;
  private readonly clock: MemberClock;
  private readonly prefix: Uint8Array;
  private readonly listener: KeyListener;
  private readonly known = new Set<string>();
  private watch: OpenWatch | null = null;
  private isStopped = false;

  /** Begins at once; keys of text only. */
  constructor(storeMember: StoreMember, clock: MemberClock, prefix: string, listener: KeyListener) {
    this.storeMember = storeMember;
    this.clock = clock;
    this.prefix = Buffer.from(prefix);
    this.listener = listener;
    void this.load();
  }

  /** Ends it, and says of every key that it is gone. */
  stop(): void {
    this.isStopped = true;
    this.watch?.cancel();
    for (const key of this.known) this.listener(key, null);
    this.known.clear();
  }

  /** Resolves when every change that the store has applied was told, or after a moment. */
  async caughtUp(): Promise<void> {
    const { revision } = this.storeMember.store;
    for (let tries = 0; tries < triesMax && !this.isStopped; tries++) {
      this.poll();
      if (this.watch !== null && (this.watch.progress() ?? 0) >= revision) return;
      await ownTurn(this.clock);
    }
  }

  /** Takes all keys as they are, then what changes from there on. */
  private async load(): Promise<void> {
    const range = { key: this.prefix, rangeEnd: prefixEnd(this.prefix) ?? Uint8Array.of(0) };
    try {
      const found = await this.storeMember.range(rangeRequest(range), "serializable", {
        principal: systemPrincipal,
      });
      if (this.isStopped || !found.ok) return;
      const { kvs, revision } = found.response;
      const present = new Set(kvs.map(({ key }) => textOf(key)));
      for (const key of this.known) if (!present.has(key)) this.take(key, null);
      for (const kv of kvs) this.take(textOf(kv.key), kv);
      const request = { ...range, startRevision: revision + 1, prevKv: false, noPut: false, noDelete: false };
      this.watch = this.storeMember.watch(request, () => this.poll(), "server");
      this.poll();
    } catch {
      // The member is starting, or lags: what it has is read as soon as that is possible.
      if (!this.isStopped) this.clock.setTimer(() => void this.load(), retryMs);
    }
  }

  private poll(): void {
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

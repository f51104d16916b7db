/**
 * The key-value pair that reads and watches return.
 */

import type { KeyValue as WireKeyValue } from "@quorate/etcd-api";

const decoder = new TextDecoder();

/** A key with its value at one revision. */
export class KeyValue {
  readonly key: Uint8Array;
  /** Shares memory with the response. Copy it if you keep only a small part of a large response. */
  readonly value: Uint8Array;
  /** Revision that created the key. It increases whenever the key is deleted and created again. */
  readonly createRevision: number;
  /** Revision that wrote this value. */
  readonly modRevision: number;
  /** Number of writes since the key was created, including the creation. */
  readonly version: number;
  /** The lease that the key is attached to; 0n if none. */
  readonly lease: bigint;

  constructor(wire: WireKeyValue) {
    this.key = wire.key;
    this.value = wire.value;
    this.createRevision = wire.createRevision;
    this.modRevision = wire.modRevision;
    this.version = wire.version;
    this.lease = wire.lease;
  }

  /** The key as UTF-8. */
  keyText(): string {
    return decoder.decode(this.key);
  }

  /** The value as UTF-8. */
  text(): string {
    return decoder.decode(this.value);
  }

  /** The value as JSON. Throws SyntaxError. */
  json(): unknown {
    return JSON.parse(this.text());
  }
}

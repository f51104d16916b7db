/**
 * Shows the keys of one consistent namespace in the directory.
 */

import type { MemberClock } from "@quorate/member";
import {
  type Directory,
  type Instance,
  keyOf,
  namespacePrefix,
  readEndpoint,
  splitInstanceKey,
} from "@quorate/registry";
import type { KeyValue } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import { KeyMirror, textOf } from "./key-mirror.ts";

/** An instance and the lease of its key; 0n: none. */
export type LeasedInstance = { readonly instance: Instance; readonly lease: bigint };

/** The instances of one consistent namespace, as this member's store has them. */
export class NamespaceMirror {
  readonly keys: KeyMirror;
  private readonly namespace: string;
  private readonly directory: Directory;
  /** By ID, newest first. Keys that others wrote can repeat an ID under several services: the newest is shown. */
  private readonly entries = new Map<string, readonly LeasedInstance[]>();

  constructor(storeMember: StoreMember, clock: MemberClock, directory: Directory, namespace: string) {
    this.namespace = namespace;
    this.directory = directory;
    this.keys = new KeyMirror(storeMember, clock, namespacePrefix(namespace), (key, kv) =>
      this.take(key, kv),
    );
  }

  find(id: string): LeasedInstance | null {
    return this.entries.get(id)?.[0] ?? null;
  }

  private take(key: string, kv: KeyValue | null): void {
    const { namespace } = this;
    const names = splitInstanceKey(namespace, key);
    if (names === null) return;
    const { service, id } = names;
    const former = this.find(id);
    const entries = this.entries.get(id)?.filter(({ instance }) => instance.service !== service) ?? [];
    const instance = kv === null ? null : readEndpoint(namespace, key, textOf(kv.value), kv);
    if (kv !== null && instance !== null) entries.push({ instance, lease: kv.lease });
    entries.sort((one, other) => other.instance.fence - one.instance.fence);
    if (entries.length === 0) this.entries.delete(id);
    else this.entries.set(id, entries);
    const shown = this.find(id);
    if (shown !== former) this.directory.override(keyOf({ namespace, id }), shown?.instance ?? null);
  }
}

/**
 * Charges the registry's instances to the member's memory budget, and rejects registrations beyond that or the limit on instances.
 *
 * Only a client's registration can be rejected. What the journal, the store and peers supply was acknowledged, so it is always kept.
 */

import type { ResidentShare } from "@quorate/budget";
import { bytesText, OverloadError } from "@quorate/foundation";
import { keyOf, type Registration, type RegistryNode } from "@quorate/registry";

/** The resident memory that an instance, a check and a string take besides their text. */
const instanceBytes = 2688;
const checkBytes = 1472;
const stringBytes = 32;
/** A container of 256 MiB has room for 160 MiB of instances, and a pool of 112 MiB. With this part charged, both fill together. */
const chargedFraction = 112 / 160;
/** The part of the share by which known IDs may exceed it, so that a client that leaks IDs does not stop other services' restarts. */
const overdraftFraction = 1 / 8;
/** The overdraft of a process that is itself full. The share may be larger than the whole heap. */
const fullOverdraftBytes = 4 * 1024 * 1024;

/** The bounds of a registry. It may take `bytesMin` even if the budget has less room. */
export type RegistryBounds = { readonly instancesMax: number; readonly bytesMin: number };

/** What a registration adds. */
type Growth = { readonly bytes: number; readonly instances: number };

/** The memory of one member's registry. */
export class RegistryMemory {
  private readonly node: RegistryNode;
  private readonly share: ResidentShare;
  private readonly bounds: RegistryBounds;
  private readonly onRejected: (reason: string) => void;
  /** The registrations that are being written, by key. */
  private readonly reserved = new Map<string, Growth>();
  /** Those of all namespaces, and the reserved ones. */
  private instances = 0;
  private overdraftBytes = 0;

  constructor(
    node: RegistryNode,
    share: ResidentShare,
    bounds: RegistryBounds,
    onRejected: (reason: string) => void,
  ) {
    this.onRejected = onRejected;
    this.bounds = bounds;
    this.node = node;
    this.share = share;
    const { directory } = node;
    for (const instance of directory.all()) this.charge(growthOf(null, instance));
    directory.subscribe((former, present) => {
      if (present !== null && this.reserved.size > 0) this.release(keyOf(present));
      const growth = growthOf(former, present);
      this.charge(growth);
      if (growth.bytes < 0) this.overdraftBytes = Math.max(0, this.overdraftBytes + growth.bytes);
    });
  }

  /** @throws OverloadError if the registration does not fit */
  admit(registration: Registration): void {
    const { node, share } = this;
    const { instancesMax, bytesMin } = this.bounds;
    const former = node.directory.instance(keyOf(registration));
    if (former === null && this.instances >= instancesMax)
      this.reject(
        `there are ${instancesMax} instances already, which is the limit; deregister unused instances`,
      );
    const growth = growthOf(former, registration).bytes;
    if (share.admits(growth, bytesMin)) return;
    const isKnown = former !== null || node.record(registration.namespace, registration.id) !== null;
    const overdraftBytes = this.overdraftBytes + growth;
    const mayOverdraw =
      overdraftBytes <= share.bytesMax * overdraftFraction &&
      (overdraftBytes <= fullOverdraftBytes || share.admits(growth, Number.POSITIVE_INFINITY));
    if (!isKnown || !mayOverdraw)
      this.reject(
        `the registry's instances take ${bytesText(share.usedBytes)}, and --memory-budget leaves no room for this registration; deregister unused instances, or raise the budget and the heap's limit`,
      );
    this.overdraftBytes = overdraftBytes;
  }

  /** Counts an admitted registration until it is in the directory, or until `written` has failed. */
  reserve(registration: Registration, written: Promise<unknown>): void {
    const key = keyOf(registration);
    const growth = growthOf(this.node.directory.instance(key), registration);
    if (growth.bytes <= 0) return;
    this.release(key);
    this.reserved.set(key, growth);
    this.charge(growth);
    const end = (): void => {
      if (this.reserved.get(key) === growth) this.release(key);
    };
    written.then(end, end);
  }

  private release(key: string): void {
    const growth = this.reserved.get(key);
    if (growth === undefined) return;
    this.reserved.delete(key);
    this.charge({ bytes: -growth.bytes, instances: -growth.instances });
  }

  private charge({ bytes, instances }: Growth): void {
    this.share.charge(bytes);
    this.instances += instances;
  }

  private reject(reason: string): never {
    this.onRejected(reason);
    throw new OverloadError("busy", reason);
  }
}

function growthOf(former: Registration | null, present: Registration | null): Growth {
  return {
    bytes: bytesOf(present) - bytesOf(former),
    instances: Number(present !== null) - Number(former !== null),
  };
}

/** The charge for an instance. It ignores what the registry adds, so a repeated registration does not grow. */
function bytesOf(instance: Registration | null): number {
  if (instance === null) return 0;
  const { namespace, service, id, address, zone, node, tags, meta, taggedAddresses, attributes } = instance;
  let bytes = instanceBytes + textBytes([namespace, service, id, address, zone, node, tags]);
  for (const pairs of [meta, taggedAddresses, attributes]) bytes += textBytes(Object.entries(pairs));
  for (const check of instance.checks)
    bytes += checkBytes + textBytes([check.id, check.name, check.notes, check.output, check.probe]);
  return Math.ceil(bytes * chargedFraction);
}

/** V8 stores a string with one byte per character, unless it has any beyond Latin-1. */
function textBytes(value: unknown): number {
  if (typeof value === "string")
    return value === "" ? 0 : stringBytes + value.length * (/[\u0100-\uffff]/.test(value) ? 2 : 1);
  if (typeof value !== "object" || value === null) return 0;
  return Object.values(value).reduce((sum: number, item) => sum + textBytes(item), 0);
}

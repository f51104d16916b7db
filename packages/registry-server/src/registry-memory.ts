/**
 * Charges the registry's instances to the member's memory budget, and rejects registrations that do not fit.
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

/** The memory of one member's registry. */
export class RegistryMemory {
  private readonly node: RegistryNode;
  private readonly share: ResidentShare;
  private readonly bytesMin: number;
  private readonly onRejected: (reason: string) => void;
  private overdraftBytes = 0;

  constructor(
    node: RegistryNode,
    share: ResidentShare,
    bytesMin: number,
    onRejected: (reason: string) => void,
  ) {
    this.onRejected = onRejected;
    this.bytesMin = bytesMin;
    this.node = node;
    this.share = share;
    const { directory } = node;
    for (const namespace of directory.namespaces())
      for (const service of directory.services(namespace))
        for (const instance of directory.instances(namespace, service)) share.charge(bytesOf(instance));
    directory.subscribe((former, present) => {
      const growth = bytesOf(present) - bytesOf(former);
      share.charge(growth);
      if (growth < 0) this.overdraftBytes = Math.max(0, this.overdraftBytes + growth);
    });
  }

  /** @throws OverloadError if the registration does not fit */
  admit(registration: Registration): void {
    const { node, share } = this;
    const former = node.directory.instance(keyOf(registration));
    const growth = bytesOf(registration) - bytesOf(former);
    if (share.admits(growth) || share.usedBytes + growth <= this.bytesMin) return;
    const isKnown = former !== null || node.record(registration.namespace, registration.id) !== null;
    if (!isKnown || this.overdraftBytes + growth > share.bytesMax * overdraftFraction) {
      const reason = `the registry's instances take ${bytesText(share.usedBytes)}, and --memory-budget leaves no room for this registration; deregister unused instances, or raise the budget`;
      this.onRejected(reason);
      throw new OverloadError("busy", reason);
    }
    this.overdraftBytes += growth;
  }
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

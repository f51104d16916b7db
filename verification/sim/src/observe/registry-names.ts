/**
 * The namespaces of a registry run, and the addresses of its client processes.
 */

export const apNamespace = "default";
export const cpNamespace = "strict";

const processKinds = ["instance", "follower", "contender", "operator"] as const;

/** What a client process does. Each kind numbers its processes from 1. */
export type ProcessKind = (typeof processKinds)[number];

/** The address of a client process. No two processes share one, so a member's observer can tell who calls. */
export function addressOfProcess(kind: ProcessKind, number: number): string {
  return `10.${processKinds.indexOf(kind)}.${number >> 8}.${number & 255}`;
}

/** The inverse of {@link addressOfProcess}. */
export function processAt(address: string): { readonly kind: ProcessKind; readonly number: number } {
  const [, kind = 0, high = 0, low = 0] = address.split(".").map(Number);
  return { kind: processKinds[kind] ?? "operator", number: (high << 8) + low };
}

/**
 * The registry's events, for logs and metrics.
 */

import type { NodeId } from "@quorate/raft";

/** An event. `instance` is its id, in its namespace. */
export type RegistryEvent =
  | { readonly kind: "registered"; readonly namespace: string; readonly service: string; readonly id: string }
  | {
      readonly kind: "removed";
      readonly namespace: string;
      readonly service: string;
      readonly id: string;
      readonly reason: string;
      readonly by: string;
    }
  | {
      readonly kind: "health-changed";
      readonly namespace: string;
      readonly service: string;
      readonly id: string;
      readonly health: string;
      readonly output: string;
    }
  /** An instance is silent, but is kept because too many of its service went silent at once. */
  | {
      readonly kind: "protected";
      readonly namespace: string;
      readonly service: string;
      readonly id: string;
      readonly reason: string;
    }
  | { readonly kind: "flapping"; readonly namespace: string; readonly service: string; readonly id: string }
  /** No reachable member has contact with this member, so the others take over its instances. */
  | { readonly kind: "member-lost"; readonly member: NodeId }
  | { readonly kind: "member-back"; readonly member: NodeId }
  /** A member is reachable but does not exchange records. */
  | { readonly kind: "exchange-failed"; readonly member: NodeId; readonly message: string }
  /** This member was paused for this long. No instance expires because of it. */
  | { readonly kind: "paused"; readonly pausedMs: number }
  /** A peer's clock is ahead by more than a minute. */
  | { readonly kind: "clock-ahead"; readonly member: NodeId; readonly aheadMs: number }
  /** More removals than are remembered: the oldest were forgotten before their time. */
  | { readonly kind: "removals-forgotten"; readonly count: number };

/** Receives events; must not throw. */
export type RegistryEventSink = (event: RegistryEvent) => void;

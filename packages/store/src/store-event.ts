/**
 * The events that the store emits to its one optional sink. Logs, metrics and the member's lease clock are adapters
 * over it. Events from apply arrive in log order. The sink must not call back into the store.
 */

import type { Alarm } from "./commands/outcome.ts";
import type { EncryptionState } from "./encryption/encryption-state.ts";
import type { Lease } from "./keys/lessor.ts";

/**
 * An authentication event, emitted to the store's sink during apply, identically on every member; a subset of
 * `StoreEvent`. The sink must only record it.
 */
export type AuthEvent =
  | {
      readonly kind: "auth-changed";
      readonly enabled: boolean;
      readonly authRevision: number;
      /** Users whose tokens end: deleted, or with a new password. When `enabled` is false all tokens end. */
      readonly endedUsers: readonly string[];
    }
  | {
      readonly kind: "auth-token";
      readonly index: number;
      readonly name: string;
      readonly authRevision: number;
      readonly tokenDigest: Uint8Array;
    }
  | { readonly kind: "auth-token-ended"; readonly tokenDigest: Uint8Array };

/** An event of the store. */
export type StoreEvent =
  /** The start record was written. */
  | { readonly kind: "start-recorded"; readonly atMs: number }
  /** Users, roles, tokens. */
  | AuthEvent
  /** A lease exists from now on, or its checkpoint moved. */
  | { readonly kind: "lease-changed"; readonly lease: Lease; readonly isNew: boolean }
  /** A lease and its keys were deleted. */
  | { readonly kind: "lease-removed"; readonly id: bigint; readonly keys: number }
  | { readonly kind: "alarm-raised"; readonly alarm: Alarm }
  | { readonly kind: "alarm-cleared"; readonly alarm: Alarm }
  /** Superseded versions up to a revision are out of reach. */
  | { readonly kind: "compacted"; readonly compactRevision: number }
  /** Something else holds for encrypted values. */
  | { readonly kind: "encryption-changed"; readonly encryption: EncryptionState }
  /** A commit became durable. */
  | { readonly kind: "flushed"; readonly durableIndex: number; readonly entries: number }
  /** A state of an earlier format is being converted while the store opens. `doneRecords` is above 0 at once if it continues. */
  | {
      readonly kind: "migration";
      readonly step: "begun" | "progress" | "done";
      readonly doneRecords: number;
      readonly totalRecords: number;
    }
  /** A read has found a damaged block or value, and fails. Only the first is reported. */
  | { readonly kind: "damaged"; readonly message: string }
  /** A snapshot replaced the state: leases, alarms and users must be read again. */
  | { readonly kind: "restored"; readonly appliedIndex: number };

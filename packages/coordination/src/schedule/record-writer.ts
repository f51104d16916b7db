/**
 * The transaction by which a runner replaces a schedule's record, and the requests that must precede it.
 */

import { grantExpiringLease, leavesLeaseUnused, ttlSecondsMax } from "@quorate/etcd-client/expiring-lease";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { within } from "@quorate/etcd-client/within";
import type { Coordinator } from "../coordinator.ts";
import { FinishedNames, type NameHistory } from "./finished-names.ts";
import type { Candidate } from "./listing.ts";
import type { ScheduleHub } from "./schedule-hub.ts";
import type { ScheduleRules, Step } from "./schedule-rules.ts";
import { formatState, type ScheduleState, scheduleKeys } from "./schedule-state.ts";
import { type Write, writeTimeoutMs } from "./write-batcher.ts";

/** What the writes of one runner need. */
export type WriterDeps = {
  readonly coordinator: Coordinator;
  readonly hub: ScheduleHub;
  readonly name: string;
  readonly prefix: string;
  /** Ends every wait. */
  readonly closed: AbortSignal;
  /** See `ScheduleSource`. */
  readonly source: {
    readonly history: NameHistory | null;
    keptMs(state: ScheduleState, rules: ScheduleRules): number;
  };
};

/** A step, and the record that it was planned from. */
export type PlannedWrite = {
  readonly step: Step;
  readonly before: ScheduleState | null;
  readonly rules: ScheduleRules;
  /** The revisions of the record and of the key `removed`; 0 if there is none. */
  readonly modRevision: number;
  readonly removal: number;
};

/** A write with its transaction, which still lacks the claim. */
export type Draft = PlannedWrite & {
  readonly txn: Write["txn"];
  /** The lease of a finished date's record; otherwise 0. */
  readonly lease: bigint;
  /** Whether the mirror showed the candidate key. */
  readonly wasListed: boolean;
};

/** What the last write of a single date adds. */
type Expiry = { readonly remember: readonly Operation<unknown>[]; readonly lease: bigint };

/** Builds the transaction, which writes the step unless the record has changed. */
export function draftWrite(
  { coordinator, prefix, source }: WriterDeps,
  write: PlannedWrite,
  candidate: Candidate | null,
  expiry: Expiry | null,
): Draft {
  const { step, before, modRevision, removal } = write;
  const { remember = [], lease = 0n } = expiry ?? {};
  const state = expiry === null ? step.state : { ...step.state, remembered: step.state.cursor };
  const key = prefix + scheduleKeys.state;
  const wasListed = candidate?.isListed === true;
  let txn: Write["txn"] = beginTxn(coordinator.caller)
    .if(compare.modRevision(key).equals(modRevision))
    .do(
      op.put(key, formatState(state), { lease }),
      ...remember,
      ...step.ended.map((run) => op.delete(prefix + scheduleKeys.claim(run))),
    );
  if (before === null) {
    txn = txn.if(compare.modRevision(prefix + scheduleKeys.removed).equals(removal));
    txn = txn.if(...(source.history?.unchanged ?? []));
    if (wasListed) txn = txn.if(candidate.listed);
  }
  return { ...write, txn, lease, wasListed };
}

/** Makes room for the name of a finished single date, and resolves to the operations that remember it. Throws ClientError. */
export function rememberName(deps: WriterDeps, { step }: PlannedWrite): Promise<Expiry["remember"]> {
  return untilClosed(deps, FinishedNames.of(deps.coordinator).remember(deps.name, step.state.cursor));
}

/** Gets the lease with which the record of a finished single date leaves the store, even if no replica runs by then. Throws ClientError. */
export function grantExpiry(
  { coordinator, source, closed }: WriterDeps,
  { step, rules }: PlannedWrite,
): Promise<bigint> {
  const ttlSeconds = Math.min(ttlSecondsMax, Math.ceil(source.keptMs(step.state, rules) / 1_000));
  return grantExpiringLease(coordinator.caller, ttlSeconds, { signal: closed, timeoutMs: writeTimeoutMs });
}

/** Sends a draft with its claim, and resolves to whether the comparisons held. Throws ClientError. */
export function sendWrite(deps: WriterDeps, draft: Draft, candidate: Candidate | null): Promise<boolean> {
  const { coordinator, hub, prefix, closed } = deps;
  const { claimed } = draft.step;
  const txn =
    claimed === null || candidate === null
      ? draft.txn
      : draft.txn
          .if(candidate.listed)
          .do(op.put(prefix + scheduleKeys.claim(claimed), candidate.value, { lease: candidate.lease }));
  return hub.writes
    .write({ prefix, leaseId: candidate?.lease.id ?? 0n, txn }, closed)
    .catch((error: unknown) => {
      if (draft.lease !== 0n && leavesLeaseUnused(error)) void coordinator.leasePool.revokeLater(draft.lease);
      throw error;
    });
}

/** Waits for a request that others may share. Throws ClientError `canceled` when the runner is closed. */
export function untilClosed<Result>(
  { coordinator, closed }: WriterDeps,
  promise: Promise<Result>,
): Promise<Result> {
  return within(coordinator.caller, promise, "", { signal: closed, timeoutMs: Number.POSITIVE_INFINITY });
}

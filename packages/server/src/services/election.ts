/**
 * v3electionpb.Election.
 */

import type * as etcd from "@quorate/etcd-api";
import { electionService } from "@quorate/etcd-api";
import type { CallContext, ResponseSink, Router } from "@quorate/rpc";
import { deleteRangeRequest, EventType, type KeyValue, putRequest } from "@quorate/store";
import type { ServerCore } from "./core.ts";
import { KeyWatch, throwIfAborted } from "./key-watch.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import {
  acquireFirst,
  execute,
  firstContender,
  ifStill,
  queueEnd,
  queueError,
  queuePrefix,
} from "./lock-queue.ts";

const notLeader = queueError("election: not leader");
const noLeader = queueError("election: no leader");
const missingLeaderKey = queueError('"leader" field must be provided');

/** Registers the service. */
export function registerElection(router: Router, core: ServerCore, guard: LeaderGuard): void {
  const { methods } = electionService;
  router.unary(methods.campaign, async (request, context) => {
    const name = request.name.slice();
    const prefix = queuePrefix(name);
    const wanted = { prefix, lease: request.lease, value: request.value.slice(), lost: notLeader };
    const { contender } = await acquireFirst(core, wanted, context);
    const { key, lease, createRevision, enteredRevision } = contender;
    return { header: core.header(enteredRevision), leader: { name, key, rev: createRevision, lease } };
  });

  router.unary(methods.proclaim, async (request, context) => {
    if (request.leader === null) throw missingLeaderKey;
    return { header: core.header(await replaceValue(core, context, request.leader, request.value)) };
  });

  router.unary(methods.leader, async (request, context) => {
    const { kv, revision } = await currentLeader(core, queuePrefix(request.name), context);
    if (kv === null) throw noLeader;
    return { header: core.header(revision), kv };
  });

  router.unary(methods.resign, async (request, context) => {
    if (request.leader === null) throw missingLeaderKey;
    const { key, rev } = request.leader;
    // As in etcd, resigning without being the leader is not an error.
    const { revision } = await execute(
      core,
      context,
      ifStill(key, rev, { success: [deleteRangeRequest({ key })] }),
    );
    return { header: core.header(revision) };
  });

  router.serverStream(methods.observe, (request, context, sink) =>
    guard.run(context, (guarded) => observe(core, queuePrefix(request.name), guarded, sink)),
  );
}

/** Puts a new value, if the key is still the one that was made by the campaign. */
async function replaceValue(
  core: ServerCore,
  context: CallContext,
  { key, rev, lease }: etcd.LeaderKey,
  value: Uint8Array,
): Promise<number> {
  const put = putRequest({ key, value, lease, ignoreLease: lease === 0n });
  const { succeeded, revision } = await execute(core, context, ifStill(key, rev, { success: [put] }));
  if (!succeeded) throw notLeader;
  return revision;
}

async function currentLeader(
  core: ServerCore,
  prefix: Uint8Array,
  context: CallContext,
): Promise<{ readonly kv: KeyValue | null; readonly revision: number }> {
  const request = firstContender(prefix);
  const { kvs, revision } = await core.asCaller(context, (options) =>
    core.storeMember.range(request, "linearizable", options),
  );
  return { kv: kvs[0] ?? null, revision };
}

/** Streams the current leader's values, and then each successor's. */
async function observe(
  core: ServerCore,
  prefix: Uint8Array,
  context: CallContext,
  sink: ResponseSink<etcd.LeaderResponse>,
): Promise<void> {
  const { signal } = context;
  const onLeader = async (kv: KeyValue, revision: number): Promise<void> => {
    if (!sink.write({ header: core.header(revision), kv })) await sink.drained();
  };
  for (;;) {
    throwIfAborted(signal);
    const { kv, revision } = await currentLeader(core, prefix, context);
    if (kv === null) {
      const candidate = await firstPut(core, prefix, revision + 1, context);
      if (candidate === null) continue;
      await onLeader(candidate, candidate.modRevision);
      await follow(core, candidate.key, candidate.modRevision + 1, context, onLeader);
    } else {
      await onLeader(kv, revision);
      await follow(core, kv.key, revision + 1, context, onLeader);
    }
  }
}

const noBytes = new Uint8Array(0);

/** The first key that is put under a prefix; null when the history was compacted meanwhile. */
async function firstPut(
  core: ServerCore,
  prefix: Uint8Array,
  startRevision: number,
  context: CallContext,
): Promise<KeyValue | null> {
  const requests = [{ key: prefix, rangeEnd: queueEnd(prefix), startRevision, noPut: false }];
  const watch = new KeyWatch(core, requests, context);
  try {
    for (;;) {
      const batch = await watch.next();
      if (batch.kind === "canceled") return null;
      for (const { events } of batch.groups) {
        const put = events.find(({ type }) => type === EventType.put);
        if (put !== undefined) return put.kv;
      }
    }
  } finally {
    watch.close();
  }
}

/** Streams every value of a key until it is deleted or its history is compacted. */
async function follow(
  core: ServerCore,
  key: Uint8Array,
  startRevision: number,
  context: CallContext,
  onLeader: (kv: KeyValue, revision: number) => Promise<void>,
): Promise<void> {
  const requests = [{ key: key.slice(), rangeEnd: noBytes, startRevision, noPut: false }];
  const watch = new KeyWatch(core, requests, context);
  try {
    for (;;) {
      const batch = await watch.next();
      if (batch.kind === "canceled") return;
      for (const { revision, events } of batch.groups) {
        for (const { type, kv } of events) {
          if (type === EventType.delete) return;
          await onLeader(kv, revision);
        }
      }
    }
  } finally {
    watch.close();
  }
}

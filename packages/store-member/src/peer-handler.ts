/**
 * Handles the requests that a store member receives from its peers.
 */

import { definiteError, type Member } from "@quorate/member";
import type { NodeId } from "@quorate/raft";
import type { EncryptionKeyName, KvHash, Outcome, Result } from "@quorate/store";
import { type CorruptionCheck, comparableHash } from "./corruption-check.ts";
import type { LeaseCalls } from "./lease-calls.ts";
import type { Lessor } from "./lessor.ts";
import {
  decodeStoreRequest,
  type EncryptionResponse,
  encodeDigest,
  encodeEncryptionAnswer,
  encodeKvHash,
  encodeLeaseSeconds,
  encodeRenewals,
  encodeRevision,
  type Neighbour,
} from "./peer-requests.ts";

/** Longer than any caller waits for the leader in one attempt. */
const timeoutMs = 5000;

/** The components that serve the requests. */
export type PeerHandlerDeps = {
  readonly member: Member<Outcome>;
  readonly lessor: Lessor;
  readonly calls: LeaseCalls;
  readonly check: CorruptionCheck;
  readonly hashKv: (revision: number) => Promise<Result<KvHash>>;
  readonly encryption: (key: EncryptionKeyName) => EncryptionResponse;
  readonly startRecord: () => Promise<Uint8Array>;
  readonly settledRevision: () => number;
  readonly askNeighbour: (who: Neighbour, peer: NodeId, bytes: Uint8Array) => Promise<Uint8Array>;
};

/** Handles a request. @throws MemberError, FormatError */
export async function answerStoreRequest(
  peer: NodeId,
  bytes: Uint8Array,
  deps: PeerHandlerDeps,
): Promise<Uint8Array> {
  const request = decodeStoreRequest(bytes);
  if (request === null) {
    throw definiteError("refused", "this member does not support that request; upgrade it");
  }
  switch (request.kind) {
    case "renew":
      return encodeRenewals(await deps.lessor.renew(request.ids, timeoutMs));
    case "lease-time":
      return encodeLeaseSeconds(await deps.calls.remainingHere(request.id, timeoutMs));
    case "hash": {
      // The caller may be ahead of this member.
      await deps.member.read(() => undefined, { timeoutMs });
      const hash = await deps.hashKv(request.revision);
      return encodeKvHash(hash.ok ? comparableHash(hash.response) : null);
    }
    case "diverged":
      return Uint8Array.of(Number(deps.check.repairDivergence(request.revision)));
    case "encryption":
      return encodeEncryptionAnswer(deps.encryption(request.key));
    case "neighbour":
    case "dashboard":
    case "operator":
    case "archive":
    case "client-ports":
      return deps.askNeighbour(request.kind, peer, request.bytes);
    case "start-record":
      return deps.startRecord();
    case "settled-revision":
      return encodeRevision(deps.settledRevision());
    case "compact-digest":
      return encodeDigest(deps.check.digestAt(request.revision));
  }
}

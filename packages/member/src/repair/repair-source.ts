/**
 * A running member's responses to a peer that repairs itself. They need no leader and no quorum.
 */

import { Role } from "@quorate/raft";
import { TransportError } from "@quorate/transport";
import type { Engine } from "../loop/engine.ts";
import { type EntrySource, piece } from "./log-chain.ts";
import {
  decodeRepairRequest,
  encodeFragment,
  encodeOffer,
  encodeRepairStatus,
  responseBytesMax,
  responseEntriesMax,
} from "./messages.ts";

/** @throws TransportError `refused`; FormatError, StorageError */
export async function answerRepairRequest(engine: Engine, bytes: Uint8Array): Promise<Uint8Array> {
  const { node, replica } = engine;
  const { incarnation } = engine.incarnationGuard;
  if (incarnation === null || !engine.isRunning)
    throw new TransportError("refused", "this member has no data to offer now", false);
  const request = decodeRepairRequest(bytes, incarnation);
  switch (request.kind) {
    case "status": {
      // Not the durable end: followers acknowledge entries that the leader has yet to write.
      const leaderLast = node.role === Role.leader ? { index: node.lastIndex, term: node.term } : null;
      return encodeRepairStatus({ incarnation, stage: "running", applied: replica.applied, leaderLast });
    }
    case "entries": {
      const count = Math.min(request.count, responseEntriesMax);
      return encodeFragment(piece(durableEntries(engine), request.link, count, responseBytesMax));
    }
    case "offer": {
      const snapshot = engine.snapshotter.offer(request.atLeast);
      return encodeOffer(snapshot && { ...snapshot.metadata, ownerTerm: node.term });
    }
    case "chunk":
      return engine.snapshotter.download(request.snapshot, request.offset, responseBytesMax);
    case "reconstruct":
      throw new TransportError("refused", "this member's state is not damaged", false);
  }
}

function durableEntries({ log: { storage } }: Engine): EntrySource {
  return {
    term(index) {
      const term = storage.term(index);
      return typeof term === "number" ? term : 0;
    },
    entry(index) {
      const entries = storage.entries(index, index + 1, 0);
      return typeof entries === "string" ? null : (entries[0] ?? null);
    },
  };
}

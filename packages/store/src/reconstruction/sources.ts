/**
 * The copies that a state is rebuilt from: the member's own and its peers', behind one interface.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { decodeMeta, type Meta } from "../state/meta.ts";
import { StoreError } from "../store-error.ts";
import type { DamagedCopy } from "./damaged-copy.ts";
import {
  type CopyRequest,
  type CopyResponse,
  copyRequest,
  decodePart,
  decodeResponse,
  encodeRequest,
  messageBytesMax,
  nothing,
  RequestKind,
} from "./messages.ts";
import { unlessDamaged } from "./salvage.ts";

/** A message for the {@link DamagedCopy} of a peer. Peers are numbered from 0. */
export type PeerMessage = { readonly peer: number; readonly message: Uint8Array };

/**
 * Work that yields a message, and is resumed with the peer's reply, or with null if there is none. It yields nothing to let other work
 * run.
 */
export type Exchange<Result> = Generator<PeerMessage | undefined, Result, Uint8Array | null>;

export type Source = {
  readonly meta: Meta;
  readonly rowCount: number | null;
  request(request: CopyRequest): Exchange<CopyResponse>;
};

/** A response has at most a key and a value of the largest size, besides one message. */
const responseBytesMax = 1040 * messageBytesMax;

/** Ends an attempt to rebuild. */
export function unprovable(reason: string): StoreError {
  return new StoreError("corrupt", reason);
}

export function ownSource(copy: DamagedCopy): Source {
  return {
    meta: copy.meta,
    rowCount: copy.rowCount,
    *request(request) {
      if (request.kind !== RequestKind.version) yield;
      return copy.respond(request);
    },
  };
}

/** A peer's copy. After its first failure it has nothing. */
export class PeerCopy {
  /** Null until the first reply. */
  identity: number | null = null;
  hasFailed = false;
  private readonly peer: number;

  constructor(peer: number) {
    this.peer = peer;
  }

  /** Null if the peer is unreachable or has no usable copy. */
  *open(): Exchange<Source | null> {
    const { rows, number } = yield* this.request(copyRequest(RequestKind.summary));
    const meta = unlessDamaged(() => decodeMeta(rows[0]?.value ?? noBytes));
    return meta && { meta, rowCount: number, request: (request) => this.request(request) };
  }

  private *request(request: CopyRequest): Exchange<CopyResponse> {
    if (this.hasFailed || request.key.length > messageBytesMax - 64) return nothing;
    const bytes = yield* this.fetch(request);
    const response = bytes && unlessDamaged(() => decodeResponse(bytes));
    this.hasFailed = response === null;
    return response ?? nothing;
  }

  private *fetch(request: CopyRequest): Exchange<Uint8Array | null> {
    let response: Uint8Array | null = null;
    for (let offset = 0; response === null || offset < response.length;) {
      const reply = yield { peer: this.peer, message: encodeRequest(request, offset) };
      const decoded = reply && unlessDamaged(() => decodePart(reply));
      if (decoded === null) return null;
      const { identity, totalBytes, part } = decoded;
      this.identity ??= identity;
      if (identity !== this.identity || totalBytes > responseBytesMax) return null;
      response ??= new Uint8Array(totalBytes);
      if (totalBytes !== response.length || part.length === 0 || offset + part.length > totalBytes)
        return null;
      response.set(part, offset);
      offset += part.length;
    }
    return response;
  }
}

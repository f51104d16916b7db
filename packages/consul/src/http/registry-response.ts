/**
 * Builds the responses that grow with the registry. A whole text takes three times the size of its bytes, so a large body is encoded
 * in pieces, and only if the process has the memory for it.
 */

import type { MemoryBudget } from "@quorate/budget";
import { bytesText, OverloadError } from "@quorate/foundation";
import { jsonPieces, pieceChars } from "./json.ts";
import type { ConsulRequest } from "./request.ts";
import { type ConsulResponse, jsonResponse } from "./response.ts";

/** Up to this size of the registry, a response is built whole and nothing is measured. */
const smallRegistryBytes = 256 * 1024;
/** What responses may borrow from the safety margin of the measured fill, so that a full registry can still be read. */
const marginBytesMax = 24 * 1024 * 1024;

/** Like `jsonResponse`, for a list from the registry. @throws OverloadError */
export function registryResponse(request: ConsulRequest, value: unknown, status = 200): ConsulResponse {
  const { head, isPretty } = request;
  if ((head.pool?.registry.usedBytes ?? 0) <= smallRegistryBytes)
    return jsonResponse(value, isPretty, status);
  const body = encodeBody(request, () => jsonPieces(value, isPretty));
  return { status, headers: { "Content-Type": "application/json" }, body };
}

/**
 * Whether the process can allocate this many bytes now. Unlike `MemoryPool.affordsResponse`, it counts unsent responses, because the
 * caller does not wait for them.
 */
export function canAllocate(pool: MemoryBudget["pool"], bytes: number): boolean {
  const { stepBytes, responseReserveBytes, totalBytes } = pool.shares;
  if (bytes <= Math.max(stepBytes, responseReserveBytes - pool.responseBytes)) return true;
  const marginBytes = Math.max(0, Math.min(marginBytesMax, totalBytes / 4) - pool.responseBytes);
  return pool.measureFill(bytes - marginBytes) <= 1;
}

/**
 * Encodes a text as UTF-8. For a large one it calls `pieces` twice, to measure and to write, so that the text is never held.
 * @throws OverloadError
 */
export function encodeBody({ head, path }: ConsulRequest, pieces: () => Iterable<string>): Uint8Array {
  const { pool, account } = head;
  const keptBytesMax = pool === undefined ? Number.POSITIVE_INFINITY : 8 * pool.shares.stepBytes;
  const kept: string[] = [];
  let bytes = 0;
  for (const text of joinPieces(pieces())) {
    bytes += Buffer.byteLength(text);
    if (bytes <= keptBytesMax) kept.push(text);
    else kept.length = 0;
    if (pool !== undefined && !canAllocate(pool, bytes)) {
      const error = new OverloadError(
        pool.responseBytes > pool.shares.stepBytes ? "busy" : "too-large",
        `${path} needs at least ${bytesText(bytes)}, and the member has too little free memory; ask for one service, select fewer instances with a tag or filter, or give the member more memory`,
      );
      throw account?.reject(error, "bulk") ?? error;
    }
  }
  const body = Buffer.alloc(bytes);
  let offset = 0;
  for (const text of bytes <= keptBytesMax ? kept : joinPieces(pieces())) offset += body.write(text, offset);
  return body;
}

/** Joins short pieces, which would be slow to measure and write one by one. */
function* joinPieces(pieces: Iterable<string>): Generator<string> {
  let text = "";
  for (const piece of pieces) {
    text += piece;
    if (text.length < pieceChars) continue;
    yield text;
    text = "";
  }
  yield text;
}

/**
 * Decompresses request messages. Responses are never compressed: most are small or already compact, so the CPU time
 * would be wasted.
 */

import { gunzipSync, inflateSync } from "node:zlib";
import { errorMessage } from "@quorate/foundation";
import { RpcCode, RpcError } from "./rpc-error.ts";

/** The supported request encodings, as a `grpc-accept-encoding` value. */
export const acceptedEncodings = "identity,deflate,gzip";

/** Decompresses a message, up to a size limit. */
export type Decompress = (bytes: Uint8Array, bytesMax: number) => Uint8Array;

/**
 * Returns the decompressor for a `grpc-encoding`, or null for none.
 * @throws RpcError UNIMPLEMENTED for an unknown encoding
 */
export function decompressorOf(encoding: string | null): Decompress | null {
  switch (encoding) {
    case null:
    case "identity":
      return null;
    case "gzip":
      return (bytes, bytesMax) =>
        inflate("gzip", () => gunzipSync(bytes, { maxOutputLength: bytesMax }), bytesMax);
    case "deflate":
      return (bytes, bytesMax) =>
        inflate("deflate", () => inflateSync(bytes, { maxOutputLength: bytesMax }), bytesMax);
    default:
      throw new RpcError(
        RpcCode.unimplemented,
        `grpc: Decompressor is not installed for grpc-encoding "${encoding}"; this server knows ${acceptedEncodings}`,
      );
  }
}

/** Synchronous, because a message is at most a few megabytes and the thread pool is needed for disk I/O. */
function inflate(name: string, action: () => Buffer, bytesMax: number): Uint8Array {
  try {
    const inflated = action();
    return new Uint8Array(inflated.buffer, inflated.byteOffset, inflated.length);
  } catch (error) {
    if (error instanceof RangeError) {
      throw new RpcError(
        RpcCode.resourceExhausted,
        `grpc: received message after decompression larger than max (more than ${bytesMax} vs. ${bytesMax})`,
      );
    }
    const what = errorMessage(error);
    throw new RpcError(
      RpcCode.internal,
      `grpc: failed to decompress the received message: not ${name}: ${what}`,
    );
  }
}

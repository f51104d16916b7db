/**
 * gzip for responses. Blocking queries that wake together share one body, so that body is compressed once.
 */

import { promisify } from "node:util";
import { gzip, gzipSync } from "node:zlib";
import type { ConsulResponse } from "./response.ts";

/** A smaller body fits into one packet as it is. */
const bodyBytesMin = 1024;
/** Up to this size, compressing in place is cheaper than a round trip to the thread pool. */
const inlineBytesMax = 16 * 1024;

const gzipInPool = promisify(gzip);
const compressedBodies = new WeakMap<Uint8Array, Promise<Uint8Array>>();
/** The process compresses one body at a time, because the disk syncs of its logs use the same thread pool. */
let lastJob: Promise<unknown> = Promise.resolve();
let backlogBytes = 0;

/** Whether an `Accept-Encoding` header allows gzip and does not prefer `identity` (RFC 9110, section 12.5.3). */
export function acceptsGzip(header: string | readonly string[] | undefined): boolean {
  const weights = new Map<string, number>();
  for (const item of String(header ?? "").split(",")) {
    const [coding = "", ...parameters] = item.split(";").map((part) => part.trim().toLowerCase());
    const weight = parameters.find((parameter) => parameter.startsWith("q="))?.slice(2) ?? "1";
    weights.set(coding, Number(weight) || 0);
  }
  const weight = weights.get("gzip") ?? weights.get("x-gzip") ?? weights.get("*") ?? 0;
  return weight > 0 && weight >= (weights.get("identity") ?? 0);
}

/**
 * Returns a response in the encoding that the request's `Accept-Encoding` header asks for. While `backlogBytesMax` wait for the thread
 * pool, a large body is sent uncompressed.
 */
export async function encodeAnswer(
  answer: ConsulResponse,
  acceptEncoding: string | readonly string[] | undefined,
  backlogBytesMax = 256 * 1024 * 1024,
): Promise<ConsulResponse> {
  const headers = { ...answer.headers, Vary: "Accept-Encoding" };
  const { status, body } = answer;
  const isWanted = body.length >= bodyBytesMin && acceptsGzip(acceptEncoding);
  const compressed = isWanted ? await compressOnce(body, backlogBytesMax) : body;
  if (compressed.length >= body.length) return { status, headers, body };
  return { status, headers: { ...headers, "Content-Encoding": "gzip" }, body: compressed };
}

function compressOnce(body: Uint8Array, backlogBytesMax: number): Promise<Uint8Array> {
  return compressedBodies.getOrInsertComputed(body, () => compress(body, backlogBytesMax));
}

/** Returns the body itself if it cannot be compressed now. */
async function compress(body: Uint8Array, backlogBytesMax: number): Promise<Uint8Array> {
  if (body.length <= inlineBytesMax) return gzipSync(body);
  if (backlogBytes >= backlogBytesMax) return body;
  backlogBytes += body.length;
  const job = lastJob.then(() => gzipInPool(body, { chunkSize: 64 * 1024 })).catch(() => body);
  lastJob = job.then(() => {
    backlogBytes -= body.length;
  });
  return job;
}

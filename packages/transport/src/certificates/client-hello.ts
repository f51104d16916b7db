/**
 * Finds out which pre-shared key a TLS 1.3 client has used. OpenSSL takes one key per identity, and members offer the same identity for
 * every secret. This only chooses the key; OpenSSL verifies the handshake.
 */

import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { Socket } from "node:net";

const handshakeRecord = 22;
const recordHeaderBytes = 5;
const hashBytes = 32;
/** A hello with one key ends with the length of the list of binders, the length of its one binder, and that binder. */
const bindersBytes = 2 + 1 + hashBytes;

/** Resolves to the first record, or to what has arrived if that is not TLS or the socket closes. The bytes stay in the paused socket. */
export function peekHello(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let receivedBytes = 0;
  let neededBytes = recordHeaderBytes;
  return new Promise((resolve) => {
    const onData = (chunk: Buffer): void => {
      chunks.push(chunk);
      receivedBytes += chunk.length;
      if (receivedBytes < neededBytes) return;
      const bytes = Buffer.concat(chunks.splice(0));
      if (isTlsHello(bytes)) neededBytes = recordHeaderBytes + bytes.readUInt16BE(3);
      if (receivedBytes < neededBytes) chunks.push(bytes);
      else {
        socket.off("data", onData).pause().unshift(bytes);
        resolve(bytes.subarray(0, neededBytes));
      }
    };
    socket.on("data", onData).once("close", () => resolve(Buffer.alloc(0)));
    // An earlier peek has paused the socket.
    socket.resume();
  });
}

/** Whether the first bytes of a connection are those of TLS. */
export function isTlsHello(bytes: Buffer): boolean {
  return bytes[0] === handshakeRecord;
}

/** Whether the binder of a ClientHello record was made with this external key (RFC 8446 §4.2.11.2, §7.1). */
export function isBoundTo(record: Buffer, key: Buffer): boolean {
  if (record.length < recordHeaderBytes + bindersBytes) return false;
  const earlySecret = hmac(Buffer.alloc(hashBytes), key);
  const binderKey = expandLabel(earlySecret, "ext binder", sha256(Buffer.alloc(0)));
  const finishedKey = expandLabel(binderKey, "finished", Buffer.alloc(0));
  const binder = hmac(finishedKey, sha256(record.subarray(recordHeaderBytes, -bindersBytes)));
  return timingSafeEqual(binder, record.subarray(-hashBytes));
}

/** HKDF-Expand-Label, for one block. */
function expandLabel(secret: Buffer, name: string, context: Buffer): Buffer {
  const label = Buffer.from(`tls13 ${name}`);
  return hmac(secret, Buffer.of(0, hashBytes, label.length, ...label, context.length, ...context, 1));
}

function hmac(key: Buffer, bytes: Buffer): Buffer {
  return createHmac("sha256", key).update(bytes).digest();
}

function sha256(bytes: Buffer): Buffer {
  return createHash("sha256").update(bytes).digest();
}

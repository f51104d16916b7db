/**
 * The objects of an archive: versioned, checksummed and optionally encrypted.
 *
 * ```
 * plain       "QARC" · version · 0 · body · CRC-32
 * encrypted   "QARC" · version · 1 · key ID (8) · nonce (12) · body · tag (16) · CRC-32
 * ```
 *
 * The cipher is AES-256-GCM, with a key and an ID from HKDF-SHA-256 of the secret. The checksum and the tag also cover the object's key
 * in the bucket, so an object is valid only under its own name.
 *
 * With a secret, plain objects are rejected unless they are allowed by name. A process without data cannot tell an archive that was
 * never encrypted from one that somebody has replaced, so nothing in the bucket can give that permission.
 */

import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import { pause } from "@quorate/foundation";
import { crc32, encodeText, equalBytes } from "@quorate/foundation/bytes";
import { settingName } from "@quorate/member/terms";
import type { StoreHost } from "@quorate/store-member/node";
import { ArchiveError, hasCode } from "../archive-error.ts";
import type { Bucket } from "../buckets/bucket.ts";
import { probeBucket } from "../buckets/probe.ts";
import { headKey } from "./head.ts";

const magic = encodeText("QARC");
const version = 1;
const plainHeadBytes = 6;
const idBytes = 8;
const nonceBytes = 12;
const encryptedHeadBytes = plainHeadBytes + idBytes + nonceBytes;
const tagBytes = 16;
const crcBytes = 4;
/** Enough for a full segment or part. */
export const reusedBytes = 2560 * 1024;
/** The cipher allocates its output, which is cheaper in small pieces. */
const cipherBytes = 64 * 1024;
const retryDelaysMs = [200, 1000, 3000];

type Key = { readonly id: Buffer; readonly key: Buffer };

/** A bucket with the archive's format. */
export class Objects {
  readonly bucket: Bucket;
  readonly host: Pick<StoreHost, "clock" | "wallNow" | "random">;
  private readonly keys: readonly Key[];
  private readonly allowsPlain: boolean;
  /** The form of the head, which new objects follow. It only advances. With `encrypting`, no encrypted head has been read yet. */
  private form: "unknown" | "plain" | "encrypting" | "encrypted" = "unknown";
  /** A large buffer that lives for a whole request is freed only by a full garbage collection, so these are reused. */
  private readonly spare: Buffer[] = [];

  /** See `CompleteSettings`. */
  constructor(host: Objects["host"], bucket: Bucket, secrets: readonly string[], allowsPlain = false) {
    this.allowsPlain = allowsPlain;
    this.host = host;
    this.bucket = bucket;
    this.keys = secrets.map((secret) => {
      const derived = Buffer.from(hkdfSync("sha256", secret, "", "quorate archive 1", idBytes + 32));
      return { id: derived.subarray(0, idBytes), key: derived.subarray(idBytes) };
    });
  }

  private get encrypting(): Key | undefined {
    return this.form === "plain" ? undefined : this.keys[0];
  }

  /** The IDs of all secrets. */
  get secretIds(): readonly string[] {
    return this.keys.map(({ id }) => id.toString("hex"));
  }

  /** Stops continuing a plain archive in plain text, if `isShared` holds for the ID of the secret. */
  encryptIf(isShared: (secretId: string) => boolean): void {
    const [first] = this.keys;
    if (this.form === "plain" && first !== undefined && isShared(first.id.toString("hex")))
      this.form = "encrypting";
  }

  /** Call when there is no head. An archive that was emptied while this process used it is not new. @throws ArchiveError `plain` */
  checkMayBegin(): void {
    if (this.keys.length > 0 || this.allowsPlain || this.form === "plain") return;
    throw new ArchiveError(
      "plain",
      `there is no archive at ${this.bucket.name}, and a new one needs a secret. Create one with "openssl rand -hex 32", and give it with ${settingName("--archive-secret-file")}; or set ${settingName("--archive-encrypt=false")} to upload plain text. If the archive should exist, check its URL`,
    );
  }

  /** The ID of the secret that encrypts; empty while objects are written in plain text. */
  get secretId(): string {
    return this.encrypting?.id.toString("hex") ?? "";
  }

  /** Whether the objects that were written with these values of {@link secretId} can be read. */
  hasSecrets(ids: readonly string[] = []): boolean {
    return ids.every((id) => (id === "" ? this.readsPlain : this.secretIds.includes(id)));
  }

  private get readsPlain(): boolean {
    return this.keys.length === 0 || this.allowsPlain;
  }

  /** A name that no other writer chooses. */
  newId(): string {
    return this.randomBytes(8).toString("hex");
  }

  /** Reads an object that must exist. @throws ArchiveError */
  async read(key: string, signal: AbortSignal): Promise<Uint8Array> {
    const stored = await this.retrying(() => this.bucket.get(key), signal);
    if (stored === null) throw this.damaged(key, "is missing");
    return this.decode(key, stored.bytes);
  }

  /** Writes an immutable object. `body` is not kept during the request. */
  write(key: string, body: readonly Uint8Array[]): Promise<void> {
    const length = this.lengthOf(body);
    const isUsual = length > reusedBytes / 8 && length <= reusedBytes;
    const buffer = isUsual ? (this.spare.pop() ?? Buffer.allocUnsafeSlow(reusedBytes)) : undefined;
    return this.bucket.put(key, this.encode(key, body, buffer)).then(() => {
      // After an error, the request may still be reading it.
      if (buffer !== undefined) this.spare.push(buffer);
    });
  }

  /** See {@link probeBucket}. */
  probe(): Promise<void> {
    return probeBucket(this.bucket, this.newProbeKey(), () => pause(this.host.clock, 1100));
  }

  /** Tries one write. @throws ArchiveError `denied`; other errors are left to the real writes */
  async checkWriteAccess(): Promise<void> {
    await this.writeProbe().catch((error: unknown) => {
      if (hasCode(error, "denied")) throw error;
    });
  }

  /** Writes an object, and tries to delete it. @throws ArchiveError */
  async writeProbe(): Promise<void> {
    const key = this.newProbeKey();
    await this.bucket.put(key, Uint8Array.of(0));
    await this.bucket.delete(key).catch(() => undefined);
  }

  private newProbeKey(): string {
    return `notes/${Math.floor(this.host.wallNow())}-probe-${this.newId()}`;
  }

  /** Repeats a request a few times while the bucket is unreachable. */
  async retrying<Value>(request: () => Promise<Value>, signal: AbortSignal): Promise<Value> {
    for (let attempt = 0; ; attempt++) {
      signal.throwIfAborted();
      try {
        return await request();
      } catch (error) {
        const delayMs = retryDelaysMs[attempt];
        if (delayMs === undefined || !hasCode(error, "unreachable")) throw error;
        await pause(this.host.clock, delayMs, signal);
      }
    }
  }

  /** The result is a view of `buffer`, if that is given. */
  encode(key: string, body: readonly Uint8Array[], buffer?: Buffer): Uint8Array {
    const first = this.encrypting;
    if (key === headKey && this.form === "unknown") this.form = first === undefined ? "plain" : "encrypting";
    const bytes = buffer?.subarray(0, this.lengthOf(body)) ?? Buffer.alloc(this.lengthOf(body));
    let filled = 0;
    const add = (...pieces: readonly Uint8Array[]): void => {
      for (const piece of pieces) {
        bytes.set(piece, filled);
        filled += piece.length;
      }
    };
    add(magic, Uint8Array.of(version, first === undefined ? 0 : 1));
    if (first === undefined) add(...body);
    else {
      const nonce = this.randomBytes(nonceBytes);
      const cipher = createCipheriv("aes-256-gcm", first.key, nonce).setAAD(encodeText(key));
      add(first.id, nonce);
      for (const piece of body)
        for (let at = 0; at < piece.length; at += cipherBytes)
          add(cipher.update(piece.subarray(at, at + cipherBytes)));
      add(cipher.final(), cipher.getAuthTag());
    }
    bytes.writeUInt32BE(checksum(key, bytes), bytes.length - crcBytes);
    return bytes;
  }

  /** @throws ArchiveError `damaged`, `version`, `secret`, `plain` */
  decode(key: string, stored: Uint8Array): Uint8Array {
    const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.length);
    const end = bytes.length - crcBytes;
    const place = `${this.bucket.name}/${key}`;
    if (end < plainHeadBytes || !equalBytes(bytes.subarray(0, magic.length), magic))
      throw this.damaged(key, "is not an object of a Quorate archive");
    if (bytes.readUInt32BE(end) !== checksum(key, bytes)) throw this.damaged(key, "fails its checksum");
    if (bytes[magic.length] !== version)
      throw new ArchiveError(
        "version",
        `${place} has format ${bytes[magic.length]}, but this release supports only ${version}; upgrade it`,
      );
    if (bytes[magic.length + 1] === 0) {
      // Otherwise anybody who can write to the bucket could supply the data of a restore.
      if (!this.readsPlain)
        throw new ArchiveError(
          "plain",
          `${place} is not encrypted. If it dates from before the archive had a secret, set ${settingName("--archive-encrypt=false")} beside the secret; see docs/archive.md#encrypt-an-existing-archive. Otherwise somebody has replaced it`,
        );
      if (key === headKey && this.form === "encrypted")
        throw new ArchiveError(
          "secret",
          `${place} is no longer encrypted, so somebody has replaced it; restrict writes to the bucket, and choose another prefix`,
        );
      if (key === headKey && this.form === "unknown") this.form = "plain";
      return bytes.subarray(plainHeadBytes, end);
    }
    const id = bytes.subarray(plainHeadBytes, plainHeadBytes + idBytes);
    const found = this.keys.find((one) => one.id.equals(id));
    if (found === undefined)
      throw new ArchiveError(
        "secret",
        `${place} is encrypted with ${this.keys.length === 0 ? "a" : "another"} secret; give it with ${settingName("--archive-secret-file")}`,
      );
    try {
      const nonce = bytes.subarray(plainHeadBytes + idBytes, encryptedHeadBytes);
      const decipher = createDecipheriv("aes-256-gcm", found.key, nonce, { authTagLength: tagBytes });
      decipher.setAAD(encodeText(key)).setAuthTag(bytes.subarray(end - tagBytes, end));
      const body = decipher.update(bytes.subarray(encryptedHeadBytes, end - tagBytes));
      decipher.final();
      if (key === headKey) this.form = "encrypted";
      return body;
    } catch {
      throw this.damaged(key, "was altered");
    }
  }

  damaged(key: string, what: string): ArchiveError {
    return new ArchiveError("damaged", `${this.bucket.name}/${key} ${what}`);
  }

  private lengthOf(body: readonly Uint8Array[]): number {
    const headBytes = this.encrypting === undefined ? plainHeadBytes : encryptedHeadBytes + tagBytes;
    return body.reduce((sum, { length }) => sum + length, headBytes + crcBytes);
  }

  private randomBytes(length: number): Buffer {
    const bytes = Buffer.alloc(length);
    for (let at = 0; at < length; at += 4) bytes.writeUInt32BE(this.host.random.below(2 ** 32), at);
    return bytes;
  }
}

/** Of the key, and of the object without its last four bytes. */
function checksum(key: string, bytes: Uint8Array): number {
  return crc32(bytes, crc32(encodeText(key)), 0, bytes.length - crcBytes) >>> 0;
}

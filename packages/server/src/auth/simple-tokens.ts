/**
 * Simple tokens: `<16 letters>.<log index>`. Each belongs to one user and stays valid while it is in use.
 *
 * As in etcd, a token is issued by a command in the log, so every member accepts it and a client with several
 * endpoints logs in once. Unlike etcd's, the log holds only a digest of the letters, so a disk or snapshot reveals no
 * usable token.
 *
 * Tokens are not part of the replicated state: after a restart a member knows only those in its remaining log. A
 * client with an unknown token logs in again, as it does after expiry. Each member tracks expiry independently.
 */

import { hash } from "node:crypto";
import type { MemberClock } from "@quorate/member";

/** A parsed token. */
export type ReadToken = {
  /** The Base64 digest of the letters. A lookup by it reveals nothing, through timing, about how much of a guess was right. */
  readonly name: string;
  readonly index: number;
};

type Entry = { readonly user: string; readonly index: number; expiresAtMs: number };

const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const letterCount = 16;
const form = /^([A-Za-z]{16})\.(\d{1,15})$/;
/** The maximum number of tokens. Beyond it, the least recently used one is evicted. */
const tokensMax = 100_000;

/** Generates the letters of a token (91 bits). `below` must be cryptographically secure. */
export function newLetters(below: (bound: number) => number): string {
  let word = "";
  for (let at = 0; at < letterCount; at++) word += letters.charAt(below(letters.length));
  return word;
}

/** The token as the client gets it. */
export function tokenText(word: string, index: number): string {
  return `${word}.${index}`;
}

/** Parses a token. Returns null if it is malformed. */
export function readSimpleToken(token: string): ReadToken | null {
  const match = form.exec(token);
  return match === null
    ? null
    : { name: hash("sha256", match[1] as string, "base64"), index: Number(match[2]) };
}

/** SHA-256 of a token's random part. Only this hash is stored. */
export function digestOf(word: string): Uint8Array {
  return hash("sha256", word, "buffer");
}

/** The tokens that one member knows. */
export class SimpleTokens {
  private readonly clock: Pick<MemberClock, "now">;
  private readonly ttlMs: number;
  /** Keyed by Base64 digest, least recently used first. */
  private readonly entries = new Map<string, Entry>();

  /** Times in milliseconds. */
  constructor(clock: Pick<MemberClock, "now">, ttlMs: number) {
    this.clock = clock;
    this.ttlMs = ttlMs;
  }

  /** Adds a committed token. */
  add(digest: Uint8Array, index: number, user: string): void {
    const nowMs = this.clock.now();
    this.sweep(nowMs);
    if (this.entries.size >= tokensMax) {
      const [oldest] = this.entries.keys();
      if (oldest !== undefined) this.entries.delete(oldest);
    }
    const name = nameOf(digest);
    this.entries.delete(name);
    this.entries.set(name, { user, index, expiresAtMs: nowMs + this.ttlMs });
  }

  /** Returns a token's user and extends its lifetime. Null if it is unknown or expired. */
  find({ name, index }: ReadToken): string | null {
    const entry = this.entries.get(name);
    if (entry === undefined || entry.index !== index) return null;
    const nowMs = this.clock.now();
    this.entries.delete(name);
    if (entry.expiresAtMs <= nowMs) return null;
    entry.expiresAtMs = nowMs + this.ttlMs;
    this.entries.set(name, entry);
    return entry.user;
  }

  /** Invalidates one token. */
  end(name: string): void {
    this.entries.delete(name);
  }

  /** Invalidates all tokens of these users. */
  endUsers(users: ReadonlySet<string>): void {
    for (const [name, { user }] of this.entries) if (users.has(user)) this.entries.delete(name);
  }

  clear(): void {
    this.entries.clear();
  }

  /** The number of tokens. */
  get size(): number {
    return this.entries.size;
  }

  /** Removes expired tokens. They come first, because each use moves a token to the end. */
  private sweep(nowMs: number): void {
    for (const [name, { expiresAtMs }] of this.entries) {
      if (expiresAtMs > nowMs) return;
      this.entries.delete(name);
    }
  }
}

/** A token's digest as the tables hold it. */
export function nameOf(digest: Uint8Array): string {
  return Buffer.from(digest).toString("base64");
}

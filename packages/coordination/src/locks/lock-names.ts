/**
 * Warns when a client uses one name for a `mutex` and for a `lock`, which have different keys and so do not exclude each other.
 */

import { emitWarning } from "@quorate/etcd-client/warning";
import { nameLengthMax } from "../key-layout.ts";

type Kind = "mutex" | "lock";

/** Names can contain IDs, so their number is limited. */
const namesMax = 1_000;
const warningsMax = 10;
const decoder = new TextDecoder();

/** Remembers the names that a client has used for `mutex` and `lock`, to warn of one that is used for both. */
export class LockNames {
  private readonly names: Record<Kind, Set<string>> = { mutex: new Set(), lock: new Set() };
  private readonly reported = new Set<string>();

  /** Ignores an invalid name, which the call itself rejects. */
  note(kind: Kind, given: unknown): void {
    const name = given instanceof Uint8Array ? decoder.decode(given) : given;
    const { names, reported } = this;
    if (typeof name !== "string" || name.length > nameLengthMax || reported.size >= warningsMax) return;
    const own = names[kind];
    if (own.size >= namesMax && !own.has(name)) own.clear();
    own.add(name);
    if (!names[kind === "mutex" ? "lock" : "mutex"].has(name) || reported.has(name)) return;
    reported.add(name);
    emitWarning(
      `a mutex and a lock named "${name}" are separate locks, so each can have a holder; use either mutex(), or lock() and withLock()`,
      { code: "QUORATE_SEPARATE_LOCKS" },
    );
  }
}

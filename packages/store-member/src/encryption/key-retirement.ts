/**
 * Decides when an earlier encryption key may be removed from the members' key files: when every member has confirmed that it can
 * restart and read all of its data without it. A member that is down or lags still needs the key.
 */

import type { KnownKey } from "@quorate/store";
import type { EncryptionResponse } from "../peer-requests.ts";
import { type EncryptionDeps, nameOf, noKey, pollMembers } from "./agreement.ts";

/** Tracks which earlier keys no member needs. */
export class KeyRetirement {
  /** Names a member that has not responded; null if all have. */
  obstacle: string | null = null;
  private readonly deps: EncryptionDeps;
  private readonly isUnused: (id: string) => boolean;
  /** Final: a member that is added later begins from a snapshot that was made after its addition. */
  private readonly retired = new Set<string>();
  /** The applied index before the last change of the encryption state. */
  private changedAfter = -1;

  /** `isUnused`: whether this member stores no version of a key. */
  constructor(deps: EncryptionDeps, isUnused: (id: string) => boolean) {
    this.deps = deps;
    this.isUnused = isUnused;
  }

  /** The encryption state changes with the entry that is being applied. */
  noteChange(): void {
    this.changedAfter = this.deps.store.appliedIndex;
  }

  /** Whether no member needs a key. */
  isRetired(id: string): boolean {
    return this.retired.has(id);
  }

  /** The keys that this member does not need. The state on disk decides, because a restart checks the keys against it. */
  spareKeys(): readonly string[] {
    const { store } = this.deps;
    if (store.durableIndex() <= this.changedAfter) return [];
    const isSpare = ({ id, isNeeded }: KnownKey): boolean => !isNeeded && this.isUnused(id);
    return (store.encryption?.keys ?? []).filter(isSpare).map(({ id }) => id);
  }

  /** Polls the other members about the keys that this member does not need. @throws MemberError */
  async confirm(): Promise<void> {
    const open = this.spareKeys().filter((id) => !this.retired.has(id));
    if (open.length === 0) {
      this.obstacle = null;
      return;
    }
    const responses = await pollMembers(this.deps.member, noKey);
    for (const id of open) if (responses.every(({ answer }) => canSpare(answer, id))) this.retired.add(id);
    const silent = responses.filter(({ answer }) => typeof answer === "string");
    const names = silent.map(({ peer }) => nameOf(peer)).join(", ");
    const keys = open.map((id) => `"${id}"`).join(", ");
    this.obstacle =
      silent.length === 0
        ? null
        : `keep the encryption key ${keys}: no response from ${names}, which may still need it`;
  }
}

function canSpare(answer: EncryptionResponse | string, id: string): boolean {
  return typeof answer !== "string" && answer.spare.includes(id);
}

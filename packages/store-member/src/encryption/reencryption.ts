/**
 * Counts the stale versions in this member's store, and encrypts them again with the current key.
 *
 * Only a scan that finds no version of a key shows that the key is unused (see `sweep.ts` of the store). Every member scans its own
 * store, whatever the replicated state claims: a cluster may have recorded a rotation as complete while stale versions were left.
 */

import { pause } from "@quorate/foundation";
import { MemberError } from "@quorate/member";
import {
  activeKey,
  type Command,
  type EncryptionState,
  encryptValue,
  type KeyValue,
  type Operation,
  type Outcome,
  StoreError,
} from "@quorate/store";
import type { EncryptionDeps } from "./agreement.ts";

/** The result of a whole scan. */
type Census = {
  /** Which key and prefixes it was made for: see {@link policyOf}. */
  readonly policy: string;
  /** Stale versions by the name of their key; null stands for plaintext. Keys without any are left out. */
  readonly counts: ReadonlyMap<string | null, number>;
};

/** The pause between two steps of a scan, which leaves most of the time to requests. */
const stepPauseMs = 5;
/** Values that one command re-encrypts, in bytes; less where commands must be short. */
const commandBytesMax = 256 * 1024;
/** How long a scan that could not repair anything is not repeated, unless something changes that could help. */
const stuckMs = 60_000;
/** How often a put with `ignoreValue` tries to re-encrypt its value before it copies it as it is. */
const keptTriesMax = 4;

/** Scans and re-encrypts the store of one member. */
export class Reencryption {
  /** Versions that this member has re-encrypted since it started. */
  resealed = 0;
  /** Why stale versions cannot be re-encrypted here; null: nothing is known to prevent it. */
  obstacle: string | null = null;
  private readonly deps: EncryptionDeps;
  private census: Census | null = null;
  /** Earlier keys of which no version is stored, each with the applied index at which that was known. A key is never used twice. */
  private readonly unused = new Map<string, number>();
  private stuck: { readonly circumstances: string; readonly untilMs: number } | null = null;
  private restores = 0;
  private isStopped = false;

  constructor(deps: EncryptionDeps) {
    this.deps = deps;
  }

  stop(): void {
    this.isStopped = true;
  }

  /** A snapshot has replaced the state, so a scan in progress restarts. */
  noteRestore(): void {
    this.restores++;
    this.census = null;
    this.stuck = null;
  }

  /** Whether this member is known to store no stale version. */
  get isClean(): boolean {
    return this.currentCensus?.counts.size === 0;
  }

  /** Whether this member is known to store no version of a key, also after a crash. */
  isUnused(id: string): boolean {
    return this.deps.store.durableIndex() >= (this.unused.get(id) ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Re-encrypts what this member can; the leader then records which keys are needed.
   * @throws MemberError, StoreError
   */
  async run(): Promise<void> {
    const { store, clock } = this.deps;
    // One scan to re-encrypt, and one that finds nothing.
    for (let scans = 0; scans < 2 && !this.isClean; scans++) {
      const agreed = store.encryption;
      if (agreed === null) return;
      const circumstances = this.circumstances(agreed);
      if (this.stuck?.circumstances === circumstances && clock.now() < this.stuck.untilMs) break;
      const before = this.resealed;
      if (!(await this.scan(agreed))) return;
      if (this.resealed > before) continue;
      this.stuck = { circumstances, untilMs: clock.now() + stuckMs };
      break;
    }
    await this.record();
  }

  /** Whether a command has a put with `ignoreValue` that would copy a stale version. */
  copiesStale(command: Command): boolean {
    return keptKeys(command).some((key) => this.deps.store.staleVersion(key) !== null);
  }

  /**
   * Re-encrypts the values that a command keeps with `ignoreValue`. Without this, frequent puts of one key would copy its stale value
   * faster than a scan replaces it, and a rotation would never end. The command is correct whether or not this succeeds.
   * @throws MemberError when the cluster takes no proposals before `deadlineMs`
   */
  async refreshKept(command: Command, deadlineMs: number): Promise<void> {
    const { store, clock } = this.deps;
    const refresh = async (key: Uint8Array): Promise<void> => {
      for (let tries = 0; tries < keptTriesMax && clock.now() < deadlineMs; tries++) {
        const stale = store.staleVersion(key);
        if (stale === null || !(await this.reencrypt([stale], deadlineMs - clock.now())).ok) return;
      }
    };
    await Promise.all(
      keptKeys(command).map((key) =>
        refresh(key).catch((error: unknown) => {
          if (!isTooLarge(error)) throw error;
        }),
      ),
    );
  }

  private get currentCensus(): Census | null {
    const { encryption } = this.deps.store;
    return encryption !== null && this.census?.policy === policyOf(encryption) ? this.census : null;
  }

  /** Changes when another scan may have another result. */
  private circumstances({ version, resealings }: EncryptionState): string {
    const { member, store, keys } = this.deps;
    const names = keys.names.map(({ id }) => id);
    return [version, resealings, store.compactRevision, member.isLeader, ...names].join(" ");
  }

  /** Runs one full scan. Returns false if it was abandoned because its result would be meaningless. */
  private async scan(agreed: EncryptionState): Promise<boolean> {
    const { member, store, clock, compacted } = this.deps;
    const { restores } = this;
    const policy = policyOf(agreed);
    // Each member deletes compacted versions when it has time. Another one may have done so already, and never seen them.
    await compacted();
    // The leader does the regular work. Any member that still has the key repairs versions that the state wrongly
    // records as gone.
    const selects = (id: string | null): boolean =>
      member.isLeader || agreed.isSwept || agreed.keys.some((key) => key.id === id && !key.isNeeded);
    const bytesMax = Math.min(commandBytesMax, member.limits.commandBytesMax / 2);
    const counts = new Map<string | null, number>();
    let failure: Error | null = null;
    for (let from: Uint8Array | null = null; ; await pause(clock, stepPauseMs)) {
      const isSame = this.restores === restores && policyOf(store.encryption ?? agreed) === policy;
      if (this.isStopped || !isSame) return false;
      const portion = store.findUnswept(from, bytesMax, selects);
      for (const [id, count] of portion.counts) counts.set(id, (counts.get(id) ?? 0) + count);
      failure ??= portion.failure;
      if (portion.versions.length > 0) {
        const rejection = await this.reencryptPortion(portion.versions);
        failure ??= rejection;
      }
      from = portion.next;
      if (from === null) break;
    }
    if (this.restores !== restores) return false;
    this.census = { policy, counts };
    for (const { id } of agreed.keys.slice(0, -1))
      if (!counts.has(id) && !this.unused.has(id)) this.unused.set(id, store.appliedIndex);
    this.report(failure);
    return true;
  }

  /** Returns why these versions stay stale, or null. @throws MemberError for transient failures, such as a lost quorum */
  private async reencryptPortion(versions: readonly KeyValue[]): Promise<Error | null> {
    try {
      const outcome = await this.reencrypt(versions);
      if (outcome.ok) this.resealed += versions.length;
      return !outcome.ok && outcome.code === "corrupt" ? new Error("the CORRUPT alarm is raised") : null;
    } catch (error) {
      if (isTooLarge(error)) return error;
      throw error;
    }
  }

  private reencrypt(versions: readonly KeyValue[], timeoutMs?: number): Promise<Outcome> {
    const { store, keys, propose } = this.deps;
    const { id } = activeKey(store.encryption as EncryptionState);
    const values = versions.map(({ key, modRevision, value }) => ({
      ...{ key, modRevision },
      value: encryptValue(keys, id, key, value),
    }));
    return propose({ kind: "reseal", values }, timeoutMs === undefined ? {} : { timeoutMs });
  }

  private report(failure: Error | null): void {
    const isKeyMissing = failure instanceof StoreError && failure.code === "encryption-key";
    const remedy = isKeyMissing ? "" : "; the next compaction removes old versions";
    const obstacle =
      failure === null ? null : `some stored versions cannot be re-encrypted: ${failure.message}${remedy}`;
    if (obstacle !== null && obstacle !== this.obstacle) this.deps.onNotice(obstacle);
    this.obstacle = obstacle;
  }

  /**
   * As leader: records the keys that no version uses, and that nothing is stale. It never records that a key is needed again: members
   * that have removed it would exit.
   */
  private async record(): Promise<void> {
    const { member, store, propose } = this.deps;
    const agreed = store.encryption;
    if (agreed === null || agreed.isSwept || !member.isLeader) return;
    const isSwept = this.isClean;
    if (!isSwept && !agreed.keys.some(({ id, isNeeded }) => isNeeded && this.unused.has(id))) return;
    const keys = agreed.keys.map((key) => ({ ...key, isNeeded: key.isNeeded && !this.unused.has(key.id) }));
    await propose({
      kind: "encryption-set",
      version: agreed.version,
      prefixes: agreed.prefixes,
      keys,
      isSwept,
    });
  }
}

/** Identifies what is encrypted and by which key. Both lists only grow. */
function policyOf({ keys, prefixes }: EncryptionState): string {
  return `${keys.length} ${prefixes.length}`;
}

/** The keys of the puts with `ignoreValue` in a command. */
function keptKeys(command: Command | Operation): readonly Uint8Array[] {
  if (command.kind === "put") return command.ignoreValue ? [command.key] : [];
  return command.kind === "txn" ? [...command.success, ...command.failure].flatMap(keptKeys) : [];
}

function isTooLarge(error: unknown): error is MemberError {
  return error instanceof MemberError && error.code === "too-large";
}

/**
 * Encryption at rest on one member: encrypts commands before they enter the log, maintains the agreed configuration,
 * re-encrypts stale versions and retires earlier keys.
 */

import { pause } from "@quorate/foundation";
import { equalBytes } from "@quorate/foundation/bytes";
import { definiteError, MemberError } from "@quorate/member";
import {
  activeKey,
  type Command,
  type Compare,
  type EncryptionKeyName,
  encryptValue,
  isEncryptedKey,
  type Judgement,
  type KnownKey,
  makeDecryptor,
  missingKey,
  type Outcome,
  StoreError,
  type StoreEvent,
  type ValueKeys,
} from "@quorate/store";
import type { StoreCallOptions } from "../auth-calls.ts";
import { doInTurns } from "../call-deadline.ts";
import type { EncryptionResponse } from "../peer-requests.ts";
import { type EncryptionDeps, EncryptionNegotiator } from "./agreement.ts";
import { encryptPut, encryptTxn, finishTxn, secretConditions, writesUnder } from "./encrypted-commands.ts";
import { KeyRetirement } from "./key-retirement.ts";
import { Reencryption } from "./reencryption.ts";

/** A member's settings for value encryption. */
export type EncryptionSettings = {
  /** The keys; the first one encrypts. They may change while the member runs. */
  readonly keys: ValueKeys;
  /** Keys that begin with one of these have their values encrypted, at all members. Default: what the cluster has agreed on. */
  readonly prefixes?: readonly Uint8Array[];
  /** Receives one-line notices for the operator. */
  readonly onNotice?: (text: string) => void;
};

/** The status of value encryption on one member. */
export type EncryptionStatus = {
  readonly prefixes: readonly Uint8Array[];
  /**
   * All keys that were ever used; the last one encrypts. A key that is not needed can be removed, as every member has
   * confirmed.
   */
  readonly keys: readonly (KnownKey & {
    /** Whether this member has the key. */
    readonly isHere: boolean;
  })[];
  /** Whether this member has counted its stored versions, and all are encrypted with the last key. */
  readonly isSwept: boolean;
  /** Values that this member has re-encrypted since it started. */
  readonly resealed: number;
  /** Why a new key or prefix cannot be used, or a rotation cannot finish; otherwise null. */
  readonly obstacle: string | null;
};

/** The interval at which a member checks for pending work. */
const pollIntervalMs = 1000;
/** How long a write waits before it checks again whether its prefix is in effect. */
const retryMs = 50;
/** Conditions on single encrypted values that are compared at once; more, and ranges, are a long read. */
const quickConditionsMax = 16;

/** For a member that was given no keys. */
export const noKeys: ValueKeys = {
  names: [],
  former: [],
  seal: () => {
    throw new StoreError("encryption-key", "this member has no encryption keys");
  },
  open: () => null,
};

/** Manages the encrypted values of one member. */
export class ValueEncryption {
  private readonly deps: EncryptionDeps;
  private readonly agreement: EncryptionNegotiator;
  private readonly requestTimeoutMs: number;
  private isArmed = false;
  private isStopped = false;
  private readonly reencryption: Reencryption;
  private readonly retirement: KeyRetirement;

  constructor(deps: EncryptionDeps, requestTimeoutMs: number) {
    this.deps = deps;
    this.requestTimeoutMs = requestTimeoutMs;
    this.agreement = new EncryptionNegotiator(deps);
    this.reencryption = new Reencryption(deps);
    this.retirement = new KeyRetirement(deps, (id) => this.reencryption.isUnused(id));
    if (!this.isIdle) this.arm();
  }

  /** Whether there is nothing that is or should be encrypted. */
  get isIdle(): boolean {
    return this.deps.store.encryption === null && this.deps.prefixes.length === 0;
  }

  /** Whether a key's value is or should be encrypted. @internal */
  covers(key: Uint8Array): boolean {
    const { store, prefixes } = this.deps;
    return (
      !this.isIdle && (isEncryptedKey(prefixes, key) || isEncryptedKey(store.encryption?.prefixes ?? [], key))
    );
  }

  stop(): void {
    this.isStopped = true;
    this.reencryption.stop();
  }

  /** Called inside apply, so it only records the event. */
  note({ kind }: StoreEvent): void {
    if (kind === "encryption-changed") this.retirement.noteChange();
    if (kind === "restored") this.reencryption.noteRestore();
    if ((kind === "encryption-changed" || kind === "restored") && !this.isIdle) this.arm();
  }

  /** Null if nothing is encrypted. */
  status(): EncryptionStatus | null {
    if (this.isIdle) return null;
    const { store, keys: own } = this.deps;
    const { reencryption, retirement } = this;
    const obstacle = this.obstacles().join("; ") || null;
    const { encryption } = store;
    if (encryption === null) return { prefixes: [], keys: [], isSwept: true, resealed: 0, obstacle };
    const keys = encryption.keys.map((key) => ({
      ...key,
      isNeeded: !retirement.isRetired(key.id),
      isHere: isAmong(own.names, key),
    }));
    const isSwept = encryption.isSwept && reencryption.isClean;
    return { prefixes: encryption.prefixes, keys, isSwept, resealed: reencryption.resealed, obstacle };
  }

  private obstacles(): readonly string[] {
    const { member, store, keys } = this.deps;
    const found = [this.agreement, this.reencryption, this.retirement].flatMap((part) => part.obstacle ?? []);
    const missing = missingKey(store.encryption, keys.names);
    if (missing !== null)
      found.push(
        `the encryption key "${missing.id}" was removed while it is needed: put it back, or this member will not start again`,
      );
    if (member.lead === 0)
      found.push("this member has no leader: its status may be out of date, and nothing is re-encrypted");
    return found;
  }

  /** Encrypts a value for a file outside of the cluster. @throws StoreError `encryption-key` if nothing is encrypted here */
  seal(key: Uint8Array, value: Uint8Array): Uint8Array {
    const { store, keys } = this.deps;
    if (store.encryption === null)
      throw new StoreError("encryption-key", "this cluster does not encrypt values");
    return encryptValue(keys, activeKey(store.encryption).id, key, value);
  }

  /** Decrypts the result of {@link seal}, for the same key. @throws StoreError `encryption-key`, `corrupt` */
  open(key: Uint8Array, value: Uint8Array): Uint8Array {
    const encrypted = {
      key,
      value,
      createRevision: 0,
      modRevision: 0,
      version: 0,
      lease: 0n,
      sealed: true,
    } as const;
    return makeDecryptor(this.deps.keys)(encrypted).value;
  }

  /** This member's response to a peer's query about a key. */
  answer(key: EncryptionKeyName): EncryptionResponse {
    return { ...this.agreement.answer(key), spare: this.retirement.spareKeys() };
  }

  /** See {@link EncryptionNegotiator.checkAgainstLeader}. @throws StoreError `encryption-key` */
  checkAgainstLeader(): Promise<void> {
    return this.agreement.checkAgainstLeader();
  }

  /**
   * Proposes a command with its secrets encrypted, and decrypts those in its outcome. The command eventually fails
   * without effect if its prefix does not come into force, or if concurrent writes keep changing the values that it
   * compares.
   * @throws MemberError, StoreError `encryption-key`
   */
  async execute(
    command: Command,
    options: StoreCallOptions,
    propose: (encrypted: Command, options: StoreCallOptions) => Promise<Outcome>,
  ): Promise<Outcome> {
    const { store, clock } = this.deps;
    const deadlineMs = clock.now() + (options.timeoutMs ?? this.requestTimeoutMs);
    let left = options;
    const { reencryption } = this;
    const isPermitted = (): boolean => store.auth.authorize(options.principal ?? null, command) === null;
    if (!reencryption.isClean && isPermitted() && reencryption.copiesStale(command)) {
      await reencryption.refreshKept(command, deadlineMs).catch((error: unknown) => {
        // Whatever became of the re-encryption, the command itself was not proposed.
        throw error instanceof MemberError ? definiteError(error.code, error.message) : error;
      });
      left = { ...options, timeoutMs: Math.max(1, deadlineMs - clock.now()) };
    }
    for (;;) {
      if (writesUnder(this.agreement.openPrefixes, command)) await this.untilAgreed(command, deadlineMs);
      const conditions = secretConditions(store.encryption?.prefixes ?? [], command);
      const isQuick =
        conditions.length <= quickConditionsMax && conditions.every(({ rangeEnd }) => rangeEnd.length === 0);
      const judged = isQuick ? undefined : await this.deps.read(() => store.startJudging(conditions), left);
      const outcome = await propose(this.encrypted(command, judged), left);
      if (outcome.ok || outcome.code !== "encryption-outdated") {
        const opened = await doInTurns(clock, store.openedInSteps(outcome));
        if (command.kind !== "txn" || !opened.ok) return opened;
        return { ok: true, response: finishTxn(command, opened.response) };
      }
      const timeoutMs = deadlineMs - clock.now();
      if (timeoutMs <= 0)
        throw definiteError("timeout", "the encrypted values in the comparison kept changing; try again");
      left = { ...options, timeoutMs };
    }
  }

  private encrypted(command: Command, judged?: ReadonlyMap<Compare, Judgement>): Command {
    const { store, keys } = this.deps;
    if (command.kind === "put") return encryptPut(store, keys, command);
    return command.kind === "txn" ? encryptTxn(store, keys, command, judged) : command;
  }

  private async untilAgreed(command: Command, deadlineMs: number): Promise<void> {
    const { clock } = this.deps;
    for (;;) {
      await this.agreement.settle();
      if (!writesUnder(this.agreement.openPrefixes, command)) return;
      if (clock.now() >= deadlineMs || this.isStopped) {
        const why = this.agreement.obstacle ?? "the cluster has not agreed on it yet";
        throw definiteError("failed", `this value must be encrypted, which is not possible yet: ${why}`);
      }
      await pause(clock, retryMs);
    }
  }

  private arm(): void {
    if (this.isArmed || this.isStopped) return;
    this.isArmed = true;
    this.deps.clock.setTimer(() => {
      void this.maintain().finally(() => {
        this.isArmed = false;
        if (!this.isIdle) this.arm();
      });
    }, pollIntervalMs);
  }

  private async maintain(): Promise<void> {
    try {
      if (this.isStopped) return;
      await this.agreement.settle();
      await this.reencryption.run();
      await this.retirement.confirm();
    } catch (error) {
      // No quorum, a leader change, a member that stops: the next round tries again.
      if (!(error instanceof MemberError || error instanceof StoreError)) throw error;
    }
  }
}

function isAmong(names: readonly EncryptionKeyName[], key: KnownKey): boolean {
  return names.some(({ id, check }) => id === key.id && equalBytes(check, key.check));
}

/**
 * Executes commands: alarms first, then the request's own checks, then permissions, then the effect. A rejected command changes
 * nothing.
 */

import { crc32c, noBytes } from "@quorate/foundation/bytes";
import type { AuthState } from "../auth/auth-state.ts";
import type { Authorizer } from "../auth/authorizer.ts";
import type { Logouts } from "../auth/logouts.ts";
import { encodeCommand } from "../commands/command-codec.ts";
import { isLongPut, type OperationCounts, OperationExecutor } from "../commands/operation-executor.ts";
import {
  type Alarm,
  type AlarmResponse,
  done,
  type Outcome,
  type RejectionCode,
  refused,
} from "../commands/outcome.ts";
import { commandCostBytes } from "../commands/quota.ts";
import {
  AlarmAction,
  type AlarmRequest,
  AlarmType,
  type AuthAuthenticateRequest,
  type AuthChangeCommand,
  type Command,
  type CompactionRequest,
  type EncryptionSetCommand,
  isAuthCommand,
  type LeaseCheckpointRequest,
  type LeaseGrantRequest,
  type LeaseRevokeRequest,
  type Principal,
  type ReencryptCommand,
} from "../commands/request.ts";
import { checkCommand } from "../commands/request-check.ts";
import type { StartRecord } from "../commands/start-record.ts";
import { encryptionKeyId } from "../encryption/encrypted-value.ts";
import { activeKey } from "../encryption/encryption-state.ts";
import { isSkipped, type KeySpace } from "../keys/key-space.ts";
import type { Lessor } from "../keys/lessor.ts";
import type { SlotRun } from "../keys/version-reader.ts";
import { finish, type Pace, type Steps, unbroken } from "../steps.ts";
import type { StoreEvent } from "../store-event.ts";
import type { Meta } from "./meta.ts";

/** The state that commands read and change. */
export type CommandContext = {
  readonly keys: KeySpace;
  readonly lessor: Lessor;
  readonly meta: Meta;
  readonly auth: AuthState;
  readonly logouts: Logouts;
  readonly authorizer: Authorizer;
  readonly sink: (event: StoreEvent) => void;
  readonly counts: OperationCounts;
  readonly setStartRecord: (record: StartRecord) => void;
  readonly noteIdleRevision: () => void;
};

/** Leaves half of the safe integers for the writes that follow. */
const raisedRevisionMax = 2 ** 52;
/** What a raise with `keepsHistory: true` keeps, including skipped revisions. It is part of the log's format. */
const keptRevisions = 10_000;

/** Executes the commands of the log on one state. */
export class CommandExecutor {
  /** For operations that only read, too. */
  readonly operations: OperationExecutor;
  private readonly counts: OperationCounts;
  private readonly keys: KeySpace;
  private readonly lessor: Lessor;
  private readonly meta: Meta;
  private readonly auth: AuthState;
  private readonly logouts: Logouts;
  private readonly authorizer: Authorizer;
  private readonly sink: (event: StoreEvent) => void;
  private readonly setStartRecord: (record: StartRecord) => void;
  private readonly noteIdleRevision: () => void;

  constructor(context: CommandContext) {
    this.keys = context.keys;
    this.lessor = context.lessor;
    this.meta = context.meta;
    this.auth = context.auth;
    this.logouts = context.logouts;
    this.authorizer = context.authorizer;
    this.sink = context.sink;
    this.setStartRecord = context.setStartRecord;
    this.noteIdleRevision = context.noteIdleRevision;
    this.counts = context.counts;
    this.operations = new OperationExecutor(context.keys, context, context.counts);
  }

  /** Executes the command of the entry `index`, on behalf of `principal`. */
  execute(command: Command, principal: Principal | null, index: number): Outcome {
    const begun = this.begin(command, principal, index, unbroken);
    return "ok" in begun ? begun : finish(begun);
  }

  /** Begins a command: returns its outcome, or the steps to run if it may take long. */
  begin(command: Command, principal: Principal | null, index: number, pace: Pace): Outcome | Steps<Outcome> {
    const isAlarmed = this.meta.alarms.length > 0;
    const code =
      (isAlarmed ? this.alarmRefusal(command) : null) ??
      checkCommand(command) ??
      this.authorizer.authorize(principal, command);
    if (code !== null) return refused(code);
    switch (command.kind) {
      case "put":
        return isLongPut(command)
          ? this.operations.putInSteps(command, pace)
          : this.operations.put(command, pace);
      case "delete-range":
        return this.operations.deleteRangeInSteps(command, pace);
      case "txn":
        return this.operations.txnInSteps(command, pace);
      case "compaction":
        return this.compact(command);
      case "lease-grant":
        return this.grant(command);
      case "lease-revoke":
        return this.revoke(command, pace);
      case "lease-checkpoint":
        return this.checkpoint(command);
      case "alarm":
        return done(this.alarm(command));
      case "encryption-set":
        return this.setEncryption(command);
      case "reseal":
        return this.reencrypt(command);
      case "start-record":
        // Not in the digest, which every release must compute alike.
        this.setStartRecord({ atMs: command.atMs, lostRevision: command.lostRevision, due: null });
        this.sink({ kind: "start-recorded", atMs: command.atMs });
        return done({ kind: "compaction", revision: this.keys.revision });
      case "token-end":
        if (command.retention !== undefined) this.logouts.add(command.tokenDigest, command.retention);
        this.sink({ kind: "auth-token-ended", tokenDigest: command.tokenDigest.slice() });
        return done({ kind: "auth", revision: this.keys.revision, authRevision: this.auth.meta.revision });
      case "add":
        // No leader has resolved it.
        return refused("bad-command");
      case "auth-authenticate":
        return this.authenticate(command, index);
      default:
        return this.changeAuth(command);
    }
  }

  /** What the active alarms forbid. CORRUPT takes precedence. */
  private alarmRefusal(command: Command): RejectionCode | null {
    const on = (type: number): boolean => this.meta.alarms.some(({ alarm }) => alarm === type);
    const administrative =
      command.kind === "alarm" ||
      command.kind === "lease-checkpoint" ||
      command.kind === "token-end" ||
      isAuthCommand(command);
    if (on(AlarmType.corrupt) && !administrative) return "corrupt";
    return on(AlarmType.noSpace) && commandCostBytes(command) > 0 ? "no-space" : null;
  }

  private compact(request: CompactionRequest): Outcome {
    const { counters } = this.keys;
    let target = request.revision;
    if (request.raises) {
      if (request.revision <= counters.revision)
        return done({ kind: "compaction", revision: counters.revision });
      if (request.revision > raisedRevisionMax) return refused("future-revision");
      // Several members may raise one after the other, and only the first compacts.
      if (request.keepsHistory !== undefined) {
        const isIdle = isSkipped(this.keys, counters.revision - 1);
        if (isIdle) this.noteIdleRevision();
        target = isIdle || request.keepsHistory === "all" ? 0 : counters.revision - keptRevisions;
      }
      // Another cluster may have used the skipped revisions. They count as compacted, which tells its watchers to read again.
      counters.revision = request.revision;
    } else if (target <= counters.compactRevision || isSkipped(this.keys, target))
      return refused("compacted");
    if (target > counters.revision) return refused("future-revision");
    const compacts = target > counters.compactRevision;
    if (compacts) counters.compactRevision = target;
    this.record(request);
    if (compacts) this.sink({ kind: "compacted", compactRevision: target });
    return done({ kind: "compaction", revision: counters.revision });
  }

  private grant(request: LeaseGrantRequest): Outcome {
    if (request.id === 0n) return refused("lease-not-found");
    if (this.lessor.has(request.id)) return refused("lease-exists");
    const lease = { id: request.id, ttlSeconds: Math.max(1, request.ttlSeconds), remainingTtlSeconds: 0 };
    this.lessor.set(lease);
    this.record(request);
    this.sink({ kind: "lease-changed", lease, isNew: true });
    return done({
      kind: "lease-grant",
      revision: this.keys.revision,
      id: lease.id,
      ttlSeconds: lease.ttlSeconds,
    });
  }

  private *revoke(request: LeaseRevokeRequest, pace: Pace): Steps<Outcome> {
    if (!this.lessor.has(request.id)) return refused("lease-not-found");
    const { keys } = this;
    const find = (from: Uint8Array): SlotRun => keys.leased(request.id, from);
    const first = find(noBytes);
    if (pace.isLong(first.next === null ? first.cost : Number.POSITIVE_INFINITY)) yield;
    const deleted = yield* keys.deleteRuns(first, find, pace);
    this.counts.deletes += deleted;
    if (deleted > 1) this.counts.txns++;
    this.lessor.remove(request.id);
    this.record(request);
    this.sink({ kind: "lease-removed", id: request.id, keys: deleted });
    return done({ kind: "lease-revoke", revision: this.keys.visibleRevision });
  }

  private checkpoint(request: LeaseCheckpointRequest): Outcome {
    for (const { id, remainingTtlSeconds } of request.checkpoints) {
      const lease = this.lessor.lease(id);
      if (lease === null) continue;
      const moved = { ...lease, remainingTtlSeconds: Math.max(0, remainingTtlSeconds) };
      this.lessor.set(moved);
      this.sink({ kind: "lease-changed", lease: moved, isNew: false });
    }
    this.record(request);
    return done({ kind: "lease-checkpoint", revision: this.keys.revision });
  }

  private alarm(request: AlarmRequest): AlarmResponse {
    const asked: Alarm = { memberId: request.memberId, alarm: request.alarm };
    const isOn = this.meta.alarms.some((alarm) => compareAlarms(alarm, asked) === 0);
    let alarms: readonly Alarm[] = [];
    if (request.action === AlarmAction.get) {
      alarms = this.meta.alarms.filter(
        ({ alarm }) => asked.alarm === AlarmType.none || alarm === asked.alarm,
      );
    } else if (request.action === AlarmAction.activate && asked.alarm !== AlarmType.none) {
      if (!isOn) {
        this.meta.alarms = [...this.meta.alarms, asked].sort(compareAlarms);
        this.record(request);
        this.sink({ kind: "alarm-raised", alarm: asked });
      }
      alarms = [asked];
    } else if (request.action === AlarmAction.deactivate && isOn) {
      this.meta.alarms = this.meta.alarms.filter((alarm) => compareAlarms(alarm, asked) !== 0);
      this.record(request);
      this.sink({ kind: "alarm-cleared", alarm: asked });
      alarms = [asked];
    }
    return { kind: "alarm", revision: this.keys.revision, alarms };
  }

  private setEncryption(command: EncryptionSetCommand): Outcome {
    const { encryption: before } = this.meta;
    if (command.version !== (before?.version ?? 0)) return refused("encryption-outdated");
    const { prefixes, keys, isSwept } = command;
    const resealings = before?.resealings ?? 0;
    this.meta.encryption = { version: command.version + 1, prefixes, keys, isSwept, resealings };
    this.record(command);
    this.sink({ kind: "encryption-changed", encryption: this.meta.encryption });
    return done({ kind: "encryption", revision: this.keys.revision });
  }

  private reencrypt(command: ReencryptCommand): Outcome {
    const { encryption } = this.meta;
    const isCurrent = ({ value }: { readonly value: Uint8Array }): boolean =>
      encryption !== null && encryptionKeyId(value) === activeKey(encryption).id;
    if (encryption === null || !command.values.every(isCurrent)) return refused("encryption-outdated");
    for (const { key, modRevision, value } of command.values) this.keys.reencrypt(key, modRevision, value);
    this.meta.encryption = { ...encryption, resealings: encryption.resealings + 1 };
    this.record(command);
    return done({ kind: "encryption", revision: this.keys.revision });
  }

  private changeAuth(command: AuthChangeCommand): Outcome {
    const change = this.auth.execute(command);
    if (change.kind === "refused") return refused(change.code);
    const { enabled, revision: authRevision } = this.auth.meta;
    if (change.kind === "changed") {
      this.record(command);
      this.sink({ kind: "auth-changed", enabled, authRevision, endedUsers: change.endedUsers });
    }
    return done({ kind: "auth", revision: this.keys.revision, authRevision });
  }

  /** The password was compared by the proposer, with what held at `authRevision`; here is decided whether it still does. */
  private authenticate({ name, authRevision, tokenDigest }: AuthAuthenticateRequest, index: number): Outcome {
    const { enabled, revision } = this.auth.meta;
    if (!enabled) return refused("auth-not-enabled");
    if (authRevision !== revision) return refused("auth-revision-old");
    const user = this.auth.user(name);
    if (user === null || user.noPassword) return refused("auth-failed");
    this.sink({ kind: "auth-token", index, name, authRevision, tokenDigest: tokenDigest.slice() });
    return done({ kind: "auth-token", revision: this.keys.revision, authRevision, index });
  }

  /** Takes a command that changed something besides keys into the running digest. */
  private record(command: Command): void {
    const { counters } = this.keys;
    counters.applyDigest = crc32c(encodeCommand(command), counters.applyDigest);
  }
}

function compareAlarms(left: Alarm, right: Alarm): number {
  if (left.memberId !== right.memberId) return left.memberId < right.memberId ? -1 : 1;
  return left.alarm - right.alarm;
}

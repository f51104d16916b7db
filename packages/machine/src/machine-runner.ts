/**
 * Runs a machine from `defineMachine` as a member's `StateMachine`.
 *
 * The active version is part of the replicated state, and only a log entry changes it (as with Ra's machine versions). Every command
 * therefore runs under the same version on every member and in every replay, whichever newer versions a member's code has.
 */

import { ByteWriter, crc32, encodeText } from "@quorate/foundation/bytes";
import { definiteError } from "@quorate/foundation/member-error";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import type { Command, ResultCodec, SnapshotWriter, StateMachine } from "@quorate/foundation/state-machine";
import { ChangeState, type CheckpointReader, checkpointReader } from "./change-state.ts";
import { claimOf, encodeClaim } from "./command-claim.ts";
import { CommandLedger } from "./command-ledger.ts";
import {
  isMachine,
  type MachineCommands,
  type MachineVersion,
  type SharedCommandContext,
  versionsOf,
} from "./define-machine.ts";
import { EffectChecksum } from "./effect-checksum.ts";
import type { Changes } from "./growth.ts";
import { type LoggedError, logError } from "./logged-error.ts";
import {
  decodeEntry,
  encodeEntry,
  encodeState,
  frameComparison,
  frameLedger,
  isComparisonEntry,
  type LoggedCommand,
  type MachineRequest,
  StateDecoder,
  StateEncoder,
  type VersionedState,
} from "./machine-format.ts";
import { identityOf } from "./machine-identity.ts";
import {
  decodeOutcomes,
  encodeOutcomes,
  type MachineOutcome,
  messageOf,
  withoutCause,
} from "./machine-outcome.ts";
import { Digest, Migration, migrationsOf, stepSizeMax, stepSizes } from "./migration.ts";
import { OutcomeComparison } from "./outcome-comparison.ts";
import { StateReaders } from "./state-readers.ts";
import { contextWithoutTasks } from "./tasks/command-context.ts";
import { runCommand, runQuery } from "./transaction.ts";
import { copyValue, readValue, UnsupportedValueError, writeValue } from "./value-codec.ts";
import { withClasses, withoutStackCheck } from "./view.ts";

type SwitchRequest = Extract<MachineRequest, { kind: "switch" }>;

const initialBytesMax = 64 * 1024;

/** Stored in logs, as parts of checksums. */
const failureSums = { threw: 0x7468_7277, rejected: 0x7265_6a63, unknown: 0x756e_6b6e } as const;

/** The member cannot continue with its present code. */
class MachineVersionError extends Error {
  readonly isMembersTrouble = true;
  override readonly name = "MachineVersionError";
}

const outcomeCodec: ResultCodec<MachineOutcome> = {
  encode: (outcome) => writeValue(new ByteWriter(), "the result", withoutCause(outcome)).copy(),
  decode: (bytes) => readValue(new ByteReader(bytes)) as MachineOutcome,
};

/** The contexts without a time whose `nowMs` a command has read. */
const needingTime = new WeakSet<object>();

/** `nowMs` in an entry without a time. It is not enumerable, so only a command that needs it reads it. */
const missingTime: PropertyDescriptor = {
  get(this: object): never {
    needingTime.add(this);
    throw new Error("the entry has no time");
  },
};

/**
 * Returns a new `StateMachine` for a machine from `defineMachine`, as `rescueMember` needs it.
 * @throws MemberError `invalid`
 */
export function createStateMachine(machine: MachineVersion): StateMachine {
  return new MachineRunner(machine);
}

/** One member's state of a typed machine. */
export class MachineRunner implements StateMachine<MachineOutcome> {
  readonly results = outcomeCodec;
  readonly isControl = isComparisonEntry;
  /** The newest version that this member's code has. */
  readonly machine: MachineVersion;
  readonly comparison = new OutcomeComparison();
  /** How many switches this instance has applied. */
  switchCount = 0;
  /** A restore replaces it. */
  ledger = new CommandLedger();
  private readonly versions: ReturnType<typeof versionsOf>;
  private readonly initial: Uint8Array;
  private state: VersionedState;
  /** How many commands and switches the cluster has applied. It identifies the state on which a migration was tried. */
  private changeCount = 0;
  private readonly firstStepSize: number;
  private readonly readers: StateReaders;
  /** The migration for the switch entry that is partly applied. */
  private switching: Migration | null = null;

  /** A simulation passes a small `firstStepSize`, in elements. @throws MemberError `invalid` */
  constructor(machine: MachineVersion, firstStepSize = stepSizeMax) {
    if (!isMachine(machine)) throw definiteError("invalid", "machine must be what defineMachine() returns");
    this.machine = machine;
    this.firstStepSize = firstStepSize;
    this.readers = new StateReaders(firstStepSize);
    this.versions = versionsOf(machine);
    const [{ version, origin }] = this.versions;
    const value = "initial" in origin ? origin.initial : {};
    this.initial = asInvalid(() => encodeState({ version, value }, "initial"));
    if (this.initial.length > initialBytesMax)
      throw definiteError(
        "invalid",
        `initial has ${this.initial.length} bytes, more than ${initialBytesMax}; load larger data with commands`,
      );
    this.state = { version, value: copyValue("initial", value) };
  }

  get machineIdentity(): string {
    return identityOf(this.machine);
  }

  compareAs(member: number): void {
    this.comparison.self = member;
  }

  /** The version under which the next command runs. */
  get activeVersion(): number {
    return this.state.version;
  }

  /** Whether the active version has a command. */
  has(name: string): boolean {
    return Object.hasOwn(this.activeCode().commands, name);
  }

  /** Whether an entry has decided the initial state. */
  get hasBegun(): boolean {
    return this.changeCount > 0;
  }

  /** Encodes an entry. With `hasBegun`, it must not be proposed until that is true. @throws MemberError `invalid` */
  encode(request: MachineRequest, hasBegun = this.hasBegun): Uint8Array {
    const claim = request.kind === "command" ? encodeClaim(this.machine, request.name) : null;
    return asInvalid(() => encodeEntry(request, hasBegun ? claim : this.initial));
  }

  /** Whether the state must be migrated before `machine` can read it. */
  needsMigration(machine: MachineVersion): boolean {
    return machine.version > this.state.version && migrationsOf(this.state.version, machine).length > 0;
  }

  /** Runs a query on the state as `machine` sees it. If that needs a migration, it runs without a pause. */
  query<Result>(query: (state: never) => Result, machine = this.machine): Result {
    const { value } = this.needsMigration(machine) ? this.migrationTo(machine).finish().state : this.state;
    return runQuery(value, query);
  }

  /** The migration of the present state. The caller must run it to its end, and must not change its result. */
  migrationTo(machine: MachineVersion): Migration {
    return this.readers.migrationOf(this.state, this.changeCount, machine);
  }

  apply(commands: readonly Command[]): readonly MachineOutcome[] {
    let outcomes = this.applySome(commands);
    while (outcomes.length < commands.length)
      outcomes = outcomes.concat(this.applySome(commands.slice(outcomes.length)));
    return outcomes;
  }

  /** Stops at a switch whose migration needs more steps. */
  applySome(commands: readonly Command[]): readonly MachineOutcome[] {
    const outcomes: MachineOutcome[] = [];
    for (const { data, index } of commands) {
      // checkCommand has accepted these bytes, so only a later release of Quorate can have written what fails here.
      const { request, initial } = asOwnTrouble(() => decodeEntry(data));
      const claim = claimOf(initial);
      const first = this.changeCount === 0 && claim === null ? initial : null;
      if (request.kind === "command") {
        if (claim?.includes(this.activeVersion) === true && !this.has(request.name))
          throw new MachineVersionError(
            `this member's code lacks the command ${request.name} in version ${this.activeVersion} of the machine, which other members have run at entry ${index}; deploy their code, and add commands with upgrade() in future`,
          );
        if (first !== null) this.adopt(first);
        this.ledger.advance(request.stampMs ?? 0);
        const checksum = this.comparison.state === null ? undefined : new EffectChecksum();
        const run = (): MachineOutcome =>
          this.execute(
            request,
            index,
            undefined,
            request.stampMs !== undefined,
            checksum && { checksum, entry: data },
          );
        const outcome = claim === null && checksum === undefined ? withoutStackCheck(run) : run();
        // Error texts differ between engines, so only the kind of a failure counts.
        this.comparison.add(
          index,
          outcome.kind === "returned" ? (checksum?.sum ?? 0) : failureSums[outcome.kind],
        );
        outcomes.push(outcome);
        continue;
      }
      if (request.kind !== "switch") {
        this.comparison.take(request, index);
        outcomes.push({ kind: "returned", value: undefined });
        continue;
      }
      // The log alone decides this, so members without the version skip the entry too, and so does a replay with other code.
      const isSkipped = (request.changeCount ?? this.changeCount) !== this.changeCount;
      if (!isSkipped && !this.switchTo(request, first ?? this.state, index)) break;
      outcomes.push({ kind: "returned", value: this.state.version });
    }
    return outcomes;
  }

  /**
   * Runs a command at the ledger's time, unless its ID has an outcome. If `accepts` returns false, the command is undone and rejected as
   * `full`.
   */
  execute(
    command: LoggedCommand,
    index: number,
    accepts?: (changes: Changes) => boolean,
    hasTime = true,
    compared?: { readonly checksum: EffectChecksum; readonly entry: Uint8Array },
  ): MachineOutcome {
    const { id, check = 0 } = command;
    this.noteChange();
    const first = id === undefined ? undefined : this.ledger.find(id);
    if (first !== undefined)
      return first.check === check
        ? (decodeOutcomes(first.outcome)[0] as MachineOutcome)
        : { kind: "rejected", reason: "id-reused" };
    const fields = hasTime
      ? { index, nowMs: this.ledger.nowMs }
      : Object.defineProperty({ index }, "nowMs", missingTime);
    const context = contextWithoutTasks(fields);
    const run = (given = command): MachineOutcome => this.run(given, context, accepts, compared?.checksum);
    // Migration: the entries before the first mark keep the outcomes that release 0.7.0 gave them. A first run may have changed its input.
    const outcome =
      compared === undefined
        ? run()
        : withClasses(run, () => run(decodeEntry(compared.entry).request as LoggedCommand));
    if (id !== undefined && (outcome.kind === "returned" || outcome.kind === "threw"))
      this.ledger.record(id, check, encodeOutcomes([outcome]));
    return outcome;
  }

  checkCommand(command: Uint8Array): void {
    decodeEntry(command);
  }

  snapshot(): CheckpointReader {
    const encoder = this.readers.snapshotOf(this.state, this.changeCount);
    const { state: comparison } = this.comparison;
    const frames = [
      comparison === null ? [] : [frameComparison(comparison)],
      this.ledger.nowMs === 0 ? [] : frameLedger(this.ledger.encode()),
    ];
    const prefix = (function* () {
      for (const chunks of frames) yield* chunks;
    })();
    return checkpointReader(prefix, encoder, stepSizes(this.firstStepSize));
  }

  /** The present state and ledger, as the first checkpoint of a log of changes. */
  convert(fields: readonly string[]): CheckpointReader {
    return new ChangeState(this.state.value, fields, {
      ledger: this.ledger,
      readers: this.readers,
    }).checkpoint();
  }

  restore(): SnapshotWriter {
    const decoder = new StateDecoder("snapshot");
    return {
      write: (chunk) => decoder.write(chunk),
      finish: () => {
        const { state, changeCount, ledger, comparison } = decoder.finish();
        this.adopt(state);
        this.ledger = ledger;
        this.changeCount = changeCount;
        this.comparison.state = comparison;
        this.comparison.onChange(true);
      },
      abort: () => undefined,
    };
  }

  digest(): string {
    const encoder = new StateEncoder(this.state, "the state", this.changeCount);
    return new Digest().add(encoder.next(Number.POSITIVE_INFINITY) as Uint8Array).text;
  }

  private run(
    { name, input }: LoggedCommand,
    context: SharedCommandContext,
    accepts: ((changes: Changes) => boolean) | undefined,
    checksum: EffectChecksum | undefined,
  ): MachineOutcome {
    const { commands, version } = this.activeCode();
    if (!Object.hasOwn(commands, name)) return { kind: "unknown", version };
    let isFull = false;
    let logged: { readonly message: string; readonly error?: LoggedError } = { message: "" };
    // The ledger must be the same in every release, so it gets no part of the state that the error holds.
    const onThrow = (thrown: unknown): void => {
      const message = messageOf(thrown);
      // Migration: an entry before the first mark has no `error`.
      logged = checksum === undefined ? { message } : { message, error: logError(thrown, {}) };
    };
    try {
      const value = runCommand(
        this.state.value,
        (state) => (commands as MachineCommands<never>)[name]?.(state, input as never, context),
        this.readers.beforeChange,
        (changes) => {
          isFull = accepts?.(changes) === false;
          if (isFull || needingTime.has(context)) throw new Error("the command is undone");
        },
        checksum,
        onThrow,
      );
      return { kind: "returned", value };
    } catch (cause) {
      if (needingTime.has(context)) return { kind: "rejected", reason: "needs-time" };
      if (isFull) return { kind: "rejected", reason: "full" };
      return { kind: "threw", ...logged, cause };
    }
  }

  /** Does one step of a switch, and returns whether it is complete. Until then nothing changes. */
  private switchTo(request: SwitchRequest, from: VersionedState, index: number): boolean {
    this.codeOf(from.version);
    const state = request.version > from.version ? this.migrateSome(request, from, index) : from;
    if (state === null) return false;
    if (state !== from) this.switchCount++;
    this.adopt(state);
    this.noteChange();
    return true;
  }

  private migrateSome(request: SwitchRequest, from: VersionedState, index: number): VersionedState | null {
    const { version } = request;
    const machine = this.codeOf(version);
    if (migrationsOf(from.version, machine).length === 0) return { version, value: from.value };
    // The members have compared the result of the trial, and a second migration would only prolong their pause.
    const wasTried = request.changeCount !== undefined && from === this.state;
    this.switching ??= wasTried
      ? this.migrationTo(machine)
      : new Migration(from, this.changeCount, machine, this.firstStepSize);
    try {
      const migrated = this.switching.step();
      if (migrated !== null) this.comparison.add(index, crc32(encodeText(migrated.digest)));
      return migrated?.state ?? null;
    } catch (cause) {
      // Skipping the entry would be unsafe: once the migration is fixed, a replay would switch here, and the other members have not.
      throw new MachineVersionError(
        `the migration to version ${version} of the machine failed at entry ${index}: ${messageOf(cause)}; fix migrate, and restart the members that stopped here`,
        { cause },
      );
    }
  }

  private noteChange(): void {
    this.changeCount++;
    this.readers.forgetMigrations();
  }

  private adopt(state: VersionedState): void {
    this.codeOf(state.version);
    if (state.value !== this.state.value) this.readers.forgetEncoders();
    this.state = state;
    this.readers.forgetMigrations();
    this.switching = null;
  }

  private activeCode(): MachineVersion {
    return this.codeOf(this.state.version);
  }

  /** @throws MachineVersionError if this member's code lacks the version */
  codeOf(version: number): MachineVersion {
    const oldest = this.versions[0].version;
    const code = this.versions[version - oldest];
    if (code !== undefined) return code;
    throw new MachineVersionError(
      version < oldest
        ? `the data belong to version ${version} of the machine, but this member's code begins at version ${oldest}; deploy code that still has version ${version} and upgrades from it`
        : `the cluster has switched to version ${version} of the machine, but this member's code ends at version ${this.machine.version}; deploy the newer code, because a switch cannot be rolled back`,
    );
  }
}

function asInvalid<Value>(work: () => Value): Value {
  try {
    return work();
  } catch (cause) {
    throw cause instanceof UnsupportedValueError ? definiteError("invalid", cause.message, { cause }) : cause;
  }
}

function asOwnTrouble<Value>(work: () => Value): Value {
  try {
    return work();
  } catch (cause) {
    if (!(cause instanceof FormatError)) throw cause;
    throw new MachineVersionError(`${cause.message}; upgrade Quorate on this member`, { cause });
  }
}

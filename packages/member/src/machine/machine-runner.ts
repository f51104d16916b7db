/**
 * Runs a machine from `defineMachine` as a member's `StateMachine`.
 *
 * The active version is part of the replicated state, and only a log entry changes it (as with Ra's machine versions). Every command
 * therefore runs under the same version on every member and in every replay, whichever newer versions a member's code has.
 */

import { ByteWriter, crc32, crc32c } from "@quorate/bytes";
import { ByteReader, FormatError } from "../format.ts";
import { definiteError } from "../member-error.ts";
import type { Command, ResultCodec, SnapshotWriter, StateMachine } from "../replica/state-machine.ts";
import { isMachine, type MachineCommands, type MachineVersion, versionsOf } from "./define-machine.ts";
import {
  decodeEntry,
  decodeSnapshot,
  encodeEntry,
  encodeSnapshot,
  encodeState,
  type MachineRequest,
  type VersionedState,
} from "./machine-format.ts";
import { runCommand, runQuery } from "./transaction.ts";
import { copyValue, readValue, UnsupportedValueError, writeValue } from "./value-codec.ts";

/** The result of an entry. It must not depend on versions that are not active, which only some members have. */
export type MachineOutcome =
  | { readonly kind: "returned"; readonly value: unknown }
  /** `cause` is what was thrown. Sessions do not store it. */
  | { readonly kind: "threw"; readonly message: string; readonly cause?: unknown }
  /** The active version has no such command. */
  | { readonly kind: "unknown"; readonly version: number };

/** The state on which a migration was tried, and a digest of its result. It is the same on all members that may switch. */
export type MigrationTrial = { readonly changeCount: number; readonly digest: string };

const initialBytesMax = 64 * 1024;
const messageLengthMax = 1000;

/** The member cannot continue with its present code. */
class MachineVersionError extends Error {
  readonly isMembersTrouble = true;
  override readonly name = "MachineVersionError";
}

const outcomeCodec: ResultCodec<MachineOutcome> = {
  encode(outcome) {
    const stored = outcome.kind === "threw" ? { kind: outcome.kind, message: outcome.message } : outcome;
    return writeValue(new ByteWriter(), "the result", stored).copy();
  },
  decode: (bytes) => readValue(new ByteReader(bytes)) as MachineOutcome,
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
  /** The newest version that this member's code has. */
  readonly machine: MachineVersion;
  /** How many switches this instance has applied. */
  switchCount = 0;
  private readonly versions: ReturnType<typeof versionsOf>;
  private readonly initial: Uint8Array;
  private state: VersionedState;
  /** How many commands and switches the cluster has applied. It identifies the state on which a migration was tried. */
  private changeCount = 0;
  /** The state as a newer version sees it, until the next change. */
  private preview: VersionedState | null = null;
  /** The digest of the preview, since several members may request a trial at once. */
  private readonly digests = new WeakMap<VersionedState, string>();

  /** @throws MemberError `invalid` */
  constructor(machine: MachineVersion) {
    if (!isMachine(machine)) throw definiteError("invalid", "machine must be what defineMachine() returns");
    this.machine = machine;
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

  /** The version under which the next command runs. */
  get activeVersion(): number {
    return this.state.version;
  }

  /** Whether the active version has a command. */
  has(name: string): boolean {
    return Object.hasOwn(this.activeCode().commands, name);
  }

  /** Encodes an entry. @throws MemberError `invalid` */
  encode(request: MachineRequest): Uint8Array {
    return asInvalid(() => encodeEntry(request, this.changeCount > 0 ? null : this.initial));
  }

  /** Runs a query on the state as `machine` sees it. Before the switch to that version, this is a migrated copy. */
  query<Result>(query: (state: never) => Result, machine = this.machine): Result {
    return runQuery(this.stateFor(machine).value, query);
  }

  /** The state as a version sees it; the caller must not change it. @throws what a migration throws */
  stateFor(machine: MachineVersion): VersionedState {
    if (machine.version <= this.state.version) return this.state;
    if (this.preview?.version !== machine.version) this.preview = migrate(this.state, machine);
    return this.preview;
  }

  /** Runs the migrations up to a version on a copy of the state. @throws what a migration throws */
  tryMigration(version: number): MigrationTrial {
    const { changeCount } = this;
    const migrated = this.stateFor(this.codeOf(version));
    // Until the first entry, the members may have different initial states.
    if (changeCount === 0) return { changeCount, digest: "" };
    const digest = this.digests.get(migrated) ?? digestOf(encodeState(migrated, "the state"));
    if (migrated === this.preview) this.digests.set(migrated, digest);
    return { changeCount, digest };
  }

  apply(commands: readonly Command[]): readonly MachineOutcome[] {
    return commands.map(({ data, index }) => {
      // checkCommand has accepted these bytes, so only a later release of Quorate can have written what fails here.
      const { request, initial } = asOwnTrouble(() => decodeEntry(data));
      // The log alone decides this, so members without the version skip the entry too, and so does a replay with other code.
      if (request.kind === "switch" && (request.changeCount ?? this.changeCount) !== this.changeCount)
        return { kind: "returned", value: this.state.version };
      if (initial !== null && this.changeCount === 0) this.adopt(initial);
      this.changeCount++;
      // The members have compared the result of the trial, and a second migration would only prolong their pause.
      if (request.kind !== "switch" || request.changeCount === undefined) this.preview = null;
      return request.kind === "switch"
        ? this.switchTo(request.version, index)
        : this.run(request.name, request.input, index);
    });
  }

  checkCommand(command: Uint8Array): void {
    decodeEntry(command);
  }

  snapshot(): Uint8Array {
    return encodeSnapshot(this.state, this.changeCount);
  }

  restore(): SnapshotWriter {
    const chunks = new ByteWriter();
    return {
      write: (chunk) => void chunks.raw(chunk),
      finish: () => {
        const { state, changeCount } = decodeSnapshot(chunks.view());
        this.adopt(state);
        this.changeCount = changeCount;
      },
      abort: () => undefined,
    };
  }

  digest(): string {
    return digestOf(this.snapshot());
  }

  private run(name: string, input: unknown, index: number): MachineOutcome {
    const { commands, version } = this.activeCode();
    if (!Object.hasOwn(commands, name)) return { kind: "unknown", version };
    try {
      const value = runCommand(this.state.value, (state) =>
        (commands as MachineCommands<never>)[name]?.(state, input as never, { index }),
      );
      return { kind: "returned", value };
    } catch (cause) {
      return { kind: "threw", message: messageOf(cause), cause };
    }
  }

  private switchTo(version: number, index: number): MachineOutcome {
    if (version > this.state.version) {
      const machine = this.codeOf(version);
      try {
        this.state = this.stateFor(machine);
      } catch (cause) {
        // Skipping the entry would be unsafe: once the migration is fixed, a replay would switch here, and the other members have not.
        throw new MachineVersionError(
          `the migration to version ${version} of the machine failed at entry ${index}: ${messageOf(cause)}; fix migrate, and restart the members that stopped here`,
          { cause },
        );
      }
      this.switchCount++;
    }
    this.preview = null;
    return { kind: "returned", value: this.state.version };
  }

  private adopt(state: VersionedState): void {
    this.codeOf(state.version);
    this.state = state;
    this.preview = null;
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

/** Runs the migrations up to `machine` on a copy. Without any, the result shares the state's value. */
function migrate(state: VersionedState, machine: MachineVersion): VersionedState {
  let { value } = state;
  for (const { version, origin } of versionsOf(machine)) {
    if (version <= state.version || !("migrate" in origin) || origin.migrate === null) continue;
    const migrated: unknown = origin.migrate(
      (value === state.value ? copyValue("the state", value) : value) as never,
    );
    if (typeof migrated !== "object" || migrated === null)
      throw new TypeError(`migrate must return the new state as an object, not ${String(migrated)}`);
    value = copyValue("the migrated state", migrated);
  }
  return { version: machine.version, value };
}

function digestOf(bytes: Uint8Array): string {
  return [bytes.length, crc32(bytes), crc32c(bytes)].map((part) => part.toString(16)).join("-");
}

/** The text of whatever was thrown. Never throws. */
export function messageOf(error: unknown): string {
  try {
    return String(error instanceof Error ? error.message : error).slice(0, messageLengthMax);
  } catch {
    return "a value that is not an Error was thrown";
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

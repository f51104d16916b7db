/**
 * What this replica's definition of a machine can do with a stored state.
 */

import { conflictOf, nameConflictOf } from "@quorate/foundation/machine-conflict";
import { copyValue, describeFields, type Field, fieldsOf, Migration, stepSizeMax } from "@quorate/machine";
import { type MachineVersion, versionsOf } from "@quorate/machine/define";
import { identityOf, mayHaveField, sharedIdentityOf } from "@quorate/machine/identity";
import type { MachineHead } from "./machine-layout.ts";

/** The versions of this replica's definition: which one fits a stored state, and its initial state and fields. */
export class MachineCode {
  readonly newest: MachineVersion;
  readonly oldest: MachineVersion;
  readonly identity: string;
  /** The newest version with a `migrate`, or else 0. */
  readonly migratesTo: number;
  private readonly initial: object;
  private readonly fieldsByShape = new Map<number, readonly Field[]>();

  /** The definition must be valid. */
  constructor(definition: MachineVersion) {
    this.newest = definition;
    [this.oldest] = versionsOf(definition);
    this.identity = sharedIdentityOf(definition);
    this.migratesTo = migratesToOf(definition);
    this.initial = copyValue("initial", "initial" in this.oldest.origin ? this.oldest.origin.initial : {});
  }

  /** Why a head belongs to another machine; null if it may be this one's. */
  conflictWith({ format, identity }: MachineHead): string | null {
    return format === 1
      ? conflictOf(identityOf(this.newest), identity)
      : nameConflictOf(this.identity, identity);
  }

  /** The newest version that needs no migration of a state with this shape. */
  versionFor(shape: number): MachineVersion {
    const versions = versionsOf(this.newest);
    const next = versions.findIndex((one) => one.version > shape && migrates(one));
    return versions[next - 1] ?? this.newest;
  }

  /** The oldest version whose state has the shape of this one's. */
  shapeOf(version: number): number {
    return (versionsOf(this.newest).findLast((one) => one.version <= version && migrates(one)) ?? this.oldest)
      .version;
  }

  /** The initial state, migrated to a version. Nobody may change it. Throws what a migration throws. */
  initialOf(code: MachineVersion): object {
    const state = { version: this.oldest.version, value: this.initial };
    return new Migration(state, 0, code, stepSizeMax).finish().state.value;
  }

  /** The fields of that state. */
  fieldsOf(code: MachineVersion): readonly Field[] {
    const shape = this.shapeOf(code.version);
    const fields = this.fieldsByShape.get(shape) ?? this.findFields(code);
    this.fieldsByShape.set(shape, fields);
    return fields;
  }

  /** For a replica's record: its fields, by the first version of each shape. */
  describeFields(): Readonly<Record<string, string>> {
    const firsts = versionsOf(this.newest).filter(({ version }) => this.shapeOf(version) === version);
    return Object.fromEntries(firsts.map((code) => [code.version, describeFields(this.fieldsOf(code))]));
  }

  /** The fields that a state of format 1 counts as having had. Only the identity in its head shows that one is new. */
  formerFieldsOf(code: MachineVersion, identity: string): readonly Field[] {
    return this.fieldsOf(code).filter(
      ({ path: [first = ""] }) => !Object.hasOwn(this.initial, first) || mayHaveField(identity, first),
    );
  }

  /** A migration may reject a state that has no data yet. */
  private findFields(code: MachineVersion): readonly Field[] {
    try {
      const fields = fieldsOf(this.initialOf(code));
      if (this.shapeOf(code.version) === this.oldest.version) return fields;
      // A key that `migrate` draws at random is no field.
      const again = new Set(fieldsOf(this.initialOf(code)).map(({ id }) => id));
      return fields.filter(({ id }) => again.has(id));
    } catch {
      return [];
    }
  }
}

/** See {@link MachineCode.migratesTo}. */
export function migratesToOf(definition: MachineVersion): number {
  return versionsOf(definition).findLast(migrates)?.version ?? 0;
}

function migrates({ origin }: MachineVersion): boolean {
  return "migrate" in origin && origin.migrate !== null;
}

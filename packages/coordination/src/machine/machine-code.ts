/**
 * What this replica's definition of a machine can do with a stored state.
 */

import { copyValue, type Field, fieldsOf, Migration, stepSizeMax } from "@quorate/machine";
import { type MachineVersion, versionsOf } from "@quorate/machine/define";
import { identityOf, mayHaveField } from "@quorate/machine/identity";

/** The versions of this replica's definition: which one fits a stored state, and its initial state and fields. */
export class MachineCode {
  readonly newest: MachineVersion;
  readonly oldest: MachineVersion;
  readonly identity: string;
  /** The newest version with a `migrate`, or else 0. */
  readonly migratesTo: number;
  private readonly initial: object;

  /** The definition must be valid. */
  constructor(definition: MachineVersion) {
    this.newest = definition;
    [this.oldest] = versionsOf(definition);
    this.identity = identityOf(definition);
    this.migratesTo = migratesToOf(definition);
    this.initial = copyValue("initial", "initial" in this.oldest.origin ? this.oldest.origin.initial : {});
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

  /** The fields of that state. A migration may reject a state that has no data yet. */
  fieldsOf(code: MachineVersion): readonly Field[] {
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

  /** The fields that a state of format 1 counts as having had. Only the identity in its head shows that one is new. */
  formerFieldsOf(code: MachineVersion, identity: string): readonly Field[] {
    return this.fieldsOf(code).filter(
      ({ path: [first = ""] }) => !Object.hasOwn(this.initial, first) || mayHaveField(identity, first),
    );
  }
}

/** See {@link MachineCode.migratesTo}. */
export function migratesToOf(definition: MachineVersion): number {
  return versionsOf(definition).findLast(migrates)?.version ?? 0;
}

function migrates({ origin }: MachineVersion): boolean {
  return "migrate" in origin && origin.migrate !== null;
}

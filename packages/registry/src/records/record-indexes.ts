/**
 * The indexes in a record: when its instance was registered, and when its definition and its health last changed.
 */

import type { Instance, RecordIndexes, RegistryRecord, Version } from "./instance.ts";

/** Migration: release 0.2.0 stored records without indexes. */
const firstIndexes: RecordIndexes = { create: 1, definition: 1, health: 1 };

const definitionFields = [
  "service",
  "address",
  "port",
  "tags",
  "meta",
  "taggedAddresses",
  "weights",
  "zone",
  "node",
  "isDraining",
] as const;
const healthFields = ["checks", "maintenance", "protection", "flapping"] as const;

/** The indexes of a record. They depend on nothing else, so members that have the same record agree on them. */
export function indexesOf({ indexes, fence, seq, owner, changedUs }: Version): RecordIndexes {
  if (owner !== 0 || changedUs !== 0) return indexes ?? firstIndexes;
  // A key of a CP namespace: its fence is a revision, and each later version takes at least one more.
  const modified = fence + seq - 1;
  return { create: fence, definition: modified, health: modified };
}

/** The index of a record's last change. */
export function lastIndexOf(record: Version): number {
  const { definition, health } = indexesOf(record);
  return Math.max(definition, health);
}

/** The indexes of a new incarnation or a removal. */
export function freshIndexes(index: number): RecordIndexes {
  return { create: index, definition: index, health: index };
}

/** The indexes of the record that follows `former`. `next` draws an index; it is not called if nothing has changed. */
export function nextIndexes(
  draft: Omit<Instance, keyof Version>,
  former: RegistryRecord | undefined,
  next: () => number,
): RecordIndexes {
  if (former?.kind !== "instance") return freshIndexes(next());
  const known = indexesOf(former);
  // The address of the last caller is not part of what was registered.
  const [attributes, formerAttributes] = [draft, former].map((each) => ({
    ...each.attributes,
    registeredFrom: "",
  }));
  const isSameDefinition =
    isEqual(attributes, formerAttributes) &&
    definitionFields.every((name) => isEqual(draft[name], former[name]));
  const isSameHealth = healthFields.every((name) => isEqual(draft[name], former[name]));
  if (isSameDefinition && isSameHealth) return known;
  const index = next();
  return {
    create: known.create,
    definition: isSameDefinition ? known.definition : index,
    health: isSameHealth ? known.health : index,
  };
}

/** The indexes of a record that is made of two others. Every member that makes it gets the same ones. */
export function joinedIndexes(content: Version, one: Version, other: Version): RecordIndexes {
  const index = Math.max(lastIndexOf(one), lastIndexOf(other)) + 1;
  return { ...freshIndexes(index), create: indexesOf(content).create };
}

/** Deep equality of JSON values, whatever the order of their fields. */
function isEqual(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (typeof one !== "object" || typeof other !== "object" || one === null || other === null) return false;
  const entries = Object.entries(one);
  return (
    entries.length === Object.keys(other).length &&
    entries.every(([name, value]) => isEqual(value, (other as Readonly<Record<string, unknown>>)[name]))
  );
}

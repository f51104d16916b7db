/**
 * The rule for `initial`, at every level: code never finds one of its own fields missing, unless code that has the field has removed it.
 *
 * 1. Before its commands, queries and migrations, code fills its fields that are new, and those that code without them has erased.
 * 2. If it also lacks a key of the same object that the running code has, or else the last code, a new key was renamed or generated. That
 *    field stays unfilled, and reading it throws. A field that the state has been given before is never new, so a rollback is no rename.
 * 3. Each entry notes which fields its commands have removed or erased, and which ones the running code has.
 */

import { type FieldRow, type FieldStatus, type FieldTable, textsOf, unknownField } from "./field-table.ts";
import { type Field, fillFields, hashOfField, parentOf, presenceOf } from "./initial-fields.ts";
import { draftOf } from "./transaction.ts";
import type { Draft } from "./view.ts";

/** A field that is left unfilled, and the keys that its object has lost. */
export type Unfilled = { readonly path: readonly string[]; readonly replaces: readonly string[] };

/** What one replica's code needs of the present state. */
export type FieldPlan = {
  /** The IDs of its fields. */
  readonly own: ReadonlySet<string>;
  readonly fills: readonly Field[];
  readonly unfilled: readonly Unfilled[];
  /** The statuses that the log lacks, by ID. */
  readonly notes: ReadonlyMap<string, FieldStatus>;
};

/** The plan of code without fields, or of a state that needs nothing. */
export const emptyPlan: FieldPlan = { own: new Set(), fills: [], unfilled: [], notes: new Map() };

/** Keeps a replica's record small. `migrate` can make any number of fields. */
const listedFieldsMax = 4096;

/** What a running replica publishes of its fields: their hashes, or a star and one hash of all. Such code may have any field. */
export function describeFields(fields: readonly Field[]): string {
  const hashes = fields.map(({ id }) => hashOfField(id)).sort();
  return hashes.length <= listedFieldsMax ? hashes.join(" ") : `* ${hashOfField(hashes.join(" "))}`;
}

/** {@link describeFields} of each running replica, or null for one of release 0.8.0. */
type RunningCode = readonly (string | null)[];

/** Whether an entry should be written even without a command. */
export function isPlanDue({ fills, notes }: FieldPlan): boolean {
  return fills.length + notes.size > 0;
}

/** Returns the function that gives the present plan of code with these fields. It plans again only after a change that can matter. */
export function plannerOf(
  state: object,
  table: FieldTable,
  fields: readonly Field[],
): (running: RunningCode) => FieldPlan {
  let [plan, version, known] = [emptyPlan, -1, [] as RunningCode];
  return (running) => {
    const isSame = running.length === known.length && running.every((text, at) => text === known[at]);
    // The table does not follow a field that the log lacks yet.
    if (!isSame || version !== table.version || isPlanDue(plan))
      [plan, version, known] = [planFields(state, table, fields, running), table.version, running];
    return plan;
  };
}

function planFields(
  state: object,
  table: FieldTable,
  fields: readonly Field[],
  running: RunningCode,
): FieldPlan {
  const stored = draftOf(state);
  const own = new Set(fields.map(({ id }) => id));
  const { isRunning, isCompared } = compareCode(table, describeFields(fields), running);
  const [fills, unfilled, notes] = [[] as Field[], [] as Unfilled[], new Map<string, FieldStatus>()];
  const lost = Map.groupBy(
    [...table.rows.values()].filter((row) => !own.has(row.id) && isCompared(row)),
    ({ path }) => parentIdOf(path),
  );
  const skipped = new Set<string>();
  for (const field of fields) {
    const { id, path } = field;
    const row = table.rows.get(id);
    const status = table.statusOf(id);
    if (status.isGiven) {
      if (row?.isErased === true) fills.push(field);
      if (!status.isCurrent) notes.set(id, { ...status, isCurrent: true });
      continue;
    }
    if (skipped.has(parentIdOf(path))) {
      skipped.add(id);
      continue;
    }
    // An unfilled field stands for the keys that it replaces, because it has no data of its own.
    const replaces = [...(lost.get(parentIdOf(path)) ?? []), ...(row && isCompared(row) ? [row] : [])]
      .flatMap((one) => (one.status.isGiven ? one.path.slice(-1) : one.status.replaces))
      .filter((key) => !own.has(JSON.stringify([...path.slice(0, -1), key])));
    const known = { ...unknownField, isCurrent: true, isUnknownToFormer: running.includes(null) };
    if (replaces.length === 0 || presenceOf(stored, path) === "present") {
      fills.push(field);
      notes.set(id, { ...known, isGiven: true });
      continue;
    }
    skipped.add(id);
    unfilled.push({ path, replaces: [...new Set(replaces)] });
    const all = [...new Set([...status.replaces, ...replaces])];
    if (!status.isCurrent || all.length > status.replaces.length) notes.set(id, { ...known, replaces: all });
  }
  for (const row of table.rows.values())
    if (row.status.isCurrent && !own.has(row.id) && !isRunning(row))
      notes.set(row.id, { ...row.status, isCurrent: false });
  return { own, fills, unfilled, notes };
}

/** Which fields other running code has, and with which ones new code is compared. */
function compareCode(
  table: FieldTable,
  own: string,
  running: RunningCode,
): Record<"isRunning" | "isCompared", (row: FieldRow) => boolean> {
  const hasFormer = running.includes(null);
  const others = [...new Set(running)].flatMap((text) =>
    text === null || text === own ? [] : [new Set(text.match(/\S+/g))],
  );
  // Code whose fields the log lacks is just starting, and may have the same rename.
  const logged = new Set(Array.from(table.rows.values(), ({ hash }) => hash));
  const started = others.filter((hashes) => [...hashes].every((hash) => logged.has(hash)));
  const isIn = (codes: readonly ReadonlySet<string>[], row: FieldRow): boolean =>
    codes.some((hashes) => hashes.has(row.hash) || hashes.has("*")) ||
    (hasFormer && table.isKnownToFormer(row));
  return {
    isRunning: (row) => isIn(others, row),
    isCompared: (row) => (hasFormer || started.length > 0 ? isIn(started, row) : row.status.isCurrent),
  };
}

/**
 * The texts of an entry whose filling and commands have made this draft. `settle` is called before any object is read that a command has
 * added.
 */
export function noteFields(
  draft: Draft,
  table: FieldTable,
  { own, notes }: FieldPlan,
  { serial, settle }: { readonly serial: number; readonly settle: () => void },
): readonly string[] {
  const changed = [...table.changedBy(draft)];
  if (changed.length + notes.size === 0) return [];
  if (notes.size > 0 || changed.some(({ children }) => children.size > 0)) settle();
  const stored = draftOf(draft.state);
  const texts: string[] = [];
  for (const id of new Set([...notes.keys(), ...changed.map((row) => row.id)])) {
    const path = table.rows.get(id)?.path ?? (JSON.parse(id) as string[]);
    const before = table.statusOf(id);
    const [was, is] = [presenceOf(stored, path), presenceOf(draft, path)];
    const isLost = is === "missing" && was !== "missing";
    let status = notes.get(id) ?? before;
    // A command has set the unfilled field, or made its parent without it.
    if (!status.isGiven && own.has(id) && (is === "present" || isLost))
      status = { ...status, isGiven: true, isCurrent: true, replaces: [] };
    let { loss } = status;
    if (is === "missing" && own.has(id)) loss = "removed";
    else if (isLost) loss = "erased";
    else if (is === "missing") loss ??= status.isUnknownToFormer ? null : "removed";
    // Otherwise the note of a removal stays, so that a field which comes and goes needs no further ones.
    else if (loss === "erased" || status.isUnknownToFormer) loss = null;
    if (status.isGiven && loss !== status.loss) status = { ...status, loss };
    if (status !== before) texts.push(...textsOf(path, before, status, serial));
  }
  return texts;
}

/** The texts of a state that these fields' own code has created or migrated. It has removed those that are missing, except `unfilled`. */
export function startFields(
  state: object,
  fields: readonly Field[],
  unfilled: readonly Unfilled[] = [],
): readonly string[] {
  const stored = draftOf(state);
  const replaced = new Map(unfilled.map(({ path, replaces }) => [JSON.stringify(path), replaces]));
  return fields.flatMap(({ id, path }) => {
    const replaces = replaced.get(id) ?? [];
    const isGiven = replaces.length === 0;
    const loss = isGiven && presenceOf(stored, path) === "missing" ? "removed" : null;
    return textsOf(path, unknownField, { ...unknownField, isGiven, isCurrent: true, loss, replaces }, 0);
  });
}

/** The fields that a migrated state lacks because `migrate` has passed on an object with an unfilled field. */
export function findPassedOn(
  { unfilled }: FieldPlan,
  migrated: object,
  fields: readonly Field[],
): readonly Unfilled[] {
  const stored = draftOf(migrated);
  return unfilled.flatMap(({ path: former, replaces }) =>
    fields
      .filter(({ path }) => path.at(-1) === former.at(-1) && presenceOf(stored, path) === "missing")
      .map(({ path }) => ({ path, replaces })),
  );
}

/** A draft in which reading an unfilled field throws. */
export function guardedDraft(state: object, unfilled: readonly Unfilled[]): Draft {
  if (unfilled.length === 0) return draftOf(state);
  const stored = draftOf(state);
  return draftOf(state, (draft, target, key) => {
    for (const field of unfilled)
      if (field.path.at(-1) === key && [stored, draft].some((one) => parentOf(one, field.path) === target))
        throw new Error(describeUnfilled(field));
  });
}

/** Carries out a plan on the copy of a state that `migrate` gets. */
export function prepareCopy(copy: object, { fills, unfilled }: FieldPlan): void {
  fillFields(copy, fills);
  const draft = draftOf(copy);
  for (const field of unfilled) {
    if (presenceOf(draft, field.path) !== "missing") continue;
    const [parent, key] = [parentOf(draft, field.path) as object, field.path.at(-1) as string];
    Object.defineProperty(parent, key, {
      configurable: true,
      get() {
        throw new Error(describeUnfilled(field));
      },
      set(value: unknown) {
        Object.defineProperty(parent, key, { value, writable: true, enumerable: true });
      },
    });
  }
}

/** The cause and the remedy. */
export function describeUnfilled({ path, replaces }: Unfilled): string {
  const lost = replaces.slice(0, 5).join(", ");
  return `the stored state does not get ${path.join(".")} from initial, because the same object has lost ${lost}, so the key seems renamed or generated; generate keys only in commands; to rename a field, restore initial and add a version with migrate; to add an unrelated one, keep ${lost} in initial for one more deploy`;
}

function parentIdOf(path: readonly string[]): string {
  return JSON.stringify(path.slice(0, -1));
}

/**
 * What the log of a shared machine says about the fields of `initial`. Entries and checkpoints hold it as a list of texts:
 *
 * ```
 *  ["a","b"]    the ID of a field that the state has been given
 *  -["a","b"]   written by release 0.8.0, once: its code lacks the field
 *  -1:[…]       a note: a serial number, the field's path, and the rest of its status. The latest one counts
 * ```
 *
 * Release 0.8.0 keeps all texts in a set, in their order, and ignores unknown ones that start with a minus. So notes survive its
 * checkpoints, and the serial number keeps a later note from equalling an earlier one.
 */

import { hashOfField, parentOf, presenceOf } from "./initial-fields.ts";
import type { KeyedOverlay } from "./overlay.ts";
import { draftOf } from "./transaction.ts";
import type { Draft } from "./view.ts";

export type FieldStatus = {
  readonly isGiven: boolean;
  /** Whether running code has the field, or else the code that has run last. */
  readonly isCurrent: boolean;
  /** Whether it was last `removed` by code that has it in `initial`, or `erased` by code that does not. */
  readonly loss: "removed" | "erased" | null;
  /** Release 0.8.0 notes no loss. If its code is known to lack the field, a loss without a note is an erasure, and otherwise a removal. */
  readonly isUnknownToFormer: boolean;
  /** For a field that is left unfilled: the keys that its object has lost in the same deploy. */
  readonly replaces: readonly string[];
};

export type FieldRow = {
  readonly id: string;
  readonly path: readonly string[];
  readonly hash: string;
  readonly children: Map<unknown, FieldRow>;
  status: FieldStatus;
  hasNote: boolean;
  /** Whether it is missing because of an erasure. */
  isErased: boolean;
};

export const unknownField: FieldStatus = {
  isGiven: false,
  isCurrent: false,
  loss: null,
  isUnknownToFormer: false,
  replaces: [],
};

const notePrefix = "-1:";

type Note = [number, string[], boolean, FieldStatus["loss"], boolean, string[]];

/** The texts that change a field's status. */
export function textsOf(
  path: readonly string[],
  before: FieldStatus,
  after: FieldStatus,
  serial: number,
): readonly string[] {
  const { isGiven, isCurrent, loss, isUnknownToFormer, replaces } = after;
  const note = notePrefix + JSON.stringify([serial, path, isCurrent, loss, isUnknownToFormer, replaces]);
  return isGiven && !before.isGiven ? [JSON.stringify(path), note] : [note];
}

/** The fields that any code has brought to one state. It follows the state at a cost that depends only on what changes. */
export class FieldTable {
  /** By ID. */
  readonly rows = new Map<string, FieldRow>();
  /** Rises with each change that can matter to a plan. */
  version = 0;
  private readonly stored: Draft;
  private readonly top = new Map<unknown, FieldRow>();
  /** All texts except notes. */
  private readonly texts = new Set<string>();
  /** For an object of the state, its fields by key, for each place where it has been. A former place only causes needless checks. */
  private readonly places = new WeakMap<object, Set<ReadonlyMap<unknown, FieldRow>>>();
  private readonly changed = new Set<FieldRow>();

  constructor(state: object, texts: Iterable<string>) {
    this.stored = draftOf(state);
    this.update(texts);
  }

  statusOf(id: string): FieldStatus {
    return this.rows.get(id)?.status ?? unknownField;
  }

  /** The fields of the object that has this path as a field, by key. */
  siblingsOf(path: readonly string[]): Map<unknown, FieldRow> | undefined {
    return path.length === 1 ? this.top : this.rows.get(JSON.stringify(path.slice(0, -1)))?.children;
  }

  /** Whether running code of release 0.8.0 has a field, as far as the log shows. */
  isKnownToFormer({ id, status }: FieldRow): boolean {
    return status.isGiven && !status.isUnknownToFormer && !this.texts.has(`-${id}`);
  }

  /** Must be called for each change of the state, and {@link update} after the last one of an entry. */
  noteChange(target: object, key: unknown): void {
    this.collect(target, key, this.changed);
  }

  /** Takes the texts of an entry whose changes the state has. */
  update(texts: Iterable<string>): void {
    for (const text of texts) {
      if (text.startsWith(notePrefix)) this.takeNote(JSON.parse(text.slice(notePrefix.length)) as Note);
      else if (!this.texts.has(text)) this.takeText(text);
    }
    if (this.changed.size === 0) return;
    for (const row of this.changed) this.check(row);
    this.changed.clear();
  }

  /** The fields that a draft of the state may have set or removed. */
  changedBy({ overlays }: Draft): ReadonlySet<FieldRow> {
    const rows = new Set<FieldRow>();
    for (const [target, overlay] of overlays)
      if (this.places.has(target))
        for (const key of (overlay as KeyedOverlay).changedKeys()) this.collect(target, key, rows);
    return rows;
  }

  /** The texts for a checkpoint. */
  list(): readonly string[] {
    const noted = [...this.rows.values()].filter(({ hasNote }) => hasNote);
    return [...this.texts, ...noted.flatMap(({ path, status }) => textsOf(path, status, status, 0))];
  }

  private collect(target: object, key: unknown, rows: Set<FieldRow>): void {
    const places = this.places.get(target);
    if (places !== undefined) for (const fields of places) addWithChildren(fields.get(key), rows);
  }

  private takeText(text: string): void {
    this.texts.add(text);
    this.version++;
    const isLacked = text.startsWith("-");
    const row = isLacked ? this.rows.get(text.slice(1)) : this.rowOf(JSON.parse(text) as string[]);
    if (row === undefined) return;
    // What the data of 0.8.0 lack counts as removed.
    row.status = isLacked
      ? { ...row.status, isCurrent: false, isUnknownToFormer: row.hasNote }
      : { ...unknownField, isGiven: true, isCurrent: true };
    this.changed.add(row);
  }

  private takeNote([, path, isCurrent, loss, isUnknownToFormer, replaces]: Note): void {
    const row = this.rowOf(path);
    const before = row.status;
    const { isGiven } = before;
    row.status = { isGiven, isCurrent, loss, isUnknownToFormer, replaces };
    row.hasNote = true;
    this.changed.add(row);
    if (!isGiven || isCurrent !== before.isCurrent) this.version++;
    // Each start may generate another key.
    if (isGiven || isCurrent || row.children.size > 0) return;
    this.rows.delete(row.id);
    this.siblingsOf(path)?.delete(path.at(-1));
  }

  private rowOf(path: readonly string[]): FieldRow {
    const id = JSON.stringify(path);
    let row = this.rows.get(id);
    if (row !== undefined) return row;
    const hash = hashOfField(id);
    row = { id, path, hash, children: new Map(), status: unknownField, hasNote: false, isErased: false };
    (path.length === 1 ? this.top : this.rowOf(path.slice(0, -1)).children).set(path.at(-1), row);
    this.rows.set(id, row);
    return row;
  }

  private check(row: FieldRow): void {
    const { path, status } = row;
    const parent = parentOf(this.stored, path);
    const siblings = this.siblingsOf(path);
    if (parent !== null && siblings !== undefined)
      this.places.set(parent, (this.places.get(parent) ?? new Set<typeof siblings>()).add(siblings));
    const isErased =
      (status.loss === null ? status.isUnknownToFormer : status.loss === "erased") &&
      presenceOf(this.stored, path) === "missing";
    if (isErased !== row.isErased || !status.isGiven) this.version++;
    row.isErased = isErased;
  }
}

function addWithChildren(row: FieldRow | undefined, rows: Set<FieldRow>): void {
  if (row === undefined) return;
  rows.add(row);
  for (const child of row.children.values()) addWithChildren(child, rows);
}

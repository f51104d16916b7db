/**
 * Mutants: bugs as data. Each names a text that occurs exactly once in a production file, its replacement, and the
 * invariants that are expected to detect the change.
 *
 * This module imports no package, because what it loads could no longer be mutated.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

/** The root of the repository. */
export const root = resolve(import.meta.dirname, "../..");

/** One bug. */
export type Mutant = {
  readonly id: number;
  readonly title: string;
  /** From the root of the repository. */
  readonly file: string;
  readonly search: string;
  readonly replace: string;
  /** The invariants that should detect it, or `crash`. For the reader: any failure kills it. */
  readonly expected: readonly string[];
  /** The effect of the bug. */
  readonly note: string;
};

/** A mutant's file is invalid, or does not match the code. */
export class MutantError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "MutantError";
  }
}

/** Reads all `*.json` of a directory, in order of ids. @throws MutantError */
export function loadMutants(directory = join(import.meta.dirname, "mutants")): readonly Mutant[] {
  const mutants = readdirSync(directory)
    .filter((name) => name.endsWith(".json"))
    .map((name) => parseMutant(name, readFileSync(join(directory, name), "utf8")))
    .toSorted((one, other) => one.id - other.id);
  for (const [position, { id }] of mutants.entries()) {
    if (mutants[position + 1]?.id === id) throw new MutantError(`two mutants have the id ${id}`);
  }
  return mutants;
}

/** Parses a mutant; errors mention the file's `name`. @throws MutantError */
export function parseMutant(name: string, text: string): Mutant {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new MutantError(`${name}: ${(error as Error).message}`);
  }
  if (!isRecord(value)) throw new MutantError(`${name}: not an object`);
  const { id, expected } = value;
  if (typeof id !== "number" || !Number.isSafeInteger(id))
    throw new MutantError(`${name}: "id" is not a whole number`);
  if (!Array.isArray(expected) || expected.length === 0)
    throw new MutantError(`${name}: "expected" names no invariant`);
  return {
    id,
    title: textOf(name, value, "title"),
    file: textOf(name, value, "file"),
    search: textOf(name, value, "search"),
    replace: textOf(name, value, "replace"),
    expected: expected.map(String),
    note: textOf(name, value, "note"),
  };
}

/** Returns the mutated text of the file. @throws MutantError unless the search text occurs exactly once */
export function mutate({ id, file, search, replace }: Mutant, text: string): string {
  const places = text.split(search).length - 1;
  if (places !== 1)
    throw new MutantError(
      `mutant ${id}: its search text occurs ${places} times in ${file}, and must occur once: ${search}`,
    );
  if (search === replace) throw new MutantError(`mutant ${id} changes nothing`);
  return text.replace(search, () => replace);
}

/** The flag that makes a Node process load the mutant, and limits its CPU time. @throws MutantError */
export function mutantFlag(mutant: Mutant, cpuSecondsMax?: number): string {
  mutate(mutant, readFileSync(join(root, mutant.file), "utf8"));
  const url = new URL("./preload.ts", import.meta.url);
  url.searchParams.set("mutant", JSON.stringify(mutant));
  if (cpuSecondsMax !== undefined) url.searchParams.set("seconds", String(cpuSecondsMax));
  return `--import=${url.href}`;
}

function textOf(name: string, value: Readonly<Record<string, unknown>>, key: string): string {
  const text = value[key];
  if (typeof text !== "string") throw new MutantError(`${name}: "${key}" is not a string`);
  return text;
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * Expands one scenario file into many plans. `"parameters": { "latencyMs": [5, 50], "seed": { "from": 1, "to": 20, "step": 1 } }`
 * gives a plan for each combination, and the string `"$latencyMs"` anywhere else is replaced by the value. Each plan's name
 * includes its values.
 *
 * `{ "linksOf": 3 }` gives every set of directed links between the first 3 members. `"leaving"` keeps the sets whose removal
 * leaves the named connectivity. `"count"` and `"seed"` draw a sample of distinct sets instead of all.
 */

import * as v from "valibot";
import {
  anyObject,
  choice,
  object,
  parse,
  peek,
  ScenarioError,
  suggest,
  text,
  whole,
} from "./field-schemas.ts";
import { everyLinkSet, leftBy, sampleLinkSets } from "./link-subsets.ts";

type Assignment = Readonly<Record<string, unknown>>;

/** The maximum number of plans in one file. */
const plansMax = 10_000;
const wholeMax = 1_000_000_000;

const parametersMax = 100;
/** Bounds the memory of all combinations together. A value counts as `valueLength`, plus its key and its text. */
const expandedLengthMax = 128 * 1024 * 1024;
const valueLength = 64;

/** Returns one document per combination, with the last parameter changing fastest. @throws ScenarioError */
export function expandParameters(document: unknown): readonly unknown[] {
  const { parameters: declared, ...rest } = parse(anyObject("a scenario is an object: { … }"), document);
  const parameters = Object.entries(parse(v.optional(anyObject(), {}), declared, "parameters"));
  if (parameters.length === 0) return [rest];
  if (parameters.length > parametersMax)
    throw new ScenarioError("parameters", parameters.length, `use at most ${parametersMax} parameters`);
  let assignments: readonly Assignment[] = [{}];
  for (const [name, given] of parameters) {
    const values = valuesOf(name, given);
    const count = assignments.length * values.length;
    if (count > plansMax)
      throw new ScenarioError("parameters", count, `use at most ${plansMax} combinations`);
    assignments = assignments.flatMap((one) => values.map((value) => ({ ...one, [name]: value })));
  }
  let length = 0;
  const measure = (key: string, value: unknown): unknown => {
    length += key.length + (typeof value === "string" ? value.length : 0) + valueLength;
    if (length > expandedLengthMax)
      throw new ScenarioError(
        "parameters",
        assignments.length,
        "use fewer combinations, or a smaller scenario",
      );
    return value;
  };
  const unused = new Set(parameters.map(([name]) => name));
  return assignments.map((assignment) => {
    const filled = substitute(rest, assignment, "", unused);
    const [name] = unused;
    if (name !== undefined)
      throw new ScenarioError(
        `parameters.${name}`,
        peek(declared, name),
        `remove it, or write "$${name}" where its values belong`,
      );
    JSON.stringify([filled, assignment], measure);
    const values = Object.entries(assignment).map(([key, value]) => `${key}=${valueText(value)}`);
    return Object.assign({}, filled, { name: `${parse(text, rest["name"], "name")} (${values.join(", ")})` });
  });
}

function valuesOf(name: string, given: unknown): readonly unknown[] {
  const path = `parameters.${name}`;
  if (Array.isArray(given)) {
    if (given.length === 0) throw new ScenarioError(path, given, "write at least one value");
    return given as readonly unknown[];
  }
  if (typeof given !== "object" || given === null)
    throw new ScenarioError(path, given, 'write a list, or { "from": 1, "to": 10, "step": 1 }');
  if (["linksOf", "leaving", "count"].some((field) => peek(given, field) !== undefined))
    return linkSetsOf(given, path);
  const low = peek(given, "from");
  const range = object({
    from: whole(-wholeMax, wholeMax),
    to: whole(typeof low === "number" ? low : -wholeMax, wholeMax),
    step: v.nullish(whole(1, wholeMax), 1),
  });
  const { from, to, step } = parse(range, given, path);
  const count = Math.floor((to - from) / step) + 1;
  if (count > plansMax) throw new ScenarioError(path, given, `use at most ${plansMax} values`);
  return Array.from({ length: count }, (_, position) => from + position * step);
}

/** With more members there are too many sets to run them all. */
const everyLinkSetMembersMax = 3;
/** Sampling gives up after this many consecutive draws without a new set. */
const missesMax = 10_000;

const linkSetsSchema = object({
  linksOf: whole(1, 9),
  count: v.nullish(whole(1, plansMax)),
  seed: v.nullish(whole(0, wholeMax), 1),
  leaving: v.nullish(choice(["anything", "majority", "hub", "nothing"]), "anything"),
});

function linkSetsOf(given: unknown, path: string): readonly (readonly string[])[] {
  const { linksOf: members, count, seed, leaving } = parse(linkSetsSchema, given, path);
  const wrongCount = (remedy: string): ScenarioError => new ScenarioError(`${path}.count`, count, remedy);
  const isWanted = (cut: readonly string[]): boolean =>
    leaving === "anything" || leftBy(members, cut) === leaving;
  if (count === null || count === undefined) {
    if (members > everyLinkSetMembersMax)
      throw wrongCount(`set it: all sets are generated only for up to ${everyLinkSetMembersMax} members`);
    return [...everyLinkSet(members)].filter(isWanted);
  }
  const found = new Map<string, readonly string[]>();
  let misses = 0;
  for (const cut of sampleLinkSets(members, seed)) {
    if (found.size === count) break;
    const name = cut.join(",");
    if (isWanted(cut) && !found.has(name)) {
      found.set(name, cut);
      misses = 0;
    } else if (++misses > missesMax)
      throw wrongCount(`lower it: only ${found.size} distinct sets were found`);
  }
  return [...found.values()];
}

function valueText(value: unknown): string {
  return Array.isArray(value) && value.length === 0 ? "none" : String(value);
}

/** Removes the parameters that it uses from `unused`. */
function substitute(value: unknown, assignment: Assignment, path: string, unused: Set<string>): unknown {
  if (typeof value === "string" && value.startsWith("$")) {
    const name = value.slice(1);
    const known = Object.keys(assignment);
    if (!known.includes(name))
      throw new ScenarioError(
        path,
        value,
        suggest(`no such parameter; there are ${known.join(", ")}`, name, known),
      );
    unused.delete(name);
    return assignment[name];
  }
  if (Array.isArray(value))
    return value.map((item: unknown, position) =>
      substitute(item, assignment, `${path}[${position}]`, unused),
    );
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).map(([name, field]: [string, unknown]) => {
    return [name, substitute(field, assignment, path === "" ? name : `${path}.${name}`, unused)] as const;
  });
  return Object.fromEntries(entries);
}

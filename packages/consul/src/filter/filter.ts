/**
 * Applies filter expressions to the elements of a response.
 *
 * Selectors are checked against the response's shape, so an unknown name is reported even if there is nothing to
 * filter.
 */

import { withinCpuLimit } from "./cpu-limit.ts";
import { type Expression, FilterError, filterError, type Match, parseExpression } from "./expression.ts";
import { compilePattern, loadPatternEngine, PatternError } from "./pattern.ts";

/** The type of a field. Fields that a response omits are empty. */
export type Shape =
  | "text"
  | "number"
  | "flag"
  | "texts"
  /** A map with arbitrary keys. */
  | { readonly map: Shape }
  | { readonly fields: Readonly<Record<string, Shape>> }
  /** A match in one of them is enough. */
  | { readonly list: Shape };

type Test = (value: unknown) => boolean;

/** CPU time that a filter may take: so much in any case, and more for each element of the response. */
const cpuMsBase = 100;
const cpuMsPerItem = 0.005;
/** An expression up to this length, without patterns, is cheap enough to run without a limit. */
const cheapLengthMax = 256;

/** An expression, ready to be used on values of one shape. */
export class Filter {
  private readonly test: Test;
  private readonly isCheap: boolean;

  /** @throws FilterError */
  constructor(source: string, shape: Shape) {
    const hasPatterns = source.includes("matches");
    // Loading a module must not be interrupted.
    if (hasPatterns) loadPatternEngine();
    this.isCheap = !hasPatterns && source.length <= cheapLengthMax;
    this.test = this.limited(0, () => this.compile(parseExpression(source), shape));
  }

  /** The items for which the expression is true. @throws FilterError if that takes too long */
  keep<Item>(items: readonly Item[]): readonly Item[] {
    return items.length === 0 ? items : this.limited(items.length, () => items.filter(this.test));
  }

  private limited<Result extends object>(itemCount: number, work: () => Result): Result {
    const limitMs = cpuMsBase + itemCount * cpuMsPerItem;
    const result = this.isCheap ? work() : withinCpuLimit(limitMs, work);
    if (result !== null) return result;
    throw new FilterError(
      `the filter takes too long (more than ${Math.round(limitMs)} ms of CPU time): use fewer conditions or simpler regular expressions`,
    );
  }

  private compile(expression: Expression, shape: Shape): Test {
    if (expression.kind === "match") return this.ask(expression, shape, 0);
    if (expression.kind === "not") {
      const test = this.compile(expression.part, shape);
      return (value) => !test(value);
    }
    const tests = expression.parts.map((part) => this.compile(part, shape));
    return expression.kind === "and"
      ? (value) => tests.every((test) => test(value))
      : (value) => tests.some((test) => test(value));
  }

  /** Goes down to the field. */
  private ask(match: Match, shape: Shape, depth: number): Test {
    const name = match.path[depth];
    if (name === undefined) return this.answer(match, shape);
    if (typeof shape === "string") throw unknownField(match, depth, []);
    if ("list" in shape) {
      const test = this.ask(match, shape.list, depth);
      return (value) => ((value ?? []) as readonly unknown[]).some(test);
    }
    if ("map" in shape) {
      const test = this.ask(match, shape.map, depth + 1);
      // A missing field equals nothing, is in nothing, and is empty.
      const ifAbsent = match.isNegated !== (match.operator === "is-empty");
      return (value) => (hasName(value, name) ? test(value[name]) : ifAbsent);
    }
    const field = Object.hasOwn(shape.fields, name) ? shape.fields[name] : undefined;
    if (field === undefined) throw unknownField(match, depth, Object.keys(shape.fields));
    const test = this.ask(match, field, depth + 1);
    return (value) => test((value as Readonly<Record<string, unknown>> | undefined)?.[name]);
  }

  private answer(match: Match, shape: Shape): Test {
    const test = this.positive(match, shape);
    if (test === null)
      throw filterError(
        match.position,
        `Invalid match operator ${JSON.stringify(match.operator)} for selector ${JSON.stringify(match.path.join("."))}`,
      );
    return match.isNegated ? (value) => !test(value) : test;
  }

  /** The test without its negation; null if it does not apply to this type of field. */
  private positive(match: Match, shape: Shape): Test | null {
    const { operator, value: wanted } = match;
    if (shape === "text") {
      if (operator === "equals") return (value) => textOf(value) === wanted;
      if (operator === "contains") return (value) => textOf(value).includes(wanted);
      return operator === "matches" ? this.pattern(match) : null;
    }
    if (shape === "number" || shape === "flag") {
      if (operator !== "equals") return null;
      const compared = shape === "number" ? numberOf(wanted) : flagOf(wanted);
      if (compared === null)
        throw filterError(match.position, `${JSON.stringify(wanted)} is not a valid ${shape}`);
      return (value) => (value ?? (shape === "number" ? 0 : false)) === compared;
    }
    if (shape !== "texts" && "fields" in shape) return null;
    if (operator === "is-empty") return (value) => Object.keys(value ?? {}).length === 0;
    if (operator !== "contains") return null;
    if (shape === "texts") return (value) => ((value ?? []) as readonly unknown[]).includes(wanted);
    return "map" in shape ? (value) => hasName(value, wanted) : null;
  }

  private pattern({ value: source, position }: Match): Test {
    try {
      const matches = compilePattern(source);
      return (value) => matches(textOf(value));
    } catch (error) {
      if (!(error instanceof PatternError)) throw error;
      throw filterError(
        position,
        `Failed to compile regular expression ${JSON.stringify(source.slice(0, 200))}: ${error.message}`,
      );
    }
  }
}

function unknownField({ path, position }: Match, depth: number, known: readonly string[]): FilterError {
  const selector = JSON.stringify(path.slice(0, depth + 1).join("."));
  const rest = known.length === 0 ? "it has no fields" : `the fields are ${known.join(", ")}`;
  return filterError(position, `Selector ${selector} is not valid: ${rest}`);
}

function hasName(value: unknown, name: string): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && Object.hasOwn(value, name);
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** Parses a number as Go does. */
function numberOf(text: string): number | null {
  return /^[+-]?(\d+|0x[\dA-Fa-f]+)$/.test(text) ? Number(text) : null;
}

function flagOf(text: string): boolean | null {
  if (/^(1|t|T|TRUE|true|True)$/.test(text)) return true;
  return /^(0|f|F|FALSE|false|False)$/.test(text) ? false : null;
}

/** Splits a SQL text into statements, each with its values, and rejects those that the machine cannot run. */

import type { SQLInputValue } from "node:sqlite";

export type Value = null | boolean | number | bigint | string | Uint8Array;
/** A list for `?` or `?1`, counted through the whole text, or an object for `:name`, `@name` and `$name`. */
export type Values = readonly Value[] | Readonly<Record<string, Value>>;
export type Parsed = {
  readonly sql: string;
  /** A `change` is an INSERT, UPDATE or DELETE. */
  readonly kind: "query" | "change" | "schema";
  readonly named: Record<string, SQLInputValue>;
  readonly listed: SQLInputValue[];
};
/** `before` is the white space and the comments that precede the token. */
type Token = { readonly before: string; text: string; readonly word: string };

/** White space or a comment; else a quoted text, a parameter, a word or one character. */
const lexeme =
  /([ \t\n\f\r\uFEFF]+|--[^\n]*|\/\*.*?(?:\*\/|$))|(?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|\?\d*|[:@]?[\w$\u0080-\uFFFF]+|./gs;
const queryVerbs = ["SELECT", "VALUES", "WITH"];
const changeVerbs = ["INSERT", "REPLACE", "UPDATE", "DELETE"];
const schemaVerbs = ["CREATE", "ALTER", "DROP", "ANALYZE", "REINDEX"];

/** An error like SQLite's own `SQLITE_AUTH`. */
export function rejection(message: string): Error {
  return Object.assign(new Error(message), { code: "ERR_SQLITE_ERROR", errcode: 23 });
}

export function parse(sql: string, values: Values, isQuery: boolean): Parsed[] {
  if (typeof sql !== "string" || sql.includes("\0")) throw rejection("sql must be a string without NUL");
  const statements = split(sql.toWellFormed());
  // A command is a transaction already.
  if (
    /^BEGIN( DEFERRED| IMMEDIATE| EXCLUSIVE)?( TRANSACTION)?$/.test(wordsOf(statements[0], 0, 4)) &&
    /^(COMMIT|END)( TRANSACTION)?$/.test(wordsOf(statements.at(-1), 0, 3))
  ) {
    statements.shift();
    statements.pop();
  }
  const verbs = isQuery ? queryVerbs : [...queryVerbs, ...changeVerbs, ...schemaVerbs];
  const bind = binder(statements.flat(), values);
  return statements.map((tokens) => {
    const start = wordsOf(tokens, 0, 4);
    const [verb = ""] = (isQuery ? start.replace(/^EXPLAIN (QUERY PLAN )?/, "") : start).split(" ");
    if (!verbs.includes(verb))
      throw rejection(`a statement must begin with ${verbs.join(", ")}, not ${verb}`);
    protectTransaction(tokens);
    const kind = schemaVerbs.includes(verb) ? "schema" : isChange(tokens) ? "change" : "query";
    return { sql: tokens.map(({ before, text }) => before + text).join(""), kind, ...bind(tokens) };
  });
}

function wordsOf(tokens: readonly Token[] = [], from: number, to?: number): string {
  return tokens
    .slice(from, to)
    .map(({ word }) => word)
    .join(" ");
}

function split(sql: string): Token[][] {
  const statements: Token[][] = [];
  let [tokens, before]: [Token[], string] = [[], ""];
  for (const [text, space] of sql.matchAll(lexeme)) {
    if (space !== undefined) {
      before += space;
      continue;
    }
    if (text === ";" && !isInTrigger(tokens)) {
      statements.push(tokens);
      tokens = [];
    } else tokens.push({ before, text, word: text.toUpperCase() });
    before = "";
  }
  return [...statements, tokens].filter(({ length }) => length > 0);
}

/** Also after WITH. REPLACE alone may be a function or a name. */
function isChange(tokens: readonly Token[]): boolean {
  return tokens.some(({ word }) => ["INTO", "UPDATE", "DELETE"].includes(word));
}

function isInTrigger(tokens: readonly Token[]): boolean {
  return /^CREATE (TEMP\w* )?TRIGGER\b/.test(wordsOf(tokens, 0, 3)) && wordsOf(tokens, -2) !== "; END";
}

/** The open transaction holds all commands since the last commit, so nothing may end it, or make its commit fail. */
function protectTransaction(tokens: readonly Token[]): void {
  for (const [at, token] of tokens.entries()) {
    const { word } = token;
    const next = tokens[at + 1]?.word ?? "";
    if (word === "INITIALLY" && next === "DEFERRED") throw rejection("a foreign key cannot be deferred");
    if (word === "REFERENCES" && /^["'`[]?POSITION["'`\]]?$/.test(next))
      throw rejection("the table position belongs to the machine");
    // ABORT has the same effect, because any error undoes the whole command.
    if (
      word === "ROLLBACK" &&
      /^((INSERT|UPDATE) OR|ON CONFLICT|RAISE \()$/.test(wordsOf(tokens, at - 2, at))
    )
      token.text = "ABORT";
  }
}

/** Returns a function to call for each statement in turn. SQLite itself would take a missing value for NULL. */
function binder(all: readonly Token[], values: Values) {
  if (typeof values !== "object" || values === null) throw rejection("values must be a list or an object");
  const list = Array.isArray(values) ? Array.from(values, toSql) : [];
  const { plain, highest } = countMarks(all);
  if (plain > 0 && highest > 0) throw rejection("use either ? or ?1 in one text");
  if (plain + highest !== list.length)
    throw rejection(`the text takes a list of ${plain + highest} values, not ${list.length}`);
  const valueOf = (name: string): SQLInputValue => {
    const key = [name, name.slice(1)].find((one) => !Array.isArray(values) && Object.hasOwn(values, one));
    if (key === undefined) throw rejection(`values has no ${name}`);
    return toSql(Reflect.get(values, key));
  };
  let taken = 0;
  return (tokens: readonly Token[]) => {
    const marks = countMarks(tokens);
    const listed = list.slice(taken, taken + marks.plain + marks.highest);
    taken += marks.plain;
    const names = tokens.map(({ text }) => text).filter((text) => /^[:@$]./.test(text));
    return { listed, named: Object.fromEntries(names.map((name) => [name, valueOf(name)])) };
  };
}

function countMarks(tokens: readonly Token[]) {
  let [plain, highest] = [0, 0];
  for (const { text } of tokens)
    if (text === "?") plain++;
    else if (text.startsWith("?")) highest = Math.max(highest, Number(text.slice(1)));
  return { plain, highest };
}

/** Node binds every number as REAL, which a TEXT column would store as "42.0". */
function toSql(value: unknown): SQLInputValue {
  if (typeof value === "boolean") return BigInt(value);
  if (typeof value === "number") return Number.isSafeInteger(value) ? BigInt(value) : value;
  if (typeof value === "bigint" && BigInt.asIntN(64, value) === value) return value;
  if (value === null || typeof value === "string" || value instanceof Uint8Array) return value;
  throw rejection("a value must be null, a boolean, a number, a bigint of 64 bits, a string or a Uint8Array");
}

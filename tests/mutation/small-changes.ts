/**
 * `node tests/mutation/small-changes.ts PACKAGE COUNT SEED`: prints mutants of a package, or of `critical` code, as JSON. Each is a
 * small, plausible mistake that still compiles.
 *
 * They are derived from TypeScript's syntax tree, whose API is marked unstable. Events and error messages are not mutated.
 * This runs as a separate process so that the compiler's memory is freed before the tests start.
 */

import { globSync, readFileSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import {
  isBinaryExpression,
  isBlock,
  isCallExpression,
  isConditionalExpression,
  isExpressionStatement,
  isFunctionDeclaration,
  isIfStatement,
  isMethodDeclaration,
  isPropertyAccessExpression,
  isThrowStatement,
  type Node,
  type SourceFile,
} from "typescript/ast";
import { createFileSystemLayer } from "typescript/fs";
import { API, type Program, type Snapshot } from "typescript/sync";
import type { Mutant } from "./mutant.ts";

/** A replacement for `[start, end)` of a file. */
type Change = {
  readonly file: string;
  readonly start: number;
  readonly end: number;
  readonly text: string;
  readonly title: string;
};

const root = resolve(import.meta.dirname, "../..");
const project = join(root, "tsconfig.small-changes.json");
/** Generated mutants are numbered above the hand-written ones. */
const firstId = 1001;

/** The code that decides about data and ownership. */
const criticalSources = [
  "packages/{raft,store,archive}/src/**/*.ts",
  "packages/storage/src/{log-store.ts,{log,recovery,repair,snapshots}/**/*.ts}",
  "packages/member/src/{life-cycle,bootstrap}/**/*.ts",
  "packages/store-member/src/{rescue,begin-cluster,lessor,lease-calls,encryption/*}.ts",
  "packages/server/src/encryption/*.ts",
  "packages/etcd-client/src/{leases,locks}/*.ts",
];

/** The replacement for each operator. */
const operators: Readonly<Record<string, string>> = {
  "<": "<=",
  "<=": "<",
  ">": ">=",
  ">=": ">",
  "&&": "||",
  "||": "&&",
  "===": "!==",
  "!==": "===",
  "+": "-",
};

/** Calls that log or assert. */
const telling =
  /^(?:(?:if \()?[\w.]*\bemit\b|invariant|assertUse|super|definiteError|indeterminateError|refuse|corrupt|broken)\b/;

/** All changes at a node and below it. */
function collect(file: string, source: SourceFile, node: Node, found: Change[]): void {
  if (isThrowStatement(node) || telling.test(node.getText(source))) return;
  for (const change of changesAt(source, node)) found.push({ file, ...change });
  node.forEachChild((child) => collect(file, source, child, found));
}

function changesAt(source: SourceFile, node: Node): readonly Omit<Change, "file">[] {
  const textOf = (one: Node): string => one.getText(source);
  const replaced = (one: Node, text: string, title: string): Omit<Change, "file"> => {
    return { start: one.getStart(source), end: one.end, text, title };
  };
  if (isIfStatement(node)) {
    const { expression, elseStatement } = node;
    const condition = `(${textOf(expression)})`;
    const negated = replaced(expression, `!${condition}`, "a condition is negated");
    if (elseStatement !== undefined) return [negated];
    return [negated, replaced(expression, `${condition} && false`, "a case is left out")];
  }
  if (isConditionalExpression(node)) {
    const { condition } = node;
    return [replaced(condition, `!(${textOf(condition)})`, "a choice is turned round")];
  }
  if (isBinaryExpression(node)) {
    const { left, operatorToken, right } = node;
    const operator = textOf(operatorToken);
    if (/^[+-]$/.test(operator) && textOf(right) === "1") {
      return [replaced(node, textOf(left), "off by one")];
    }
    const other = operators[operator];
    return other === undefined ? [] : [replaced(operatorToken, other, `${other} for ${operator}`)];
  }
  if (isExpressionStatement(node)) return [replaced(node, ";", "a statement is left out")];
  if (isCallExpression(node)) {
    const { expression, arguments: given } = node;
    const name = textOf(expression);
    if (isPropertyAccessExpression(expression) && /^Math\.(?:min|max)$/.test(name)) {
      return [replaced(expression, name === "Math.min" ? "Math.max" : "Math.min", "the other bound")];
    }
    const [first, second] = given;
    if (first === undefined || second === undefined || textOf(first) === textOf(second)) return [];
    const text = source.text.slice(first.end, second.getStart(source));
    const swapped = `${textOf(second)}${text}${textOf(first)}`;
    return [
      { start: first.getStart(source), end: second.end, text: swapped, title: "two arguments are swapped" },
    ];
  }
  if ((isMethodDeclaration(node) || isFunctionDeclaration(node)) && node.body !== undefined) {
    const { body, type } = node;
    if (!isBlock(body) || type === undefined || !/^(?:void|Promise<void>)$/.test(textOf(type))) return [];
    const start = body.getStart(source) + 1;
    return [{ start, end: start, text: " return;", title: "a function does nothing" }];
  }
  return [];
}

function programOf(snapshot: Snapshot): Program {
  const program = snapshot.getConfiguredProject(project)?.program;
  if (program === undefined) throw new Error("TypeScript did not open the package");
  return program;
}

/** The compiler over one package, in which one file can be replaced temporarily. */
class Compiler {
  private readonly api: API;
  private readonly snapshot: Snapshot;

  constructor(files: readonly string[]) {
    const settings = JSON.stringify({
      extends: "./tsconfig.json",
      compilerOptions: { noUnusedLocals: false, noUnusedParameters: false, allowUnreachableCode: true },
      include: [],
      files,
    });
    this.api = new API({ cwd: root });
    const fileSystem = createFileSystemLayer([[project, settings]]);
    this.snapshot = this.api.createSnapshot({ openProjects: [project], fileSystem });
  }

  read(file: string): SourceFile {
    const source = programOf(this.snapshot).getSourceFile(join(root, file));
    if (source === undefined) throw new Error(`TypeScript did not read ${file}`);
    return source;
  }

  /** Whether a file with this text has no errors of its own. */
  accepts(file: string, text: string): boolean {
    const path = join(root, file);
    using changed = this.snapshot.update({
      fileSystem: createFileSystemLayer([[path, text]]),
      ensurePrograms: true,
    });
    const program = programOf(changed);
    return (
      program.getSyntacticDiagnostics(path).length === 0 && program.getSemanticDiagnostics(path).length === 0
    );
  }

  close(): void {
    this.api.close();
  }
}

/** Converts a change to a mutant, adding surrounding lines until its search text is unique. */
function mutantOf({ file, start, end, text, title }: Change, source: string, id: number): Mutant {
  let from = source.lastIndexOf("\n", start - 1) + 1;
  let to = lineEnd(source, end);
  while (source.split(source.slice(from, to)).length > 2) {
    from = source.lastIndexOf("\n", Math.max(0, from - 2)) + 1;
    to = lineEnd(source, to + 1);
  }
  const line = source.slice(0, start).split("\n").length;
  const was = source.slice(start, end).replaceAll(/\s+/g, " ").slice(0, 60);
  return {
    id,
    title: `${title}, line ${line}: ${was}`,
    file,
    search: source.slice(from, to),
    replace: source.slice(from, start) + text + source.slice(end, to),
    expected: [],
    note: "",
  };
}

function lineEnd(source: string, from: number): number {
  const end = source.indexOf("\n", from);
  return end < 0 ? source.length : end;
}

/** The same order for the same seed (xorshift; Marsaglia 2003). */
function shuffled<Item>(items: readonly Item[], seed: number): Item[] {
  const order = [...items];
  let state = (seed * 2_654_435_761) >>> 0 || 1;
  for (let left = order.length; left > 1; left--) {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    const at = (state >>> 0) % left;
    [order[left - 1], order[at]] = [order[at] as Item, order[left - 1] as Item];
  }
  return order;
}

const [name = "raft", count = "20", seed = "1"] = process.argv.slice(2);
const files = globSync(name === "critical" ? criticalSources : `packages/${name}/src/**/*.ts`, { cwd: root })
  .map((path) => relative(root, join(root, path)))
  .filter((path) => !path.endsWith("index.ts"))
  .toSorted();
const compiler = new Compiler(files);
try {
  const changes: Change[] = [];
  for (const file of files) {
    const source = compiler.read(file);
    collect(file, source, source, changes);
  }
  const mutants: Mutant[] = [];
  const lines = new Set<string>();
  for (const change of shuffled(changes, Number(seed))) {
    if (mutants.length >= Number(count)) break;
    const { file, start, end, text } = change;
    const source = readFileSync(join(root, file), "utf8");
    const line = `${file} ${source.lastIndexOf("\n", start)}`;
    if (lines.has(line) || !compiler.accepts(file, source.slice(0, start) + text + source.slice(end)))
      continue;
    lines.add(line);
    mutants.push(mutantOf(change, source, firstId + mutants.length));
  }
  process.stdout.write(`${JSON.stringify(mutants)}\n`);
} finally {
  compiler.close();
}

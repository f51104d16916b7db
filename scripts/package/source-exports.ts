/**
 * Finds the declaration behind an exported name, following re-exports across files and workspace packages.
 *
 * The sources are formatted and contain no `export *`, so patterns that match at the start of a line are sufficient, and much
 * faster than the compiler.
 */

import { readFileSync } from "node:fs";
import { join, posix } from "node:path";

/** Where and how an exported name is declared. */
export type Declaration = {
  /** The declaring file, relative to the repository root. */
  readonly file: string;
  /** The name in that file. It differs from the exported name for an alias. */
  readonly name: string;
  /** `value` if the name exists at run time. */
  readonly kind: "value" | "type";
  /** The docstring on one line, without tags; empty if there is none. */
  readonly doc: string;
};

/** Returns the declaration of a name that a file exports, or null if the file does not export it. */
export type ExportFinder = (file: string, name: string) => Declaration | null;

/** A name in an import or export list. `from` is null in `export { name }`. */
type Link = {
  readonly name: string;
  readonly from: string | null;
  readonly isType: boolean;
};

const docComment = String.raw`/\*\*(?:[^*]|\*(?!/))*\*/`;
const listPattern = new RegExp(
  String.raw`^(import|export) (type )?\{((?:${docComment}|[^}])*?)\}(?: from "([^"]+)")?;`,
  "gm",
);
const itemPattern = new RegExp(String.raw`(?:${docComment}\s*)?(type )?([\w$]+)(?: as ([\w$]+))?`, "g");

/** Matches each top-level declaration of `name`. Groups: the docstring, the statement's start, `export`, the keyword. */
function declarationPattern(name: string): RegExp {
  const keyword = String.raw`function\*?|const|let|class|type|interface`;
  const start = String.raw`(export )?(?:declare )?(?:abstract |async )?(${keyword}) ${name.replaceAll("$", "\\$")}(?![\w$])`;
  return new RegExp(String.raw`^(?:(${docComment})\n(?://.*\n)*)?(${start})`, "gm");
}

/**
 * Creates a finder that reads each file once.
 * @param modules the source file of each workspace module, by specifier
 */
export function createExportFinder(root: string, modules: ReadonlyMap<string, string>): ExportFinder {
  const files = new Map<string, ReturnType<typeof parse>>();

  function find(file: string, name: string, scope: "export" | "import"): Declaration | null {
    const source = files.get(file) ?? parse(readFileSync(join(root, file), "utf8").replaceAll("\r\n", "\n"));
    files.set(file, source);
    const link = source.links.get(`${scope} ${name}`);
    if (link === undefined) return findDeclared(file, source.text, name, scope === "export");
    const target = link.from?.startsWith(".")
      ? posix.join(posix.dirname(file), link.from)
      : modules.get(link.from ?? "");
    if (link.from !== null && target === undefined) return null;
    const found = target === undefined ? find(file, link.name, "import") : find(target, link.name, "export");
    if (found === null) return null;
    return { ...found, kind: link.isType ? "type" : found.kind };
  }

  return (file, name) => find(file, name, "export");
}

function parse(text: string): { readonly text: string; readonly links: ReadonlyMap<string, Link> } {
  const links = new Map<string, Link>();
  for (const [, scope, listType, list = "", from = null] of text.matchAll(listPattern)) {
    const items = list.replaceAll(/^\s*\/\/.*$/gm, "").matchAll(itemPattern);
    for (const [, type, name = "", alias = name] of items)
      links.set(`${scope} ${alias}`, { name, from, isType: (listType ?? type) !== undefined });
  }
  return { text, links };
}

function findDeclared(file: string, text: string, name: string, mustBeExported: boolean): Declaration | null {
  // A name can be declared several times: as a value and a type, or with overloads.
  const matches = [...text.matchAll(declarationPattern(name))].filter(
    (match) => !mustBeExported || match[3] !== undefined,
  );
  if (matches.length === 0) return null;
  const comment = matches.find((match) => match[1] !== undefined)?.[1] ?? "";
  const isValue = matches.some((match) => match[4] !== "type" && match[4] !== "interface");
  const doc = commentText(comment).replace(/(?:^| )@(?:param|returns?|throws|example|see)\b.*/, "");
  return { file, name, kind: isValue ? "value" : "type", doc };
}

/** The text of a docstring, on one line. */
export function commentText(comment: string): string {
  return comment
    .slice(3, -2)
    .replaceAll(/^ *\* ?/gm, "")
    .replaceAll(/\s+/g, " ")
    .trim();
}

/**
 * Parses YAML in linear time. The package `yaml` recurses for each level, compares each key with all earlier ones, and searches the whole
 * document for each alias, so those three checks are made here.
 */

import { createRequire } from "node:module";
import { inputBytesMax, nestingMax, tooDeep, tooLarge } from "@quorate/foundation/input-limits";
import type * as Yaml from "yaml";

/** Loads the parser on first use: it is slow to load, and most starts have no file. */
export function loadYaml(): typeof Yaml {
  return createRequire(import.meta.url)("yaml") as typeof Yaml;
}

/**
 * Returns a document in which each alias is replaced by its anchor's node. `merge` makes `toJS` resolve the key `<<`.
 * @throws InputLimitError; Error with the line, and for the parser's own errors its `code`
 */
export function parseYaml(text: string, { merge }: { readonly merge: boolean }): Yaml.Document.Parsed {
  if (text.length > inputBytesMax.yaml) throw tooLarge(inputBytesMax.yaml);
  checkNesting(text);
  const { LineCounter, parseDocument } = loadYaml();
  const lineCounter = new LineCounter();
  const options = { merge, lineCounter, prettyErrors: false, uniqueKeys: false, logLevel: "error" } as const;
  const document = parseDocument(text, options);
  const invalid = (message: string, offset: number): Error => {
    const { line, col } = lineCounter.linePos(offset);
    return new Error(`${message.split("\n")[0]} at line ${line}, column ${col}`);
  };
  const [problem] = document.errors;
  if (problem !== undefined)
    throw Object.assign(invalid(problem.message, problem.pos[0]), { code: problem.code });
  expand(document, text.length, invalid);
  return document;
}

/** The first stage of the parser keeps its own stack. */
function checkNesting(text: string): void {
  const { Lexer, Parser } = loadYaml();
  const parser = new Parser();
  for (const lexeme of new Lexer().lex(text)) {
    Array.from(parser.next(lexeme));
    // The document is at the bottom, and only the top can be a scalar.
    if ("items" in (parser.stack[nestingMax + 1] ?? {})) throw tooDeep();
  }
}

/** A node without aliases: its levels, and the length of its text with the aliases written out. */
type Expanded = { readonly node: Yaml.ParsedNode | null; readonly levels: number; readonly length: number };

/** Replaces the aliases, and rejects duplicate keys. */
function expand(
  document: Yaml.Document.Parsed,
  textLength: number,
  invalid: (message: string, offset: number) => Error,
): void {
  const { isAlias, isPair, isScalar } = loadYaml();
  /** Null while the anchor's node is open. */
  const anchors = new Map<string, Expanded | null>();
  let total = textLength;
  const visit = (node: Yaml.ParsedNode | null): Expanded => {
    if (node === null) return { node, levels: 0, length: 0 };
    // The pairs of `!!omap` and of `[a: b]` may be in a node without a range.
    const [start, end] = (node.range as Yaml.Range | undefined) ?? [0, 0];
    if (isAlias(node)) {
      const found = anchors.get(node.source);
      if (found === undefined) throw invalid(`Unresolved alias *${node.source}: set its anchor first`, start);
      if (found === null)
        throw invalid(`The alias *${node.source} is circular: it is inside its anchor`, start);
      total += found.length;
      if (total > inputBytesMax.yaml) throw tooLarge(inputBytesMax.yaml, "with its aliases written out, it");
      return found;
    }
    if (node.anchor !== undefined) anchors.set(node.anchor, null);
    const totalBefore = total;
    let levels = 0;
    const inner = (child: unknown): Yaml.ParsedNode | null => {
      const found = visit((child ?? null) as Yaml.ParsedNode | null);
      levels = Math.max(levels, found.levels);
      return found.node;
    };
    if (!isScalar(node)) {
      const keys = new Set<unknown>();
      const items: unknown[] = node.items;
      for (const [at, item] of items.entries()) {
        if (!isPair(item)) {
          items[at] = inner(item);
          continue;
        }
        const key = inner(item.key);
        if (isScalar(key) && keys.has(key.value)) throw invalid("Map keys must be unique", key.range[0]);
        if (isScalar(key)) keys.add(key.value);
        [item.key, item.value] = [key, inner(item.value)];
      }
      if (++levels > nestingMax) throw tooDeep();
    }
    const expanded = { node, levels, length: end - start + total - totalBefore };
    // An anchor of the same name inside this node comes later, and so stays.
    if (node.anchor !== undefined && anchors.get(node.anchor) === null) anchors.set(node.anchor, expanded);
    return expanded;
  };
  visit(document.contents);
}

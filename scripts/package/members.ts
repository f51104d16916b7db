/**
 * Records the members of the published classes and types, and finds those that have been removed. See api/README.md for the format.
 */

import { SyntaxKind } from "typescript/unstable/ast";
import {
  type Checker,
  SignatureKind,
  SymbolFlags,
  type Type,
  type Symbol as TypeSymbol,
} from "typescript/unstable/sync";
import { CompiledSources, isForeign } from "./compiled-sources.ts";

/** The names of one subpath, each with the file that exports it. */
export type Exports = {
  readonly specifier: string;
  readonly names: readonly { readonly name: string; readonly source: string }[];
};

/** How many steps are recorded below a name. Three reach the options of a method. */
const depthMax = 3;

/** Adds today's members to a record, and returns its new text. Each type is listed once, under its shortest path. */
export function recordMembers(root: string, subpaths: readonly Exports[], record: string): string {
  const rows = parse(record);
  using types = new PublishedTypes(root, subpaths);
  const seen = new Set<number>();
  const origins = new Set<string>();
  const waiting = [...types.byName].map(([path, found]) => ({ path, found, depth: 1 }));
  for (const { path, found, depth } of waiting) {
    const isNew = found.some(({ id }) => !seen.has(id));
    const unseen = found.filter((type) => !seen.has(type.id) || (isNew && type.isStringLiteralType()));
    for (const { id } of unseen) seen.add(id);
    const members = types.membersOf(unseen);
    const named = [...members.keys()].filter((member) => !member.startsWith("("));
    // Each instantiation of a generic type has an ID of its own, but the same declarations.
    const origin = types.originOf(unseen);
    if (named.length > 0 && (depth === 1 || origin === "" || !origins.has(origin)))
      rows.set(path, [...new Set([...(rows.get(path) ?? []), ...named])]);
    origins.add(origin).add(types.originOf(unseen.slice(0, 1)));
    if (depth < depthMax)
      for (const [member, read] of members)
        waiting.push({ path: `${path}.${member}`, found: read(), depth: depth + 1 });
  }
  return [...rows]
    .map(([path, members]) => `${path} ${members.toSorted().join(" ")}\n`)
    .toSorted()
    .join("");
}

/** One line for each row of the record whose type lacks a member. */
export function checkMembers(root: string, subpaths: readonly Exports[], record: string): string[] {
  using types = new PublishedTypes(root, subpaths);
  return [...parse(record)].flatMap(([path, released]) => {
    const [name = "", ...steps] = path.split(".");
    let members = types.membersOf(types.byName.get(name) ?? []);
    for (const step of steps) members = types.membersOf(members.get(step)?.() ?? []);
    const missing = released.filter((member) => !members.has(member));
    return missing.length === 0
      ? []
      : `${path} has lost the released ${missing.join(", ")}. Restore it, as a deprecated alias if it was renamed.`;
  });
}

function parse(record: string): Map<string, readonly string[]> {
  const rows = record
    .split(/\r?\n/)
    .filter((line) => line !== "")
    .map((line) => line.split(" "));
  return new Map(rows.map(([path = "", ...members]) => [path, members]));
}

/** The compiler's view of the published names. */
class PublishedTypes implements Disposable {
  /** By `SPECIFIER:NAME`. A class has two types: its instances and its constructor. */
  readonly byName = new Map<string, readonly Type[]>();
  private readonly sources: CompiledSources;
  private readonly checker: Checker;

  constructor(root: string, subpaths: readonly Exports[]) {
    const files = [...new Set(subpaths.flatMap(({ names }) => names.map(({ source }) => source)))];
    this.sources = new CompiledSources(root, files);
    const { checker } = this.sources;
    this.checker = checker;
    for (const { specifier, names } of subpaths)
      for (const { name, source } of names) {
        const symbol = this.sources.exportOf(source, name);
        if (symbol === undefined) continue;
        this.byName.set(`${specifier}:${name}`, [
          ...this.partsOf(
            symbol.flags & SymbolFlags.Type ? checker.getDeclaredTypeOfSymbol(symbol) : undefined,
          ),
          ...this.partsOf(symbol.flags & SymbolFlags.Value ? checker.getTypeOfSymbol(symbol) : undefined),
        ]);
      }
  }

  /** The properties, string values, parameters and results of the types, each with a function that reads its own types. */
  membersOf(types: readonly Type[]): Map<string, () => Type[]> {
    const { checker } = this;
    const members = new Map<string, () => Type[]>();
    const add = (name: string, read: () => Type | undefined): void => {
      const earlier = members.get(name);
      if (!/[\s.]/.test(name)) members.set(name, () => [...(earlier?.() ?? []), ...this.partsOf(read())]);
    };
    for (const type of types) {
      if (type.isStringLiteralType()) add(`"${type.value}"`, () => undefined);
      if (!type.isObjectType()) continue;
      // The name of a symbol-keyed property ends in an ID that differs between runs.
      for (const property of checker.getPropertiesOfType(type).filter(isPublished))
        add(property.name.replace(/^__(@\w+)@\d+$/, "$1"), () => checker.getTypeOfSymbol(property));
      for (const signature of checker.getSignaturesOfType(type, SignatureKind.Call)) {
        add("()", () => checker.getReturnTypeOfSignature(signature));
        for (const index of signature.parameters.keys())
          add(`(${index})`, () => checker.getParameterType(signature, index));
      }
    }
    return members;
  }

  /** Identifies the declarations of the types' properties. */
  originOf(types: readonly Type[]): string {
    const properties = types
      .filter((type) => type.isObjectType())
      .flatMap((type) => this.checker.getPropertiesOfType(type));
    return properties.map(({ declarations: [first] }) => `${first?.path}:${first?.index}`).join();
  }

  [Symbol.dispose](): void {
    this.sources[Symbol.dispose]();
  }

  /** Looks through unions, intersections and containers such as arrays and promises. */
  private partsOf(type: Type | undefined): Type[] {
    const parts = new Set(type === undefined ? [] : [type]);
    for (const part of parts) {
      if (part.isUnionType() || part.isIntersectionType())
        for (const each of part.getTypes()) parts.add(each);
      else if (part.isTypeReference() && isForeign(part.getSymbol()))
        for (const each of this.checker.getTypeArguments(part)) parts.add(each);
    }
    return [...parts].filter(
      (part) =>
        part.isStringLiteralType() ||
        (part.isObjectType() && !(part.isTypeReference() && isForeign(part.getSymbol()))),
    );
  }
}

function isPublished(property: TypeSymbol): boolean {
  if (/^__@(?:asyncDispose|dispose|asyncIterator)@/.test(property.name)) return true;
  if (isForeign(property) || property.name === "prototype" || property.name.includes("#")) return false;
  const [declaration] = property.declarations;
  if (declaration?.kind === SyntaxKind.PropertySignature) return true;
  const node = declaration?.resolve() as
    | { readonly modifiers?: readonly { readonly kind: SyntaxKind }[] }
    | undefined;
  return node?.modifiers?.some(({ kind }) => kind === SyntaxKind.PrivateKeyword) !== true;
}

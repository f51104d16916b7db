/**
 * Renders docs/reference/options.md from the declarations and their docstrings.
 *
 * The compiler lists the members of a type, including inherited ones. Each member's type is shown as the source writes it, because
 * the compiler would expand the names that a reader knows.
 */

import type { Node } from "typescript/ast";
import { SymbolFlags, type Type, type Symbol as TypeSymbol } from "typescript/sync";
import { CompiledSources, isForeign } from "./compiled-sources.ts";
import { toMarkdown } from "./markdown-text.ts";
import { opaqueOptions, type Section, sectionSources, sections, type Table } from "./option-sections.ts";
import { commentText } from "./source-exports.ts";

/** The page, and one line for each docstring that is missing or states no default. */
export type OptionsPage = { readonly text: string; readonly problems: readonly string[] };

/** A declaration as the source has it: the signature on one line, and the docstring. */
type Written = { readonly signature: string; readonly doc: string };

const introduction = `# Options

This page lists the options of \`join\`, \`connect\` and each primitive, what your callbacks receive, and what each call returns.
\`npm run api -- --reference\` generates it from the type declarations and their docstrings.

\`cluster\` is the client that \`join\` or \`connect\` returns. A name that ends in \`Ms\` is a number of milliseconds.
The [glossary](../glossary.md) explains terms such as replica, voter and hold.`;

/**
 * Renders the page for the repository at `root`.
 * @throws Error if a section names something that the sources do not export
 */
export function renderOptions(
  root: string,
  outline: readonly Section[] = sections,
  files: readonly string[] = sectionSources,
): OptionsPage {
  using sources = new CompiledSources(root, files);
  const renderer = new Renderer(sources, files);
  const contents = outline.map(({ heading }) => `[${heading}](#${heading.toLowerCase()})`).join(" · ");
  const blocks = [introduction, contents, ...outline.flatMap((section) => renderer.section(section))];
  return { text: `${blocks.join("\n\n")}\n`, problems: renderer.problems };
}

class Renderer {
  readonly problems: string[] = [];
  private readonly sources: CompiledSources;
  private readonly files: readonly string[];

  constructor(sources: CompiledSources, files: readonly string[]) {
    this.sources = sources;
    this.files = files;
  }

  section({ heading, calls, guide, tables }: Section): string[] {
    return [
      `## ${heading}`,
      ...calls.flatMap((call) => this.call(call)),
      `[The guide](../${guide}) has examples.`,
      ...tables.flatMap((table) => this.table(table)),
    ];
  }

  private call(path: string): string[] {
    const [name = "", method] = path.split(".");
    const symbol =
      method === undefined
        ? this.exported(name)
        : this.membersOf([this.typeOf(name)]).find((each) => each.name === method);
    if (symbol === undefined) throw new Error(`${path} does not exist; correct option-sections.ts`);
    const { signature, doc } = this.documented(path, symbol);
    const receiver = method === undefined ? "" : name === "Schedules" ? "cluster.schedules." : "cluster.";
    return [`\`\`\`text\n${receiver}${signature}\n\`\`\``, toMarkdown(doc)];
  }

  private table({ kind, type, heading, without }: Table): string[] {
    const inherited = new Set(
      without === undefined ? [] : this.membersOf([this.typeOf(without)]).map(originOf),
    );
    const members = this.membersOf([this.typeOf(type)]).filter((member) => !inherited.has(originOf(member)));
    const columns =
      kind === "options" ? ["Option", "Type", "Default", "Description"] : ["Member", "Description"];
    const rows = members.flatMap((member) =>
      kind === "options" ? this.optionRows(type, "", member) : this.memberRows(type, member),
    );
    const lines = [columns, columns.map(() => "---"), ...rows].map(
      (cells) => `| ${cells.map(toMarkdown).join(" | ")} |`,
    );
    const note =
      without === undefined
        ? []
        : [`This object also has every member of [\`${without}\`](#the-returned-${without.toLowerCase()}).`];
    return [`### ${heading}`, ...note, lines.join("\n")];
  }

  /** One row, or one for each overload that has a docstring. */
  private memberRows(owner: string, member: TypeSymbol): string[][] {
    const overloads = member.declarations.map((_, at) => read(member, at)).filter(({ doc }) => doc !== "");
    const isOverloaded = (member.flags & SymbolFlags.Method) !== 0 && overloads.length > 1;
    const all = isOverloaded ? overloads : [this.documented(`${owner}.${member.name}`, member)];
    return all.map(({ signature, doc }) => [`\`${signature}\``, doc]);
  }

  /** The row of an option, followed by those of its fields. */
  private optionRows(owner: string, prefix: string, option: TypeSymbol): string[][] {
    const name = prefix + option.name;
    const { signature, doc } = this.documented(`${owner}.${name}`, option);
    const [description = "", stated] = doc.split(/ Default:? /);
    const isOptional = (option.flags & SymbolFlags.Optional) !== 0;
    if (isOptional && stated === undefined)
      this.problems.push(`${owner}.${name} states no default. End its docstring with "Default: …".`);
    const written = signature.slice(signature.indexOf(":") + 2).replace(/ \| undefined$/, "");
    // A union that spans lines has a leading bar, and its fields have rows of their own for their docstrings.
    const type = written
      .replace(/^\((\(.* => .*)\)$/, "$1")
      .replaceAll(/^\| |\/\*\*[^*]*\*\/ |;(?= \})/g, "");
    const initial = isOptional ? (stated ?? "").replace(/\.$/, "") : "**required**";
    const fields = opaqueOptions.has(name) ? [] : this.fieldsOf(option);
    return [
      [`\`${name}\``, `\`${type}\``, initial, description],
      ...fields.flatMap((field) => this.optionRows(owner, `${name}.`, field)),
    ];
  }

  private fieldsOf(option: TypeSymbol): TypeSymbol[] {
    const type = this.sources.checker.getTypeOfSymbol(option);
    if (type === undefined) return [];
    const parts = type.isUnionType() ? type.getTypes() : [type];
    return this.membersOf(parts.filter((part) => part.isObjectType() || part.isIntersectionType()));
  }

  /** The members that this repository declares for users. */
  private membersOf(types: readonly Type[]): TypeSymbol[] {
    return types
      .flatMap((type) => this.sources.checker.getPropertiesOfType(type))
      .filter((member) => {
        if (isForeign(member) || member.name.startsWith("__")) return false;
        const { signature, doc } = read(member);
        return !signature.startsWith("private ") && !/@internal\b/.test(doc);
      });
  }

  private documented(path: string, symbol: TypeSymbol): Written {
    const written = read(symbol);
    if (written.doc === "")
      this.problems.push(`${path} has no docstring. Add one, for docs/reference/options.md.`);
    return written;
  }

  private typeOf(name: string): Type {
    return this.sources.checker.getDeclaredTypeOfSymbol(this.exported(name));
  }

  private exported(name: string): TypeSymbol {
    for (const file of this.files) {
      const symbol = this.sources.exportOf(file, name);
      if (symbol !== undefined) return symbol;
    }
    throw new Error(`${name} is not exported; correct option-sections.ts`);
  }
}

/** Identifies the declaration that `read` uses. */
function originOf({ declarations }: TypeSymbol): string {
  return `${declarations.at(-1)?.path}:${declarations.at(-1)?.index}`;
}

/** Reads the last declaration, which in an intersection is the more specific one. */
function read(symbol: TypeSymbol, at = -1): Written {
  const node: (Node & { readonly body?: Node }) | undefined = symbol.declarations.at(at)?.resolve();
  const text = node?.getSourceFile().text.slice(node.pos, node.body?.pos ?? node.end) ?? "";
  const [, comment = "", code = ""] = /^\s*(\/\*\*.*?\*\/)?(.*)$/s.exec(text) ?? [];
  const signature = code
    .replaceAll(/^\s*\/\/.*$/gm, "")
    .replaceAll(/\s+/g, " ")
    .trim()
    .replace(/^get (\w+)\(\)/, "$1")
    .replace(/^(?:export |async |function |readonly |\*)+/, "")
    .replaceAll(/(\w+)(: [^=:]+) = \{\}/g, "$1?$2")
    .replaceAll(/(?<=\() |,? (?=\))|readonly (?=\w+\??:)|;$/g, "");
  return { signature, doc: commentText(comment) };
}

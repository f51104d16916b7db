/**
 * Collects the pages of the site: the README, `docs/`, and everything in the repository that they link to, directly or not.
 * A linked source file or folder becomes a page too, so that the site works without a repository host.
 */

import { globSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { isExternalOrAnchor, replaceLinks, titleOf } from "./markdown.ts";

/** One page. */
export type Page = {
  /** Its Markdown file, relative to the generator's root. */
  readonly file: string;
  readonly title: string;
  /** Its links lead to other pages' files. */
  readonly markdown: string;
};

/** The contents of the site. Paths are relative to the repository root. */
export type Site = {
  /** By the path of the document, source file or folder. */
  readonly pages: ReadonlyMap<string, Page>;
  /** They keep their paths. */
  readonly images: ReadonlySet<string>;
};

const imagePattern = /\.(?:svg|webp|png|jpe?g|gif)$/;
/** Syntax highlighting, by file extension. */
const languages = new Set(["ts", "js", "json", "yaml", "yml", "sh", "css", "proto"]);

/**
 * Reads the site from the repository at `root`. `base` is the path under which it will be served.
 * @throws Error that lists the links to missing files. The generator checks the anchors.
 */
export function readSite(root: string, base: string): Site {
  const guides = globSync("docs/**/*.md", { cwd: root }).map((path) => path.replaceAll("\\", "/"));
  const paths = new Set(["README.md", ...guides.toSorted()]);
  const pages = new Map<string, Page>();
  const images = new Set<string>();
  const deadLinks: string[] = [];

  const rewrite = (document: string, target: string): string => {
    if (isExternalOrAnchor(target)) return target;
    const path = resolveLink(root, document, target);
    if (path === null) {
      deadLinks.push(`${document}: ${target}`);
      return target;
    }
    if (imagePattern.test(path)) {
      images.add(path);
      return `./${posix.relative(posix.dirname(fileOf(document, base)), path)}`;
    }
    paths.add(path);
    const anchor = path.endsWith(".md") ? (/#.*/.exec(target)?.[0] ?? "") : "";
    return `/${fileOf(path, base)}${anchor}`;
  };

  // The set grows while it is iterated.
  for (const path of paths) {
    if (!path.endsWith(".md")) continue;
    const text = readFileSync(join(root, path), "utf8");
    const markdown = replaceLinks(text, (target) => rewrite(path, target));
    pages.set(path, { file: fileOf(path, base), title: titleOf(text) ?? path, markdown });
  }
  if (deadLinks.length > 0) throw new Error(`these links lead to no file:\n${deadLinks.join("\n")}`);
  for (const path of paths) if (!pages.has(path)) pages.set(path, sourcePage(root, base, path, paths));
  return { pages, images };
}

/** The path that a link in a document leads to, which for a folder is its README if it has one. Null if it is not in the repository. */
export function resolveLink(root: string, document: string, target: string): string | null {
  const path = posix.join(posix.dirname(document), target.replace(/#.*/, "")).replace(/\/$/, "");
  const exists = (one: string): boolean => statSync(join(root, one), { throwIfNoEntry: false }) !== undefined;
  if (path.startsWith("..") || !exists(path)) return null;
  const readme = posix.join(path, "README.md");
  return statSync(join(root, path)).isDirectory() && exists(readme) ? readme : path;
}

function fileOf(path: string, base: string): string {
  // Static hosts hide names that begin with a dot, and the generator takes a dot for the start of an extension.
  const name = path.endsWith(".md")
    ? path.replace(/(^|\/)README\.md$/, "$1index.md").slice(0, -".md".length)
    : `source/${path.replaceAll(".", "-")}`;
  // The generator adds no base to an address that already begins with it, as /docs/tutorial does with /docs/.
  return base !== "/" && `/${name}/`.startsWith(base) ? `pages/${name}.md` : `${name}.md`;
}

function sourcePage(root: string, base: string, path: string, linked: ReadonlySet<string>): Page {
  const body = statSync(join(root, path)).isDirectory()
    ? folderTable(root, base, path, linked)
    : listing(root, path);
  const settings = "---\nsearch: false\noutline: false\nfooter: false\npageType: doc-wide\n---";
  return { file: fileOf(path, base), title: path, markdown: `${settings}\n\n# ${path}\n\n${body}\n` };
}

function listing(root: string, path: string): string {
  const text = readFileSync(join(root, path), "utf8").trimEnd();
  const extension = posix.extname(path).slice(1);
  const fence = "`".repeat(Math.max(2, ...[...text.matchAll(/`+/g)].map(([ticks]) => ticks.length)) + 1);
  return `${fence}${languages.has(extension) ? extension : "text"} lineNumbers\n${text}\n${fence}`;
}

/** Each file with the first sentence of its header comment. */
function folderTable(root: string, base: string, folder: string, linked: ReadonlySet<string>): string {
  const rows = readdirSync(join(root, folder), { withFileTypes: true }).map((entry) => {
    const path = posix.join(folder, entry.name);
    const name = `\`${entry.name}${entry.isDirectory() ? "/" : ""}\``;
    const text = entry.isFile() && path.endsWith(".ts") ? readFileSync(join(root, path), "utf8") : "";
    const header = /^\/\*\*(.*?)\*\//s.exec(text)?.[1]?.replaceAll(/\s*\n \*?/g, "") ?? "";
    const summary = (/^.*?\.(?=\s|$)/.exec(header.trim())?.[0] ?? "").replaceAll("|", "\\|");
    return `| ${linked.has(path) ? `[${name}](/${fileOf(path, base)})` : name} | ${summary} |`;
  });
  return ["| file | contents |", "|---|---|", ...rows].join("\n");
}

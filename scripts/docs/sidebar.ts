/**
 * Derives the site's sidebar from the table under "Documentation" in the README.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { isExternalOrAnchor, linksIn } from "./markdown.ts";
import { type Page, resolveLink, type Site } from "./pages.ts";

/** A link in the sidebar or the top bar. */
export type Item = { readonly text: string; readonly link: string };

/** A titled list of links. */
export type Group = { readonly text: string; readonly collapsed: boolean; readonly items: Item[] };

/**
 * One group for each topic in the table's first column, with the documents that its rows link to. Guides that the table omits
 * follow, and then the packages' READMEs.
 * @throws Error if the README has no such table
 */
export function readSidebar(root: string, { pages }: Site): Group[] {
  const groups: Group[] = [];
  const listed = new Set(["README.md"]);
  const itemsOf = (path: string | null, text: string | null): Item[] => {
    const page = pages.get(path ?? "");
    if (path === null || page === undefined || !path.endsWith(".md") || listed.has(path)) return [];
    listed.add(path);
    return [{ text: text ?? page.title, link: routeOf(page) }];
  };
  const linkedItems = (cell: string, hasOwnLabels: boolean): Item[] =>
    linksIn(cell)
      .filter(({ target }) => !isExternalOrAnchor(target))
      .flatMap(({ text, target }) =>
        itemsOf(resolveLink(root, "README.md", target), hasOwnLabels ? labelOf(text) : null),
      );
  for (const [topic = "", pageCell = "", ...others] of tableRows(root)) {
    if (topic !== "" || groups.length === 0) groups.push({ text: topic, collapsed: false, items: [] });
    // A link in the description is part of a sentence, so the page's title is a better label.
    groups.at(-1)?.items.push(...linkedItems(pageCell, true), ...linkedItems(others.join(" "), false));
  }
  const remaining = (text: string, collapsed: boolean, pattern: RegExp): Group => {
    const paths = [...pages.keys()].filter((path) => pattern.test(path)).toSorted();
    return { text, collapsed, items: paths.flatMap((path) => itemsOf(path, null)) };
  };
  return [
    ...groups,
    remaining("More", false, /^docs\//),
    remaining("Package design", true, /^(?:packages|verification)\/(?:[^/]+\/)?(?:src\/[^/]+\/)?README\.md$/),
  ].filter(({ items }) => items.length > 0);
}

/** The page's address below the site's base. */
export function routeOf({ file }: Page): string {
  return `/${file.replace(/(?:(?<=\/)index)?\.md$/, "")}`;
}

/** Capitalizes the link's text, except for names that are always written in lower case. */
function labelOf(text: string): string {
  if (/^(?:`|etcd|npm|gRPC)/.test(text)) return text.replaceAll("`", "");
  return `${text.charAt(0).toUpperCase()}${text.slice(1).replaceAll("`", "")}`;
}

function tableRows(root: string): string[][] {
  const sections = readFileSync(join(root, "README.md"), "utf8").split(/^## /m);
  const lines = sections.find((section) => section.startsWith("Documentation"))?.split(/\r?\n/) ?? [];
  const rows = lines.filter((line) => line.startsWith("|") && line.includes("]("));
  if (rows.length === 0)
    throw new Error('README.md needs a table of links under "## Documentation": the sidebar is made from it');
  return rows.map((row) =>
    row
      .split("|")
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
}

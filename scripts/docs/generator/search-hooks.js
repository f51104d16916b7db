/**
 * Extends the site's search, in the browser. Rspress lists only the pages that contain the query as one phrase, and has no
 * option for that. This hook appends the pages that contain all its words, in any order, as MiniSearch ranks them.
 * It also adds `.html` to the address of each result, which Rspress omits and a static server needs.
 */

import { normalizeHrefInRuntime, searchIndexHash, withBase } from "@rspress/core/runtime";
import MiniSearch from "minisearch";

const pagesMax = 20;
const excerptLength = 140;
/** The part of an excerpt that precedes its first match. */
const leadLength = 30;

let loading = null;

/** Rspress calls this for each query, with its own results as the first group. */
export async function onSearch(query, [{ result }]) {
  loading ??= loadIndex().catch((/** @type {unknown} */ error) => {
    loading = null;
    throw error;
  });
  const listed = new Set(result.map(({ link }) => link.replace(/#.*/, "")));
  const found = bestSections(await loading, query).filter(({ page }) => !listed.has(page));
  result.push(...found.slice(0, pagesMax).map((section) => suggestionOf(section, query)));
  for (const suggestion of result) suggestion.link = normalizeHrefInRuntime(suggestion.link);
}

/** Indexes the text that Rspress has extracted for its own search. */
async function loadIndex() {
  const [[group, hash]] = Object.entries(searchIndexHash);
  const language = group.replace(/.*###/, "");
  const name = ["search_index", language, hash, "json"].filter((part) => part !== "").join(".");
  const response = await fetch(withBase(`/static/${name}`));
  if (!response.ok) throw new Error(`The search index was not loaded (${response.status}). Reload the page.`);
  const index = new MiniSearch({
    idField: "link",
    fields: ["title", "header", "text"],
    storeFields: ["page", "title", "header", "text"],
    tokenize: wordsOf,
    searchOptions: { prefix: true, boost: { title: 2, header: 3 } },
  });
  // In chunks, so that the page accepts typing meanwhile.
  await index.addAllAsync((await response.json()).flatMap(sectionsOf), { chunkSize: 100 });
  return index;
}

function wordsOf(text) {
  return text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? [];
}

function sectionsOf({ routePath: page, title, toc, content }) {
  const headings = [{ id: "", text: "", charIndex: 0 }, ...toc.filter(({ charIndex }) => charIndex >= 0)];
  return headings.map(({ id, text, charIndex }, position) => ({
    page,
    link: id === "" ? page : `${page}#${id}`,
    title,
    header: text,
    text: content.slice(charIndex, headings[position + 1]?.charIndex).replace(/^#+ .*/, ""),
  }));
}

/** The best section of each page that has all the words. Sections that have more of them come first. */
function bestSections(index, query) {
  const words = [...new Set(wordsOf(query))];
  const pages = new Map();
  for (const section of index
    .search(words.join(" "))
    .toSorted((one, other) => other.queryTerms.length - one.queryTerms.length))
    pages.set(section.page, [...(pages.get(section.page) ?? []), section]);
  return [...pages.values()]
    .filter((sections) => words.every((word) => sections.some(({ queryTerms }) => queryTerms.includes(word))))
    .map(([best]) => best);
}

/** A result as Rspress draws it, with the excerpt that has the most words of the query. */
function suggestionOf({ id, title, header, text, queryTerms }, query) {
  const pattern = new RegExp(`(?<![\\p{L}\\p{N}])(?:${queryTerms.join("|")})`, "giu");
  const line = text.replaceAll(/\s+/g, " ").trim();
  const excerptAt = (index) => {
    const start = index < leadLength ? 0 : line.lastIndexOf(" ", index - leadLength) + 1;
    const end = index + excerptLength - leadLength;
    return `${start > 0 ? "…" : ""}${line.slice(start, end)}${end < line.length ? "…" : ""}`;
  };
  const countIn = (excerpt) => new Set(excerpt.toLowerCase().match(pattern)).size;
  const [statement = excerptAt(0)] = [...line.matchAll(pattern)]
    .map(({ index }) => excerptAt(index))
    .toSorted((one, other) => countIn(other) - countIn(one));
  return {
    type: "content",
    title: header === "" ? title : `${title} > ${header}`,
    header,
    link: id,
    query,
    statement,
    highlightInfoList: [...statement.matchAll(pattern)].map(({ index, 0: word }) => ({
      start: index,
      length: word.length,
    })),
  };
}

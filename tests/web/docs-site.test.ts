/** The built documentation site in Chromium, on a server that only sends files. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { globSync, readFileSync, statSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { extname, join, resolve } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { Browser, noChromium } from "../support/browser.ts";
import { onlyInDrills } from "../support/drill.ts";

const root = resolve(import.meta.dirname, "../..");
const siteDir = join(root, "dist-docs");
/** The hardest base: it is also the name of the guides' folder. */
const base = "/docs/";
const guides = `${base}pages/docs/`;
const panel = ".rp-search-panel__modal";
const types: Readonly<Record<string, string>> = {
  ".html": "text/html",
  ".css": "text/css",
  ".js": "text/javascript",
  ".svg": "image/svg+xml",
};

/** The file at an address, or null. A folder has its index.html, and no address is rewritten. */
function fileAt(pathname: string): string | null {
  const file = join(siteDir, pathname.slice(base.length), pathname.endsWith("/") ? "index.html" : "");
  return pathname.startsWith(base) && statSync(file, { throwIfNoEntry: false })?.isFile() ? file : null;
}

/** The headings of the tables that are wider than their box, so that a column is hidden. */
const cutTables = `[...document.querySelectorAll(".rp-table-scroll-container")]
  .filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => box.querySelector("thead").textContent)`;

/** The words of code that are split over two lines, though they are short enough for one. */
const splitWords = `[...document.querySelectorAll(".rp-doc code")].flatMap((code) => {
  const [walker, range, found] = [document.createTreeWalker(code, NodeFilter.SHOW_TEXT), new Range(), []];
  while (walker.nextNode())
    for (const { 0: word, index } of walker.currentNode.data.matchAll(/(?<!\\S)(?:--)?\\w{2,20}\\b/g)) {
      range.setStart(walker.currentNode, index);
      range.setEnd(walker.currentNode, index + word.length);
      if (new Set([...range.getClientRects()].map(({ top }) => top)).size > 1) found.push(word);
    }
  return found;
})`;

describe("the docs site", {
  skip: noChromium || onlyInDrills("it installs the generator and builds the site"),
  timeout: 900_000,
}, () => {
  let browser: Browser;
  let origin = "";
  /** The server sends the search index only after this. */
  let indexReady = Promise.resolve();
  const server = createServer((request, response) => {
    const file = fileAt(new URL(request.url ?? "", origin).pathname);
    if (file === null) return void response.writeHead(404).end("no such file");
    const headers = { "content-type": types[extname(file)] ?? "application/octet-stream" };
    const ready = file.includes("search_index") ? indexReady : Promise.resolve();
    void ready.then(() => response.writeHead(200, headers).end(readFileSync(file)));
  });
  before(async () => {
    await promisify(execFile)(process.execPath, ["scripts/docs/build.ts", `--base=${base}`], { cwd: root });
    await once(server.listen(0, "127.0.0.1"), "listening");
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    browser = await Browser.start();
  });
  after(async () => {
    server.close().closeAllConnections();
    await browser.stop();
  });

  async function load(path: string, width = 1280): Promise<void> {
    await browser.resize({ width, height: 800 });
    await browser.open("about:blank");
    await browser.open(origin + path);
    await browser.sees(/\w/, "h1");
  }
  async function openSearch(): Promise<void> {
    await load(base);
    // The button does nothing until the page's script has started.
    while (await browser.evaluate<boolean>(`document.querySelector("${panel}") === null`))
      await browser.press(/Search/);
  }
  /** The links of a query's results. A query without results comes first, so that older results are gone. */
  async function search(query: string): Promise<string[]> {
    await browser.type(`${panel} input`, "member qqqq");
    await browser.sees(/No matching results[^]*member qqqq/, panel);
    await browser.type(`${panel} input`, query);
    await browser.sees(/\w/, ".rp-suggest-item");
    return browser.evaluate(`[...document.querySelectorAll("${panel} a")].map((a) => a.pathname)`);
  }
  const reload = async () => load(await browser.evaluate("location.pathname + location.hash"));

  test("has a file for every link, image and script of every page", () => {
    const pages = globSync("**/*.html", { cwd: siteDir }).filter((page) => !page.startsWith("playground"));
    const paths = pages.flatMap((page) =>
      [...readFileSync(join(siteDir, page), "utf8").matchAll(/<\w[^<>]* (?:href|src)="([^"]+)"/g)]
        .map(([, target = ""]) => new URL(target, origin + base + page))
        .flatMap((url) => (url.origin === origin ? [url.pathname] : [])),
    );
    assert.ok(paths.includes(`${guides}tutorial.html`));
    assert.deepEqual(
      [...new Set(paths)].filter((path) => fileAt(path) === null),
      [],
    );
  });

  test("shows that the first search is loading, until its results arrive", async (context) => {
    const { promise, resolve: release } = Promise.withResolvers<void>();
    indexReady = promise;
    context.after(() => release());
    const sign = `getComputedStyle(document.querySelector("${panel}"), "::after").content`;
    await openSearch();
    await browser.type(`${panel} input`, "lease");
    assert.match(await browser.evaluate(sign), /Loading/);
    release();
    await browser.sees(/\w/, ".rp-suggest-item");
    assert.equal(await browser.evaluate(sign), "none");
  });

  test("finds the pages that have all the words, in any order, at addresses that exist", async () => {
    await openSearch();
    for (const [query, page] of [
      ["remove member", "clustering"],
      ["Member, REMOVE", "clustering"],
      ["prevent split brain", "learn-raft"],
      ["restore backup", "operations"],
      ["backup restore", "operations"],
      // These words are in different sections.
      ["rebinding auditing", "security"],
      // A part of a word, which Rspress itself finds.
      ["ebinding", "security"],
    ] as const) {
      const links = await search(query);
      assert.ok(links.includes(`${guides}${page}.html`), `${query}: ${links.join(" ")}`);
      assert.ok(links.every(fileAt), `${query}: ${links.join(" ")}`);
    }
  });

  test("reloads a page that a search result, Enter, the sidebar or the top bar opened", async () => {
    await openSearch();
    await search("rotating cluster secrets");
    await browser.press(/Security > Rotating secrets/, panel);
    await browser.sees(/^#?\s*Security/, "h1");
    await reload();
    assert.equal(await browser.evaluate("location.hash"), "#rotating-secrets");
    for (const [go, title] of [
      [() => search("ebinding").then(() => browser.key("Enter")), /Security/],
      [() => browser.press(/^Tutorial/, "aside"), /Tutorial/],
      [() => browser.press(/^API reference/, "header"), /API/],
      [() => browser.press(/^Playground/, "header"), /playground/],
    ] as const) {
      await openSearch();
      await go();
      await browser.sees(title, "h1");
      await reload();
      assert.match(await browser.text("h1"), title);
    }
  });

  test("keeps tables on the screen and words of code whole, from a phone to a desktop", async () => {
    const pages = [
      "reference/options",
      "reference/configuration",
      "reference/commands",
      "performance",
      "tutorial",
    ];
    for (const page of pages) {
      await load(`${guides}${page}.html`);
      for (const width of [375, 768, 1280]) {
        await browser.resize({ width, height: 800 });
        const where = `${page} at ${width} px`;
        assert.deepEqual(await browser.evaluate(cutTables), [], where);
        assert.deepEqual(await browser.evaluate(splitWords), [], where);
      }
    }
    await load(`${guides}reference/options.html`, 375);
    const label = 'getComputedStyle(document.querySelector("td:nth-child(3)"), "::before").content';
    assert.match(await browser.evaluate(label), /Default/);
  });
});

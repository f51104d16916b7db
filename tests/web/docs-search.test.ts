/** The search of the documentation site, in Chromium. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { resolve } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePort } from "@quorate/testkit";
import { preview } from "vite";
import { Browser, noChromium } from "../support/browser.ts";
import { onlyInDrills } from "../support/drill.ts";

const root = resolve(import.meta.dirname, "../..");

test("the docs' search finds the pages that have all the words, in any order", {
  skip: noChromium || onlyInDrills("it installs the generator and builds the site"),
  timeout: 900_000,
}, async (context) => {
  await promisify(execFile)(process.execPath, ["scripts/docs/build.ts", "--base=/manual/"], { cwd: root });
  const port = await freePort();
  const server = await preview({
    root,
    configFile: false,
    appType: "mpa",
    base: "/manual/",
    build: { outDir: "dist-docs" },
    preview: { host: "127.0.0.1", port, strictPort: true },
  });
  context.after(() => server.close());
  const browser = await Browser.start();
  context.after(() => browser.stop());
  await browser.resize({ width: 1280, height: 800 });
  await browser.open(`http://127.0.0.1:${port}/manual/`);
  // The button does nothing until the page's script has started.
  while ((await browser.evaluate('document.querySelector(".rp-search-panel__input") === null')) === true)
    await browser.press(/Search/);

  const panel = ".rp-search-panel__modal";
  /** The links of a query's results. A query without results comes first, so that older results are gone. */
  const search = async (query: string): Promise<string[]> => {
    await browser.type(`${panel} input`, "member qqqq");
    await browser.sees(/No matching results[^]*member qqqq/, panel);
    await browser.type(`${panel} input`, query);
    await browser.sees(/\w/, ".rp-suggest-item");
    return browser.evaluate(`[...document.querySelectorAll("${panel} a")].map((a) => a.pathname + a.hash)`);
  };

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
    const isListed = links.some((link) => link.startsWith(`/manual/docs/${page}`));
    assert.ok(isListed, `${query}: ${links.join(" ")}`);
  }

  await search("rotating cluster secrets");
  await browser.press(/Security > Rotating secrets/, panel);
  await browser.sees(/^#?\s*Security/, "h1");
  assert.equal(await browser.evaluate("location.hash"), "#rotating-secrets");
});

/**
 * Builds the documentation site into `dist-docs`: `npm run build:docs [-- --base /PATH/]`. `--base` is the path under which the
 * site will be served; the default is `/`.
 *
 * The script installs the generator, Rspress, on first use, and passes it the repository's Markdown with rewritten links. A dead
 * link or anchor fails the build.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Page, readSite, type Site } from "./pages.ts";
import { type Group, readSidebar, routeOf } from "./sidebar.ts";

const root = resolve(import.meta.dirname, "../..");
const outputDir = join(root, "dist-docs");
const generatorDir = join(import.meta.dirname, "generator");
/** The generator's input. It is below the generator so that the pages can import its modules. */
const stagingDir = join(generatorDir, "tmp");
const pagesDir = join(stagingDir, "pages");
const playground = "/playground/index.html";

function run(command: string, args: readonly string[], cwd: string): void {
  execFileSync(command, args, { cwd, stdio: "inherit" });
}

function installGenerator(): void {
  const lockfile = join(generatorDir, "package-lock.json");
  const installed = join(generatorDir, "node_modules/.installed-lockfile");
  if (existsSync(installed) && readFileSync(installed).equals(readFileSync(lockfile))) return;
  run("npm", ["ci", "--ignore-scripts"], generatorDir);
  cpSync(lockfile, installed);
}

/** Search omits the changelog and the collapsed design notes, which would crowd out the guides and nearly double the index. */
function frontMatterOf(page: Page, sidebar: readonly Group[]): string {
  if (page.file === "index.md")
    return "---\ntitleSuffix: documentation\noutline: false\npageType: doc-wide\n---\n\n";
  const isDesignNote = sidebar.some(
    ({ collapsed, items }) => collapsed && items.some(({ link }) => link === routeOf(page)),
  );
  return isDesignNote || page.file.endsWith("CHANGELOG.md") ? "---\nsearch: false\n---\n\n" : "";
}

function stage({ pages, images }: Site, sidebar: readonly Group[]): void {
  rmSync(stagingDir, { recursive: true, force: true });
  for (const page of pages.values()) {
    mkdirSync(dirname(join(pagesDir, page.file)), { recursive: true });
    writeFileSync(join(pagesDir, page.file), frontMatterOf(page, sidebar) + page.markdown);
  }
  for (const image of images) cpSync(join(root, image), join(pagesDir, image));
  cpSync(join(root, "packages/dashboard/src/page/icon.svg"), join(pagesDir, "public/icon.svg"));
  const playgroundDir = join(pagesDir, "public", dirname(playground));
  run(process.execPath, ["verification/sim/scripts/build-playground.ts", playgroundDir], root);
}

function configOf({ pages }: Site, sidebar: readonly Group[], base: string): object {
  const linkTo = (path: string): string =>
    routeOf(pages.get(path) ?? assert.fail(`${path} is not in the site`));
  const { description } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    readonly description: string;
  };
  return {
    root: pagesDir,
    outDir: outputDir,
    base,
    title: "Quorate",
    description,
    icon: "/icon.svg",
    logo: "/icon.svg",
    logoText: "Quorate",
    globalStyles: join(import.meta.dirname, "site.css"),
    // Addresses end in .html, so the web server needs no rewrite rules.
    route: { cleanUrls: false },
    search: { searchHooks: join(generatorDir, "search-hooks.js") },
    llms: false,
    sitemap: false,
    markdown: { defaultWrapCode: true, link: { checkDeadLinks: true, checkAnchors: true } },
    builderConfig: {
      output: { cleanDistPath: false },
      performance: { printFileSize: false, buildCache: false },
    },
    themeConfig: {
      nav: [
        { text: "API reference", link: linkTo("docs/reference/api.md") },
        { text: "Playground", link: playground },
        { text: "Changelog", link: linkTo("CHANGELOG.md") },
      ],
      sidebar: { "/": [{ text: "Overview", link: "/" }, ...sidebar] },
    },
  };
}

function buildSite(): void {
  const { base } = parseArgs({ options: { base: { type: "string", default: "/" } } }).values;
  if (!/^\/(?:[\w.~-]+\/)*$/.test(base))
    throw new Error(
      `--base must be a path that begins and ends with a slash, such as /quorate/, not "${base}"`,
    );
  if (base === "/static/" || base === "/playground/")
    throw new Error(`--base cannot be ${base}, which is a folder of the site itself; choose another path`);
  const site = readSite(root, base);
  const sidebar = readSidebar(root, site);
  installGenerator();
  stage(site, sidebar);
  const configFile = join(stagingDir, "rspress.config.js");
  const configLines = [
    'import { prepareWrapping } from "../wrapping.js";',
    `const config = ${JSON.stringify(configOf(site, sidebar, base), null, 2)};`,
    "export default { ...config, markdown: { ...config.markdown, rehypePlugins: [prepareWrapping] } };",
  ];
  writeFileSync(configFile, configLines.join("\n"));
  const generator = join(generatorDir, "node_modules/@rspress/core/bin/rspress.js");
  rmSync(outputDir, { recursive: true, force: true });
  run(process.execPath, [generator, "build", "--config", configFile], generatorDir);
  rmSync(stagingDir, { recursive: true });
  console.log(`dist-docs: ${site.pages.size} pages. Serve the folder at ${base} with any static web server.`);
}

try {
  buildSite();
} catch (error) {
  console.error(`the site was not built: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}

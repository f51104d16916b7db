/**
 * Puts a page together: script, style and icon in one file that asks for nothing from outside.
 */

import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import type { PageName } from "./view.ts";

const icon = new URL("./page/icon.svg", import.meta.url);
const guide = new URL("../../../docs/what-happens-when.md", import.meta.url);
const pages = {
  dashboard: {
    script: new URL("./page/main.ts", import.meta.url),
    style: new URL("./page/style.css", import.meta.url),
    title: "Quorate",
    commands: "quorate endpoint status --cluster, quorate doctor",
  },
  playground: {
    script: new URL("./playground/main.ts", import.meta.url),
    style: new URL("./playground/style.css", import.meta.url),
    title: "Quorate playground: consensus that you can break",
    commands: "quorate sim --scenario leader-lost --report DIR",
  },
};

/** Builds a page from its sources; `change` may give another text for each of those. */
export async function buildPage(
  name: PageName,
  change = (_path: string, text: string): string => text,
): Promise<string> {
  const files = pages[name];
  // A tool of those who develop: the published package has the page, and not this.
  const { build, transform } = await import("esbuild");
  const options = { minify: true, target: "es2022", logLevel: "silent" } as const;
  const { outputFiles } = await build({
    ...options,
    entryPoints: [fileURLToPath(files.script)],
    bundle: true,
    platform: "browser",
    format: "iife",
    charset: "utf8",
    write: false,
    // Parts of the packages that no page uses name them.
    external: ["node:*"],
    define: { guideText: JSON.stringify(name === "playground" ? await readFile(guide, "utf8") : "") },
    plugins: [
      {
        name: "sources",
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, async ({ path }) => ({
            contents: change(path, await readFile(path, "utf8")),
            loader: "ts",
          })),
      },
    ],
  });
  const script = outputFiles[0]?.text ?? "";
  const { code: style } = await transform(await readFile(files.style, "utf8"), { ...options, loader: "css" });
  const picture = Buffer.from(await readFile(icon)).toString("base64");
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<meta name="version" content="${createHash("sha256").update(script).digest("hex").slice(0, 8)}">
<title>${files.title}</title>
<link rel="icon" href="data:image/svg+xml;base64,${picture}">
<style>${style.trim()}</style>
<body>
<noscript>This page needs JavaScript. The same is told by: ${files.commands}</noscript>
<script>${script.trim().replaceAll("</script", "<\\/script")}</script>
`;
}

/**
 * Builds a page: script, style and icon in one HTML file that loads nothing else.
 */

import { createHash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";

const icon = new URL("./page/icon.svg", import.meta.url);

/** What a page is built from. */
export type PageSources = {
  readonly script: URL;
  readonly style: URL;
  readonly title: string;
  /** The commands to suggest to a user whose browser runs no JavaScript. */
  readonly commands: string;
  /** Global names in the script, and the JSON that replaces each. */
  readonly constants: Readonly<Record<string, string>>;
};

/** Returns the text to bundle in place of a source file's own. */
export type SourceChange = (path: string, text: string) => string;

/** Builds a page from its sources. */
export async function buildPage(
  files: PageSources,
  change: SourceChange = (_path, text) => text,
): Promise<string> {
  // A development dependency: the published package contains the finished pages instead of this module.
  const { build, transform } = await import("esbuild");
  const options = { minify: true, target: "es2022", logLevel: "silent" } as const;
  const sources: string[] = [];
  const { outputFiles } = await build({
    ...options,
    entryPoints: [fileURLToPath(files.script)],
    bundle: true,
    platform: "browser",
    format: "iife",
    charset: "utf8",
    write: false,
    // Imported only by code that no page runs.
    external: ["node:*"],
    define: { ...files.constants },
    plugins: [
      {
        name: "sources",
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, async ({ path }) => {
            const contents = change(path, await readFile(path, "utf8"));
            sources.push(contents);
            return { contents, loader: "ts" };
          }),
      },
    ],
  });
  const bundle = outputFiles[0]?.text ?? "";
  const mangleProps = new RegExp(`^(?:${privateNames(sources.join("\n"), bundle).join("|")})$`);
  const { code: script } = await transform(bundle, { ...options, charset: "utf8", mangleProps });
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
<noscript>This page needs JavaScript. These commands give the same information: ${files.commands}</noscript>
<script>${script.trim().replaceAll("</script", "<\\/script")}</script>
`;
}

/** The names of private methods and fields that can be shortened, because the bundle has them only in declarations and after `this.`. */
function privateNames(sources: string, bundle: string): string[] {
  const others = new Set(
    bundle.replaceAll(/\bthis\.[\w$]+|(?<=[{};]|async )\w{1,60}(?=[(;=])/g, " ").match(/[\w$]+/g),
  );
  const names = [...sources.matchAll(/\bprivate (?:async |readonly )?(\w+)/g)].map(([, name = ""]) => name);
  return names.filter((name) => !others.has(name));
}

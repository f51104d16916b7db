/**
 * The page as a server sends it, with the headers that keep everything else out of it.
 */

import { createHash } from "node:crypto";
import type { PageName } from "./view.ts";

/** The page, and what goes with it. */
export type Page = { readonly html: string; readonly headers: Readonly<Record<string, string>> };

const pages = new Map<PageName, Promise<Page>>();

/** A page; it is read when somebody first wants it. */
export function pageOf(name: PageName = "dashboard"): Promise<Page> {
  const page =
    pages.get(name) ??
    readOnce(name).catch((error: unknown) => {
      pages.delete(name);
      throw error;
    });
  pages.set(name, page);
  return page;
}

/** The playground as one file that begins with a run: the text of a scenario. */
export async function playgroundWith(scenario: string): Promise<string> {
  const { html } = await pageOf("playground");
  return html.replace(
    "<title>",
    () => `<meta name="run" content="${encodeURIComponent(scenario)}">\n<title>`,
  );
}

async function readOnce(name: PageName): Promise<Page> {
  const { readPage } = await import("./built-page.ts");
  const html = await readPage(name);
  const policy = [
    "default-src 'none'",
    `script-src ${hashOf(html, "script")}`,
    `style-src ${hashOf(html, "style")}`,
    "img-src data:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ];
  return {
    html,
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": policy.join("; "),
      "x-frame-options": "DENY",
      "referrer-policy": "no-referrer",
      "cross-origin-resource-policy": "same-origin",
      "cache-control": "no-cache",
    },
  };
}

/** What names the only script, or the only style, that may be in force. */
function hashOf(html: string, tag: "script" | "style"): string {
  const start = html.indexOf(`<${tag}>`) + tag.length + 2;
  const text = html.slice(start, html.indexOf(`</${tag}>`, start));
  return `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
}

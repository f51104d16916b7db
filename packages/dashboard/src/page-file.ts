/**
 * A page as a server sends it, with a content security policy that allows only its own script and style.
 */

import { createHash } from "node:crypto";

/** A page's HTML and response headers. */
export type Page = { readonly html: string; readonly headers: Readonly<Record<string, string>> };

/** The dashboard's HTML and response headers; loaded on first use. */
export const dashboardPage: () => Promise<Page> = lazyPage(() => import("./built-page.ts"));

/** Returns a function that loads a page on its first call and caches it. A failure is not cached. */
export function lazyPage(load: () => Promise<{ readPage(): Promise<string> }>): () => Promise<Page> {
  let page: Promise<Page> | null = null;
  return () => {
    page ??= load()
      .then(async (built) => withHeaders(await built.readPage()))
      .catch((error: unknown) => {
        page = null;
        throw error;
      });
    return page;
  };
}

function withHeaders(html: string): Page {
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
      // Over plain HTTP, only `Referer` shows the member that a GET comes from its own page.
      "referrer-policy": "same-origin",
      "cross-origin-resource-policy": "same-origin",
      "cache-control": "no-cache",
    },
  };
}

/** The policy's source expression for the page's one script or style. */
function hashOf(html: string, tag: "script" | "style"): string {
  const start = html.indexOf(`<${tag}>`) + tag.length + 2;
  const text = html.slice(start, html.indexOf(`</${tag}>`, start));
  return `'sha256-${createHash("sha256").update(text).digest("base64")}'`;
}

/**
 * The playground as a server sends it, and as a file that opens with a given run.
 */

import { dashboardPage, lazyPage, type Page, type PageName } from "@quorate/dashboard";

/** The playground's HTML and response headers; loaded on first use. */
export const playgroundPage: () => Promise<Page> = lazyPage(() => import("./built-page.ts"));

/** A page's HTML and response headers; loaded on first use. */
export function pageOf(name: PageName = "dashboard"): Promise<Page> {
  return name === "playground" ? playgroundPage() : dashboardPage();
}

/** The playground as one HTML file that starts with a run. `scenario`: the text of a scenario file. */
export async function playgroundWith(scenario: string): Promise<string> {
  const { html } = await playgroundPage();
  return html.replace(
    "<title>",
    () => `<meta name="run" content="${encodeURIComponent(scenario)}">\n<title>`,
  );
}

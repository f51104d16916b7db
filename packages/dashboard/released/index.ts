/** `@quorate/dashboard` with released names whose code is in a higher package, which is loaded on first use. See api/README.md. */

import type { Page, PageName } from "../src/index.ts";

export * from "../src/index.ts";

/** A page's HTML and response headers. */
export async function pageOf(name?: PageName): Promise<Page> {
  return (await import("@quorate/playground")).pageOf(name);
}

/** The playground as one HTML file that starts with a run. `scenario`: the text of a scenario file. */
export async function playgroundWith(scenario: string): Promise<string> {
  return (await import("@quorate/playground")).playgroundWith(scenario);
}

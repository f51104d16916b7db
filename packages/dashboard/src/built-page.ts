/**
 * Where the page comes from: in a checkout it is put together from its sources when somebody first asks for it. The published
 * package has the text itself in the place of this module.
 */

import { buildPage } from "./build-page.ts";
import type { PageName } from "./view.ts";

/** The whole page, as HTML. */
export function readPage(name: PageName): Promise<string> {
  return buildPage(name);
}

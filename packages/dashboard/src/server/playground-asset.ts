/**
 * Reads the built playground in a checkout. The published package has the finished HTML in place of this module.
 */

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";

const file = new URL("../../../../dist-page/index.html", import.meta.url);
const notBuilt =
  "<!doctype html><title>Quorate playground</title><p>The playground is not built. Run <code>npm run build:page</code> and restart this member.";

/** Returns the page as HTML, or a page that explains how to build it. */
export async function readPage(): Promise<string> {
  return existsSync(file) ? readFile(file, "utf8") : notBuilt;
}

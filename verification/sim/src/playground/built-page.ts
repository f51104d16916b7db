/**
 * Builds the playground from its sources. The published package has the finished HTML in place of this module.
 */

import { readFile } from "node:fs/promises";
import { buildPage, type SourceChange } from "@quorate/dashboard/build-page";

const guide = new URL("../../../../docs/what-happens-when.md", import.meta.url);

/** The whole page, as HTML. */
export async function readPage(change?: SourceChange): Promise<string> {
  const sources = {
    script: new URL("./page/main.ts", import.meta.url),
    style: new URL("./page/style.css", import.meta.url),
    title: "Quorate playground: consensus that you can break",
    commands: "quorate sim --scenario leader-lost --report DIR",
    constants: { guideText: JSON.stringify(await readFile(guide, "utf8")) },
  };
  return buildPage(sources, change);
}

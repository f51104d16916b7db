/**
 * Reads the built playground in a checkout. The published package has the finished HTML in place of this module.
 */

import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { RpcCode, RpcError } from "@quorate/rpc";

const file = new URL("../../../../dist-page/index.html", import.meta.url);

/**
 * Returns the page as HTML.
 * @throws RpcError `notFound` if it has not been built
 */
export async function readPage(): Promise<string> {
  if (existsSync(file)) return readFile(file, "utf8");
  throw new RpcError(RpcCode.notFound, "the playground is not built; run npm run build:page and reload");
}

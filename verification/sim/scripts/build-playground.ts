/**
 * Builds the playground as a folder for any static host: `npm run build:page [-- FOLDER]`; the default is `dist-page`.
 */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readPage } from "../src/playground/built-page.ts";

const folder = process.argv[2] ?? "dist-page";
const page = await readPage();
mkdirSync(folder, { recursive: true });
writeFileSync(join(folder, "index.html"), page);
process.stdout.write(`${join(folder, "index.html")}: ${Math.ceil(Buffer.byteLength(page) / 1000)} kB\n`);

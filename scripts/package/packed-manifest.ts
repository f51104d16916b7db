/**
 * Removes the fields that only a checkout needs from the package.json in the file that `npm pack` has written. Users' npm would
 * otherwise warn of the script `prepare`, which only an installation from Git runs.
 *
 * This is the script `postpack`, so npm prints the size and the hashes of the file before the change. Changing the checkout's
 * package.json before packing would leave it damaged whenever npm fails.
 */

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";

const checkoutFields = new Set(["scripts", "allowScripts", "workspaces", "devDependencies"]);

/** A tar file is a header block for each entry, followed by its padded contents (POSIX, pax, "ustar Interchange Format"). */
const blockBytes = 512;
const sizeOffset = 124;
const checksumOffset = 148;

const padded = (bytes: number): number => Math.ceil(bytes / blockBytes) * blockBytes;

/** @throws Error if the archive has no entry of this name */
function editEntry(archive: Buffer, name: string, edit: (text: string) => string): Buffer {
  for (let at = 0; at < archive.length;) {
    const start = at + blockBytes;
    const header = Buffer.from(archive.subarray(at, start));
    const size = Number.parseInt(header.toString("latin1", sizeOffset, sizeOffset + 12), 8);
    if (header.toString("latin1").startsWith(`${name}\0`)) {
      const contents = Buffer.from(edit(archive.toString("utf8", start, start + size)));
      header.write(`${contents.length.toString(8).padStart(11, "0")}\0`, sizeOffset);
      header.fill(" ", checksumOffset, checksumOffset + 8);
      const checksum = header.reduce((sum, byte) => sum + byte, 0);
      header.write(`${checksum.toString(8).padStart(6, "0")}\0`, checksumOffset);
      const entry = Buffer.concat([header, contents], blockBytes + padded(contents.length));
      return Buffer.concat([archive.subarray(0, at), entry, archive.subarray(start + padded(size))]);
    }
    at = start + padded(size);
  }
  throw new Error(`the packed file has no ${name}`);
}

function withoutCheckoutFields(text: string): string {
  const fields = Object.entries(JSON.parse(text) as object).filter(([key]) => !checkoutFields.has(key));
  return `${JSON.stringify(Object.fromEntries(fields), null, 2)}\n`;
}

const { INIT_CWD = ".", npm_config_pack_destination: destination = ".", npm_package_version } = process.env;
const file = resolve(INIT_CWD, destination, `quorate-${npm_package_version}.tgz`);
// A dry run writes no file.
if (existsSync(file)) {
  const archive = editEntry(gunzipSync(readFileSync(file)), "package/package.json", withoutCheckoutFields);
  writeFileSync(file, gzipSync(archive));
}

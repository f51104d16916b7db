/**
 * What `--version` and `quorate version` print. The first line is what etcd's tools look for.
 */

import { existsSync, readFileSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { type PackagedBuild, packagedBuild } from "@quorate/foundation/packaged-build";
import { serverVersion } from "@quorate/server/version";
import { endWithReader } from "./broken-pipe.ts";

/** The versions that are printed. */
export type Versions = {
  /** The version of etcd's API. */
  readonly etcd: string;
  readonly quorate: string;
  /** The commit that this was built from; null if it cannot be known. */
  readonly commit: string | null;
  readonly node: string;
  readonly platform: string;
};

/** The workspace, if this is a checkout. */
const root = fileURLToPath(new URL("../../..", import.meta.url));

/** Reads the versions. */
export function readVersions(): Versions {
  const { version, commit } = packagedBuild ?? readCheckout();
  return {
    etcd: serverVersion,
    quorate: version,
    commit,
    node: process.version,
    platform: `${process.platform}/${process.arch}`,
  };
}

/** Implements `quorate version`. */
export function printVersions(): void {
  endWithReader();
  process.stdout.write(versionText(readVersions()));
}

/** Formats the versions, one per line. */
export function versionText(versions: Versions): string {
  return [
    `etcd Version: ${versions.etcd}`,
    `Quorate Version: ${versions.quorate}`,
    `Git SHA: ${versions.commit ?? "unknown"}`,
    `Node Version: ${versions.node}`,
    `Platform: ${versions.platform}`,
    "",
  ].join("\n");
}

function readCheckout(): PackagedBuild {
  const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    readonly version: string;
  };
  return { version: manifest.version, commit: readCommit(join(root, ".git")) };
}

/**
 * Reads the commit without running git, which would be slow. A worktree's `.git` is a file that names its directory.
 */
function readCommit(place: string): string | null {
  try {
    const gitDir = statSync(place).isFile()
      ? resolve(
          root,
          readFileSync(place, "utf8")
            .replace(/^gitdir: /, "")
            .trim(),
        )
      : place;
    const head = readFileSync(join(gitDir, "HEAD"), "utf8").trim();
    const reference = /^ref: (.+)$/.exec(head)?.[1];
    const shared = existsSync(join(gitDir, "commondir"))
      ? resolve(gitDir, readFileSync(join(gitDir, "commondir"), "utf8").trim())
      : gitDir;
    return (reference === undefined ? head : readReference(shared, reference))?.slice(0, 12) ?? null;
  } catch {
    return null;
  }
}

function readReference(gitDir: string, reference: string): string | null {
  try {
    return readFileSync(join(gitDir, reference), "utf8").trim();
  } catch {
    const packed = readFileSync(join(gitDir, "packed-refs"), "utf8").split("\n");
    return packed.find((line) => line.endsWith(` ${reference}`))?.split(" ")[0] ?? null;
  }
}

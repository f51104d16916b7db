/**
 * Chooses the bucket for a URL.
 */

import { isAbsolute, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import type { StoreHost } from "@quorate/store-member/node";
import { ArchiveError } from "../archive-error.ts";
import type { CompleteSettings } from "../settings.ts";
import type { Bucket } from "./bucket.ts";
import { DirectoryBucket } from "./directory-bucket.ts";
import { S3Bucket } from "./s3-bucket.ts";
import { findCredentials } from "./s3-credentials.ts";

/** Sends no request. `signal` cancels reads from S3. @throws ArchiveError `invalid` */
export function openBucket(
  host: StoreHost,
  { url, credentials, leaseMs }: CompleteSettings,
  signal?: AbortSignal,
): Bucket {
  const scheme = /^([a-z][\w+.-]+):\//i.exec(url)?.[1]?.toLowerCase();
  if (scheme === "s3")
    return new S3Bucket(url, findCredentials(credentials, process.env), process.env, { signal, leaseMs });
  if (scheme === undefined) return new DirectoryBucket(host, resolve(url), leaseMs > 0);
  if (url.startsWith("file:///")) return new DirectoryBucket(host, pathOf(url), leaseMs > 0);
  throw new ArchiveError(
    "invalid",
    `the archive's URL cannot begin with ${scheme}://; give s3://BUCKET/PREFIX, with ?endpoint=URL for another provider than Amazon, or the path of a directory`,
  );
}

/** Why a URL may not mean the directory that it is taken for; null if nothing suggests that. */
export function doubtDirectory(url: string): string | null {
  if (/^(?:s3|file):\//i.test(url)) return null;
  const hasPlaceholder = /\$[{(\w]|%\w+%|\{\{|^~|(?:^|\/)(?:undefined|null)(?:\/|$)/.test(url);
  if (!hasPlaceholder && (isAbsolute(url) || /^\.\.?(?:[\\/]|$)/.test(url))) return null;
  return `the archive ${JSON.stringify(url)} is taken for the directory ${resolve(url)}. ${hasPlaceholder ? "Check whether a variable in it was not expanded" : "If that is meant, begin it with ./; for a bucket, give s3://BUCKET/PREFIX; for no archive, leave the setting out"}`;
}

function pathOf(url: string): string {
  try {
    return resolve(fileURLToPath(url));
  } catch (cause) {
    throw new ArchiveError(
      "invalid",
      "the archive's URL is not a valid file URL; give the path of the directory",
      { cause },
    );
  }
}

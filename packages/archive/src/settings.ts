/**
 * The settings of an archive, and their validation.
 */

import { describeMiswrittenOption, formatDuration } from "@quorate/foundation";
import { describeUnknownOptions, describeUnsetOption } from "@quorate/foundation/options";
import { settingName } from "@quorate/member/terms";
import { ArchiveError } from "./archive-error.ts";
import { readSecrets } from "./secrets.ts";

/** The keys of an S3 account. */
export type ArchiveCredentials = {
  /** The ID of the access key. */
  readonly accessKeyId: string;
  /** The secret part of the access key. */
  readonly secretAccessKey: string;
  /** The token that comes with temporary credentials. Default: none. */
  readonly sessionToken?: string | undefined;
};

/** Where an archive is, and what opens it. */
export type ArchiveAccess = {
  /** `s3://BUCKET/PREFIX`, optionally with the parameters in docs/archive.md, or the path of a directory. */
  readonly url: string;
  /**
   * A random text of at least 16 characters that encrypts the archive. You can give several, as an array or one per line: the first
   * encrypts, and all decrypt. A new archive needs it, or `encrypt: false`. It may be left out, but not be `undefined`. Default: none.
   */
  readonly secret?: string | readonly string[] | undefined;
  /**
   * `false` allows an archive in plain text. Beside a `secret`, it lets an unencrypted archive continue until all members have that
   * secret, and then encrypts it; see docs/archive.md#encrypt-an-existing-archive. Default: without a secret, only an existing archive
   * may be unencrypted.
   */
  readonly encrypt?: boolean | undefined;
  /**
   * The keys of the S3 account. Default: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or else
   * `@aws-sdk/credential-provider-node` if it is installed.
   */
  readonly credentials?: ArchiveCredentials | undefined;
};

/** A member's settings for continuous backup; see docs/archive.md. Give all members the same. */
export type ArchiveSettings = ArchiveAccess & {
  /**
   * The longest time between a write and its upload, while the bucket works. With `autoRecover`, new writes wait while the archive is
   * further behind. Default: 5,000.
   */
  readonly lagMs?: number | undefined;
  /** How far back a restore must be possible, in milliseconds. Default: 7 days. */
  readonly retentionMs?: number | undefined;
  /** Whether replicas continue from the archive by themselves when their cluster is lost. Default: `false`. */
  readonly autoRecover?: boolean | undefined;
  /**
   * With `autoRecover`, a cluster stops serving when it could not write to the bucket for this long. A cluster that replaces it
   * waits twice as long. Default: 30,000.
   */
  readonly outageLimitMs?: number | undefined;
};

/** Validated settings. */
export type CompleteSettings = {
  /** The first encrypts, and all decrypt. */
  readonly secrets: readonly string[];
  readonly url: string;
  readonly credentials: ArchiveCredentials | null;
  /** Whether plain text was asked for by name. */
  readonly allowsPlain: boolean;
  readonly lagMs: number;
  readonly retentionMs: number;
  /** The outage limit; 0 without automatic recovery. */
  readonly leaseMs: number;
  /** The period of a member's timer. */
  readonly tickMs: number;
};

const hourMs = 3_600_000;
export const defaultOutageLimitMs = 30_000;
export const defaultLagMs = 5000;

/** @throws ArchiveError `invalid` */
export function completeSettings(given: string | ArchiveSettings): CompleteSettings {
  const settings: ArchiveSettings = typeof given === "object" && given !== null ? given : { url: given };
  const [unknown] = describeUnknownOptions<ArchiveSettings>(settings, {
    ...{ url: true, secret: true, encrypt: true },
    ...{ lagMs: true, retentionMs: true, autoRecover: true, outageLimitMs: true },
    credentials: { accessKeyId: true, secretAccessKey: true, sessionToken: true },
  });
  if (unknown !== undefined) throw invalid(`the archive has no option ${unknown}`);
  const { url, secret, encrypt, credentials = null, autoRecover = false } = settings;
  if (typeof url !== "string" || url === "")
    throw invalid("the archive needs a URL, such as s3://bucket/prefix, or the path of a directory");
  const miswritten = describeMiswrittenOption({ archive: url });
  if (miswritten !== null) throw invalid(miswritten);
  if (typeof autoRecover !== "boolean") throw invalid("archive.autoRecover must be true or false");
  const unset = describeUnsetOption(settings, ["secret"], "archive.");
  if (unset !== null) throw invalid(unset);
  if (encrypt !== undefined && typeof encrypt !== "boolean")
    throw invalid("archive.encrypt must be true or false");
  if (encrypt === true && secret === undefined)
    throw invalid(`the archive cannot be encrypted without ${settingName("--archive-secret-file")}`);
  const secrets = readSecrets(secret);
  const isKey = (text: unknown): boolean => typeof text === "string" && text !== "";
  if (credentials !== null && !(isKey(credentials.accessKeyId) && isKey(credentials.secretAccessKey)))
    throw invalid("archive.credentials needs an accessKeyId and a secretAccessKey");
  const outageLimitMs = duration(
    "outage limit",
    settings.outageLimitMs ?? defaultOutageLimitMs,
    1000,
    hourMs,
  );
  const lagMs = duration("lag", settings.lagMs ?? defaultLagMs, 100, hourMs);
  const leaseMs = autoRecover ? outageLimitMs : 0;
  return {
    url,
    credentials,
    secrets,
    allowsPlain: encrypt === false,
    lagMs,
    retentionMs: duration("retention", settings.retentionMs ?? 7 * 24 * hourMs, 1000, 876_000 * hourMs),
    leaseMs,
    tickMs: Math.min(500, lagMs / 10, leaseMs / 20 || 500),
  };
}

function duration(name: string, valueMs: number, minMs: number, maxMs: number): number {
  if (typeof valueMs === "number" && valueMs >= minMs && valueMs <= maxMs) return Math.round(valueMs);
  const shown = typeof valueMs === "number" ? `${valueMs} ms` : JSON.stringify(valueMs);
  throw invalid(
    `the archive's ${name} must be from ${formatDuration(minMs * 1e6)} to ${formatDuration(maxMs * 1e6)}, not ${shown}`,
  );
}

function invalid(message: string): ArchiveError {
  return new ArchiveError("invalid", message);
}

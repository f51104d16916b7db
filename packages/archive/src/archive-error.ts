/**
 * The error of this package.
 */

/**
 * - `invalid`: a setting or an argument is invalid.
 * - `unreachable`: the bucket or the source of its credentials did not respond, or asked to try again. A write may still take effect.
 * - `denied`: the credentials are missing or wrong, or lack a permission.
 * - `no-bucket`: the bucket or the directory does not exist.
 * - `unsupported`: the server does not honour conditional writes.
 * - `damaged`: an object is missing or fails its checksum.
 * - `secret`: an object needs a secret that was not given, or an unencrypted head has replaced an encrypted one.
 * - `plain`: the settings do not allow plain text, but a new archive has no secret, or an object is not encrypted although there is one.
 * - `version`: a later release wrote an object.
 * - `out-of-span`: the archive does not hold the requested moment.
 * - `conflict`: another cluster owns the archive, or is writing to it.
 */
export type ArchiveErrorCode =
  | "invalid"
  | "unreachable"
  | "denied"
  | "no-bucket"
  | "unsupported"
  | "damaged"
  | "secret"
  | "plain"
  | "version"
  | "out-of-span"
  | "conflict";

/** The message is one line with a remedy. It never contains a secret. */
export class ArchiveError extends Error {
  readonly code: ArchiveErrorCode;

  constructor(code: ArchiveErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "ArchiveError";
    this.code = code;
  }
}

export function hasCode(error: unknown, code: ArchiveErrorCode): error is ArchiveError {
  return error instanceof ArchiveError && error.code === code;
}

/**
 * Finds the credentials for S3: in the settings, in the environment, or through AWS's provider.
 */

import { createRequire } from "node:module";
import { type Clock, errorMessage } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveCredentials } from "../settings.ts";
import { safeText } from "./foreign-text.ts";

/** Called for every request, because credentials expire. `wereRejected`: do not return cached ones. It may never settle. @throws ArchiveError */
export type CredentialSource = (wereRejected: boolean) => Promise<ArchiveCredentials>;

export type Environment = Readonly<Record<string, string | undefined>>;

type Provider = () => Promise<ArchiveCredentials>;

/** An optional peer dependency. Its name is a variable, so that bundlers do not look for it. */
const providerPackage = "@aws-sdk/credential-provider-node";

/** A provider makes all calls wait for its first, so one that stays silent is replaced. The time doubles, so that a slow one succeeds. */
const patienceMsMin = 10_000;
const patienceMsMax = 300_000;

/** The names and codes of errors that a later attempt may not have. */
const transientErrors =
  /\b(?:E(?:CONN\w+|TIMEDOUT|PIPE|NOTFOUND|AI_AGAIN|(?:HOST|NET)(?:UNREACH|DOWN))|(?:Timeout|Abort)Error|(?:Throttling|TooManyRequests|RequestLimitExceeded|IDPCommunicationError|InternalServer)\w*)\b/;

export function findCredentials(
  given: ArchiveCredentials | null,
  environment: Environment,
  clock: Pick<Clock, "now"> = systemClock,
): CredentialSource {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = environment;
  const sessionToken = environment["AWS_SESSION_TOKEN"] || undefined;
  const fixed =
    given ?? (accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, sessionToken } : null);
  if (fixed !== null) return () => Promise.resolve(fixed);
  let provider: Provider | null = null;
  /** Since when a call waits for that provider; null if none does. */
  let silentSinceMs: number | null = null;
  let patienceMs = patienceMsMin;
  let hasSource = Boolean(
    environment["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"] ||
      environment["AWS_CONTAINER_CREDENTIALS_FULL_URI"],
  );
  return async (wereRejected) => {
    const isStalled = silentSinceMs !== null && clock.now() - silentSinceMs >= patienceMs;
    if (isStalled) patienceMs = Math.min(2 * patienceMs, patienceMsMax);
    if (provider === null || wereRejected || isStalled) [provider, silentSinceMs] = [loadProvider(), null];
    const called = provider;
    silentSinceMs ??= clock.now();
    try {
      const credentials = await called();
      hasSource = true;
      return credentials;
    } catch (cause) {
      if (isOutage(cause, hasSource)) throw providerOutage(cause);
      throw new ArchiveError("denied", `AWS's credential provider found no credentials: ${reasonOf(cause)}`, {
        cause,
      });
    } finally {
      if (called === provider) [silentSinceMs, patienceMs] = [null, patienceMsMin];
    }
  };
}

/** The error of a request whose credentials did not arrive, but may at the next attempt. */
export function providerOutage(cause: unknown): ArchiveError {
  const text = `AWS's credential provider returned no credentials: ${reasonOf(cause)}; check the network and the service that issues them`;
  return new ArchiveError("unreachable", text, { cause });
}

/**
 * `hasSource`: credentials are known to come from somewhere. The provider hides why a container's agent or the instance metadata service
 * failed, and reports only that all sources did, as on a machine without any.
 */
function isOutage(cause: unknown, hasSource: boolean): boolean {
  const {
    name = "",
    code = "",
    $metadata,
  } = Object(cause) as {
    readonly name?: string;
    readonly code?: string;
    readonly $metadata?: { readonly httpStatusCode?: number };
  };
  const status = $metadata?.httpStatusCode ?? 0;
  if (status >= 500 || status === 408 || status === 429 || transientErrors.test(`${name} ${code}`))
    return true;
  if (status >= 400) return false;
  // Some sources keep only the text of the original error.
  const message = errorMessage(cause);
  return transientErrors.test(message) || (hasSource && message.includes("from any providers"));
}

function reasonOf(cause: unknown): string {
  return safeText(errorMessage(cause));
}

function loadProvider(): Provider {
  try {
    // The package otherwise reads each credentials file only once per process.
    return (
      createRequire(import.meta.url)(providerPackage) as { defaultProvider(options: object): Provider }
    ).defaultProvider({ ignoreCache: true });
  } catch (cause) {
    throw new ArchiveError(
      "denied",
      `there are no credentials for the archive; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or install ${providerPackage} to use a profile or a role`,
      { cause },
    );
  }
}

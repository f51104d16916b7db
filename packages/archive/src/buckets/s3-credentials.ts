/**
 * Finds the credentials for S3: in the settings, in the environment, or through AWS's provider.
 */

import { createRequire } from "node:module";
import { errorMessage } from "@quorate/foundation";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveCredentials } from "../settings.ts";
import { safeText } from "./foreign-text.ts";

/** Called for every request, because credentials expire. `wereRejected`: do not return cached ones. @throws ArchiveError */
export type CredentialSource = (wereRejected: boolean) => Promise<ArchiveCredentials>;

export type Environment = Readonly<Record<string, string | undefined>>;

type Provider = () => Promise<ArchiveCredentials>;

/** An optional peer dependency. Its name is a variable, so that bundlers do not look for it. */
const providerPackage = "@aws-sdk/credential-provider-node";

export function findCredentials(
  given: ArchiveCredentials | null,
  environment: Environment,
): CredentialSource {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = environment;
  const sessionToken = environment["AWS_SESSION_TOKEN"] || undefined;
  const fixed =
    given ?? (accessKeyId && secretAccessKey ? { accessKeyId, secretAccessKey, sessionToken } : null);
  if (fixed !== null) return () => Promise.resolve(fixed);
  let provider: Provider | null = null;
  return async (wereRejected) => {
    if (provider === null || wereRejected) provider = loadProvider();
    return provider().catch((cause: unknown) => {
      const reason = safeText(errorMessage(cause));
      throw new ArchiveError("denied", `AWS's credential provider found no credentials: ${reason}`, {
        cause,
      });
    });
  };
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

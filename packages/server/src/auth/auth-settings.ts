/**
 * Authentication settings and their validation.
 */

import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";

/** Algorithms of signed tokens (RFC 7518, RFC 8037), as etcd names them. */
export const signMethods = [
  "RS256",
  "RS384",
  "RS512",
  "PS256",
  "PS384",
  "PS512",
  "ES256",
  "ES384",
  "ES512",
  "HS256",
  "HS384",
  "HS512",
  "EdDSA",
] as const;

/** An algorithm that can sign JWTs. */
export type SignMethod = (typeof signMethods)[number];

/** Settings of signed tokens (JWT). */
export type JwtSettings = {
  readonly method: SignMethod;
  /** Null if this member only verifies tokens that others signed. */
  readonly signKey: KeyObject | null;
  readonly verifyKey: KeyObject;
  readonly ttlMs: number;
  /** The tolerated clock skew. */
  readonly leewayMs: number;
};

/** The kind of token that a login returns. */
export type TokenSettings =
  { readonly kind: "simple"; readonly ttlMs: number } | ({ readonly kind: "jwt" } & JwtSettings);

/** Authentication settings. */
export type AuthSettings = {
  readonly token: TokenSettings;
  /** Rounds of bcrypt, as a power of two. */
  readonly bcryptCost: number;
  /** Requests per second allowed for each user, and for each connection. 0 means no limit. */
  readonly userRequestsPerSecond: number;
  readonly connectionRequestsPerSecond: number;
};

/** etcd's defaults, with no rate limits. */
export const authSettingsDefault: AuthSettings = {
  token: { kind: "simple", ttlMs: 300_000 },
  bcryptCost: 10,
  userRequestsPerSecond: 0,
  connectionRequestsPerSecond: 0,
};

/** The contents of the key files for signed tokens: PEM, or arbitrary bytes for the HS methods. */
export type JwtKeyFiles = {
  readonly publicKey: Uint8Array | null;
  readonly privateKey: Uint8Array | null;
};

/** The key type that each method requires, as Node names it, including the curve for ES methods. */
const keyTypes: Readonly<Record<SignMethod, readonly string[]>> = {
  RS256: ["rsa"],
  RS384: ["rsa"],
  RS512: ["rsa"],
  PS256: ["rsa", "rsa-pss"],
  PS384: ["rsa", "rsa-pss"],
  PS512: ["rsa", "rsa-pss"],
  ES256: ["ec prime256v1"],
  ES384: ["ec secp384r1"],
  ES512: ["ec secp521r1"],
  HS256: ["secret"],
  HS384: ["secret"],
  HS512: ["secret"],
  EdDSA: ["ed25519"],
};

const rsaBitsMin = 2048;

/**
 * Parses the keys of a signing method. One file is enough: a private key contains its public key, and a member with
 * only the public key can verify tokens. For HS methods the secret is all of `privateKey`, as in etcd.
 * @throws Error that describes the problem without quoting the key
 */
export function readJwtKeys(
  method: SignMethod,
  files: JwtKeyFiles,
): Pick<JwtSettings, "signKey" | "verifyKey"> {
  if (method.startsWith("HS")) {
    const secret = files.privateKey ?? files.publicKey;
    if (secret === null) throw new Error(`${method} needs priv-key: a file with the secret`);
    const bytesMin = Number(method.slice(2)) / 8;
    if (secret.length < bytesMin)
      throw new Error(`${method} needs a secret of at least ${bytesMin} bytes, not of ${secret.length}`);
    const key = createSecretKey(secret);
    return { signKey: key, verifyKey: key };
  }
  if (files.publicKey === null && files.privateKey === null)
    throw new Error(`${method} needs priv-key, or pub-key for a member that only verifies`);
  const signKey = files.privateKey === null ? null : readKey(createPrivateKey, files.privateKey, "priv-key");
  const verifyKey =
    files.publicKey === null
      ? createPublicKey(signKey as KeyObject)
      : readKey(createPublicKey, files.publicKey, "pub-key");
  for (const [key, name] of [
    [signKey, "priv-key"],
    [verifyKey, "pub-key"],
  ] as const)
    if (key !== null) checkKey(method, key, name);
  if (signKey !== null && !createPublicKey(signKey).equals(verifyKey))
    throw new Error("pub-key is not the public key of priv-key");
  return { signKey, verifyKey };
}

function readKey(read: (pem: Buffer) => KeyObject, pem: Uint8Array, name: string): KeyObject {
  try {
    return read(Buffer.from(pem));
  } catch {
    // The library's message may quote the file.
    throw new Error(`${name} is not a key in PEM format; save it as UTF-8, without indentation`);
  }
}

function checkKey(method: SignMethod, key: KeyObject, name: string): void {
  const details = key.asymmetricKeyDetails;
  const curve = details?.namedCurve === undefined ? "" : ` ${details.namedCurve}`;
  const type = `${key.asymmetricKeyType ?? ""}${curve}`;
  const wanted = keyTypes[method];
  if (!wanted.includes(type)) throw new Error(`${name} is of type ${type}; ${method} needs ${wanted[0]}`);
  if ((details?.modulusLength ?? rsaBitsMin) < rsaBitsMin)
    throw new Error(`${name} has ${details?.modulusLength} bits; RSA needs ${rsaBitsMin} at least`);
}

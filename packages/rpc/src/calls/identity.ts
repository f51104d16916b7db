/**
 * The authenticated user of a call. This package only carries the value; the admission check sets it.
 */

/** How a caller was authenticated. `password` is used only for requests that must work without a quorum. */
export type IdentityProof = "token" | "jwt" | "certificate" | "password";

/** An authenticated user. */
export type Identity = {
  readonly user: string;
  readonly by: IdentityProof;
  /** The user as the store authorizes it. */
  readonly principal: { readonly kind: "user"; readonly name: string; readonly authRevision: number };
  /**
   * The user's password hash at authentication. A password change invalidates the identity. Null for certificates.
   */
  readonly passwordHash: Uint8Array | null;
  /** The Base64 digest of the caller's token, by which a logout ends the identity. Null without a token. */
  readonly tokenName: string | null;
  /** The version of the users and roles against which the identity was last checked. */
  readonly version: number;
};

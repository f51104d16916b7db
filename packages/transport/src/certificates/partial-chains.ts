/**
 * OpenSSL, unlike Go, trusts an intermediate CA only with its root, unless it is told otherwise.
 */

import type { Server } from "node:tls";

type Internals = { readonly _sharedCreds?: { readonly context?: { setAllowPartialTrustChain?(): void } } };

/**
 * Sets `allowPartialTrustChain`, which Node's server does not pass to its context. Call it after each change of the context. Where this has
 * no effect, the root stays required.
 * @internal
 */
export function allowPartialChains(server: Server): void {
  // oxlint-disable-next-line eslint/no-underscore-dangle -- Node's name
  (server as Internals)._sharedCreds?.context?.setAllowPartialTrustChain?.();
}

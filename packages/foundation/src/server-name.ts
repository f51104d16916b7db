/**
 * `@grpc/grpc-js` always sends a TLS server name (SNI). That must not be an IP address (RFC 6066 §3): Node and Bun throw.
 */

/** A reserved name that is sent in place of an IP address. The certificate must still be checked against the address. */
export const placeholderServerName = "ip-address.invalid";

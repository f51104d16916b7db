/**
 * Shows that an HTTP request was written by the holder of the connection's client certificate.
 *
 * A browser or a proxy presents its certificate for the requests of others, who can set any header. They cannot know this
 * value, which only the two ends of a TLS connection can derive (RFC 9266).
 */

/** The request header that carries the value. */
export const channelBindingHeader = "quorate-channel-binding";

/** The value for a TLS socket whose handshake is complete. */
export function channelBindingOf(socket: {
  exportKeyingMaterial(
    length: number,
    label: string,
    context: Uint8Array,
  ): { toString(encoding: "hex"): string };
}): string {
  return socket.exportKeyingMaterial(32, "EXPORTER-Channel-Binding", new Uint8Array()).toString("hex");
}

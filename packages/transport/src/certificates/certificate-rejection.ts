/**
 * Explains why a peer's certificate was rejected and how to fix it. The text goes to the rejecting side's log and,
 * where the protocol allows, to the peer.
 */

import { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { errorMessage } from "@quorate/foundation";
import { type RevocationList, revokedSerial } from "./revocation-list.ts";

/** The reason, and what to do. */
export type CertificateRejection = {
  /** The certificate's subject, unverified; null if no certificate was presented. */
  readonly subject: string | null;
  /** The reason, about "it": the other side, or its certificate. */
  readonly what: string;
  readonly remedy: string;
};

/** What a certificate must prove: that a client may connect, or that a server is the intended host. */
export type CertificateRole = "client" | "server";

/** The maximum length of an untrusted subject in a log line. */
const subjectLettersMax = 200;

/**
 * Verifies the peer's certificate after the handshake of a socket with `rejectUnauthorized: false`. Returns null if a
 * trusted CA signed it for this role and has not revoked it. `host` is the name that a server was dialed by.
 */
export function rejectedCertificate(
  socket: TLSSocket,
  role: CertificateRole,
  revocations: readonly RevocationList[],
  host = "",
): CertificateRejection | null {
  try {
    return verify(socket, role, revocations, host);
  } catch (error) {
    // Anybody can present a certificate, so none may stop the member.
    return {
      subject: null,
      what: `its certificate cannot be read (${errorMessage(error)})`,
      remedy: "Issue a new certificate.",
    };
  }
}

function verify(
  socket: TLSSocket,
  role: CertificateRole,
  revocations: readonly RevocationList[],
  host: string,
): CertificateRejection | null {
  const certificate = peerCertificate(socket);
  if (certificate === null)
    return {
      subject: null,
      what: "it presented no certificate",
      remedy: "Configure it with a certificate signed by a trusted CA.",
    };
  const subject = subjectOf(certificate);
  if (!socket.authorized) {
    const code = String(socket.authorizationError);
    return { subject, ...explain(code, certificate, role, host) };
  }
  const serial = revokedSerial(revocations, chainOf(socket));
  if (serial === null) return null;
  return {
    subject,
    what: `its certificate was revoked (serial number ${serial})`,
    remedy: "Issue a new certificate.",
  };
}

/**
 * Explains a TLS alert (RFC 8446 §6.2) with which the peer rejected this side's certificate. Returns null for any other
 * error.
 */
export function rejectedByAlert(error: Error): Omit<CertificateRejection, "subject"> | null {
  const [, alert] =
    /alert (unknown ca|(?:bad|unsupported) certificate|certificate (?:unknown|expired|revoked|required))/i.exec(
      error.message,
    ) ?? [];
  if (alert === undefined) return null;
  if (alert === "certificate required")
    return { what: "it requires a certificate", remedy: "Configure a certificate and key on this side." };
  return {
    what: `it rejected this side's certificate (${alert})`,
    remedy:
      "Add the issuing CA to the other side's trusted CAs, and connect by a name that the certificate lists.",
  };
}

/**
 * The certificate that the peer presented, or null. Avoids Node's `getPeerX509Certificate`, which removes the
 * certificate from the chain of a dialed connection, so that later reads of the chain miss it.
 */
export function peerCertificate(socket: TLSSocket): X509Certificate | null {
  const { raw } = socket.getPeerCertificate();
  return raw === undefined ? null : new X509Certificate(raw);
}

/** Formats a rejection for the log. */
export function rejectionText({ subject, what, remedy }: CertificateRejection): string {
  return `${what}${subject === null ? "" : ` [${subject}]`}. ${remedy}`;
}

/** The names of a certificate's owner, in one line. */
export function subjectOf({ subject, subjectAltName }: X509Certificate): string {
  return inOneLine(subject || subjectAltName);
}

/** Despite its types, Node gives undefined for an empty name, which RFC 5280 §4.1.2.6 allows. */
function inOneLine(name = "no name"): string {
  return name.replaceAll("\n", ", ").slice(0, subjectLettersMax);
}

/**
 * The certificate chain in DER, starting with the peer's own. Some Node releases give a server only the CAs that it has
 * itself, not those that the client sent (nodejs/node#65579).
 */
function chainOf(socket: TLSSocket): readonly Buffer[] {
  const chain: Buffer[] = [];
  let next = socket.getPeerCertificate(true);
  // A root CA is its own issuer.
  while (next?.raw !== undefined && !chain.includes(next.raw)) {
    chain.push(next.raw);
    next = next.issuerCertificate;
  }
  return chain;
}

type Reason = Pick<CertificateRejection, "what" | "remedy">;

/** Explains an OpenSSL verification error, by Node's code for it. */
function explain(code: string, certificate: X509Certificate, role: CertificateRole, host: string): Reason {
  const { validFrom, validTo, subjectAltName } = certificate;
  switch (code) {
    case "UNABLE_TO_GET_ISSUER_CERT":
    case "UNABLE_TO_GET_ISSUER_CERT_LOCALLY":
    case "UNABLE_TO_VERIFY_LEAF_SIGNATURE":
    case "SELF_SIGNED_CERT_IN_CHAIN":
    case "DEPTH_ZERO_SELF_SIGNED_CERT":
    case "CERT_UNTRUSTED": {
      const issuer = inOneLine(certificate.issuer);
      return {
        what: `its certificate is signed by an unknown CA (${issuer})`,
        remedy:
          "Have a trusted CA sign the certificate, or add its CA and any intermediate CAs to the trusted CAs.",
      };
    }
    case "CERT_SIGNATURE_FAILURE":
      return {
        what: "its certificate was signed by a different CA with the same name as the trusted CA",
        remedy: "Have the trusted CA sign the certificate, or add the other CA to the trusted CAs.",
      };
    case "CERT_HAS_EXPIRED":
      return {
        what: `its certificate expired on ${validTo}`,
        remedy: "Renew the certificate, and check both clocks.",
      };
    case "CERT_NOT_YET_VALID":
      return { what: `its certificate is not valid before ${validFrom}`, remedy: "Check both clocks." };
    case "INVALID_PURPOSE":
      return {
        what: `its certificate is not valid for ${role}s`,
        remedy: `Reissue the certificate with the extended key usage ${role}Auth; members need serverAuth and clientAuth.`,
      };
    case "ERR_TLS_CERT_ALTNAME_INVALID":
      return {
        what: `its certificate is not for ${host}, but for ${subjectAltName ?? "no name"}`,
        remedy: "Reissue the certificate with the names and addresses that are used to reach the other side.",
      };
    default:
      return { what: `its certificate failed verification: ${code}`, remedy: "Issue a new certificate." };
  }
}

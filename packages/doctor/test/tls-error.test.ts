/**
 * The texts of TLS errors: which kind each is, and whose certificate it is about.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { tlsAdviceOf, tlsErrorOf } from "../src/tls-error.ts";

const validity = "x509: certificate has expired or is not yet valid";

const texts: Readonly<Record<string, readonly string[]>> = {
  "expired remote 2021-01-01T00:00:00Z": [
    `${validity}: current time 2026-12-20T10:00:00Z is after 2021-01-01T00:00:00Z`,
    "its certificate expired on Jan  1 00:00:00 2021 GMT [CN=c]",
  ],
  "expired local 2021-01-01T00:00:00Z": ["/etc/c.pem expired on Jan  1 00:00:00 2021 GMT; renew it"],
  "expired remote": ["certificate has expired", "CERT_HAS_EXPIRED"],
  "out-of-validity local": ["remote error: tls: expired certificate", "ssl/tls alert certificate expired"],
  "not-yet-valid remote 2030-01-01T00:00:00Z": [
    `${validity}: current time 2026-12-20T10:00:00Z is before 2030-01-01T00:00:00Z`,
    "its certificate begins on Jan  1 00:00:00 2030 GMT",
    "its certificate is not valid before Jan  1 00:00:00 2030 GMT",
  ],
  "not-yet-valid remote": ["certificate is not yet valid"],
  "out-of-validity remote": [`tls: failed to verify client's certificate: ${validity}`],
  "unknown-ca remote": [
    "tls: failed to verify certificate: x509: certificate signed by unknown authority",
    "its certificate is signed by an unknown authority (CN=ca)",
    "its certificate is signed by an unknown CA (CN=ca)",
    "its certificate was signed by a different CA with the same name as the trusted CA",
    "unable to verify the first certificate",
    "self-signed certificate in certificate chain",
    "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  ],
  "unknown-ca local": [
    "remote error: tls: unknown certificate authority",
    "ERR_SSL_TLSV1_ALERT_UNKNOWN_CA",
    "it refuses this side's certificate (unknown ca)",
    "it rejected this side's certificate (unknown ca)",
  ],
  "name-mismatch remote": [
    "x509: certificate is valid for 192.0.2.1, not 127.0.0.1",
    "x509: cannot validate certificate for 10.0.0.1 because it doesn't contain any IP SANs",
    "x509: certificate relies on legacy Common Name field, use SANs instead",
    'tls: "10.0.0.1" does not match any of DNSNames ["a"] (lookup a: no such host)',
    "Hostname/IP does not match certificate's altnames: IP: 10.0.0.1 is not in the cert's list",
    "its certificate is not for 10.0.0.1, but for DNS:a",
  ],
  "key-usage remote": [
    "x509: certificate specifies an incompatible key usage",
    "INVALID_PURPOSE",
    "its certificate is not valid for clients",
  ],
  "no-certificate remote": [
    "tls: client didn't provide a certificate",
    "it shows no certificate",
    "it presented no certificate",
  ],
  "no-certificate local": [
    "remote error: tls: certificate required",
    "it demands a certificate",
    "it requires a certificate",
  ],
  "not-allowed remote": ["client certificate authentication failed", "the certificate's name is not allowed"],
  "revoked remote": [
    "transport: certificate serial 17 revoked",
    "its certificate was revoked (serial number 17)",
  ],
  "rejected local": ["remote error: tls: bad certificate", "remote error: tls: unknown certificate"],
  "rejected remote": ["x509: too many intermediates for path length constraint"],
  "key-mismatch local": ["tls: private key does not match public key", "a.key is not the key of a.crt"],
  "unreadable local": [
    "x509: unsupported crl version",
    "open /etc/etcd/peer.key: permission denied",
    "tls: failed to find any PEM data in certificate input",
    "cannot listen on TLS for [::]:2380: KeyFile and CertFile are not presented",
  ],
  "plaintext remote": [
    "tls: first record does not look like a TLS handshake",
    "http: server gave HTTP response to HTTPS client",
    "ERR_SSL_WRONG_VERSION_NUMBER",
  ],
  "plaintext local": [String.raw`malformed HTTP response "\x15\x03\x01\x00\x02\x02"`],
  "protocol remote": [
    "tls: client offered only unsupported versions: [302 301]",
    "tls: no cipher suite supported by both client and server",
    "remote error: tls: protocol version not supported",
  ],
  none: [
    "EOF",
    "net/http: TLS handshake timeout",
    "tls: use of closed connection",
    "Client network socket disconnected before secure TLS connection was established",
    "open /var/lib/etcd/member/snap/db: permission denied",
  ],
};

test("each TLS error is parsed into its kind, side and date", () => {
  for (const [expected, examples] of Object.entries(texts)) {
    for (const text of examples) {
      const error = tlsErrorOf(text);
      assert.equal(
        error === null ? "none" : `${error.kind} ${error.side} ${error.date}`.trim(),
        expected,
        text,
      );
    }
  }
});

test("a TLS remedy is specific to etcd or Quorate", () => {
  const remedy = (product: "etcd" | "quorate", isKubeadm: boolean): string =>
    tlsAdviceOf({ kind: "expired", date: "" }, { owner: "a", role: "peer", product, isKubeadm }).remedy.join(
      "\n",
    );
  assert.match(remedy("quorate", false), /SIGHUP/);
  assert.doesNotMatch(remedy("etcd", false), /SIGHUP|kubeadm/);
  assert.match(remedy("etcd", true), /kubeadm certs renew/);
});

/**
 * Rules about certificates: their dates in the metrics and in the TLS handshake.
 */

import { formatDurationMs } from "../finding.ts";
import { tlsAdviceOf, tlsErrorOf } from "../tls-error.ts";
import type { Cluster, Draft, Member } from "./cluster.ts";
import { thresholds } from "./thresholds.ts";

const dayMs = 86_400_000;

type Expiry = { readonly atMs: number; readonly request: string; readonly text: string };

function firstExpiry({ metrics, certificateExpiryMs }: Member): Expiry | undefined {
  const request = "quorate_cert_expiry_timestamp_seconds";
  const files = (metrics?.get(request) ?? [])
    .filter(({ value }) => value > 0)
    .map(({ value, labels }) => ({ atMs: 1000 * value, request, text: Object.values(labels).join(" ") }));
  const presented =
    certificateExpiryMs === undefined
      ? []
      : [{ atMs: certificateExpiryMs, request: "TLS handshake", text: "the certificate for clients" }];
  return [...files, ...presented].sort((one, other) => one.atMs - other.atMs)[0];
}

/** Whether one of a member's certificates has expired. */
export function hasExpiredCertificate(member: Member, nowMs: number): boolean {
  return (firstExpiry(member)?.atMs ?? nowMs) < nowMs;
}

/** Certificates that have expired, or will soon. */
export function expiringCertificates({ responding, product, nowMs }: Cluster): readonly Draft[] {
  return responding
    .flatMap((member) => {
      const expiry = firstExpiry(member);
      return expiry !== undefined && expiry.atMs - nowMs < thresholds.certificateLeftMs
        ? [{ member, ...expiry }]
        : [];
    })
    .sort((one, other) => one.atMs - other.atMs)
    .map(({ member, atMs, request, text }) => {
      const leftMs = atMs - nowMs;
      const date = new Date(atMs).toISOString().slice(0, 10);
      const left = leftMs < dayMs ? formatDurationMs(leftMs) : `${Math.floor(leftMs / dayMs)} days`;
      return {
        rule: "certificate",
        severity: leftMs < 0 ? "critical" : "warning",
        confidence: "high",
        title: `a certificate of ${member.name} ${leftMs < 0 ? "has expired" : `expires in ${left}`}: ${date}`,
        members: [member],
        cause: "it has not been renewed",
        remedy: tlsAdviceOf({ kind: "expired", date }, { owner: member.name, role: "member", product })
          .remedy,
        evidence: [[member, request, text]],
      };
    });
}

/** The explanation of a failed handshake with a member. `isMembersFault` is false if the caller's TLS flags may be wrong. */
export function handshakeAdvice(
  { name, error }: Member,
  { product }: Cluster,
): (Pick<Draft, "title" | "cause" | "remedy"> & { readonly isMembersFault: boolean }) | null {
  const failure = tlsErrorOf(error);
  if (failure === null) return null;
  const isRemote = failure.side === "remote";
  return {
    ...tlsAdviceOf(failure, {
      owner: isRemote ? name : "this client",
      role: isRemote ? "server" : "client",
      product,
    }),
    isMembersFault:
      isRemote && ["expired", "not-yet-valid", "out-of-validity", "revoked"].includes(failure.kind),
  };
}

/** Handshakes that fail because of the member's certificate, or although the same flags work for other members. */
export function rejectedCertificates(cluster: Cluster): readonly Draft[] {
  return cluster.members.flatMap((member): readonly Draft[] => {
    const advice = handshakeAdvice(member, cluster);
    if (advice === null || (!advice.isMembersFault && cluster.responding.length === 0)) return [];
    const { isMembersFault, ...texts } = advice;
    return [
      {
        ...texts,
        rule: "certificate",
        severity: isMembersFault ? "critical" : "warning",
        confidence: isMembersFault ? "high" : "medium",
        members: [member],
        evidence: [[member, "TLS handshake", member.error]],
      },
    ];
  });
}
